//! The maximum packet size on the route to an address, according to the kernel.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use crate::{MTU_MAX_DEFAULT, TransportError};

/// The smallest UDP payload that discovery may begin with. QUIC requires 1,200 bytes on every path.
pub const MTU_MIN: u16 = 1_200;
/// The largest one that QUIC allows.
pub const MTU_CEILING: u16 = 65_527;
/// The size of the headers of IP, without options, and of UDP.
const HEADER_BYTES_V4: u32 = 20 + 8;
const HEADER_BYTES_V6: u32 = 40 + 8;
/// The MTU of the loopback interface is 65,536, which with headers is more than IP allows.
const MTU_MAX: u32 = 65_000;

pub fn check_mtu_max(mtu_max: u16) -> Result<(), TransportError> {
    match mtu_max {
        MTU_MIN..=MTU_CEILING => Ok(()),
        _ => Err(TransportError::MtuMax { mtu_max }),
    }
}

/// The largest UDP payload on any of the routes to `addresses`, or the default if there is currently no route. This is
/// an upper limit for path discovery, which takes into account everything after the first hop.
pub fn mtu_of_paths(addresses: impl IntoIterator<Item = SocketAddr>) -> u16 {
    let each = addresses.into_iter().filter_map(route_to);
    let each = each.map(|route| route.mtu);
    each.max().unwrap_or(MTU_MAX_DEFAULT)
}

/// The first hop to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The largest UDP payload.
    pub mtu: u16,
    /// The address belongs to this machine, so that the first hop is the whole path.
    pub is_local: bool,
}

/// The current route to an address, if there is one.
pub fn route_to(mut to: SocketAddr) -> Option<Route> {
    // This keeps the interface of a link-local address, without which it has no route.
    to.set_ip(to.ip().to_canonical());
    (!to.ip().is_unspecified())
        .then(|| look_up(to).ok())
        .flatten()
}

fn look_up(to: SocketAddr) -> io::Result<Route> {
    // Connecting a UDP socket does not send anything. It only looks up the route.
    let any: IpAddr = match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(to)?;
    let (mtu, headers) = match to {
        SocketAddr::V4(_) => (rustix::net::sockopt::ip_mtu(&socket)?, HEADER_BYTES_V4),
        SocketAddr::V6(_) => (rustix::net::sockopt::ipv6_mtu(&socket)?, HEADER_BYTES_V6),
    };
    let payload = mtu.saturating_sub(headers).min(MTU_MAX);
    Ok(Route {
        mtu: (payload as u16).max(MTU_MIN),
        // To reach itself, a machine uses the same address on both ends.
        is_local: to.ip().is_loopback() || socket.local_addr()?.ip() == to.ip(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loopback_interface_says_what_it_carries() {
        let said = std::fs::read_to_string("/sys/class/net/lo/mtu").expect("Linux says so");
        let mtu: u32 = said.trim().parse().expect("a number");
        let loopback = SocketAddr::from(([127, 0, 0, 1], 9));
        let expected = (mtu - HEADER_BYTES_V4).min(MTU_MAX) as u16;
        assert_eq!(mtu_of_paths([loopback]), expected);
        // If there is no route, the size is unknown, which is not an error.
        let nowhere = SocketAddr::from(([0, 0, 0, 0], 9));
        assert_eq!(mtu_of_paths([nowhere]), MTU_MAX_DEFAULT);
        assert_eq!(mtu_of_paths([nowhere, loopback]), expected);
    }
}
