//! Whether a replica could start: everything that is wrong, and not only what is met first. Nothing is changed, and the
//! replica may be running.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use rustix::fs::{Access, access};
use synod_process::environment::Disk;
use synod_process::failure::describe;
use synod_process::memory_limit;
use synod_storage::OpenError;
use synod_transport::{Limits, TransportError, buffer_caution};

use crate::budget::MemoryBudget;
use crate::certificate_watch::WARN_S;
use crate::certificates::left;
use crate::choices::DurabilityChoice;
use crate::directory::{check_open_files, check_values, not_opened};
use crate::exposition;
use crate::listener;
use crate::replica_config::ReplicaConfig;
use crate::replica_file::ReplicaFile;

#[derive(Debug, Default)]
pub struct Readiness {
    /// Each of these keeps the replica from starting, or would soon end it.
    pub errors: Vec<String>,
    /// What is to be known before anybody relies on it.
    pub cautions: Vec<String>,
}

impl Readiness {
    /// `file` was read from `path`, and `machine` is the name of the program's state machine.
    pub fn of(path: &Path, file: ReplicaFile, machine: &str) -> Readiness {
        let mut readiness = Readiness::default();
        let certificates = file.certificates.clone();
        match ReplicaConfig::check(Some(path), file, machine) {
            Ok(config) => {
                readiness.look_at(&config);
                readiness.cautions.extend(cautions(&config));
            }
            Err(problems) => {
                let named = problems.into_iter();
                let named = named.map(|problem| format!("{}: {problem}", path.display()));
                readiness.errors.extend(named);
                readiness.expect(certificates.load());
            }
        }
        readiness
    }

    fn expect<T>(&mut self, checked: anyhow::Result<T>) -> Option<T> {
        checked
            .map_err(|error| self.errors.push(describe(&error)))
            .ok()
    }

    fn look_at(&mut self, config: &ReplicaConfig) {
        self.expect(check_open_files(config));
        if let Some(transport) = self.expect(listener::transport_config(config, Limits::default()))
        {
            let expires_in = transport.identity.expires_in();
            if (1..WARN_S).contains(&expires_in) {
                let path = config.file.certificates.cert.display();
                let left = left(expires_in);
                let remedy = "renew it with `synod certs --renew`";
                self.cautions.push(format!(
                    "{path}: the certificate expires in {left}: {remedy}"
                ));
            }
            match synod_transport::check(&transport) {
                Ok(()) => {}
                Err(TransportError::Bind { address, source })
                    if source.kind() == ErrorKind::AddrInUse =>
                {
                    self.note_use("listen", address);
                }
                Err(error) => self.errors.push(error.to_string()),
            }
        }
        if let Some(listen) = config.file.metrics.listen {
            match TcpListener::bind(listen) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::AddrInUse => {
                    self.note_use("[metrics] listen", listen)
                }
                Err(error) => self
                    .errors
                    .push(describe(&exposition::refused(listen, &error))),
            }
        }
        self.look_at_data(config);
        self.cautions.extend(buffer_caution());
    }

    fn note_use(&mut self, key: &str, address: SocketAddr) {
        let who = "by this replica, if it is running";
        self.cautions
            .push(format!("{key} = \"{address}\" is in use: {who}"));
    }

    fn look_at_data(&mut self, config: &ReplicaConfig) {
        let data = &config.file.data;
        match synod_storage::examine(&config.storage) {
            Ok(segment_bytes) => {
                self.expect(check_values(config, segment_bytes));
            }
            Err(error @ OpenError::NotInitialised { .. }) => {
                self.cautions.push(not_opened(config, &error).to_string());
                self.expect(check_values(config, config.storage.segment_bytes));
            }
            Err(error) => self.errors.push(describe(&not_opened(config, &error))),
        }
        let existing = data.ancestors().find(|folder| folder.is_dir());
        if let Some(folder) = existing
            && access(folder, Access::WRITE_OK | Access::EXEC_OK).is_err()
        {
            let who = rustix::process::geteuid().as_raw();
            let folder = folder.display();
            self.errors.push(format!(
                "{folder}: the user who checks this (id {who}) cannot write there: check as the user of the replica, or change \
                 the owner of the folder"
            ));
        }
    }
}

/// What a replica tells at each start.
pub fn cautions(config: &ReplicaConfig) -> Vec<String> {
    let (file, mut cautions) = (&config.file, Vec::new());
    if file.durability == DurabilityChoice::None {
        cautions.push("durability = none: a power cut loses acknowledged commands".to_owned());
    }
    let data = file.data.display();
    if let Some(why) = Disk::of(&file.data).why_not_durable() {
        cautions.push(format!(
            "{data} is {why}: a power cut loses acknowledged commands"
        ));
    }
    let budget = MemoryBudget::of(config).bytes();
    if let Some(limit) = memory_limit::find().filter(|limit| limit.bytes < budget) {
        cautions.push(format!(
            "the limits of this replica add up to {budget} bytes of memory besides the state, and {} has {}: under the worst \
             load the kernel would end it; lower [limits], or give it more",
            limit.of, limit.bytes
        ));
    }
    cautions
}
