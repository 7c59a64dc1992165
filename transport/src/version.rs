//! Versions of the network format, and how two releases agree on one, so that replicas can be upgraded one after the other.
//!
//! During TLS, whoever calls names all versions that it speaks, and the other side takes the newest that it speaks as well (ALPN,
//! RFC 7301). Both then use that one, and say so in their Hellos.
//!
//! Kinds of messages are only ever added. A message of a kind that the other side does not know is lost on the way, which the protocol
//! and the clients bear anyway: a leader learns less, and a client waits for the reply. Whatever else changes needs a version that
//! speaks the former one in full. `docs/decisions/41-rolling-upgrades.md` says what this means for the log.

use quinn::crypto::rustls::HandshakeData;
use synod_engine::wire::{client, peer};

/// The newest version of the network format.
pub const PROTOCOL_VERSION: u16 = SPOKEN[0].version.0;
/// The oldest one that this release speaks, to everybody who speaks nothing newer.
pub const PROTOCOL_VERSION_MIN: u16 = SPOKEN[SPOKEN.len() - 1].version.0;

/// The newest first.
const SPOKEN: [Spoken; 5] = [
    // Followers pass values on.
    Spoken {
        version: Version(21),
        replica: b"synod-replica/21",
        client: b"synod-client/21",
        peer_kind_max: u8::MAX,
        client_kind_max: u8::MAX,
    },
    // Values by reference.
    Spoken {
        version: Version(20),
        replica: b"synod-replica/20",
        client: b"synod-client/20",
        peer_kind_max: 23,
        client_kind_max: 10,
    },
    // Acceptors say what they are missing.
    Spoken {
        version: Version(19),
        replica: b"synod-replica/19",
        client: b"synod-client/19",
        peer_kind_max: 20,
        client_kind_max: 10,
    },
    // Acknowledgements before commands are durable.
    Spoken {
        version: Version(18),
        replica: b"synod-replica/18",
        client: b"synod-client/18",
        peer_kind_max: 19,
        client_kind_max: 10,
    },
    Spoken {
        version: Version(17),
        replica: b"synod-replica/1",
        client: b"synod-client/1",
        peer_kind_max: 17,
        client_kind_max: 9,
    },
];

const _: () = assert!(
    peer::KIND_MAX == 25 && client::CLIENT_KIND_MAX == 10,
    "a new kind of message needs a new version, and the one before gets these numbers"
);

/// The two kinds of connections, which differ in their settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Between two replicas.
    Peer,
    /// From a client to a replica.
    Client,
}

struct Spoken {
    version: Version,
    /// Its names in TLS.
    replica: &'static [u8],
    client: &'static [u8],
    /// A replica knows messages from its peers whose kinds are up to this, and those from clients up to the other one.
    peer_kind_max: u8,
    client_kind_max: u8,
}

/// One that this release speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(u16);

impl Version {
    pub const NEWEST: Version = SPOKEN[0].version;

    /// The newest one up to this number, if there is any.
    pub fn up_to(number: u16) -> Option<Version> {
        let versions = SPOKEN.iter().map(|spoken| spoken.version);
        versions.into_iter().find(|version| version.0 <= number)
    }

    pub fn number(self) -> u16 {
        self.0
    }

    /// This one and all earlier ones by their names in TLS, the newest first, as the server prefers them.
    pub fn protocols(self, role: Role) -> impl Iterator<Item = Vec<u8>> {
        let known = SPOKEN.iter().filter(move |spoken| spoken.version <= self);
        known.map(move |spoken| match role {
            Role::Peer => spoken.replica.to_vec(),
            Role::Client => spoken.client.to_vec(),
        })
    }

    /// What was agreed on during TLS, and which kind of caller this is about.
    pub fn agreed(data: Option<Box<dyn std::any::Any>>) -> Option<(Role, Version)> {
        let data = data?.downcast::<HandshakeData>().ok()?;
        let protocol = data.protocol?;
        SPOKEN.iter().find_map(|spoken| match &protocol[..] {
            name if name == spoken.replica => Some((Role::Peer, spoken.version)),
            name if name == spoken.client => Some((Role::Client, spoken.version)),
            _ => None,
        })
    }

    /// A replica that speaks this version knows messages whose kinds are up to this.
    pub fn kind_max(self, role: Role) -> u8 {
        let spoken = SPOKEN.iter().find(|spoken| spoken.version == self);
        let spoken = spoken.expect("there are no others");
        match role {
            Role::Peer => spoken.peer_kind_max,
            Role::Client => spoken.client_kind_max,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_adds_something_to_the_one_before() {
        for pair in SPOKEN.windows(2) {
            let [newer, older] = pair else { unreachable!() };
            assert!(newer.version > older.version);
            assert!(newer.peer_kind_max >= older.peer_kind_max);
            assert!(newer.client_kind_max >= older.client_kind_max);
            let kinds = |spoken: &Spoken| (spoken.peer_kind_max, spoken.client_kind_max);
            assert!(kinds(newer) != kinds(older));
        }
        assert_eq!(Version::up_to(u16::MAX), Some(Version::NEWEST));
        assert_eq!(Version::up_to(PROTOCOL_VERSION_MIN - 1), None);
    }
}
