//! Trains for any number of addresses, in the form in which the kernel takes them with one system call.
//!
//! The unsafe code of this file relies on the following. A header points into its entry of `parts` and into the contents of a train.
//! [`Batch::send`] borrows both from when it makes the headers until the kernel has read them.
#![allow(unsafe_code)]

use std::os::fd::{AsRawFd, BorrowedFd};

use socket2::SockAddr;

use super::ancillary::{self, CONTROL_BYTES};
use super::trains::Train;

/// The maximum number of trains in a batch.
pub const BATCH_MAX: usize = 64;

/// The memory for the headers of trains, which is used again.
#[derive(Default)]
pub struct Batch {
    parts: Vec<Parts>,
    headers: Vec<libc::mmsghdr>,
}

// SAFETY: the pointers are only followed in the call that has made them.
unsafe impl Send for Batch {}

struct Parts {
    name: SockAddr,
    contents: libc::iovec,
    control: [u8; CONTROL_BYTES],
}

impl Batch {
    /// Sends up to [`BATCH_MAX`] trains with `sendmmsg`, which stops at the first one that fails. Returns how many have left.
    pub fn send(&mut self, socket: BorrowedFd<'_>, trains: &[Train]) -> usize {
        assert!(trains.len() <= BATCH_MAX, "too many trains");
        self.parts.clear();
        self.parts.extend(trains.iter().map(|train| {
            let contents = &train.contents[..train.transmit.size];
            Parts {
                name: train.transmit.destination.into(),
                contents: libc::iovec {
                    iov_base: contents.as_ptr().cast_mut().cast(),
                    iov_len: contents.len(),
                },
                control: [0; CONTROL_BYTES],
            }
        }));
        self.headers.clear();
        for (parts, train) in self.parts.iter_mut().zip(trains) {
            // SAFETY: it consists of integers and pointers. Some C libraries add private ones, so it cannot be written out.
            let mut message: libc::mmsghdr = unsafe { std::mem::zeroed() };
            let header = &mut message.msg_hdr;
            header.msg_controllen = ancillary::encode(&train.transmit, &mut parts.control) as _;
            header.msg_control = parts.control.as_mut_ptr().cast();
            header.msg_name = parts.name.as_ptr().cast_mut().cast();
            header.msg_namelen = parts.name.len();
            header.msg_iov = &raw mut parts.contents;
            header.msg_iovlen = 1;
            self.headers.push(message);
        }
        let (headers, count) = (self.headers.as_mut_ptr(), self.headers.len() as u32);
        // SAFETY: the headers are valid (see above), and the kernel only writes their lengths.
        let sent = unsafe { libc::sendmmsg(socket.as_raw_fd(), headers, count, 0) };
        usize::try_from(sent).unwrap_or(0)
    }
}
