//! The process that carries packets between hosts and impairs them on their way. It has a TUN device of each host, and
//! does nothing else; where no link is impaired it sleeps.
//!
//! It is also the first process of the namespace in which all processes of a network run, so that the kernel ends them with
//! it. It ends when the experiment is gone, however that went.

mod delayed;
mod lateness;
pub mod link;
mod loss;
pub mod messages;
mod train;

use std::mem::MaybeUninit;
use std::net::Ipv4Addr;
use std::num::NonZeroU64;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use anyhow::Context;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, read, write};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendFlags, recvmsg, send};
use rustix::process::{WaitOptions, setpriority_process, wait};
use rustix::thread::set_current_timer_slack;
use rustix::time::{ClockId, clock_gettime};
use synod_process::random::Random;

use delayed::Delayed;
use lateness::Lateness;
use link::{Arrival, Link, Nanoseconds};
use messages::{Answer, HOSTS_MAX, LinkReport, MESSAGE_BYTES_MAX, Order, RouterReport};
use train::{TRAIN_BYTES_MAX, Train};

/// What one device may hand over before the others have their turn.
const TURN_PACKETS: usize = 16;
/// Processes that lost their parent are waited for this often.
const REAP_EVERY: Duration = Duration::from_secs(1);
/// Before everything else on the machine, if we may: a router without a processor is a delay that nobody asked for.
const PRIORITY: i32 = -15;

struct Router {
    started: Instant,
    hosts: Vec<Ipv4Addr>,
    devices: Vec<OwnedFd>,
    /// From each host to each: `from * hosts + to`.
    links: Vec<Link>,
    delayed: Delayed,
    lateness: Lateness,
    strange: u64,
    failed: u64,
}

/// Runs until the other end of stdin, which is a socket, closes.
pub fn run() -> anyhow::Result<()> {
    // Neither is needed for correct results, and both are refused to many.
    let _ = setpriority_process(None, PRIORITY);
    let _ = set_current_timer_slack(NonZeroU64::new(1));
    let Some((Order::Begin { seed, hosts }, devices)) = hear()? else {
        anyhow::bail!("the router was not told to begin");
    };
    anyhow::ensure!(devices.len() <= hosts.len(), "devices of no host");
    let mut router = Router::new(seed, hosts, devices);
    tell(&Answer::Done)?;
    let mut buffer = vec![0; TRAIN_BYTES_MAX];
    let mut arrivals = Vec::new();
    loop {
        let ready = router.wait()?;
        if ready.first() == Some(&true) {
            match hear()? {
                Some((order, _)) => tell(&router.obey(order)?)?,
                None => return Ok(()),
            }
        }
        for device in (0..router.devices.len()).filter(|device| ready[device + 1]) {
            router.serve(device, &mut buffer, &mut arrivals)?;
        }
        router.deliver(router.now());
    }
}

impl Router {
    fn new(seed: u64, hosts: Vec<Ipv4Addr>, devices: Vec<OwnedFd>) -> Router {
        let links = 0..hosts.len() * hosts.len();
        Router {
            started: Instant::now(),
            links: links
                .map(|link| Link::new(Random::new(seed, link as u64)))
                .collect(),
            hosts,
            devices,
            delayed: Delayed::default(),
            lateness: Lateness::default(),
            strange: 0,
            failed: 0,
        }
    }

    fn now(&self) -> Nanoseconds {
        self.started.elapsed().as_nanos() as u64
    }

    /// Until there is something to do. Returns which of stdin and the devices have something to read.
    fn wait(&self) -> anyhow::Result<Vec<bool>> {
        let idle = REAP_EVERY.as_nanos() as u64;
        let due = self.delayed.next_due();
        let left = due.map_or(idle, |due| due.saturating_sub(self.now()).min(idle));
        let timeout = Timespec {
            tv_sec: (left / 1_000_000_000) as i64,
            tv_nsec: (left % 1_000_000_000) as i64,
        };
        let stdin = std::io::stdin();
        let mut files = vec![PollFd::new(&stdin, PollFlags::IN)];
        let devices = self.devices.iter();
        files.extend(devices.map(|device| PollFd::new(device, PollFlags::IN)));
        match poll(&mut files, Some(&timeout)) {
            // Nobody reads the ends of processes that lost their parent.
            Ok(0) if left == idle => while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {},
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error).context("the router cannot wait for packets"),
        }
        Ok(files
            .iter()
            .map(|file| !file.revents().is_empty())
            .collect())
    }

    /// Takes packets from a device and sends them on their way.
    fn serve(
        &mut self,
        device: usize,
        buffer: &mut [u8],
        arrivals: &mut Vec<Arrival>,
    ) -> anyhow::Result<()> {
        for _ in 0..TURN_PACKETS {
            let bytes = match read(&self.devices[device], &mut *buffer) {
                Ok(bytes) => bytes,
                Err(Errno::AGAIN | Errno::INTR) => return Ok(()),
                Err(error) => return Err(error).context("a TUN device cannot be read"),
            };
            let now = self.now();
            // Nothing overtakes what is due already.
            self.deliver(now);
            self.route(now, device, &buffer[..bytes], arrivals);
        }
        Ok(())
    }

    fn route(&mut self, now: Nanoseconds, from: usize, bytes: &[u8], arrivals: &mut Vec<Arrival>) {
        let train = Train::read(bytes);
        let to = train.and_then(|train| self.hosts.iter().position(|host| *host == train.to));
        let (Some(train), Some(to)) = (train, to.filter(|to| *to < self.devices.len())) else {
            self.strange += 1;
            return;
        };
        let link = from * self.hosts.len() + to;
        self.links[link].enter(now, &train, arrivals);
        let held_by = self.links[link].held.then_some(link);
        for Arrival { packets, due } in arrivals.drain(..) {
            if held_by.is_none() && due <= now && packets.len() == train.packets() {
                self.hand_in(to, bytes);
            } else if !self
                .delayed
                .add(due, held_by, to, train.cut(bytes, &packets))
            {
                self.links[link].counts.refused += packets.len() as u64;
            }
        }
    }

    /// Hands in everything that is due.
    fn deliver(&mut self, now: Nanoseconds) {
        while let Some((due, to, bytes)) = self.delayed.take(now) {
            self.lateness.add(now - due);
            self.hand_in(to, &bytes);
        }
    }

    fn hand_in(&mut self, to: usize, bytes: &[u8]) {
        let device = &self.devices[to];
        if write(device, bytes).is_ok() {
            return;
        }
        // Some kernels refuse trains that others take.
        let packets = Train::read(bytes).map(|train| (train, train.packets()));
        let Some((train, packets @ 2..)) = packets else {
            self.failed += 1;
            return;
        };
        for packet in 0..packets {
            let bytes = train.cut(bytes, &(packet..packet + 1));
            self.failed += u64::from(write(device, &bytes).is_err());
        }
    }

    fn obey(&mut self, order: Order) -> anyhow::Result<Answer> {
        match order {
            Order::Begin { .. } => anyhow::bail!("the router was told to begin twice"),
            Order::Impair { links } => {
                for link in links {
                    let number = self.number(link.from, link.to)?;
                    self.links[number].impair(link.impairment);
                }
                Ok(Answer::Done)
            }
            Order::Hold { links } => {
                let held = links.iter().map(|(from, to)| self.number(*from, *to));
                let held = held.collect::<anyhow::Result<Vec<_>>>()?;
                let now = self.now();
                for (number, link) in self.links.iter_mut().enumerate() {
                    let was_held = std::mem::replace(&mut link.held, held.contains(&number));
                    if was_held && !link.held {
                        self.delayed.release(number, now);
                    }
                }
                Ok(Answer::Done)
            }
            Order::Report => Ok(Answer::Report(Box::new(self.report()))),
        }
    }

    fn number(&self, from: Ipv4Addr, to: Ipv4Addr) -> anyhow::Result<usize> {
        let position = |host| self.hosts.iter().position(|one| *one == host);
        let (from, to) = position(from)
            .zip(position(to))
            .context("a link between hosts that the router does not know")?;
        Ok(from * self.hosts.len() + to)
    }

    fn report(&self) -> RouterReport {
        let cpu = clock_gettime(ClockId::ProcessCPUTime);
        let links = self.links.iter().enumerate();
        let used = links.filter(|(_, link)| link.counts.packets > 0);
        RouterReport {
            cpu_us: cpu.tv_sec as u64 * 1_000_000 + cpu.tv_nsec as u64 / 1_000,
            links: used
                .map(|(number, link)| LinkReport {
                    from: self.hosts[number / self.hosts.len()],
                    to: self.hosts[number % self.hosts.len()],
                    counts: link.counts,
                })
                .collect(),
            lateness: self.lateness,
            strange: self.strange,
            failed: self.failed,
        }
    }
}

/// The next order, with the devices that come with it; `None` when nobody gives any more.
fn hear() -> anyhow::Result<Option<(Order, Vec<OwnedFd>)>> {
    let mut text = vec![0; MESSAGE_BYTES_MAX];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(HOSTS_MAX))];
    let mut attached = RecvAncillaryBuffer::new(&mut space);
    let received = recvmsg(
        std::io::stdin(),
        &mut [std::io::IoSliceMut::new(&mut text)],
        &mut attached,
        RecvFlags::CMSG_CLOEXEC,
    );
    let bytes = match received {
        Ok(received) => received.bytes,
        Err(Errno::CONNRESET) => 0,
        Err(error) => return Err(error).context("the router hears no orders"),
    };
    if bytes == 0 {
        return Ok(None);
    }
    let mut devices = Vec::new();
    for message in attached.drain() {
        if let RecvAncillaryMessage::ScmRights(files) = message {
            devices.extend(files);
        }
    }
    let order = serde_json::from_slice(&text[..bytes]).context("the router was told nonsense")?;
    Ok(Some((order, devices)))
}

fn tell(answer: &Answer) -> anyhow::Result<()> {
    let text = serde_json::to_vec(answer)?;
    match send(std::io::stdin(), &text, SendFlags::NOSIGNAL) {
        // Whoever asked has gone, which the next look at stdin tells.
        Ok(_) | Err(Errno::PIPE | Errno::CONNRESET) => Ok(()),
        Err(error) => Err(error).context("the router cannot answer"),
    }
}
