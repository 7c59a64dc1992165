//! Makes devices, addresses and routes, as `ip` does, without needing it to be installed.

use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use rustix::io::{self, Errno};
use rustix::net::netdevice::name_to_index;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};
use rustix::net::{recv, send, socket_with};

const RTM_NEWLINK: u16 = 16;
const RTM_NEWADDR: u16 = 20;
const RTM_NEWROUTE: u16 = 24;
const RTM_DELROUTE: u16 = 25;
const RTM_NEWQDISC: u16 = 36;

const NLM_F_REQUEST: u16 = 0x001;
const NLM_F_ACK: u16 = 0x004;
const NLM_F_REPLACE: u16 = 0x100;
const NLM_F_CREATE: u16 = 0x400;

const IFLA_IFNAME: u16 = 3;
const IFLA_MTU: u16 = 4;
const IFLA_MASTER: u16 = 10;
const IFLA_TXQLEN: u16 = 13;
const IFLA_LINKINFO: u16 = 18;
const IFLA_NET_NS_FD: u16 = 28;
const IFLA_INFO_KIND: u16 = 1;
const IFLA_INFO_DATA: u16 = 2;
const VETH_INFO_PEER: u16 = 1;
const IFA_ADDRESS: u16 = 1;
const IFA_LOCAL: u16 = 2;
const RTA_DST: u16 = 1;
const RTA_OIF: u16 = 4;
const RTA_PREFSRC: u16 = 7;
const TCA_KIND: u16 = 1;
const TCA_OPTIONS: u16 = 2;
const TCA_TBF_PARMS: u16 = 1;
const TCA_TBF_RATE64: u16 = 4;
const TCA_TBF_BURST: u16 = 6;

const AF_INET: u8 = 2;
const IFF_UP: u32 = 1;
const RT_TABLE_MAIN: u8 = 254;
const RTPROT_STATIC: u8 = 4;
const RT_SCOPE_LINK: u8 = 253;
const RTN_UNICAST: u8 = 1;
const TC_H_ROOT: u32 = u32::MAX;
const TC_LINKLAYER_ETHERNET: u8 = 1;

/// Length, type, flags, sequence number, port.
const HEADER_BYTES: usize = 16;

/// Speaks with the kernel about the network namespace in which it was opened.
pub struct Netlink {
    socket: OwnedFd,
}

/// A message that grows from its front; attributes may hold others.
struct Message(Vec<u8>);

impl Netlink {
    pub fn open() -> io::Result<Netlink> {
        let socket = socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            None,
        )?;
        Ok(Netlink { socket })
    }

    pub fn add_bridge(&self, name: &str) -> io::Result<()> {
        let mut message = Message::link(RTM_NEWLINK, NLM_F_CREATE, 0, 0);
        message.attribute(IFLA_IFNAME, name.as_bytes());
        message.nested(IFLA_LINKINFO, |info| {
            info.attribute(IFLA_INFO_KIND, b"bridge");
        });
        self.ask(message)
    }

    /// A cable: one end, `port`, is here and plugged into `bridge`; the other, `name`, is in namespace `far`.
    pub fn add_cable(
        &self,
        port: &str,
        bridge: &str,
        name: &str,
        far: BorrowedFd<'_>,
        mtu: u16,
    ) -> io::Result<()> {
        let mtu = u32::from(mtu).to_ne_bytes();
        let mut message = Message::link(RTM_NEWLINK, NLM_F_CREATE, 0, 0);
        message.attribute(IFLA_IFNAME, port.as_bytes());
        message.attribute(IFLA_MTU, &mtu);
        message.nested(IFLA_LINKINFO, |info| {
            info.attribute(IFLA_INFO_KIND, b"veth");
            info.nested(IFLA_INFO_DATA, |data| {
                data.nested(VETH_INFO_PEER, |peer| {
                    peer.0.extend_from_slice(&interface(0, 0));
                    peer.attribute(IFLA_IFNAME, name.as_bytes());
                    peer.attribute(IFLA_MTU, &mtu);
                    peer.attribute(IFLA_NET_NS_FD, &far.as_raw_fd().to_ne_bytes());
                });
            });
        });
        self.ask(message)?;
        let mut message = Message::link(RTM_NEWLINK, 0, self.index(port)?, IFF_UP);
        message.attribute(IFLA_MASTER, &self.index(bridge)?.to_ne_bytes());
        self.ask(message)
    }

    pub fn set_up(&self, name: &str) -> io::Result<()> {
        self.ask(Message::link(RTM_NEWLINK, 0, self.index(name)?, IFF_UP))
    }

    /// What a device may hold until somebody fetches it, in packets.
    pub fn set_queue(&self, name: &str, mtu: u16, packets: u32) -> io::Result<()> {
        let mut message = Message::link(RTM_NEWLINK, 0, self.index(name)?, 0);
        message.attribute(IFLA_MTU, &u32::from(mtu).to_ne_bytes());
        message.attribute(IFLA_TXQLEN, &packets.to_ne_bytes());
        self.ask(message)
    }

    /// Limits what a device sends with a token bucket, as `tc qdisc add … tbf` does.
    pub fn limit_rate(
        &self,
        name: &str,
        bytes_per_s: u64,
        burst_bytes: u32,
        queue_bytes: u32,
    ) -> io::Result<()> {
        let mut message = Message::new(RTM_NEWQDISC, NLM_F_CREATE);
        // `struct tcmsg`: family, device, handle, parent and information.
        let header = [0, self.index(name)?, 0, TC_H_ROOT, 0];
        message
            .0
            .extend(header.into_iter().flat_map(u32::to_ne_bytes));
        // `struct tc_tbf_qopt`. Its own fields for the rate and the burst are too short, so those follow as attributes.
        let mut parameters = [0; 36];
        parameters[1] = TC_LINKLAYER_ETHERNET;
        parameters[24..28].copy_from_slice(&queue_bytes.to_ne_bytes());
        message.attribute(TCA_KIND, b"tbf\0");
        message.nested(TCA_OPTIONS, |options| {
            options.attribute(TCA_TBF_PARMS, &parameters);
            options.attribute(TCA_TBF_RATE64, &bytes_per_s.to_ne_bytes());
            options.attribute(TCA_TBF_BURST, &burst_bytes.to_ne_bytes());
        });
        self.ask(message)
    }

    pub fn add_address(&self, name: &str, address: Ipv4Addr, prefix: u8) -> io::Result<()> {
        let mut message = Message::new(RTM_NEWADDR, NLM_F_CREATE);
        message.0.extend_from_slice(&[AF_INET, prefix, 0, 0]);
        message
            .0
            .extend_from_slice(&self.index(name)?.to_ne_bytes());
        message.attribute(IFA_LOCAL, &address.octets());
        message.attribute(IFA_ADDRESS, &address.octets());
        self.ask(message)
    }

    /// Packets to `to` leave through this device instead of that of the whole network, or no longer do.
    pub fn divert(&self, to: Ipv4Addr, name: &str, from: Ipv4Addr, on: bool) -> io::Result<()> {
        let mut message = match on {
            true => Message::new(RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE),
            false => Message::new(RTM_DELROUTE, 0),
        };
        let kind = [RT_TABLE_MAIN, RTPROT_STATIC, RT_SCOPE_LINK, RTN_UNICAST];
        message.0.extend_from_slice(&[AF_INET, 32, 0, 0]);
        message.0.extend_from_slice(&kind);
        message.0.extend_from_slice(&[0; 4]);
        message.attribute(RTA_DST, &to.octets());
        message.attribute(RTA_OIF, &self.index(name)?.to_ne_bytes());
        message.attribute(RTA_PREFSRC, &from.octets());
        match self.ask(message) {
            // It was not diverted.
            Err(Errno::SRCH) if !on => Ok(()),
            done => done,
        }
    }

    fn index(&self, name: &str) -> io::Result<u32> {
        name_to_index(&self.socket, name)
    }

    /// Sends a message and waits for the kernel's verdict, which comes at once.
    fn ask(&self, Message(mut bytes): Message) -> io::Result<()> {
        let length = bytes.len() as u32;
        bytes[..4].copy_from_slice(&length.to_ne_bytes());
        send(&self.socket, &bytes, SendFlags::empty())?;
        let mut answer = [0u8; 1_024];
        recv(&self.socket, &mut answer, RecvFlags::empty())?;
        let verdict = answer[HEADER_BYTES..].first_chunk::<4>();
        match verdict.map_or(0, |code| i32::from_ne_bytes(*code)) {
            0 => Ok(()),
            code => Err(Errno::from_raw_os_error(-code)),
        }
    }
}

impl Message {
    fn new(kind: u16, flags: u16) -> Message {
        let mut bytes = vec![0; HEADER_BYTES];
        let flags = NLM_F_REQUEST | NLM_F_ACK | flags;
        bytes[4..6].copy_from_slice(&kind.to_ne_bytes());
        bytes[6..8].copy_from_slice(&flags.to_ne_bytes());
        Message(bytes)
    }

    fn link(kind: u16, flags: u16, index: u32, set: u32) -> Message {
        let mut message = Message::new(kind, flags);
        message.0.extend_from_slice(&interface(index, set));
        message
    }

    fn attribute(&mut self, kind: u16, value: &[u8]) {
        self.nested(kind, |message| message.0.extend_from_slice(value));
    }

    fn nested(&mut self, kind: u16, fill: impl FnOnce(&mut Message)) {
        let start = self.0.len();
        self.0.extend_from_slice(&[0; 4]);
        fill(self);
        let length = (self.0.len() - start) as u16;
        self.0[start..start + 2].copy_from_slice(&length.to_ne_bytes());
        self.0[start + 2..start + 4].copy_from_slice(&kind.to_ne_bytes());
        self.0.resize(self.0.len().next_multiple_of(4), 0);
    }
}

/// `struct ifinfomsg`: a device, and the flags to set.
fn interface(index: u32, set: u32) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes[4..8].copy_from_slice(&index.to_ne_bytes());
    bytes[8..12].copy_from_slice(&set.to_ne_bytes());
    bytes[12..16].copy_from_slice(&set.to_ne_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_nest_and_are_padded() {
        let mut message = Message::new(RTM_NEWLINK, 0);
        message.nested(IFLA_LINKINFO, |info| {
            info.attribute(IFLA_INFO_KIND, b"veth!");
        });
        let inner = [&9u16.to_ne_bytes()[..], &1u16.to_ne_bytes(), b"veth!\0\0\0"].concat();
        let outer = [&16u16.to_ne_bytes()[..], &18u16.to_ne_bytes(), &inner].concat();
        assert_eq!(message.0[HEADER_BYTES..], outer);
    }
}
