//! A socket behind io_uring. One request receives for as long as there are buffers, and a single system call waits for
//! datagrams, for events and for the time, and returns with what has arrived. Needs Linux 6.0.
//!
//! The unsafe code of this file relies on the following:
//! - A buffer belongs to the kernel from [`Buffers::provide`] until a completion names it. Nothing else touches it meanwhile.
//! - The request that receives uses [`Buffers`] and `pattern`, which never move. They are freed after its last completion,
//!   or never.
#![allow(unsafe_code)]

use std::collections::VecDeque;
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use io_uring::types::{BufRingEntry, Fd, RecvMsgOut, SubmitArgs, Timespec};
use io_uring::{IoUring, cqueue, opcode, squeue};

use super::ancillary::{CONTROL_BYTES, Envelope};
use super::received::Received;
use super::socket::{EVENTS, LONG_TRAIN_BYTES, TRAIN_BYTES_MAX, TRAINS};

const NAME_BYTES: usize = size_of::<libc::sockaddr_in6>().next_multiple_of(8);
/// What precedes a train in its buffer: four lengths and flags, the address, and the control messages.
const HEAD_BYTES: usize = 16 + NAME_BYTES + CONTROL_BYTES;
/// While long trains arrive, the kernel has only so many buffers. It uses them in turn, and more would leave the caches before their turn.
pub const LONG_TRAINS: usize = 4;
/// After this time the kernel is asked again to end the request that receives.
const CANCEL_WAIT: Duration = Duration::from_millis(10);

/// The ring has room for so many requests, and for twice as many completions. Each buffer may have one, and so may each other request.
const REQUESTS_MAX: u32 = 2 * TRAINS as u32;

/// The user data of requests.
const RECEIVE: u64 = 0;
const CANCEL: u64 = RECEIVE + 1;
const ROOM: u64 = CANCEL + 1;
const FIRST_EVENT: u64 = ROOM + 1;

pub struct Ring {
    ring: IoUring,
    socket: OwnedFd,
    buffers: ManuallyDrop<Buffers>,
    /// Tells the kernel how much room there is for addresses and control messages.
    pattern: ManuallyDrop<Box<libc::msghdr>>,
    is_receiving: bool,
    /// Completions of that request: the buffer and its bytes, or why it has ended. There is at most one for each buffer.
    arrived: VecDeque<io::Result<(u16, usize)>>,
    events: [Event; EVENTS],
    /// Whether the socket has room to send.
    room: Event,
    pub system_calls: u64,
}

// SAFETY: the pointers of `pattern` are null, and any thread may use the ring.
unsafe impl Send for Ring {}

#[derive(Clone, Copy, Default, PartialEq)]
enum Event {
    #[default]
    Unwatched,
    Watched,
    Ready,
}

impl Ring {
    /// Fails if the kernel is too old, or refuses io_uring (seccomp, or sysctl).
    pub fn new(socket: BorrowedFd<'_>) -> io::Result<Ring> {
        let mut builder = IoUring::builder();
        // Arrivals are taken in with the next system call, instead of interrupting a turn.
        builder.setup_coop_taskrun().setup_taskrun_flag();
        let ring = builder.setup_submit_all().build(REQUESTS_MAX)?;
        let socket = socket.try_clone_to_owned()?;
        // SAFETY: it consists of integers and pointers.
        let mut pattern: Box<libc::msghdr> = Box::new(unsafe { std::mem::zeroed() });
        pattern.msg_namelen = NAME_BYTES as _;
        pattern.msg_controllen = CONTROL_BYTES as _;
        let buffers = Buffers::register(&ring)?;
        let mut ring = Ring {
            ring,
            socket,
            buffers: ManuallyDrop::new(buffers),
            pattern: ManuallyDrop::new(pattern),
            is_receiving: false,
            arrived: VecDeque::new(),
            events: Default::default(),
            room: Event::Unwatched,
            system_calls: 0,
        };
        // A kernel that has all of the above may still refuse the request. It is ended again, since another thread may use the ring.
        ring.listen();
        ring.enter(0, None)?;
        ring.stop_listening()?;
        let is_unknown = |error: &io::Error| error.raw_os_error() == Some(libc::EINVAL);
        match ring.arrived.back() {
            Some(Err(error)) if is_unknown(error) => Err(io::ErrorKind::Unsupported.into()),
            _ => Ok(ring),
        }
    }

    /// Passes what has arrived to `take`, up to the first error. Returns whether there may be more.
    pub fn receive(&mut self, mut take: impl FnMut(Received)) -> io::Result<bool> {
        self.reap();
        if self.arrived.is_empty() && (self.listen() || self.ring.submission().taskrun()) {
            self.enter(0, None)?;
        }
        while let Some(arrived) = self.arrived.pop_front() {
            let (number, bytes) = arrived?;
            // SAFETY: a completion has named this buffer, and says how much of it was written.
            if let Some(received) = unsafe { self.buffers.take(number, bytes, &self.pattern) } {
                take(received);
            }
        }
        Ok(!self.is_receiving)
    }

    /// Whether [`Ring::receive`] may find something. This needs no system call.
    pub fn has_arrived(&mut self) -> bool {
        self.reap();
        !self.arrived.is_empty() || !self.is_receiving || self.ring.submission().taskrun()
    }

    /// The next sleep also ends when the socket has room to send.
    pub fn watch_for_room(&mut self) {
        if std::mem::replace(&mut self.room, Event::Watched) != Event::Watched {
            let watch = opcode::PollAdd::new(Fd(self.socket.as_raw_fd()), libc::POLLOUT as u32);
            // SAFETY: it refers to no memory.
            unsafe { self.push(&watch.build().user_data(ROOM)) };
        }
    }

    /// Sleeps until something has arrived, an event is readable, or `wait` has passed. Returns which events are, or were,
    /// readable. Each place must have the same event whenever it has one.
    pub fn sleep(
        &mut self,
        wait: Duration,
        events: [Option<BorrowedFd<'_>>; EVENTS],
    ) -> io::Result<[bool; EVENTS]> {
        self.reap();
        for (nth, event) in events.iter().enumerate() {
            if let (Some(event), Event::Unwatched) = (event, self.events[nth]) {
                let watch = opcode::PollAdd::new(Fd(event.as_raw_fd()), libc::POLLIN as u32);
                // SAFETY: it refers to no memory.
                unsafe { self.push(&watch.build().user_data(FIRST_EVENT + nth as u64)) };
                self.events[nth] = Event::Watched;
            }
        }
        let has_news = !self.arrived.is_empty() || self.events.contains(&Event::Ready);
        if self.arrived.is_empty() {
            self.listen();
        }
        let waits = !has_news && self.room != Event::Ready && !wait.is_zero();
        // What has arrived does not wait for a call that only watches an event. The next call takes that request along.
        let submits = self.arrived.is_empty() && !self.ring.submission().is_empty();
        if waits || submits || self.ring.submission().taskrun() {
            self.enter(usize::from(waits), Some(wait))?;
        }
        if self.room == Event::Ready {
            self.room = Event::Unwatched;
        }
        Ok(self.events.each_mut().map(|event| {
            let is_readable = *event == Event::Ready;
            if is_readable {
                *event = Event::Unwatched;
            }
            is_readable
        }))
    }

    /// Queues the request that receives, unless it is at work. Returns whether it was not.
    fn listen(&mut self) -> bool {
        if std::mem::replace(&mut self.is_receiving, true) {
            return false;
        }
        let receive = opcode::RecvMsgMulti::new(Fd(self.socket.as_raw_fd()), &**self.pattern, 0);
        // SAFETY: pattern and buffers outlive the request (see above).
        unsafe { self.push(&receive.build().user_data(RECEIVE)) };
        true
    }

    fn stop_listening(&mut self) -> io::Result<()> {
        while self.is_receiving {
            let cancel = opcode::AsyncCancel::new(RECEIVE).build();
            // SAFETY: it refers to no memory.
            unsafe { self.push(&cancel.user_data(CANCEL)) };
            // Both requests have a completion.
            self.enter(2, Some(CANCEL_WAIT))?;
        }
        Ok(())
    }

    /// # Safety
    /// What the request refers to must be valid until its last completion.
    unsafe fn push(&mut self, request: &squeue::Entry) {
        // SAFETY: that is up to the caller.
        let pushed = unsafe { self.ring.submission().push(request) };
        assert!(pushed.is_ok(), "more requests than the ring has room for");
    }

    /// Submits what is queued, and waits for this many completions. It may return earlier.
    fn enter(&mut self, completions: usize, wait: Option<Duration>) -> io::Result<()> {
        let wait = wait.map(Timespec::from);
        let limit = wait.as_ref().map(|wait| SubmitArgs::new().timespec(wait));
        let limit = limit.unwrap_or_default();
        self.system_calls += 1;
        let entered = self.ring.submitter().submit_with_args(completions, &limit);
        self.reap();
        match entered.as_ref().map_err(io::Error::raw_os_error) {
            Err(Some(libc::ETIME | libc::EINTR | libc::EBUSY | libc::EAGAIN)) => Ok(()),
            _ => entered.map(drop),
        }
    }

    /// Takes note of all completions.
    fn reap(&mut self) {
        for completion in self.ring.completion() {
            let (result, flags) = (completion.result(), completion.flags());
            match completion.user_data() {
                RECEIVE => {
                    self.is_receiving = cqueue::more(flags);
                    let arrived = match (cqueue::buffer_select(flags), -result) {
                        (Some(number), _) => Ok((number, result.max(0) as usize)),
                        // It is queued again when the buffers are back. Requests also end with the thread that made them.
                        (None, libc::ENOBUFS | libc::ECANCELED | ..=0) => continue,
                        (None, error) => Err(io::Error::from_raw_os_error(error)),
                    };
                    self.arrived.push_back(arrived);
                }
                CANCEL => {}
                ROOM => self.room = Event::Ready,
                event => self.events[(event - FIRST_EVENT) as usize] = Event::Ready,
            }
        }
    }
}

impl Drop for Ring {
    /// The kernel ends a ring in the background. Until then the request that receives would keep the port, and the buffers.
    fn drop(&mut self) {
        if self.stop_listening().is_ok() && self.ring.submitter().unregister_buf_ring(0).is_ok() {
            // SAFETY: neither the kernel nor anybody else uses them again.
            unsafe {
                ManuallyDrop::drop(&mut self.buffers);
                ManuallyDrop::drop(&mut self.pattern);
            }
        }
    }
}

/// The buffers into which the kernel receives, and the queue in which it finds them.
struct Buffers {
    all: Vec<BytesMut>,
    /// From a [`Box`]. The kernel reads it at any time.
    queue: *mut Queue,
    tail: u16,
    /// Those that the kernel does not have, and after how many more short trains it gets them.
    withheld: Vec<u16>,
    withheld_for: usize,
}

#[repr(C, align(65536))]
struct Queue([BufRingEntry; TRAINS]);

impl Buffers {
    fn register(ring: &IoUring) -> io::Result<Buffers> {
        let mut buffers = Buffers {
            all: (0..TRAINS).map(|_| Buffers::empty()).collect(),
            // SAFETY: it consists of integers.
            queue: Box::into_raw(Box::new(unsafe { std::mem::zeroed() })),
            tail: 0,
            withheld: Vec::new(),
            withheld_for: 0,
        };
        (0..TRAINS as u16).for_each(|number| buffers.provide(number));
        let (queue, entries) = (buffers.queue as u64, TRAINS as u16);
        // SAFETY: the queue begins a page of any size, and lives until it is unregistered.
        unsafe { (ring.submitter()).register_buf_ring_with_flags(queue, entries, 0, 0)? };
        Ok(buffers)
    }

    fn empty() -> BytesMut {
        BytesMut::with_capacity(HEAD_BYTES + TRAIN_BYTES_MAX)
    }

    /// The train in a buffer. A long one takes the memory along.
    ///
    /// # Safety
    /// The kernel must have given up this buffer, and have received this many bytes into it.
    unsafe fn take(
        &mut self,
        number: u16,
        bytes: usize,
        pattern: &libc::msghdr,
    ) -> Option<Received> {
        let buffer = &mut self.all[usize::from(number)];
        assert!(bytes <= buffer.capacity(), "more than there is room for");
        // SAFETY: the head was filled by `provide`, and the rest by the kernel.
        unsafe { buffer.set_len(bytes) };
        let message = RecvMsgOut::parse(buffer, pattern).ok();
        let envelope = message.and_then(|it| Envelope::decode(it.name_data(), it.control_data()));
        let received = envelope.map(|envelope| {
            let contents = &buffer[HEAD_BYTES..];
            // A short train is copied, so that it does not keep much more than it needs.
            envelope.around(match contents.len() < LONG_TRAIN_BYTES {
                true => BytesMut::from(contents),
                false => {
                    let mut whole = std::mem::replace(buffer, Buffers::empty());
                    whole.advance(HEAD_BYTES);
                    whole
                }
            })
        });
        self.give_back(number, bytes >= HEAD_BYTES + LONG_TRAIN_BYTES);
        received
    }

    fn give_back(&mut self, number: u16, was_long: bool) {
        self.withheld.push(number);
        self.withheld_for = match was_long {
            true => TRAINS,
            false => self.withheld_for.saturating_sub(1),
        };
        let withheld_max = if self.withheld_for > 0 {
            TRAINS - LONG_TRAINS
        } else {
            0
        };
        while self.withheld.len() > withheld_max
            && let Some(number) = self.withheld.pop()
        {
            self.provide(number);
        }
    }

    fn provide(&mut self, number: u16) {
        let buffer = &mut self.all[usize::from(number)];
        // The kernel skips the parts of the head that it does not need.
        buffer.resize(HEAD_BYTES, 0);
        buffer.clear();
        let room = buffer.spare_capacity_mut();
        let entries = self.queue.cast::<BufRingEntry>();
        // SAFETY: there are as many entries as buffers, so the kernel has used this one. It reads it after the tail has moved,
        // and only reads the tail.
        unsafe {
            let entry = &mut *entries.add(usize::from(self.tail) % TRAINS);
            entry.set_addr(room.as_mut_ptr() as u64);
            entry.set_len(room.len() as u32);
            entry.set_bid(number);
            self.tail = self.tail.wrapping_add(1);
            AtomicU16::from_ptr(BufRingEntry::tail(entries).cast_mut())
                .store(self.tail, Ordering::Release);
        }
    }
}

impl Drop for Buffers {
    fn drop(&mut self) {
        // SAFETY: it came from a box, and the kernel no longer knows it.
        drop(unsafe { Box::from_raw(self.queue) });
    }
}
