//! Whether there is room for another request. Sessions share the intake, so a service that opens more of them has more of it.
//! If its clients have a name in their certificates, there is a limit on what all of them have on their way.

use std::collections::HashMap;

use super::pace::{Pace, Share};
use crate::config::Limits;
use crate::ids::{ClientId, Owner, SessionId};
use crate::wire::client::Request;

#[derive(Clone, Debug, Default)]
pub struct Room {
    pub pace: Pace,
    /// Owners of the connected clients whose certificate names one.
    owners: HashMap<ClientId, Owner>,
    /// Of every owner that has something on its way. Empty if no owner can reach its limit.
    accounts: HashMap<Owner, Account>,
    /// The parts of sessions in these accounts, since a client may leave before its commands are executed.
    sessions: HashMap<SessionId, (Owner, usize)>,
    /// Requests refused because their owner had reached its limit.
    pub refused_over_quota: u64,
}

/// In bytes of commands.
#[derive(Clone, Copy, Debug, Default)]
struct Account {
    /// Admitted and not yet executed.
    admitted: usize,
    /// Refused, less what was executed since.
    refused: u64,
}

impl Room {
    /// Records the owner named by a client's certificate.
    pub fn name_client(&mut self, client: ClientId, owner: Owner) {
        self.owners.insert(client, owner);
    }

    /// The owner of a client; unnamed unless [`Room::name_client`] recorded one.
    pub fn owner(&self, client: ClientId) -> Owner {
        self.owners.get(&client).copied().unwrap_or_default()
    }

    pub fn client_gone(&mut self, client: ClientId) {
        self.owners.remove(&client);
    }

    /// Whether a request may be admitted now. Otherwise, this returns after how many microseconds to try again.
    pub fn admit(
        &mut self,
        (client, share): (ClientId, &mut Share),
        request: &Request,
        has_room: bool,
        limits: &Limits,
    ) -> Result<(), u32> {
        let (bytes, bytes_max) = (request.encoded_bytes(), limits.identity_bytes_max);
        if is_limited(limits) {
            let (owner, commands) = (self.owner(client), request.commands.len());
            // Its own size does not count, or short requests would keep a long one out for ever.
            if let Some(account) = self.accounts.get_mut(&owner)
                && account.admitted >= bytes_max
            {
                account.refused += commands as u64;
                self.refused_over_quota += 1;
                return Err(self.pace.drained_after_us(&mut account.refused));
            }
        }
        self.pace
            .admit(share, bytes, (has_room, limits.intake_bytes_max))
    }

    /// These commands of a client were admitted.
    pub fn admitted(&mut self, client: ClientId, request: &Request, limits: &Limits) {
        if is_limited(limits) {
            let (owner, bytes) = (self.owner(client), request.commands.len());
            // If a client with another name continues a session, what is on its way remains in one account.
            let (owner, on_the_way) = self.sessions.entry(request.session).or_insert((owner, 0));
            *on_the_way += bytes;
            self.accounts.entry(*owner).or_default().admitted += bytes;
        }
    }

    /// These commands were executed or skipped, whoever admitted them. What an earlier leader had admitted may be counted
    /// here, so that the limit is exceeded for a moment after a change of leaders.
    pub fn executed(&mut self, request: &Request) {
        // Usually nobody is limited, and this costs one comparison.
        if self.sessions.is_empty() {
            return;
        }
        let Some((owner, on_the_way)) = self.sessions.get_mut(&request.session) else {
            return;
        };
        let (owner, bytes) = (*owner, request.commands.len().min(*on_the_way));
        *on_the_way -= bytes;
        if *on_the_way == 0 {
            self.sessions.remove(&request.session);
        }
        let account = self.accounts.get_mut(&owner);
        let account = account.expect("a session on its way has an account");
        account.admitted -= bytes;
        account.refused = account.refused.saturating_sub(bytes as u64);
        if account.admitted == 0 {
            self.accounts.remove(&owner);
        }
    }

    /// Nothing that was admitted before counts any more.
    pub fn forget_admitted(&mut self) {
        self.pace.forget_refused();
        self.accounts.clear();
        self.sessions.clear();
    }
}

/// Whether one owner can have so much on its way that it reaches its limit. By default, it cannot.
fn is_limited(limits: &Limits) -> bool {
    let proposed = limits
        .window_bytes_max
        .saturating_add(limits.batch_bytes_max);
    let all = limits.intake_bytes_max.saturating_add(proposed);
    limits.identity_bytes_max < all
}
