//! Changes of members that wait, outvoted leaders, shares of queries, held commands and revoked keys.

use synod_simulator::checker::{AGREEMENT, HELD, LIVENESS, MEMORY};

use super::{Bug, Catcher, edit};

const CERTIFICATE: &str = "transport/src/certificate.rs";
const ELECTION: &str = "engine/src/paxos/election.rs";
const HELD_COMMANDS: &str = "engine/src/client/session/held.rs";
const LEADER: &str = "engine/src/paxos/leader.rs";
const QUEUE: &str = "engine/src/queries.rs";
const REJOINING: &str = "engine/src/replica/readmission.rs";
const ROOM: &str = "engine/src/queries/room.rs";
const SESSION: &str = "engine/src/client/session.rs";
const VOTERS: &str = "engine/src/replica/voters.rs";

pub const BUGS: &[Bug] = &[
    Bug::blind(
        "batches overtake a waiting change",
        "under steady load some slot is always open, so the change is never proposed",
        LIVENESS,
        &[edit(
            LEADER,
            "«self.waiting_change.is_some()» || self.readmission.is_some()",
            "false",
        )],
    ),
    Bug::blind(
        "a change does not wait for the last open slot",
        "it can outlive its leader and be recovered when the voters are different",
        AGREEMENT,
        &[edit(
            VOTERS,
            "&& «leader.in_flight_slots() == 0» && let Some(change)",
            "leader.in_flight_slots() <= 1",
        )],
    ),
    Bug::blind(
        "a waiting change does not count as under way",
        "a second request replaces the first, which was already accepted",
        LIVENESS,
        &[edit(VOTERS, "«waits» || is_last ||", "false")],
    ),
    Bug::blind(
        "a change overtakes a waiting readmission",
        "only readmissions that are already proposed make the leader busy",
        LIVENESS,
        &[edit(
            VOTERS,
            "let is_readmitting = «leader.readmission.is_some()» ||",
            "false",
        )],
    ),
    Bug::blind(
        "a readmission is proposed above an open change",
        "it waits for a change that is not proposed yet, but not for one that is",
        AGREEMENT,
        &[edit(
            REJOINING,
            "let is_next = «leader.in_flight_slots() == 0» &&",
            "(leader.in_flight_slots() == 0 || leader.awaits_change())",
        )],
    ),
    Bug::blind(
        "a waiting readmission forgets what its replica holds",
        "a busy leader takes a second loss of the disk for a late heartbeat",
        LIVENESS,
        &[edit(
            REJOINING,
            "leader.readmission = Some((readmission, «held»));",
            "Slot::ZERO",
        )],
    ),
    Bug::blind(
        "followers cannot outvote a leader",
        "only rivals count, and not the peers that have promised them",
        LIVENESS,
        &[edit(
            ELECTION,
            "let higher = fresh.filter(|(_, heartbeat)| «heartbeat.ballot > ballot»);",
            "heartbeat.ballot > ballot && heartbeat.role != HeartbeatRole::Follower",
        )],
    ),
    Bug::blind(
        "a leader is outvoted without a higher ballot",
        "it steps down while it waits for a new voter to connect",
        LIVENESS,
        &[edit(ELECTION, "«left != config.voters» &&", "true")],
    ),
    Bug::blind(
        "an outvoted leader counts on silent voters",
        "it waits for replicas that are down, and ignores every candidate meanwhile",
        LIVENESS,
        &[edit(
            ELECTION,
            "&& «self.count_connected(now, config, left)» <",
            "left.len()",
        )],
    ),
    Bug::blind(
        "one client may take all room for queries",
        "the shortcut asks whether any room is left, so a slow reader locks the others out",
        LIVENESS,
        &[edit(ROOM, "«self.bytes < left» ||", "left > 0")],
    ),
    Bug::blind(
        "clients without queries stay in the table of shares",
        "it grows with every client that has ever asked",
        MEMORY,
        &[edit(ROOM, "if «*taken == 0» {", "false")],
    ),
    Bug::blind(
        "expired queries keep their room",
        "a follower that was cut off ends up refusing queries as busy",
        LIVENESS,
        &[edit(
            QUEUE,
            "pop_if(&mut self.following, is_late) { self.room.give_back(run.client, «run.bytes»);",
            "0",
        )],
    ),
    Bug::blind(
        "resent commands are not asked about again",
        "a new leader never learns that the client wants to know when they are held",
        LIVENESS,
        &[edit(
            SESSION,
            "self.held.asked = «self.held.asked.min(self.cursor)»;",
            "self.held.asked",
        )],
    ),
    Bug::blind(
        "what another session holds counts",
        "a late answer to an earlier session acknowledges commands of this one",
        HELD,
        &[edit(
            HELD_COMMANDS,
            "if «self.id() == Some(session)» && is_news",
            "self.id().is_some()",
        )],
    ),
    Bug::blind(
        "unsent commands count as asked about",
        "when they are sent at last, nobody asks whether they are held",
        LIVENESS,
        &[edit(
            HELD_COMMANDS,
            "self.held.asked = «end»;",
            "self.held.wanted",
        )],
    ),
    Bug::new(
        "a key on both lists is no longer revoked",
        "merging the old list with the new one keeps only their differences",
        (
            true,
            Catcher::Test {
                package: "synod-transport",
                name: "the_union_of_two_lists_revokes_the_keys_of_either",
            },
        ),
        &[edit(
            CERTIFICATE,
            "Revoked(«&self.0 | &other.0»)",
            "&self.0 ^ &other.0",
        )],
    ),
    Bug::seen(
        "a session takes all that it has sent for held",
        "the answer to an earlier question acknowledges later commands as well",
        HELD,
        &[edit(
            HELD_COMMANDS,
            "let end = «end».min(self.held.wanted); let is_news",
            "end.max(self.sent_below)",
        )],
    ),
    Bug::tested(
        "batches overtake a waiting readmission",
        "under steady load some slot is always open, so the replica never gets its vote back",
        (
            "synod-engine",
            "a_readmission_waits_until_every_slot_before_it_is_chosen_and_no_command_overtakes_it",
        ),
        &[edit(
            LEADER,
            "self.waiting_change.is_some() || «self.readmission.is_some()»",
            "false",
        )],
    ),
];
