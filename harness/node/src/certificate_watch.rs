//! Looks after the certificates of a running replica or gateway: takes in new files, and tells ahead that they end.
//!
//! It has a thread of its own, because a disk that hangs must not hold up the replica's turns.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

use anyhow::Context;
use synod_process::failure::describe;
use synod_transport::{Clock, Identity, Renewal, Revoked};
use tokio::signal::unix::{SignalKind, signal};

use crate::certificates::{Certificates, left};

/// Files are looked at this often. They change twice a year.
const POLL: Duration = Duration::from_secs(3);
/// Whoever has to act may be on holiday.
pub const WARN_S: u64 = 14 * 86_400;
const WARN_EVERY_S: u64 = 86_400;

/// Watches for as long as the transport behind `renewal` runs. SIGHUP has the files read at once.
pub fn start(certificates: Certificates, renewal: Renewal) -> anyhow::Result<()> {
    let mut hangup = signal(SignalKind::hangup())?;
    let (wake, woken) = sync_channel(1);
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            // Full: the same was asked for a moment ago.
            let _ = wake.try_send(());
        }
    });
    let watch = Watch::new(certificates, renewal);
    std::thread::Builder::new()
        .name("certificates".into())
        .spawn(move || watch.run(&woken))
        .context("no thread for the certificates")?;
    Ok(())
}

struct Watch {
    certificates: Certificates,
    renewal: Renewal,
    /// How the files were when they were last read.
    tried: Stamps,
    /// How they were at the last look.
    seen: Stamps,
    /// What was last read, if it was not valid at that time. It may become valid while the files stay the same.
    waiting: Option<Identity>,
    /// Why they could not be loaded. They are tried at each look, since the cause may pass while they stay the same.
    failure: Option<String>,
    end: EndNotice,
}

/// What changes when a file is written, or gets another owner or other permissions; `None` if it is not there.
type Stamp = Option<(u64, u64, i64, i64)>;
type Stamps = [Stamp; 4];

impl Watch {
    fn new(certificates: Certificates, renewal: Renewal) -> Watch {
        let stamps = stamps(&certificates);
        // The files may have been replaced since the process read them.
        let both = certificates.load().ok().zip(renewal.identity());
        let are_in_use = both.is_some_and(|(read, in_use)| read.is_same_as(&in_use));
        Watch {
            certificates,
            renewal,
            tried: if are_in_use {
                stamps
            } else {
                Stamps::default()
            },
            seen: stamps,
            waiting: None,
            failure: None,
            end: EndNotice::default(),
        }
    }

    fn run(mut self, woken: &Receiver<()>) {
        loop {
            let Some(identity) = self.renewal.identity() else {
                return;
            };
            let clock = identity.clock();
            if let Some(line) = self.end.due(clock.now(), identity.expires_in()) {
                tracing::warn!("{}: {line}", identity.certificate_path().display());
            }
            drop(identity);
            let asked = match woken.recv_timeout(POLL) {
                Ok(()) => true,
                Err(RecvTimeoutError::Timeout) => false,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            self.look(asked, clock);
        }
    }

    fn look(&mut self, asked: bool, clock: Clock) {
        let stamps = stamps(&self.certificates);
        // Certificate and key are two files: whoever replaces both is given the time to finish.
        let settled = stamps == self.seen;
        self.seen = stamps;
        let waiting = self.waiting.as_ref();
        let became_valid = waiting.is_some_and(|identity| identity.expect_alive().is_ok());
        if asked || (settled && (stamps != self.tried || became_valid)) {
            (self.tried, self.failure) = (stamps, None);
            self.take_in(clock);
        } else if settled && self.failure.is_some() {
            self.take_in(clock);
        }
    }

    fn take_in(&mut self, clock: Clock) {
        self.waiting = None;
        let told = self.failure.take();
        let mut revoked = None;
        let renewed = match self.certificates.load() {
            Ok(identity) => {
                let identity = identity.with_clock(clock);
                revoked = Some(identity.revoked());
                self.waiting = identity.expect_alive().is_err().then(|| identity.clone());
                let line = format!(
                    "the certificates were read again: {} is {}, {} left; revoked certificates: {}",
                    identity.certificate_path().display(),
                    identity.fingerprint(),
                    left(identity.expires_in()),
                    identity.revoked().len()
                );
                self.renewal
                    .renew(identity)
                    .map(|()| line)
                    .map_err(|error| error.to_string())
            }
            Err(error) => {
                let failure = self.failure.insert(describe(&error)).clone();
                if self.failure == told {
                    return drop(self.take_in_revoked(None));
                }
                self.renewal.note_refused();
                Err(failure)
            }
        };
        match renewed {
            Ok(line) => tracing::info!("{line}"),
            Err(error) => {
                tracing::warn!("the new certificates are not used, the old ones stay: {error}");
                if let Err(error) = self.take_in_revoked(revoked) {
                    let error = describe(&error);
                    tracing::warn!("the list of revoked keys is not used either: {error}");
                }
            }
        }
    }

    /// A key that was stolen must not stay valid because another file is no good. A list that has been `read` is not read again,
    /// since nothing would repeat that if it failed.
    fn take_in_revoked(&self, read: Option<Arc<Revoked>>) -> anyhow::Result<()> {
        let Some(identity) = self.renewal.identity() else {
            return Ok(());
        };
        let listed = match read {
            Some(read) => read,
            None => self.certificates.load_revoked()?.into(),
        };
        // The list may be missing for the same reason as the other files, so nothing is taken off it here.
        let revoked = listed.union(&identity.revoked());
        let count = revoked.len();
        if *identity.revoked() != revoked {
            self.renewal.revoke(revoked)?;
            tracing::info!("revoked certificates: {count}");
        }
        Ok(())
    }
}

fn stamp(path: &Path) -> Stamp {
    let found = std::fs::metadata(path).ok()?;
    Some((found.ino(), found.size(), found.ctime(), found.ctime_nsec()))
}

fn stamps(certificates: &Certificates) -> Stamps {
    [
        stamp(&certificates.ca),
        stamp(&certificates.cert),
        stamp(&certificates.key),
        stamp(&certificates.revoked_file()),
    ]
}

/// Tells ahead that a certificate ends, and that it has ended: once a day.
#[derive(Default)]
struct EndNotice {
    told_at: Option<u64>,
}

impl EndNotice {
    fn due(&mut self, now: u64, expires_in: u64) -> Option<String> {
        if expires_in > WARN_S {
            self.told_at = None;
            return None;
        }
        // A clock that was set back must not silence it.
        let recently = |at: u64| (at..at.saturating_add(WARN_EVERY_S)).contains(&now);
        if self.told_at.is_some_and(recently) {
            return None;
        }
        self.told_at = Some(now);
        let remedy =
            "renew it with `synod certs --renew`; the new file is taken in without a restart";
        Some(match expires_in {
            0 => format!(
                "the certificate has expired, so nobody accepts a new connection with it: {remedy}"
            ),
            _ => format!("the certificate expires in {}: {remedy}", left(expires_in)),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;
    use std::sync::atomic::{AtomicU64, Ordering};

    use synod_engine::ids::{ClusterId, MachineName, ReplicaId};
    use synod_transport::{
        AuthorityKey, CertificateSet, Holder, Inbox, Life, Limits, MTU_MAX_DEFAULT, QuicNetwork,
        Resolver, Terms, TransportConfig,
    };

    use super::*;

    const DAY_S: u64 = 86_400;

    fn only_replica(identity: Identity) -> TransportConfig {
        TransportConfig {
            cluster: ClusterId(7),
            replica: ReplicaId(1),
            founders: 1,
            machine: MachineName::NONE,
            listen: ([127, 0, 0, 1], 0).into(),
            peers: Vec::new(),
            resolver: Resolver::default(),
            identity,
            mtu_max: MTU_MAX_DEFAULT,
            limits: Limits::default(),
            terms: Terms::default(),
            seed: 1,
        }
    }

    fn certificates_in(path: &Path) -> Certificates {
        Certificates {
            ca: path.join("ca.pem"),
            cert: path.join("replica-1.pem"),
            key: path.join("replica-1.key"),
            revoked: None,
        }
    }

    /// A replica whose certificates are made in `path`.
    fn start_in(path: &Path, now: u64) -> (QuicNetwork, Inbox) {
        let set = CertificateSet::make(path, ClusterId(7), AuthorityKey::Kept, now).unwrap();
        set.issue(&Holder::Replica(ReplicaId(1)), Life::days(now, 30))
            .unwrap();
        synod_transport::start(only_replica(certificates_in(path).load().unwrap())).unwrap()
    }

    #[tokio::test]
    async fn a_renewal_that_comes_early_is_taken_in_when_it_is_valid() {
        let directory = tempfile::tempdir().unwrap();
        let (path, now) = (directory.path(), Clock::default().now());
        let (holder, later) = (Holder::Replica(ReplicaId(1)), now + 10 * DAY_S);
        let set = CertificateSet::make(path, ClusterId(7), AuthorityKey::Kept, now).unwrap();
        set.issue(&holder, Life::days(now, 30)).unwrap();
        let certificates = certificates_in(path);
        let config = only_replica(certificates.load().unwrap());
        let old = config.identity.fingerprint();
        let (network, _inbox) = synod_transport::start(config).unwrap();
        let mut watch = Watch::new(certificates, network.renewal());
        let time = Arc::new(AtomicU64::new(now));
        let read = Arc::clone(&time);
        let clock = Clock::new(move || read.load(Ordering::Relaxed));
        let in_use = || network.renewal().identity().unwrap().fingerprint();

        set.renew(&holder, Life::days(later, 30)).unwrap();
        for _ in 0..4 {
            watch.look(false, clock.clone());
        }
        assert_eq!(in_use(), old);
        time.store(later, Ordering::Relaxed);
        watch.look(false, clock);
        assert_ne!(in_use(), old);
        assert!(watch.waiting.is_none());
    }

    #[tokio::test]
    async fn a_key_that_is_revoked_while_the_process_starts_is_not_missed() {
        let directory = tempfile::tempdir().unwrap();
        let (path, now) = (directory.path(), Clock::default().now());
        let (network, _inbox) = start_in(path, now);
        let certificates = certificates_in(path);

        std::fs::write(path.join("revoked.txt"), "ab".repeat(32)).unwrap();
        Watch::new(certificates, network.renewal()).look(false, Clock::default());
        assert_eq!(network.renewal().identity().unwrap().revoked().len(), 1);
    }

    #[tokio::test]
    async fn a_key_is_revoked_although_no_file_could_be_read_at_first() {
        let directory = tempfile::tempdir().unwrap();
        let (path, now) = (directory.path(), Clock::default().now());
        let (network, _inbox) = start_in(path, now);
        let mut watch = Watch::new(certificates_in(path), network.renewal());

        std::fs::write(path.join("revoked.txt"), "ab".repeat(32)).unwrap();
        // It sees the new files and reads others, as if it had no file handle.
        watch.seen = stamps(&watch.certificates);
        watch.tried = watch.seen;
        watch.certificates = certificates_in(&path.join("none"));
        watch.take_in(Clock::default());
        watch.certificates = certificates_in(path);
        watch.look(false, Clock::default());
        assert_eq!(network.renewal().identity().unwrap().revoked().len(), 1);
        assert_eq!(watch.failure, None);
    }

    #[tokio::test]
    async fn keys_stay_revoked_when_the_folder_of_certificates_is_gone() {
        let directory = tempfile::tempdir().unwrap();
        let (path, now) = (directory.path().join("certs"), Clock::default().now());
        std::fs::create_dir(&path).unwrap();
        std::fs::write(path.join("revoked.txt"), "ab".repeat(32)).unwrap();
        let (network, _inbox) = start_in(&path, now);
        let certificates = certificates_in(&path);
        let mut watch = Watch::new(certificates, network.renewal());

        std::fs::rename(&path, directory.path().join("moved")).unwrap();
        watch.look(true, Clock::default());
        assert_eq!(network.renewal().identity().unwrap().revoked().len(), 1);
    }

    #[tokio::test]
    async fn a_key_is_revoked_although_the_own_certificate_has_expired() {
        let directory = tempfile::tempdir().unwrap();
        let (path, now) = (directory.path(), Clock::default().now());
        let set = CertificateSet::make(path, ClusterId(7), AuthorityKey::Kept, now).unwrap();
        set.issue(&Holder::Replica(ReplicaId(1)), Life::days(now, 30))
            .unwrap();
        let time = Arc::new(AtomicU64::new(now));
        let read = Arc::clone(&time);
        let clock = Clock::new(move || read.load(Ordering::Relaxed));
        let certificates = certificates_in(path);
        let config = only_replica(certificates.load().unwrap().with_clock(clock.clone()));
        let (network, _inbox) = synod_transport::start(config).unwrap();
        let mut watch = Watch::new(certificates, network.renewal());

        time.store(now + 31 * DAY_S, Ordering::Relaxed);
        std::fs::write(path.join("revoked.txt"), "ab".repeat(32)).unwrap();
        watch.look(true, clock);
        assert_eq!(network.renewal().identity().unwrap().revoked().len(), 1);
    }

    #[test]
    fn the_end_is_told_ahead_and_once_a_day() {
        let end = 1_000 * DAY_S;
        let mut notice = EndNotice::default();
        let mut told = Vec::new();
        // Looked at each hour, from 20 days before the end to two days after.
        for hour in 0..22 * 24 {
            let now = end - 20 * DAY_S + hour * 3_600;
            if let Some(line) = notice.due(now, end.saturating_sub(now)) {
                told.push(line);
            }
        }
        assert_eq!(told.len(), 16);
        assert!(told[0].contains("expires in 14 days"), "{}", told[0]);
        assert!(told[13].contains("expires in 24 h"), "{}", told[13]);
        assert!(told[14].contains("has expired"), "{}", told[14]);
        // A renewed one is quiet, and its own end is told again.
        assert_eq!(notice.due(end + DAY_S, 300 * DAY_S), None);
        assert!(notice.due(end + DAY_S, DAY_S).is_some());
        // The clock was a year ahead and is right again.
        assert!(notice.due(end - 365 * DAY_S, DAY_S).is_some());
    }

    /// A key that others may read is refused, and has to be tried again when that was corrected.
    #[test]
    fn other_permissions_are_a_change() {
        let key = tempfile::NamedTempFile::new().unwrap();
        let before = stamp(key.path());
        // The times of files are coarse.
        std::thread::sleep(Duration::from_millis(20));
        key.as_file()
            .set_permissions(PermissionsExt::from_mode(0o400))
            .unwrap();
        assert_ne!(stamp(key.path()), before);
    }
}
