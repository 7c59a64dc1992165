//! The system under test: its program, and how that describes itself.

use std::path::PathBuf;

use serde::Serialize;
use synod_process::environment::Build;
use synod_process::progress::Progress;
use synod_records::comparison::Equality;
use synod_records::recipe::Recipe;
use synod_records::system::{Family, System, Transport};

use crate::system::adapter::find_here;
use crate::system::on_hosts::{Hosts, find_on_hosts};
use crate::system::{Description, Programs, installed};

/// How Synod is set up.
const SETTINGS: &str = "a batch per slot and turn, slots in flight follow the latency";

/// The system under test.
#[derive(Clone, Debug, Serialize)]
pub struct Subject {
    pub system: System,
    pub transport: Transport,
    /// Version of the library or server; of Synod it is the commit.
    pub version: String,
    /// How it was set up, in one line.
    pub settings: String,
    /// How commands get there and replies come back.
    pub client_path: String,
    /// What is started instead of ourselves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<PathBuf>,
    /// The recipe of a foreign system, by its adapter.
    #[serde(skip)]
    pub recipe: Option<Recipe>,
}

impl Subject {
    /// Finds the programs of the system, or builds them. Servers of others are looked for on `hosts`, or here.
    pub fn find(
        system: System,
        transport: Transport,
        programs: &Programs,
        hosts: Option<Hosts<'_>>,
        progress: &Progress,
    ) -> anyhow::Result<Subject> {
        system.check(transport)?;
        let mut subject = Subject {
            system,
            transport,
            version: Build::current().commit.to_owned(),
            settings: SETTINGS.to_owned(),
            client_path: client_path(transport).to_owned(),
            program: None,
            recipe: None,
        };
        match system.family(transport) {
            Family::Product => {}
            Family::Baseline => {
                let program = programs.find(system, progress)?;
                let description = Description::ask(system, &program)?;
                (subject.version, subject.settings) = (description.library, description.settings);
                subject.program = Some(program);
            }
            Family::External => {
                if let (Programs::Built { .. }, None) = (programs, hosts) {
                    // The adapter looks more closely, but building it takes minutes.
                    installed::expect(system)?;
                }
                let program = programs.find(system, progress)?;
                let recipe = match hosts {
                    None => find_here(&program, system)?,
                    Some(hosts) => {
                        progress.step(&format!("looking for {} on the hosts", system.name()));
                        find_on_hosts(hosts, &program, system)?
                    }
                };
                subject.version.clone_from(&recipe.version);
                subject.settings.clone_from(&recipe.settings);
                subject.client_path.clone_from(&recipe.client);
                subject.program = Some(program);
                subject.recipe = Some(recipe);
            }
        }
        Ok(subject)
    }

    /// What is the same as for Synod, where the system says it itself.
    pub fn equality(&self) -> Vec<Equality> {
        let recipe = self.recipe.as_ref();
        recipe.map_or_else(Vec::new, |recipe| recipe.equality.clone())
    }

    /// As progress and reports name it.
    pub fn label(&self) -> String {
        format!("{} ({})", self.system.name(), self.transport.name())
    }
}

/// Of all bundled systems: clients come over what the replicas use.
fn client_path(transport: Transport) -> &'static str {
    match transport {
        Transport::Quic | Transport::Own => {
            "Synod's client library, QUIC with mTLS, exactly-once sessions"
        }
        Transport::Tcp => "Synod's client session over plaintext TCP, exactly-once sessions",
        Transport::Tls => "Synod's client session over TCP with mTLS, exactly-once sessions",
    }
}
