//! Which clients are disconnected when too many replies wait for all of them together.

/// This fraction of the limit is freed beyond what is necessary. Otherwise each further reply would need another pass over all clients.
const SPARE_PART: usize = 64;

/// As few clients as possible, those with the most waiting replies first. `queues` has the bytes of each, and `bytes` those of all.
pub fn to_disconnect<C>(
    queues: impl Iterator<Item = (C, usize)>,
    mut bytes: usize,
    bytes_max: usize,
) -> Vec<C> {
    let mut queues: Vec<_> = queues.filter(|(_, waiting)| *waiting > 0).collect();
    queues.sort_by_key(|(_, waiting)| *waiting);
    let mut slowest = Vec::new();
    while bytes > bytes_max - bytes_max / SPARE_PART
        && let Some((client, waiting)) = queues.pop()
    {
        bytes = bytes.saturating_sub(waiting);
        slowest.push(client);
    }
    slowest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_client_with_much_goes_alone() {
        let queues = [('a', 200), ('b', 400), ('c', 41)];
        assert_eq!(to_disconnect(queues.into_iter(), 641, 640), ['b']);
    }

    #[test]
    fn a_crowd_makes_room_for_many_further_replies() {
        let queues = (0..6_401).map(|client| (client, 10));
        assert_eq!(to_disconnect(queues, 64_010, 64_000).len(), 101);
    }
}
