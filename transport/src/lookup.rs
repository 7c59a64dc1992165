//! Host name lookups. They start with a connection attempt, and nothing else ever waits for them.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use crate::address::Address;

/// After this time, the connection attempt continues with the addresses known before, or fails. The lookup goes on,
/// and a later attempt uses its result.
const ANSWER_WAIT: Duration = Duration::from_secs(2);
/// The same if there is an earlier result. The machine that has failed may have been the name server too.
const RENEWAL_WAIT: Duration = Duration::from_millis(200);
/// Results are reused for this long, since there are several connection attempts per second.
const ANSWER_GOOD: Duration = Duration::from_secs(1);
/// The maximum number of addresses tried for one name.
const ANSWER_ADDRESSES_MAX: usize = 16;

type Answer = io::Result<Vec<SocketAddr>>;
type Resolve = dyn Fn(&str, u16) -> Answer + Send + Sync;

/// Resolves host names. This may take long, so it is called on a separate thread.
#[derive(Clone)]
pub struct Resolver(Arc<Resolve>);

impl Resolver {
    /// A resolver that calls `resolve` with a host and a port.
    pub fn new(resolve: impl Fn(&str, u16) -> Answer + Send + Sync + 'static) -> Resolver {
        Resolver(Arc::new(resolve))
    }
}

/// The system's resolver, which uses `/etc/hosts`, DNS and anything else it is configured for.
impl Default for Resolver {
    fn default() -> Resolver {
        Resolver::new(|host, port| Ok((host, port).to_socket_addrs()?.collect()))
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver")
    }
}

/// The address families that a socket supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// IPv4 only.
    V4,
    /// IPv6 only.
    V6,
    /// Both: a socket on `[::]`, or two sockets.
    Both,
}

impl Family {
    /// The families supported by a socket that listens on this address.
    pub fn of_listener(listen: IpAddr) -> Family {
        match listen {
            IpAddr::V4(_) => Family::V4,
            IpAddr::V6(ip) if ip.is_unspecified() => Family::Both,
            IpAddr::V6(_) => Family::V6,
        }
    }

    /// Whether this address can be reached.
    pub fn reaches(self, address: SocketAddr) -> bool {
        match self {
            Family::V4 => address.is_ipv4(),
            Family::V6 => address.is_ipv6(),
            Family::Both => true,
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    #[error("the name {host} cannot be resolved: {source}")]
    Failed { host: Arc<str>, source: io::Error },
    #[error("the name {host} is not resolved within {} s", ANSWER_WAIT.as_secs())]
    Late { host: Arc<str> },
    #[error("the name {host} has no addresses")]
    Nothing { host: Arc<str> },
    #[error(
        "{address} cannot be reached from a socket of {family:?} only: listen on [::], which is for both families, or \
         give it an address of the other one"
    )]
    Family { address: Address, family: Family },
}

/// The addresses of a replica, as far as they are known.
pub struct Lookup {
    address: Address,
    family: Family,
    resolver: Resolver,
    known: Vec<SocketAddr>,
    answered: Option<Instant>,
    pending: Option<oneshot::Receiver<Answer>>,
    /// Since when [`Lookup::poll`] has been waiting for the answer.
    asked: Option<Instant>,
    /// The address that answered last. It is tried first.
    reached: Option<SocketAddr>,
    wait: Duration,
}

impl Lookup {
    pub fn new(address: Address, family: Family, resolver: Resolver) -> Lookup {
        Lookup {
            address,
            family,
            resolver,
            known: Vec::new(),
            answered: None,
            pending: None,
            asked: None,
            reached: None,
            wait: ANSWER_WAIT,
        }
    }

    /// The same for `address`, if that is another one.
    pub fn moved_to(&self, address: Address) -> Option<Lookup> {
        (address != self.address).then(|| Lookup::new(address, self.family, self.resolver.clone()))
    }

    pub fn address(&self) -> &Address {
        &self.address
    }

    /// The addresses to try, in this order. There is at least one. A name is looked up unless this happened a moment
    /// ago.
    pub async fn addresses(&mut self) -> Result<Vec<SocketAddr>, LookupError> {
        let all = match self.address.clone() {
            Address::Socket(address) => vec![address],
            Address::Name { host, port } => {
                let good = self.answered.is_some_and(|at| at.elapsed() < ANSWER_GOOD);
                if !good {
                    let asked = self.ask(host, port).await;
                    // An old result is better than none, since it may be the name server that is down.
                    if self.known.is_empty() {
                        asked?;
                    }
                }
                self.known.clone()
            }
        };
        self.order(all)
    }

    /// The same without waiting: `None` as long as the lookup is under way.
    pub fn poll(&mut self) -> Option<Result<Vec<SocketAddr>, LookupError>> {
        let (host, port) = match &self.address {
            Address::Socket(address) => return Some(self.order(vec![*address])),
            Address::Name { host, port } => (Arc::clone(host), *port),
        };
        if self.answered.is_none_or(|at| at.elapsed() >= ANSWER_GOOD) {
            let pending = match &mut self.pending {
                Some(pending) => pending,
                none => none.insert(question(&self.resolver, &host, port)),
            };
            let asked = match pending.try_recv() {
                Err(oneshot::error::TryRecvError::Empty) => {
                    let since = *self.asked.get_or_insert_with(Instant::now);
                    if since.elapsed() < self.wait {
                        return None;
                    }
                    Err(LookupError::Late { host })
                }
                answer => self.note(host, answer.map_err(drop)),
            };
            self.asked = None;
            if let Err(error) = asked
                && self.known.is_empty()
            {
                return Some(Err(error));
            }
        }
        Some(self.order(self.known.clone()))
    }

    /// Those that the socket reaches, the one that answered last first.
    fn order(&self, mut all: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, LookupError> {
        all.retain(|address| self.family.reaches(*address));
        if all.is_empty() {
            return Err(LookupError::Family {
                address: self.address.clone(),
                family: self.family,
            });
        }
        all.sort_by_key(|address| Some(*address) != self.reached);
        Ok(all)
    }

    /// There was an answer from this address.
    pub fn reached(&mut self, address: SocketAddr) {
        self.reached = Some(address);
    }

    async fn ask(&mut self, host: Arc<str>, port: u16) -> Result<(), LookupError> {
        let pending = match &mut self.pending {
            Some(pending) => pending,
            none => none.insert(question(&self.resolver, &host, port)),
        };
        let Ok(answer) = tokio::time::timeout(self.wait, pending).await else {
            return Err(LookupError::Late { host });
        };
        self.note(host, answer.map_err(drop))
    }

    /// Keeps the answer to a question. The resolver may have ended without one.
    fn note(&mut self, host: Arc<str>, answer: Result<Answer, ()>) -> Result<(), LookupError> {
        self.pending = None;
        let failed = |source| LookupError::Failed {
            host: Arc::clone(&host),
            source,
        };
        let ended = |()| io::Error::other("the resolver ended without an answer");
        let mut found = answer
            .map_err(ended)
            .and_then(|answer| answer)
            .map_err(failed)?;
        found.truncate(ANSWER_ADDRESSES_MAX);
        if found.is_empty() {
            return Err(LookupError::Nothing { host });
        }
        (self.known, self.wait) = (found, RENEWAL_WAIT);
        self.answered = Some(Instant::now());
        Ok(())
    }
}

/// Runs on a thread that the process does not wait for when it ends, because a lookup takes half a minute if the name
/// server is down.
fn question(resolver: &Resolver, host: &Arc<str>, port: u16) -> oneshot::Receiver<Answer> {
    let (sender, receiver) = oneshot::channel();
    let (resolver, host) = (resolver.clone(), Arc::clone(host));
    let work = move || {
        // The receiver may be gone.
        let _ = sender.send((resolver.0)(&host, port));
    };
    let started = std::thread::Builder::new()
        .name("resolver".into())
        .spawn(work);
    if let Err(error) = started {
        // The sender is gone with its thread, which the receiver notices.
        tracing::warn!("no thread to resolve a name: {error}");
    }
    receiver
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::sync::mpsc;

    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    fn lookup(family: Family, resolver: Resolver) -> Lookup {
        Lookup::new("r1.local:7001".parse().expect("a name"), family, resolver)
    }

    /// Resolves to the current contents of the cell.
    fn told(answer: &Arc<Mutex<Result<Vec<SocketAddr>, ()>>>) -> Resolver {
        let answer = Arc::clone(answer);
        Resolver::new(move |host, port| {
            assert_eq!((host, port), ("r1.local", 7001));
            let answer = answer.lock().expect("a cell").clone();
            answer.map_err(|()| io::Error::other("no such name"))
        })
    }

    /// The next answer is waited for, however busy this machine is.
    fn let_time_pass(lookup: &mut Lookup) {
        (lookup.answered, lookup.wait) = (None, Duration::from_secs(60));
    }

    #[tokio::test]
    async fn a_name_that_moves_is_found_again() {
        let (old, new) = (at("10.0.0.1:7001"), at("10.0.0.9:7001"));
        let answer = Arc::new(Mutex::new(Err(())));
        let mut lookup = lookup(Family::V4, told(&answer));
        let error = lookup
            .addresses()
            .await
            .expect_err("no such name")
            .to_string();
        assert!(
            error.contains("r1.local cannot be resolved: no such name"),
            "{error}"
        );
        *answer.lock().expect("a cell") = Ok(vec![old]);
        assert_eq!(lookup.addresses().await.expect("an answer"), [old]);
        *answer.lock().expect("a cell") = Ok(vec![new]);
        assert_eq!(
            lookup.addresses().await.expect("an answer"),
            [old],
            "asked again at once"
        );
        let_time_pass(&mut lookup);
        assert_eq!(lookup.addresses().await.expect("an answer"), [new]);
        // Without a name server, the known addresses remain in use.
        *answer.lock().expect("a cell") = Err(());
        let_time_pass(&mut lookup);
        assert_eq!(lookup.addresses().await.expect("the old answer"), [new]);
        *answer.lock().expect("a cell") = Ok(Vec::new());
        let_time_pass(&mut lookup);
        assert_eq!(lookup.addresses().await.expect("the old answer"), [new]);
    }

    #[tokio::test]
    async fn every_address_that_the_socket_reaches_is_tried_the_good_one_first() {
        let all = [
            at("[fd00::1]:7001"),
            at("10.0.0.1:7001"),
            at("10.0.0.2:7001"),
        ];
        let answer = Arc::new(Mutex::new(Ok(all.to_vec())));
        let mut both = lookup(Family::Both, told(&answer));
        assert_eq!(both.addresses().await.expect("an answer"), all);
        both.reached(all[2]);
        assert_eq!(
            both.addresses().await.expect("an answer"),
            [all[2], all[0], all[1]]
        );
        let mut old = lookup(Family::V4, told(&answer));
        assert_eq!(old.addresses().await.expect("an answer"), all[1..]);
        let mut new = lookup(Family::V6, told(&answer));
        assert_eq!(new.addresses().await.expect("an answer"), all[..1]);
        *answer.lock().expect("a cell") = Ok(all[..1].to_vec());
        let mut old = lookup(Family::V4, told(&answer));
        let error = old
            .addresses()
            .await
            .expect_err("another family")
            .to_string();
        assert!(
            error.contains("r1.local:7001") && error.contains("[::]"),
            "{error}"
        );
        let many = (0..40).map(|n| at(&format!("10.0.1.{n}:7001")));
        *answer.lock().expect("a cell") = Ok(many.collect());
        let_time_pass(&mut both);
        assert_eq!(
            both.addresses().await.expect("an answer").len(),
            ANSWER_ADDRESSES_MAX
        );
    }

    #[tokio::test]
    async fn a_resolver_that_hangs_holds_up_nobody_and_is_asked_once() {
        let (release, held) = mpsc::sync_channel::<()>(1);
        let held = Mutex::new(held);
        let asked = Arc::new(Mutex::new(0));
        let counted = Arc::clone(&asked);
        let mut lookup = lookup(
            Family::V4,
            Resolver::new(move |_, _| {
                *counted.lock().expect("a cell") += 1;
                let _ = held.lock().expect("a cell").recv();
                Ok(vec![at("10.0.0.1:7001")])
            }),
        );
        lookup.wait = Duration::from_millis(20);
        for _ in 0..3 {
            let error = lookup.addresses().await.expect_err("it hangs");
            assert!(matches!(error, LookupError::Late { .. }), "{error}");
        }
        release.send(()).expect("it waits");
        // The next attempt uses its result.
        let found = loop {
            if let Ok(found) = lookup.addresses().await {
                break found;
            }
        };
        assert_eq!(found, [at("10.0.0.1:7001")]);
        assert_eq!(*asked.lock().expect("a cell"), 1);
        // It hangs again. Nobody waits as long as the first time for what is probably known.
        let_time_pass(&mut lookup);
        release.send(()).expect("there is room");
        lookup.addresses().await.expect("an answer");
        lookup.answered = None;
        lookup.asked = Some(Instant::now() - RENEWAL_WAIT);
        assert_eq!(lookup.poll().and_then(Result::ok), Some(found));
    }
}
