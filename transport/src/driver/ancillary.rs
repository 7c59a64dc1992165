//! What the kernel is told about datagrams beside their contents, and what it tells: the formats of cmsg(3), ip(7), ipv6(7)
//! and udp(7).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};

use bytes::{Buf, BufMut, BytesMut};
use quinn_proto::{EcnCodepoint, Transmit};

use super::received::Received;

/// Room for the marks of congestion, the size of the datagrams and the local address, in either direction. A socket for both
/// families may be told the marks twice.
pub const CONTROL_BYTES: usize = 128;
/// Each message begins at a multiple of this.
const ALIGNMENT: usize = size_of::<usize>();
/// A message begins with its length, its level and its type.
const HEADER_BYTES: usize = size_of::<usize>() + 2 * size_of::<i32>();

/// Writes the control messages of a train, and returns their size.
pub fn encode(transmit: &Transmit, control: &mut [u8; CONTROL_BYTES]) -> usize {
    let mut room = &mut control[..];
    let mut put = |level: i32, kind: i32, parts: &[&[u8]]| {
        let bytes = HEADER_BYTES + parts.iter().map(|part| part.len()).sum::<usize>();
        room.put_slice(&bytes.to_ne_bytes());
        room.put_i32_ne(level);
        room.put_i32_ne(kind);
        parts.iter().for_each(|part| room.put_slice(part));
        room.put_bytes(0, bytes.next_multiple_of(ALIGNMENT) - bytes);
    };
    if let Some(ecn) = transmit.ecn {
        let marks = (ecn as i32).to_ne_bytes();
        match transmit.destination.ip().to_canonical() {
            IpAddr::V4(_) => put(libc::IPPROTO_IP, libc::IP_TOS, &[&marks]),
            IpAddr::V6(_) => put(libc::IPPROTO_IPV6, libc::IPV6_TCLASS, &[&marks]),
        }
    }
    if let Some(bytes) = transmit.segment_size.filter(|bytes| *bytes < transmit.size) {
        let bytes = u16::try_from(bytes).expect("a datagram has less than 64 KiB");
        put(libc::SOL_UDP, libc::UDP_SEGMENT, &[&bytes.to_ne_bytes()]);
    }
    // The route chooses the interface.
    let any = [0; 4];
    match transmit.src_ip {
        Some(IpAddr::V4(ip)) => put(
            libc::IPPROTO_IP,
            libc::IP_PKTINFO,
            &[&any, &ip.octets(), &any],
        ),
        Some(IpAddr::V6(ip)) => put(
            libc::IPPROTO_IPV6,
            libc::IPV6_PKTINFO,
            &[&ip.octets(), &any],
        ),
        None => {}
    }
    CONTROL_BYTES - room.len()
}

/// What the kernel tells about a train that it has received.
pub struct Envelope {
    from: SocketAddr,
    to: Option<IpAddr>,
    ecn: Option<EcnCodepoint>,
    /// `None` for a single datagram.
    datagram_bytes: Option<usize>,
}

impl Envelope {
    /// Returns `None` if the sender has no address of the Internet, or if a control message is cut short.
    pub fn decode(name: &[u8], mut control: &[u8]) -> Option<Envelope> {
        let mut envelope = Envelope {
            from: address(name)?,
            to: None,
            ecn: None,
            datagram_bytes: None,
        };
        while let Some((level, kind, mut data)) = next_message(&mut control) {
            match (level, kind) {
                (libc::IPPROTO_IP, libc::IP_TOS) => {
                    envelope.ecn = EcnCodepoint::from_bits(data.try_get_u8().ok()?);
                }
                (libc::IPPROTO_IPV6, libc::IPV6_TCLASS) => {
                    envelope.ecn = EcnCodepoint::from_bits(data.try_get_i32_ne().ok()? as u8);
                }
                (libc::IPPROTO_IP, libc::IP_PKTINFO) => {
                    // The interface and the address of the route come first.
                    envelope.to = Some(Ipv4Addr::from(data.get(8..)?.try_get_u32().ok()?).into());
                }
                (libc::IPPROTO_IPV6, libc::IPV6_PKTINFO) => {
                    envelope.to = Some(Ipv6Addr::from(data.try_get_u128().ok()?).into());
                }
                (libc::SOL_UDP, libc::UDP_GRO) => {
                    envelope.datagram_bytes = Some(data.try_get_u32_ne().ok()? as usize);
                }
                _ => {}
            }
        }
        Some(envelope)
    }

    /// The train with these contents.
    pub fn around(self, bytes: BytesMut) -> Received {
        Received {
            from: self.from,
            to: self.to,
            ecn: self.ecn,
            datagram_bytes: self.datagram_bytes.unwrap_or(bytes.len()),
            bytes,
        }
    }
}

/// The level, the type and the data of the next control message.
fn next_message<'a>(control: &mut &'a [u8]) -> Option<(i32, i32, &'a [u8])> {
    let (bytes, mut rest) = control.split_first_chunk()?;
    let bytes = usize::from_ne_bytes(*bytes);
    let (level, kind) = (rest.try_get_i32_ne().ok()?, rest.try_get_i32_ne().ok()?);
    let data = control.get(HEADER_BYTES..bytes)?;
    *control = &control[bytes.next_multiple_of(ALIGNMENT).min(control.len())..];
    Some((level, kind, data))
}

fn address(mut name: &[u8]) -> Option<SocketAddr> {
    let (family, port) = (name.try_get_u16_ne().ok()?, name.try_get_u16().ok()?);
    match i32::from(family) {
        libc::AF_INET => Some((Ipv4Addr::from(name.try_get_u32().ok()?), port).into()),
        libc::AF_INET6 => {
            let flow = name.try_get_u32_ne().ok()?;
            let ip = Ipv6Addr::from(name.try_get_u128().ok()?);
            let scope = name.try_get_u32_ne().ok()?;
            Some(SocketAddrV6::new(ip, port, flow, scope).into())
        }
        _ => None,
    }
}
