//! What the kernel says about the buffers of a socket.
//!
//! The socket itself is asked. `/proc/net/udp` has the same numbers, but takes a tenth of a second to read on a machine with ten
//! thousand sockets. None of our libraries wraps this option, hence the unsafe code.
#![allow(unsafe_code)]

use std::net::UdpSocket;
use std::os::fd::AsRawFd;

const DROPS: usize = libc::SK_MEMINFO_DROPS as usize;
const UNSENT: usize = libc::SK_MEMINFO_WMEM_ALLOC as usize;

/// The packets that were dropped since the socket was opened, because its buffer was full.
pub fn drops(socket: &UdpSocket) -> u64 {
    counters(socket)[DROPS].into()
}

/// The memory of packets that were sent and have not left the machine. Nothing waits for a virtual interface without a rate.
pub fn interface_bytes(socket: &UdpSocket) -> usize {
    counters(socket)[UNSENT] as usize
}

/// Zeros if the kernel does not provide them.
fn counters(socket: &UdpSocket) -> [u32; DROPS + 1] {
    let mut counters = [0_u32; DROPS + 1];
    let mut bytes = size_of_val(&counters) as libc::socklen_t;
    let (socket, room) = (socket.as_raw_fd(), counters.as_mut_ptr().cast());
    // SAFETY: the kernel writes at most `bytes` to `room`, and only during the call. Any bytes are valid integers.
    unsafe {
        libc::getsockopt(
            socket,
            libc::SOL_SOCKET,
            libc::SO_MEMINFO,
            room,
            &raw mut bytes,
        )
    };
    counters
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_full_socket_drops_is_counted_for_no_other() {
        let full = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let to = full.local_addr().expect("bound");
        let sender = UdpSocket::bind(("127.0.0.97", to.port())).expect("another address");
        for _ in 0..20_000 {
            sender.send_to(&[0; 1_000], to).expect("sent");
        }
        assert!(
            (1..20_000).contains(&drops(&full)),
            "nobody reads this socket"
        );
        assert_eq!(drops(&sender), 0);
    }

    #[test]
    fn only_what_has_not_left_waits_for_the_interface() {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        (socket.connect(socket.local_addr().expect("bound"))).expect("connected");
        socket.send(&[0; 1_000]).expect("sent");
        assert_eq!(interface_bytes(&socket), 0);
        // The kernel holds this back for the rest of its datagram.
        rustix::net::send(&socket, &[0; 1_000], rustix::net::SendFlags::MORE).expect("sent");
        assert!(interface_bytes(&socket) >= 1_000);
    }
}
