//! The start of the processes that play the clients.

use std::sync::Arc;

use synod_network::host::Host;
use synod_process::output::make_folder;
use synod_process::progress::Progress;
use synod_process::toml_file;
use synod_records::load_file::{LoadFile, LoadPart};
use synod_records::names;

use super::hosts::{ClientPlace, Hosts};
use super::place::start_on;
use super::several_loads::{self, Output, Part};
use super::software::Share;
use super::{Cluster, LoadEvents, LoadProcess};
use crate::process::Process;

impl Cluster<'_> {
    /// Starts one on each client host of an inventory, or as many on this machine as the plan says.
    pub fn start_load(&self, progress: &Arc<Progress>) -> anyhow::Result<LoadProcess> {
        let progress = Arc::clone(progress);
        let parts: anyhow::Result<_> = match (self.site.hosts.as_deref(), self.plan.load_processes)
        {
            (None, 1) => {
                let process = self.start_load_here(Share::All, &self.layout.load_log())?;
                return Ok(LoadProcess::follow(process, progress));
            }
            (None, several) => (0..several).map(|nth| self.start_part(nth)).collect(),
            (Some(hosts), _) => {
                let start = |place| self.start_part_on(hosts, place);
                hosts.clients.iter().map(start).collect()
            }
        };
        let results = self.layout.results.clone();
        Ok(several_loads::follow(parts?, results, progress))
    }

    fn start_load_here(&self, share: Share<'_>, log: &std::path::Path) -> anyhow::Result<Process> {
        let program = self.software.load(self.plan, self.layout, share)?;
        self.on(Host::Client(1), || Process::launch(program.launch(log)))
    }

    fn start_part(&self, nth: u32) -> anyhow::Result<Part> {
        let part = LoadPart::of(self.plan.load.clients(), nth, self.plan.load_processes);
        let out = make_folder(&self.layout.load_folder(nth))?;
        let file = LoadFile {
            out: out.clone(),
            part: Some(part),
            ..self.plan.load_file(self.layout)
        };
        toml_file::write(&out.join(names::LOAD), &file)?;
        let process = self.start_load_here(Share::Here(nth, part), &out.join(names::LOAD_LOG))?;
        Ok(Part {
            events: LoadEvents::of(process),
            output: Output::Here(out),
        })
    }

    fn start_part_on(&self, hosts: &Hosts, place: &ClientPlace) -> anyhow::Result<Part> {
        let (folder, share) = (&place.folder, Share::OnHost(hosts, place));
        let program = self.software.load(self.plan, self.layout, share)?;
        let log = format!("load-{}.log", folder.host.name());
        let log = self.layout.results.join(log);
        let (agent, pid_file) = (hosts.programs.own.path_in(folder), folder.file("load.pid"));
        let process = start_on(&folder.host, &agent, &pid_file, None, &program, &log)?;
        Ok(Part {
            events: LoadEvents::of(process),
            output: Output::OnHost(folder.clone()),
        })
    }
}
