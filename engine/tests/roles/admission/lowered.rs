//! Limits that were lowered while a client had commands under way.

use super::*;

/// Its client would take it for not executed.
#[test]
fn a_command_that_was_executed_under_higher_limits_is_not_refused() {
    let mut fixture = Fixture::new();
    let frame = fixture.frame(1, 2);
    fixture.limits.request_bytes_max = request(fixture.session, 3, 1, 1).encoded_bytes();
    assert_eq!(
        fixture.admit(1, 2),
        RequestVerdict::Repeat(vec![frame.clone()])
    );
    let limit = fixture.limits.request_bytes_max as u32;
    assert_eq!(fixture.admit(1, 4), refused(3, Reason::OverLimit { limit }));
    let rest = request(fixture.session, 3, 1, 1);
    assert_eq!(
        fixture.admit(1, 3),
        RequestVerdict::Partly(vec![frame], rest)
    );
}
