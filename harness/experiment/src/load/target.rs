//! What `synod load` is pointed at, as one word.

use std::fmt::{self, Display, Formatter};
use std::net::{ToSocketAddrs, UdpSocket};
use std::path::PathBuf;
use std::str::FromStr;

use serde::{Serialize, Serializer};
use synod_node::ClientFile;
use synod_process::failure::usage;
use synod_records::system::System;
use synod_transport::Address;

pub const FORMS: &str = "synod://client.toml, redis://HOST:PORT, etcd://HOST:PORT,…, zookeeper://HOST:PORT,… or nats://HOST:PORT,…";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// The cluster of a `client.toml`.
    Synod(PathBuf),
    Redis {
        address: Address,
        user: Option<String>,
    },
    /// Servers whose clients are in the adapter.
    Servers {
        system: System,
        addresses: Vec<Address>,
    },
}

impl Target {
    /// Whether all its addresses are known to be those of this machine.
    pub fn is_here(&self) -> bool {
        let is_own = |address: &Address| match address.socket() {
            Some(socket) => UdpSocket::bind((socket.ip(), 0)).is_ok(),
            None => address.to_string().starts_with("localhost:"),
        };
        match self {
            Target::Synod(path) => {
                ClientFile::read(path).is_ok_and(|file| file.replicas.values().all(is_own))
            }
            Target::Redis { address, .. } => is_own(address),
            Target::Servers { addresses, .. } => addresses.iter().all(is_own),
        }
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Target, String> {
        let (scheme, rest) = text
            .split_once("://")
            .filter(|(_, rest)| !rest.is_empty())
            .ok_or_else(|| format!("expected {FORMS}"))?;
        match scheme {
            "synod" => Ok(Target::Synod(rest.into())),
            "redis" => redis(rest),
            "etcd" => servers(System::Etcd, rest, 2_379),
            "zookeeper" => servers(System::Zookeeper, rest, 2_181),
            "nats" => servers(System::Nats, rest, 4_222),
            "rediss" => Err("TLS is not spoken here: load the port without it, or a proxy".into()),
            _ => Err(format!("nothing is known of {scheme}://; expected {FORMS}")),
        }
    }
}

fn redis(rest: &str) -> Result<Target, String> {
    let (user, host) = match rest.rsplit_once('@') {
        Some((user, host)) => (Some(user), host),
        None => (None, rest),
    };
    if user.is_some_and(|user| user.contains(':')) {
        return Err(
            "everybody could read the password, in results too: put it into a file, --password-file FILE".into(),
        );
    }
    let host = match host.split_once('/') {
        None | Some((_, "" | "0")) => host.split('/').next().unwrap_or(host),
        Some(_) => return Err("only database 0 can be loaded".into()),
    };
    if host.contains(',') {
        return Err("only one server of Redis can be loaded at a time".into());
    }
    Ok(Target::Redis {
        address: address(host, 6_379)?,
        user: user.map(str::to_owned).filter(|user| !user.is_empty()),
    })
}

fn servers(system: System, rest: &str, port: u16) -> Result<Target, String> {
    let addresses = rest.split(',').map(|text| address(text, port));
    Ok(Target::Servers {
        system,
        addresses: addresses.collect::<Result<_, _>>()?,
    })
}

/// With the usual port if none is given.
fn address(text: &str, port: u16) -> Result<Address, String> {
    let alone = text.trim_start_matches('[').trim_end_matches(']');
    text.parse()
        .or_else(|error| Address::of_host(alone, port).map_err(|_| error))
}

impl Target {
    pub fn system(&self) -> System {
        match self {
            Target::Synod(_) => System::Synod,
            Target::Redis { .. } => System::Redis,
            Target::Servers { system, .. } => *system,
        }
    }
}

/// As the adapter takes them: it knows no names.
pub fn sockets(addresses: &[Address]) -> anyhow::Result<String> {
    let socket = |address: &Address| {
        let text = address.to_string();
        let found = text.to_socket_addrs();
        let mut found = found.map_err(|error| usage(format!("{text}: {error}")))?;
        let first = found.next();
        let first = first.ok_or_else(|| usage(format!("{text}: this name has no address")))?;
        Ok(first.to_string())
    };
    let sockets: anyhow::Result<Vec<String>> = addresses.iter().map(socket).collect();
    Ok(sockets?.join(","))
}

impl Display for Target {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Target::Synod(path) => write!(f, "synod://{}", path.display()),
            Target::Redis { address, user } => {
                let user = user.as_ref().map(|user| format!("{user}@"));
                write!(f, "redis://{}{address}", user.unwrap_or_default())
            }
            Target::Servers { system, addresses } => {
                let addresses: Vec<String> = addresses.iter().map(Address::to_string).collect();
                write!(f, "{}://{}", system.name(), addresses.join(","))
            }
        }
    }
}

impl Serialize for Target {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_written_as_it_is_read() {
        for (text, written) in [
            ("synod://client.toml", "synod://client.toml"),
            (
                "synod:///etc/synod/client.toml",
                "synod:///etc/synod/client.toml",
            ),
            ("redis://localhost", "redis://localhost:6379"),
            ("redis://alice@[::1]:7000/0", "redis://alice@[::1]:7000"),
            ("redis://10.0.0.1/", "redis://10.0.0.1:6379"),
            ("etcd://10.0.0.1,b:99", "etcd://10.0.0.1:2379,b:99"),
            ("zookeeper://zk", "zookeeper://zk:2181"),
            ("nats://n1,n2", "nats://n1:4222,n2:4222"),
        ] {
            let target: Target = text.parse().expect(text);
            assert_eq!(target.to_string(), written);
            assert_eq!(written.parse(), Ok(target));
        }
    }

    #[test]
    fn mistakes_say_what_to_write_instead() {
        for (text, expected) in [
            ("localhost:6379", "redis://HOST:PORT"),
            ("mysql://a", "mysql://"),
            ("redis://", "expected synod://"),
            ("redis://u:secret@a", "--password-file"),
            ("redis://a/3", "database 0"),
            ("redis://a,b", "one server"),
            ("rediss://a", "TLS"),
            ("etcd://a:b", "HOST:PORT"),
        ] {
            let error = text.parse::<Target>().expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
            assert!(!error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn only_addresses_of_this_machine_are_known_to_be_here() {
        let is_here = |text: &str| text.parse::<Target>().unwrap().is_here();
        assert!(is_here("redis://localhost") && is_here("etcd://127.0.0.1,127.0.0.2"));
        assert!(!is_here("redis://cache.example") && !is_here("etcd://127.0.0.1,203.0.113.9"));
    }
}
