//! Network addresses: an IP address or a host name, and a port.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The maximum length of a DNS name.
const NAME_LENGTH_MAX: usize = 253;
const LABEL_LENGTH_MAX: usize = 63;

/// A network address. Names are looked up for every connection attempt, so a host may move.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Address {
    /// An IP address and a port.
    Socket(SocketAddr),
    /// A host name to be looked up, and a port.
    Name {
        /// The host name.
        host: Arc<str>,
        /// The port.
        port: u16,
    },
}

impl Address {
    /// The port.
    pub fn port(&self) -> u16 {
        match self {
            Address::Socket(address) => address.port(),
            Address::Name { port, .. } => *port,
        }
    }

    /// Another port of the same host.
    pub fn with_port(&self, other: u16) -> Address {
        let mut moved = self.clone();
        match &mut moved {
            Address::Socket(address) => address.set_port(other),
            Address::Name { port, .. } => *port = other,
        }
        moved
    }

    /// The socket address, unless this is a name.
    pub fn socket(&self) -> Option<SocketAddr> {
        match self {
            Address::Socket(address) => Some(*address),
            Address::Name { .. } => None,
        }
    }

    /// `host` is an IP address or a name.
    pub fn of_host(host: &str, port: u16) -> Result<Address, String> {
        match host.parse() {
            Ok(ip) => Ok(SocketAddr::new(ip, port).into()),
            Err(_) => check_name(host).map(|()| Address::Name {
                host: host.into(),
                port,
            }),
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Address {
        Address::Socket(address)
    }
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Address, String> {
        if let Ok(address) = text.parse() {
            return Ok(Address::Socket(address));
        }
        let expected = || {
            "expected `HOST:PORT`, where HOST is a name, an IPv4 address or [an IPv6 address]"
                .to_owned()
        };
        let (host, port) = text.rsplit_once(':').ok_or_else(expected)?;
        let port = port.parse().map_err(|_| expected())?;
        check_name(host)?;
        let host = host.into();
        Ok(Address::Name { host, port })
    }
}

/// Only checks the form. Whether the host exists may change at any time.
fn check_name(name: &str) -> Result<(), String> {
    let labels = || name.strip_suffix('.').unwrap_or(name).split('.');
    let plain = |label: &str| {
        let inside = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        !label.is_empty()
            && label.len() <= LABEL_LENGTH_MAX
            && label.bytes().all(inside)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    // No top-level domain is a number, so this is a mistyped IP address.
    let number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
    if name.len() > NAME_LENGTH_MAX
        || !labels().all(plain)
        || labels().next_back().is_some_and(number)
    {
        return Err(format!("`{name}` is neither an IP address nor a host name"));
    }
    Ok(())
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Socket(address) => write!(f, "{address}"),
            Address::Name { host, port } => write!(f, "{host}:{port}"),
        }
    }
}

impl Serialize for Address {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Address, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

/// Whether two addresses are equal. A socket for both families represents IPv4 addresses as mapped IPv6 addresses.
pub(crate) fn same(one: SocketAddr, two: SocketAddr) -> bool {
    one.port() == two.port() && one.ip().to_canonical() == two.ip().to_canonical()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_addresses_are_read_strictly() {
        for good in [
            "10.0.0.1:7001",
            "[fd00::1]:7001",
            "localhost:1",
            "r1:7001",
            "synod-0.synod.default.svc.cluster.local:7001",
            "r1.local.:7001",
            "_r.example:65535",
        ] {
            let address: Address = good.parse().expect(good);
            assert_eq!(address.to_string(), good);
        }
        let long = format!("{}:1", "a.".repeat(127) + "b");
        let label = format!("{}:1", "a".repeat(64));
        for bad in [
            "",
            ":7001",
            "r1",
            "r1:",
            "r1:70000",
            "r1:-1",
            "10.0.0.256:7001",
            "10.0.0:7001",
            "-r:1",
            "r-:1",
            "r..s:1",
            "a b:1",
            "fd00::1:7001",
            "r1:7001:1",
            "r\u{e9}:1",
            &long,
            &label,
        ] {
            let error = bad.parse::<Address>().expect_err(bad);
            assert!(error.contains('`'), "{error}");
        }
        assert_eq!(Address::of_host("::1", 7), "[::1]:7".parse());
        assert_eq!(Address::of_host("a.b", 7), "a.b:7".parse());
        Address::of_host("a b", 7).expect_err("a blank");
    }
}
