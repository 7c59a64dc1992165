//! Interprets the completion of a write by io_uring.

use std::io;

use crate::format::PAGE;
use crate::retries::{is_full, is_transient};

#[derive(Debug)]
pub enum Completion {
    Whole,
    /// This many bytes are durable, in whole pages. The rest must be written again.
    Part(usize),
    /// The disk is full. Every write is durable on its own, so nothing that was durable has been lost, and the same
    /// write is repeated.
    Full,
    /// The same write may succeed in a moment.
    Transient(io::Error),
    Failed(io::Error),
}

impl Completion {
    /// `wanted` is the number of bytes requested, `result` is the kernel's answer.
    pub fn of(result: i32, wanted: usize) -> Completion {
        let Ok(written) = usize::try_from(result) else {
            let error = io::Error::from_raw_os_error(result.saturating_neg());
            return match error {
                error if is_full(&error) => Completion::Full,
                error if is_transient(&error) => Completion::Transient(error),
                // Nothing here cancels a write. The kernel does if it can't start a thread for it.
                error if result == -libc::ECANCELED => Completion::Transient(io::Error::other(
                    format!("{error}; io_uring may lack a thread (`ulimit -u`, pids.max)"),
                )),
                error => Completion::Failed(error),
            };
        };
        // Part of the last page is written again, with the same content.
        let pages = written - written % PAGE;
        match written {
            written if written == wanted => Completion::Whole,
            written if written > wanted => Completion::Failed(io::Error::other(format!(
                "the kernel wrote {written} of {wanted} bytes"
            ))),
            _ if pages > 0 => Completion::Part(pages),
            // It must not continue forever without progress.
            _ => Completion::Transient(io::Error::new(
                io::ErrorKind::WriteZero,
                format!("short write of {written} of {wanted} bytes"),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_result_has_its_meaning() {
        let kind = |result, wanted| match Completion::of(result, wanted) {
            Completion::Whole => "whole".to_owned(),
            Completion::Part(bytes) => format!("part {bytes}"),
            Completion::Full => "full".to_owned(),
            Completion::Transient(_) => "transient".to_owned(),
            Completion::Failed(_) => "failed".to_owned(),
        };
        assert_eq!(kind(8192, 8192), "whole");
        assert_eq!(kind(4096, 8192), "part 4096");
        assert_eq!(kind(8191, 8192), "part 4096");
        assert_eq!(kind(512, 8192), "transient");
        assert_eq!(kind(0, 8192), "transient");
        assert_eq!(kind(8193, 8192), "failed");
        for code in [
            libc::EINTR,
            libc::EAGAIN,
            libc::EBUSY,
            libc::ENOMEM,
            libc::ECANCELED,
        ] {
            assert_eq!(kind(-code, 8192), "transient");
        }
        for code in [libc::ENOSPC, libc::EDQUOT] {
            assert_eq!(kind(-code, 8192), "full");
        }
        for code in [libc::EIO, libc::EFBIG, libc::EROFS] {
            assert_eq!(kind(-code, 8192), "failed");
        }
        assert_eq!(kind(i32::MIN, 8192), "failed");
    }
}
