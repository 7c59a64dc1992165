//! Systems as their projects write them, at the beginning of a heading as well.

const NAMES: [(&str, &str); 12] = [
    ("synod", "Synod"),
    ("raft-rs", "raft-rs"),
    ("openraft", "openraft"),
    ("omnipaxos", "OmniPaxos"),
    ("etcd", "etcd"),
    ("etcd-tuned", "etcd with short timers"),
    ("etcd-batched", "etcd with transactions"),
    ("zookeeper", "ZooKeeper"),
    ("nats", "NATS"),
    ("nats-default", "NATS as it comes"),
    ("rabbitmq", "RabbitMQ"),
    ("redis", "Redis"),
];

/// `system` is its name in results and on the command line; one that is not known stays as it is.
pub fn of_system(system: &str) -> &str {
    let known = NAMES.iter().find(|(name, _)| *name == system);
    known.map_or(system, |(_, written)| written)
}

/// The text as a heading, but for names that begin with a small letter.
pub fn capitalised(text: &str) -> String {
    let first = text.split([' ', ',']).next().unwrap_or("");
    let is_quantile =
        first.starts_with('p') && first[1..].starts_with(|c: char| c.is_ascii_digit());
    let is_name = NAMES.iter().any(|(_, written)| *written == first);
    let mut letters = text.chars();
    match letters.next() {
        Some(letter) if !is_quantile && !is_name => letter.to_uppercase().chain(letters).collect(),
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_keep_their_letters() {
        for (text, heading) in [
            ("openraft (tcp) over time", "openraft (tcp) over time"),
            ("raft-rs, etcd side by side", "raft-rs, etcd side by side"),
            ("p99 latency", "p99 latency"),
            ("latency distribution", "Latency distribution"),
            ("élan", "Élan"),
            ("", ""),
        ] {
            assert_eq!(capitalised(text), heading);
        }
        assert_eq!(of_system("omnipaxos"), "OmniPaxos");
        assert_eq!(of_system("mine"), "mine");
    }
}
