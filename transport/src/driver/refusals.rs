//! What the kernel reports about datagrams that were sent before: the other machine answered that nobody has the port.
//!
//! Such an answer is not authenticated, so it is a hint and no more.

use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;

use nix::cmsg_space;
use nix::sys::socket::{
    ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt,
};
use rustix::io::Errno;

/// Reports taken at a time. The kernel limits how many wait.
const REPORTS_MAX: usize = 64;
/// Room for the report itself and for what the socket is configured to add to every datagram.
const CONTROL_BYTES: usize = 512;

/// Asks the kernel for reports. Each one also fails the next call on the socket, whatever that is about.
pub fn enable(socket: &UdpSocket) -> io::Result<()> {
    if socket.local_addr()?.is_ipv6() {
        setsockopt(socket, sockopt::Ipv6RecvErr, &true)?;
    }
    // A socket for both families needs both.
    setsockopt(socket, sockopt::Ipv4RecvErr, &true)?;
    Ok(())
}

/// Takes waiting reports, and adds the addresses whose ports refused a datagram to `refused`. Returns whether there may be more.
pub fn take(socket: &UdpSocket, refused: &mut Vec<SocketAddr>) -> bool {
    for _ in 0..REPORTS_MAX {
        let mut control = cmsg_space!([u8; CONTROL_BYTES]);
        let mut contents = [IoSliceMut::new(&mut [])];
        let flags = MsgFlags::MSG_ERRQUEUE | MsgFlags::MSG_DONTWAIT;
        let report = recvmsg::<SockaddrStorage>(
            socket.as_raw_fd(),
            &mut contents,
            Some(&mut control),
            flags,
        );
        let Ok(report) = report else {
            return false;
        };
        let errors = report.cmsgs().into_iter().flatten();
        let is_refusal = errors.map(|message| match message {
            ControlMessageOwned::Ipv4RecvErr(error, _)
            | ControlMessageOwned::Ipv6RecvErr(error, _) => error.ee_errno,
            _ => 0,
        });
        let port_is_closed = Errno::CONNREFUSED.raw_os_error() as u32;
        let address = report.address.as_ref().and_then(address_of);
        if is_refusal.into_iter().any(|error| error == port_is_closed) {
            refused.extend(address);
        }
    }
    true
}

/// Whether a call failed because of an earlier datagram. Anyone can cause that with a forged answer, so it says nothing
/// about the socket.
pub fn is_report(error: &io::Error) -> bool {
    let causes = [
        Errno::CONNREFUSED,
        Errno::HOSTUNREACH,
        Errno::NETUNREACH,
        Errno::HOSTDOWN,
        Errno::NONET,
        Errno::NOPROTOOPT,
        Errno::OPNOTSUPP,
        Errno::MSGSIZE,
        Errno::PROTO,
        Errno::ACCESS,
    ];
    let error = error.raw_os_error();
    causes
        .iter()
        .any(|cause| error == Some(cause.raw_os_error()))
}

fn address_of(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address
        .as_sockaddr_in()
        .map(|v4| SocketAddr::V4((*v4).into()));
    v4.or_else(|| {
        address
            .as_sockaddr_in6()
            .map(|v6| SocketAddr::V6((*v6).into()))
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_port_without_a_process_is_reported_and_others_are_not() {
        let bind = || UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let (ours, alive, gone) = (bind(), bind(), bind());
        let gone_at = gone.local_addr().expect("bound");
        drop(gone);
        let take = |socket| {
            let mut refused = Vec::new();
            assert!(!take(socket, &mut refused));
            refused
        };
        enable(&ours).expect("Linux has this option");
        ours.set_read_timeout(Some(Duration::from_secs(10)))
            .expect("a timeout");
        ours.send_to(b"x", alive.local_addr().expect("bound"))
            .expect("somebody is there");
        assert_eq!(take(&ours), []);
        ours.send_to(b"x", gone_at)
            .expect("it is sent all the same");
        let error = ours.recv(&mut [0]).expect_err("nobody answers");
        assert!(is_report(&error), "{error}");
        assert_eq!(take(&ours), [gone_at]);
        assert_eq!(take(&ours), []);
    }
}
