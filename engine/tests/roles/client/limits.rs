//! What a caller is told when a leader refuses a command as too long.

use synod_engine::client::{Event, SessionError};

use super::*;

/// The first leader may have had higher limits, and a later one may recover what it has proposed.
#[test]
fn a_command_that_an_earlier_leader_has_got_is_not_called_refused() {
    for (leader, first_refused) in [(1, 1), (2, 2)] {
        let mut client = Session::new(config(ReadMode::Quorum));
        let (now, session, token) = (Time(0), SessionId(9), TOKEN);
        (1..=2).for_each(|replica| client.on_connected(now, ReplicaId(replica)));
        client.on_message(now, ReplicaId(1), leads(1, 1));
        client.on_message(now, ReplicaId(1), ServerMessage::Opened { token, session });
        client.submit(now, ONE, 1).unwrap();
        sent(&mut client, now);
        client.on_message(now, ReplicaId(leader), leads(leader.into(), leader));
        sent(&mut client, now);
        let refused = Refused {
            session,
            expected: CommandNumber(1),
            reason: Reason::OverLimit { limit: 0 },
        };
        client.on_message(now, ReplicaId(leader), ServerMessage::Refused(refused));
        let failure = SessionError::OverLimit {
            number: CommandNumber(first_refused),
            limit: 0,
        };
        let last = std::iter::from_fn(|| client.event()).last();
        assert_eq!(last, Some(Event::Failed(failure)));
    }
}
