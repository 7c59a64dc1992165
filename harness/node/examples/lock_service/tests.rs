//! The rules of the service, without a cluster: its clock moves when a test says so.

use synod_node::check_state_machine;

use super::*;

fn opened(service: &mut LockService, lease: Millis) -> SessionId {
    match service.execute(Command::Open(lease)) {
        Answer::Opened(session) => session,
        answer => panic!("{answer:?}"),
    }
}

fn acquire(service: &mut LockService, session: SessionId) -> Option<u64> {
    match service.execute(Command::Acquire(session, "printer".to_owned())) {
        Answer::Acquired(token) => Some(token),
        Answer::Held | Answer::NoSession => None,
        answer => panic!("{answer:?}"),
    }
}

#[test]
fn a_lock_is_free_again_when_it_is_released_or_its_session_ends() {
    let mut service = LockService::default();
    let (one, two) = (opened(&mut service, 500), opened(&mut service, 900));
    let first = acquire(&mut service, one).expect("it is free");
    assert_eq!(acquire(&mut service, one), Some(first));
    assert_eq!(acquire(&mut service, two), None);
    // Only its holder can release it.
    service.execute(Command::Release(two, "printer".to_owned()));
    assert_eq!(acquire(&mut service, two), None);
    service.execute(Command::Release(one, "printer".to_owned()));
    let second = acquire(&mut service, two).expect("it was released");
    service.execute(Command::Close(two));
    let third = acquire(&mut service, one).expect("its session was closed");
    assert!(first < second && second < third);
    // This step may have begun before the lease.
    service.execute(Command::Tick(0, STEP_MS_MAX));
    service.execute(Command::Tick(STEP_MS_MAX, 499));
    assert_eq!(acquire(&mut service, one), Some(third));
    service.execute(Command::Tick(STEP_MS_MAX + 499, 1));
    assert_eq!(acquire(&mut service, one), None);
    assert!(service.locks.is_empty() && service.sessions.is_empty());
}

#[test]
fn the_clock_moves_once_for_each_step_however_many_measured_it() {
    let mut service = LockService::default();
    let session = opened(&mut service, 300);
    for _ in 0..3 {
        service.execute(Command::Tick(0, 200));
    }
    assert_eq!(service.clock, 200);
    service.execute(Command::Renew(session, 300));
    service.execute(Command::Tick(200, STEP_MS_MAX));
    service.execute(Command::Tick(200 + STEP_MS_MAX, 299));
    assert!(acquire(&mut service, session).is_some());
    // After an outage of an hour, there is still time to renew a lease.
    let patient = opened(&mut service, 300);
    service.execute(Command::Tick(499 + STEP_MS_MAX, 3_600_000));
    assert!(acquire(&mut service, patient).is_some());
}

#[test]
fn it_keeps_the_promises_of_a_state_machine() {
    let lock = || "printer".to_owned();
    let mut commands: Vec<Vec<u8>> = [
        Command::Open(500),
        Command::Open(900),
        Command::Acquire(1, lock()),
        Command::Acquire(2, lock()),
        Command::Tick(0, 900),
        Command::Renew(2, 900),
        Command::Tick(900, 900),
        Command::Acquire(2, lock()),
        Command::Release(2, lock()),
        Command::Close(2),
    ]
    .iter()
    .map(|command| serde_json::to_vec(command).expect("it has a JSON form"))
    .collect();
    commands.push(b"malformed".to_vec());
    check_state_machine(SmallMachine::<LockService>::default, &commands);
}
