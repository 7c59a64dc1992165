//! What saves work under load: thrift, gathering, lingering, and shortcuts on the path of the bytes. Most mistakes in them only cost time, which no
//! seed notices, so each has a test.

use super::{Bug, edit};

const THRIFT: &str = "engine/src/paxos/thrift.rs";
const GATHERING: &str = "engine/src/paxos/gathering.rs";
const LINGER: &str = "engine/src/paxos/linger.rs";
const CACHE: &str = "engine/src/paxos/cache.rs";
const WIRE: &str = "engine/src/wire/client.rs";
const REASSEMBLY: &str = "transport/src/driver/reassembly.rs";

pub const BUGS: &[Bug] = &[
    Bug::tested(
        "withheld values have no deadline",
        "they leave only with a new value, so a follower never gets the last ones",
        ("synod-engine", "the_last_values_are_not_withheld_for_ever"),
        &[edit(THRIFT, "oldest.map_or(«latest»,", "Time(u64::MAX)")],
    ),
    Bug::tested(
        "nobody steps in for a stalled follower",
        "a value that is overdue waits for the interval like any other",
        (
            "synod-engine",
            "an_overdue_value_goes_to_the_other_follower_which_then_takes_the_place",
        ),
        &[edit(
            THRIFT,
            "«OVERDUE_TIMES * self.usual_ns»",
            "2 * self.interval_ns",
        )],
    ),
    Bug::tested(
        "values are withheld between regions",
        "the time that a value usually takes is not compared with the interval",
        ("synod-engine", "nothing_is_withheld_on_a_long_path"),
        &[edit(
            THRIFT,
            "|_| «self.usual_ns < self.interval_ns»",
            "true",
        )],
    ),
    Bug::tested(
        "any amount is withheld",
        "only the time ends it",
        (
            "synod-engine",
            "only_so_many_bytes_are_withheld_as_the_links_carry_while_a_value_waits_for_disks",
        ),
        &[edit(
            THRIFT,
            "|| «bytes >= self.backlog_bytes_max»",
            "false",
        )],
    ),
    Bug::tested(
        "a backlog is long on any link",
        "the time that packets spend in queues is ignored",
        (
            "synod-engine",
            "only_so_many_bytes_are_withheld_as_the_links_carry_while_a_value_waits_for_disks",
        ),
        &[edit(THRIFT, "/ «queue_ns.max(1)»", "1")],
    ),
    Bug::tested(
        "each value puts off a backlog",
        "every new value gets a head start, so a stream of them keeps it from leaving",
        ("synod-engine", "later_values_do_not_put_off_a_backlog"),
        &[edit(THRIFT, "earliest(&[«planned», leaves_at])", "None")],
    ),
    Bug::tested(
        "a light load waits for more",
        "any missing byte is waited for",
        ("synod-engine", "a_light_load_never_waits"),
        &[edit(GATHERING, "missing_bytes >= «MISSING_BYTES_MIN»", "1")],
    ),
    Bug::tested(
        "what is in flight is waited for",
        "only the bytes in the intake count as present",
        ("synod-engine", "what_is_in_flight_is_not_waited_for"),
        &[edit(
            GATHERING,
            "saturating_sub(«in_flight_bytes + bytes»)",
            "bytes",
        )],
    ),
    Bug::tested(
        "clients that have left are expected for ever",
        "the expected bytes never fade",
        ("synod-engine", "clients_that_have_left_are_forgotten"),
        &[edit(
            GATHERING,
            "-= «self.expected_bytes / FADING as usize»;",
            "0",
        )],
    ),
    Bug::tested(
        "each request prolongs the wait for a burst",
        "the time counts from the latest turn",
        (
            "synod-engine",
            "a_batch_that_has_waited_for_room_does_not_wait_again",
        ),
        &[edit(GATHERING, "|| «self.began_at.unwrap_or(now)»", "now")],
    ),
    Bug::tested(
        "a full batch lingers",
        "the time is waited for although nothing more fits",
        ("synod-engine", "a_full_batch_does_not_wait"),
        &[edit(LINGER, "self.is_waiting = «!is_full» &&", "true")],
    ),
    Bug::tested(
        "a lingering batch has no deadline",
        "it leaves only when something else gives the leader a turn",
        (
            "synod-engine",
            "what_arrives_within_the_time_leaves_together_at_its_end",
        ),
        &[edit(
            LINGER,
            "«self.is_waiting».then_some(self.not_before)",
            "false",
        )],
    ),
    Bug::tested(
        "values are freed for the fastest peer",
        "the highest commit index of the peers counts instead of the lowest",
        (
            "synod-engine",
            "a_value_stays_in_memory_until_every_peer_has_said_that_it_knows_it",
        ),
        &[edit(
            CACHE,
            "let lowest = «known.fold(commit_index, Slot::min)»;",
            "known.max().unwrap_or_default().min(commit_index)",
        )],
    ),
    Bug::tested(
        "a run of equal lengths goes beyond the count",
        "a request has more commands than it says",
        (
            "synod-engine",
            "a_request_is_well_formed_if_its_lengths_lead_to_its_end",
        ),
        &[edit(
            WIRE,
            "left -= «alike»;",
            "{ while rest.len() >= stride && rest.first_chunk() == Some(length) && alike == left { rest = &rest[stride..]; } alike }",
        )],
    ),
    Bug::tested(
        "fragments are joined whatever their order",
        "a train that is long enough is taken for a whole packet",
        (
            "synod-transport",
            "trains_give_the_packets_that_their_fragments_would_give_one_by_one",
        ),
        &[edit(
            REASSEMBLY,
            "== «(first.packet, first.packet_bytes, index)»",
            "(each.packet, each.packet_bytes, usize::from(each.index))",
        )],
    ),
    Bug::tested(
        "a backlog goes first",
        "the leader's disk and its clients wait until a lagging peer has been sent everything",
        (
            "synod-engine",
            "a_backlog_leaves_after_the_write_and_the_replies",
        ),
        &[edit(
            "engine/src/driver.rs",
            "let urgent = «self.out.backlog_from.take()»;",
            "None::<usize>",
        )],
    ),
    Bug::tested(
        "a replica is woken for a deadline that has moved",
        "the list of deadlines is not brought up to date before a sleep",
        (
            "synod-transport",
            "a_busy_link_has_no_deadline_before_the_next_tick_of_the_kernel",
        ),
        &[edit(
            "transport/src/driver/deadlines.rs",
            "in 0..«UPDATED_DEADLINES_MAX»",
            "0",
        )],
    ),
    Bug::tested(
        "a short packet overtakes a train",
        "it joins an earlier one of its size, and QUIC takes what it has passed for lost",
        ("synod-transport", "no_datagram_overtakes_a_long_one"),
        &[edit(
            "transport/src/driver/trains.rs",
            "is_short && «train.is_joined»",
            "true",
        )],
    ),
    Bug::tested(
        "long values are not checked on arrival",
        "every one counts as well-formed",
        (
            "synod-engine",
            "a_long_value_is_checked_on_arrival_and_a_malformed_one_still_does_nothing",
        ),
        &[edit(
            "engine/src/checked_values.rs",
            "|| «batch::check(value).is_err()»",
            "false",
        )],
    ),
    Bug::tested(
        "long values are known by their beginning",
        "a part of a value that was checked counts as checked",
        (
            "synod-engine",
            "only_the_bytes_that_have_passed_the_check_are_known",
        ),
        &[edit(
            "engine/src/checked_values.rs",
            "«known.as_ptr_range() == value.as_ptr_range()»",
            "known.as_ptr() == value.as_ptr()",
        )],
    ),
    Bug::tested(
        "long values are cut for a heavy session",
        "its short requests count as those of a modest one",
        (
            "synod-engine",
            "the_short_requests_of_a_heavy_session_do_not_get_long_ones_cut",
        ),
        &[edit(
            "engine/src/turns.rs",
            "«!self.greedy.contains_key(&session)»",
            "true",
        )],
    ),
    Bug::tested(
        "long values get the checksum of their last step",
        "the log does not continue it over the steps of a copy",
        (
            "synod-storage",
            "it_is_a_copy_and_a_checksum_wherever_the_bytes_begin_and_end",
        ),
        &[edit(
            "storage/src/checksum.rs",
            "crc32c_append(«crc», &from[at..end])",
            "0",
        )],
    ),
    Bug::tested(
        "long values fill the queue of a slow path",
        "its least window is ten packets, however large they are",
        ("synod-transport", "that_holds_for_packets_in_fragments_too"),
        &[edit(
            "transport/src/congestion.rs",
            ".min(«FLOOR_BYTES_MAX»)",
            "u64::MAX",
        )],
    ),
];
