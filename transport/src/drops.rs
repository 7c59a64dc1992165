//! The number of packets that the kernel dropped because a socket's buffer was full.
//!
//! The socket itself is asked. `/proc/net/udp` has the same number, but takes a tenth of a second to read on a machine with ten
//! thousand sockets. None of our libraries wraps this option, hence the unsafe code.
#![allow(unsafe_code)]

use std::net::UdpSocket;
use std::os::fd::AsRawFd;

const DROPS: usize = libc::SK_MEMINFO_DROPS as usize;

/// The number since the socket was opened, or 0 if the kernel does not provide it.
pub fn count(socket: &UdpSocket) -> u64 {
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
    counters[DROPS].into()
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
            (1..20_000).contains(&count(&full)),
            "nobody reads this socket"
        );
        assert_eq!(count(&sender), 0);
    }
}
