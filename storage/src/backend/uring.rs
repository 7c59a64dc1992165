//! The io_uring backend, which needs no thread: direct writes from registered buffers, each durable on its own
//! (RWF_DSYNC).
//!
//! This is the only file with unsafe code. It relies on the following:
//! - The buffer and the file of a write are owned by its entry in `under_way`, from before the kernel learns of the write
//!   until its completion has been received. The memory of a buffer never moves or changes its size ([`AlignedBuffer`]).
//! - The registered buffers are those in `buffers`. Together, `buffers` and `under_way` own all of them for as long as the
//!   ring exists, and dropping it first waits for all completions.
//! - There is always room in the submission queue: it has as many entries as there are buffers, and a write is only
//!   queued again after its completion has been received.
#![allow(unsafe_code)]

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};
use std::time::{Duration, Instant};

use io_uring::{IoUring, opcode, types};

use super::completion::Completion;
use super::{FinishedWrite, GroupWrite};
use crate::buffer::AlignedBuffer;
use crate::retries::{FULL_PAUSE, Retries, TRANSIENT_MAX, TRANSIENT_PAUSE, is_transient};
use crate::signal::Signal;

pub struct UringWriter {
    ring: IoUring,
    /// The free ones. They take turns, for the reason given at [`AlignedBuffer::next_part`].
    buffers: VecDeque<AlignedBuffer>,
    registered: bool,
    flags: i32,
    /// Indexed by buffer number, which is also the user data of a completion.
    under_way: Vec<Option<InFlightWrite>>,
    /// Queued but not yet submitted to the kernel.
    queued: usize,
    /// Since when the kernel has accepted nothing.
    refused_since: Option<Instant>,
    /// Writes waiting before the next attempt.
    resting: usize,
    retries: Retries,
    pub system_calls: u64,
    #[cfg(test)]
    kernel: tests::Script,
}

struct InFlightWrite {
    write: GroupWrite<Arc<File>>,
    /// The number of durable bytes. The rest of a short write continues after them.
    durable: usize,
    waits_for_room: bool,
    /// Since when there has been no progress.
    troubled_since: Option<Instant>,
    /// Not submitted, and to be queued again at this time.
    rests_until: Option<Instant>,
}

impl UringWriter {
    /// Fails if the kernel refuses io_uring (too old, seccomp, or sysctl). `syncs` is only false for
    /// `Durability::None`.
    pub fn new(
        signal: &Signal,
        group_bytes: usize,
        writes_max: usize,
        syncs: bool,
    ) -> io::Result<UringWriter> {
        let ring = IoUring::new((writes_max as u32).next_power_of_two())?;
        // Older kernels make the ring, and may then refuse the first write: those before 5.6 need registered buffers.
        if !ring.params().is_feature_rw_cur_pos() {
            return Err(io::Error::other("it needs Linux 5.6 or newer"));
        }
        ring.submitter()
            .register_eventfd(signal.as_fd().as_raw_fd())?;
        let buffers = (0..writes_max)
            .map(|i| AlignedBuffer::numbered(group_bytes, i as u16))
            .collect::<io::Result<_>>()?;
        let mut writer = UringWriter {
            ring,
            buffers,
            registered: false,
            flags: if syncs { libc::RWF_DSYNC } else { 0 },
            under_way: (0..writes_max).map(|_| None).collect(),
            queued: 0,
            refused_since: None,
            resting: 0,
            retries: Retries::default(),
            system_calls: 0,
            #[cfg(test)]
            kernel: tests::Script::default(),
        };
        writer.register_buffers();
        Ok(writer)
    }

    /// From now on only this thread may use or drop the writer, and a finished write only sets `signal`. Otherwise the kernel wakes the
    /// thread that began the write, whatever it is waiting for. Fails before Linux 6.1 or while writes are under way, and then
    /// everything remains as it was.
    pub fn bind_to_thread(&mut self, signal: &Signal) -> io::Result<()> {
        if !self.is_idle() {
            return Err(io::ErrorKind::ResourceBusy.into());
        }
        let mut builder = IoUring::builder();
        builder.setup_single_issuer().setup_defer_taskrun();
        builder.setup_taskrun_flag();
        let ring = builder.build(self.ring.params().sq_entries())?;
        ring.submitter()
            .register_eventfd(signal.as_fd().as_raw_fd())?;
        // The kernel ends a ring in the background, and until then its buffers would count as locked memory.
        let _ = self.ring.submitter().unregister_buffers();
        self.ring = ring;
        self.register_buffers();
        Ok(())
    }

    /// No buffer may be in use.
    fn register_buffers(&mut self) {
        self.buffers
            .make_contiguous()
            .sort_by_key(AlignedBuffer::index);
        let memories = self.buffers.iter_mut().map(AlignedBuffer::as_mut_slice);
        let vectors: Vec<libc::iovec> = memories
            .map(|memory| libc::iovec {
                iov_base: memory.as_mut_ptr().cast(),
                iov_len: memory.len(),
            })
            .collect();
        // SAFETY: each vector refers to the memory of a buffer that lives as long as the ring (see above).
        self.registered = unsafe { self.ring.submitter().register_buffers(&vectors) }.is_ok();
    }

    /// False if the limit on locked memory prevented the registration of the buffers, which makes writes slightly more
    /// expensive.
    pub fn registered(&self) -> bool {
        self.registered
    }

    pub fn retries(&self) -> Retries {
        self.retries.clone()
    }

    fn enter(&mut self, wait: usize) -> io::Result<()> {
        loop {
            match self.submit_and_wait(wait) {
                Ok(taken) => {
                    self.queued = self.queued.saturating_sub(taken);
                    if self.queued == 0 {
                        return Ok(());
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    fn submit_and_wait(&mut self, wait: usize) -> io::Result<usize> {
        #[cfg(test)]
        if let Some(code) = self.kernel.enters.pop_front() {
            return Err(io::Error::from_raw_os_error(code));
        }
        self.system_calls += 1;
        self.ring.submit_and_wait(wait)
    }
}

impl UringWriter {
    pub fn take_buffer(&mut self) -> Option<AlignedBuffer> {
        self.buffers.pop_front()
    }

    pub fn start_write(&mut self, write: GroupWrite<Arc<File>>) {
        let index = write.buffer.index();
        let place = &mut self.under_way[usize::from(index)];
        assert!(place.is_none(), "a buffer is used for two writes");
        *place = Some(InFlightWrite {
            write,
            durable: 0,
            waits_for_room: false,
            troubled_since: None,
            rests_until: None,
        });
        self.push(index);
    }

    /// Queues the remaining part of a write that the kernel is not working on.
    fn push(&mut self, index: u16) {
        let place = self.under_way[usize::from(index)].as_ref();
        let InFlightWrite { write, durable, .. } = place.expect("what is pushed is under way");
        let memory = &write.buffer.part()[*durable..];
        let (address, bytes) = (memory.as_ptr(), memory.len() as u32);
        let fd = types::Fd(write.file.as_raw_fd());
        let offset = write.offset + *durable as u64;
        let operation = if self.registered {
            opcode::WriteFixed::new(fd, address, bytes, index)
                .offset(offset)
                .rw_flags(self.flags)
                .build()
        } else {
            opcode::Write::new(fd, address, bytes)
                .offset(offset)
                .rw_flags(self.flags)
                .build()
        };
        // SAFETY: buffer and file are owned by `under_way` until the completion has been received (see above).
        let pushed = unsafe {
            self.ring
                .submission()
                .push(&operation.user_data(u64::from(index)))
        };
        assert!(pushed.is_ok(), "more writes than the ring has room for");
        self.queued += 1;
    }

    /// Submits the queue to the kernel. Whatever it does not accept remains queued for the next call, which the event
    /// loop makes in every turn.
    pub fn flush(&mut self) -> io::Result<()> {
        if self.resting > 0 {
            self.resume();
        }
        if self.queued == 0 && !self.may_hold_completions() {
            return Ok(());
        }
        match self.enter(0) {
            Ok(()) => {
                self.refused_since = None;
                Ok(())
            }
            Err(error) if is_transient(&error) => {
                self.retries.note_transient();
                let since = *self.refused_since.get_or_insert_with(Instant::now);
                match since.elapsed() < TRANSIENT_MAX {
                    true => Ok(()),
                    false => Err(error),
                }
            }
            Err(error) => Err(error),
        }
    }

    /// Queues the writes whose delay has passed.
    fn resume(&mut self) {
        let now = Instant::now();
        for index in 0..self.under_way.len() {
            let Some(place) = &mut self.under_way[index] else {
                continue;
            };
            if place.rests_until.is_some_and(|until| until <= now) {
                place.rests_until = None;
                self.resting -= 1;
                self.push(index as u16);
            }
        }
    }

    /// The next completed write. Writes that the kernel finished only partly are continued.
    pub fn take_written(&mut self) -> Option<FinishedWrite> {
        self.fetch_completions();
        loop {
            let completion = self.ring.completion().next()?;
            let index = completion.user_data() as u16;
            let result = completion.result();
            #[cfg(test)]
            let result = self.kernel.results.pop_front().unwrap_or(result);
            if let Some(outcome) = self.judge(index, result) {
                let place = self.under_way[usize::from(index)].take();
                let InFlightWrite { write, .. } = place.expect("it was judged");
                let ticket = write.ticket;
                self.buffers.push_back(write.buffer);
                return Some(FinishedWrite {
                    ticket,
                    outcome,
                    shares_sync: false,
                });
            }
        }
    }

    /// A ring that is bound to its thread has completions only when it is asked for them. If that fails, the next flush meets the
    /// same error, and judges it.
    fn fetch_completions(&mut self) {
        if !self.may_hold_completions() {
            return;
        }
        // They have been signalled, and a second signal would cost the event loop an empty turn.
        self.ring.completion().disable_eventfd();
        let _ = self.enter(0);
        self.ring.completion().enable_eventfd();
        // A write that has finished meanwhile was not signalled.
        fence(Ordering::SeqCst);
        if self.may_hold_completions() {
            let _ = self.enter(0);
        }
    }

    /// Never to be waited on: the kernel may raise its flag for a completion that was just taken, and then leaves it until the next.
    fn may_hold_completions(&mut self) -> bool {
        !self.is_idle() && self.ring.submission().taskrun()
    }

    fn is_idle(&self) -> bool {
        self.buffers.len() == self.under_way.len()
    }

    /// `None` if the write continues.
    fn judge(&mut self, index: u16, result: i32) -> Option<io::Result<()>> {
        let place = self.under_way[usize::from(index)].as_mut();
        let place = place.expect("a completion of no write");
        let since = *place.troubled_since.get_or_insert_with(Instant::now);
        match Completion::of(result, place.write.buffer.part().len() - place.durable) {
            Completion::Whole => {
                self.retries.note_room(&mut place.waits_for_room);
                Some(Ok(()))
            }
            Completion::Part(bytes) => {
                place.durable += bytes;
                place.troubled_since = None;
                self.retries.note_short();
                self.retries.note_room(&mut place.waits_for_room);
                self.push(index);
                None
            }
            Completion::Full => {
                place.troubled_since = None;
                self.retries.note_full(&mut place.waits_for_room);
                self.rest(index, FULL_PAUSE);
                None
            }
            Completion::Transient(error) if since.elapsed() >= TRANSIENT_MAX => Some(Err(error)),
            Completion::Transient(_) => {
                self.retries.note_transient();
                self.rest(index, TRANSIENT_PAUSE);
                None
            }
            Completion::Failed(error) => Some(Err(error)),
        }
    }

    fn rest(&mut self, index: u16, pause: Duration) {
        let place = self.under_way[usize::from(index)].as_mut();
        place.expect("it was judged").rests_until = Some(Instant::now() + pause);
        self.resting += 1;
    }
}

impl Drop for UringWriter {
    /// The kernel reads the buffers until the last completion, so they must live that long.
    fn drop(&mut self) {
        let started = Instant::now();
        loop {
            while self.take_written().is_some() {}
            // Delayed writes are not known to the kernel.
            let with_kernel = |place: &Option<InFlightWrite>| {
                place
                    .as_ref()
                    .is_some_and(|place| place.rests_until.is_none())
            };
            if !self.under_way.iter().any(with_kernel) {
                return;
            }
            match self.enter(1) {
                Ok(()) => {}
                Err(error) if is_transient(&error) && started.elapsed() < TRANSIENT_MAX => {
                    std::thread::sleep(TRANSIENT_PAUSE);
                }
                Err(_) => {
                    // If there is no way to wait, leaking the memory keeps the kernel's accesses valid.
                    std::mem::forget(std::mem::take(&mut self.under_way));
                    return;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
