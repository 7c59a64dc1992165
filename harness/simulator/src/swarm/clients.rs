//! How many clients there are, what they send, and how patient they are.

use super::{ClientPlan, MS, Plan, S};
use crate::faults::Fault;
use crate::random::Random;

impl Plan {
    pub(super) fn draw_clients(&mut self, random: &mut Random) {
        let clients = random.between(1, 6);
        let per_second = random.one_of(&[5, 20, 30, 60, 120]);
        let keys = random.one_of(&[1, 3, 10]);
        let impatient = self.faults.contains(Fault::ClientRetry);
        for _ in 0..clients {
            let window = random.one_of(&[1, 2, 8, 16]);
            let run = random.between(1, u64::from(window).min(8)) as u32;
            let value_bytes = random.one_of(&[0, 16, 100, 300]);
            let retry = random.one_of(&[200, 400, 1_000]) * MS;
            let hasty = random.one_of(&[2, 10, 50]) * MS;
            self.clients.push(ClientPlan {
                window,
                run,
                value_bytes,
                keys,
                think_ns: S * clients * u64::from(run).div_ceil(2) / per_second,
                retry_after_ns: if impatient { hasty } else { retry },
            });
        }
    }

    /// Unless a fault needs that, clients never send a copy to the leader just because it is silent. So whatever it drops without telling
    /// them is missed at the end.
    pub fn resend_delay_ns(&self) -> u64 {
        let needing = [Fault::ClientRetry, Fault::ClientReorder];
        match needing.iter().any(|fault| self.faults.contains(*fault)) {
            true => 0,
            false => 86_400 * S,
        }
    }
}
