//! The cells of a collection as plots see them: curves with names and colours, grouped by what may be compared.

use std::collections::BTreeMap;

use synod_records::comparison::Cell;
use synod_records::load_file::Load;
use synod_records::system::Transport;

use crate::cell::LoadedCell;
use crate::collection::Collection;
use crate::figure::Figure;
use crate::grouping::LOG_BY;
use crate::report::picture::{CurveStyle, Line, Marker};
use crate::report::theme::{self, Role};
use crate::report::{format, names};

pub struct View<'a> {
    pub collection: &'a Collection,
    pub entries: Vec<Entry<'a>>,
}

/// A cell with its curve.
#[derive(Clone)]
pub struct Entry<'a> {
    pub loaded: &'a LoadedCell,
    pub series: Series,
    pub conditions: Conditions,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Series {
    pub name: String,
    pub role: Role,
    pub style: CurveStyle,
}

/// What has to be the same for figures to stand in one plot, but for the load and the size of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Conditions {
    pub payload_bytes: u32,
    /// Empty unless a system was measured with several: servers of other projects have one of their own, which belongs
    /// to what is compared.
    pub state_machine: String,
    /// The kinds of what was done to the cluster, and its network; empty for nothing on the loopback interface.
    pub faults: String,
}

impl Conditions {
    fn of(loaded: &LoadedCell, with_state_machine: bool) -> Conditions {
        let state_machine = loaded.cell.state_machine.clone();
        Conditions {
            payload_bytes: loaded.cell.payload_bytes,
            state_machine: Some(state_machine)
                .filter(|_| with_state_machine)
                .unwrap_or_default(),
            faults: loaded.surroundings(),
        }
    }
}

/// Whether a system was measured with several state machines.
fn state_machines_vary(collection: &Collection) -> bool {
    let cells = || collection.cells.iter().map(|loaded| &loaded.cell);
    cells().any(|cell| {
        cells()
            .any(|other| other.system == cell.system && other.state_machine != cell.state_machine)
    })
}

impl<'a> View<'a> {
    pub fn new(collection: &'a Collection) -> View<'a> {
        let names = series_names(collection);
        let with_state_machine = state_machines_vary(collection);
        let is_durable = |loaded: &LoadedCell| loaded.cell.is_durable();
        let some_durable = collection.cells.iter().any(is_durable);
        let mut systems: Vec<&str> = Vec::new();
        let mut entries = Vec::new();
        for (loaded, name) in collection.cells.iter().zip(names) {
            let system = loaded.cell.system.as_str();
            let known = systems.iter().position(|other| *other == system);
            let index = known.unwrap_or_else(|| {
                systems.push(system);
                systems.len() - 1
            });
            let series = Series {
                name,
                // Nobody may take the one for the other.
                role: match some_durable && !is_durable(loaded) {
                    true => theme::not_durable(index, loaded.cell.promise()),
                    false => theme::of_system(system, index),
                },
                style: style(&loaded.cell),
            };
            entries.push(Entry {
                loaded,
                series,
                conditions: Conditions::of(loaded, with_state_machine),
            });
        }
        View {
            collection,
            entries,
        }
    }

    /// The conditions of a plot in words, as far as they are not the same for all of the report.
    pub fn place(
        &self,
        conditions: &Conditions,
        replicas: Option<u8>,
        load: Option<Load>,
    ) -> String {
        let mut words = Vec::new();
        if let Some(load) = load
            && self.varies(|entry| load_order(&entry.loaded.cell.load))
        {
            words.push(load_label(&load));
        }
        if let Some(replicas) = replicas
            && self.varies(|entry| entry.loaded.cell.replicas)
        {
            words.push(replicas_label(replicas));
        }
        if self.varies(|entry| entry.conditions.payload_bytes) {
            words.push(format!("{} B", conditions.payload_bytes));
        }
        if !conditions.state_machine.is_empty()
            && self.varies(|entry| entry.conditions.state_machine.clone())
        {
            words.push(format!("state machine {}", conditions.state_machine));
        }
        if !conditions.faults.is_empty() && self.varies(|entry| entry.conditions.faults.clone()) {
            words.push(conditions.faults.clone());
        }
        words.join(", ")
    }

    /// Words in front of a place that may be empty.
    pub fn title(&self, words: &str, place: &str) -> String {
        if place.is_empty() {
            words.to_owned()
        } else {
            format!("{words}, {place}")
        }
    }

    /// All conditions of a set of cells.
    pub fn full_place(conditions: &Conditions, replicas: u8) -> String {
        let mut words = vec![
            replicas_label(replicas),
            format!("{} B", conditions.payload_bytes),
        ];
        if !conditions.state_machine.is_empty() {
            words.push(format!("state machine {}", conditions.state_machine));
        }
        if !conditions.faults.is_empty() {
            words.push(conditions.faults.clone());
        }
        words.join(" · ")
    }

    fn varies<T: PartialEq>(&self, of: impl Fn(&Entry<'a>) -> T) -> bool {
        self.entries
            .windows(2)
            .any(|pair| of(&pair[0]) != of(&pair[1]))
    }

    /// Cells that differ in their system only, the largest groups of loads in order.
    pub fn by_point(&self) -> Vec<(Conditions, u8, Load, Vec<&Entry<'a>>)> {
        let mut groups: BTreeMap<_, Vec<&Entry<'a>>> = BTreeMap::new();
        for entry in &self.entries {
            let cell = &entry.loaded.cell;
            let key = (
                entry.conditions.clone(),
                cell.replicas,
                load_order(&cell.load),
            );
            groups.entry(key).or_default().push(entry);
        }
        groups
            .into_iter()
            .map(|((conditions, replicas, _), entries)| {
                (conditions, replicas, entries[0].loaded.cell.load, entries)
            })
            .collect()
    }

    /// Cells that differ in system and in how high the load is. Closed and open loops are different questions.
    pub fn by_size(&self) -> Vec<(Conditions, u8, Vec<&Entry<'a>>)> {
        let mut groups: BTreeMap<_, Vec<&Entry<'a>>> = BTreeMap::new();
        for entry in &self.entries {
            let cell = &entry.loaded.cell;
            let (kind, _, _, greedy) = load_order(&cell.load);
            let key = (entry.conditions.clone(), cell.replicas, (kind, greedy));
            groups.entry(key).or_default().push(entry);
        }
        groups
            .into_iter()
            .map(|((conditions, replicas, _), entries)| (conditions, replicas, entries))
            .collect()
    }

    /// Cells that differ in system and size of the cluster.
    pub fn by_load(&self) -> Vec<(Conditions, Load, Vec<&Entry<'a>>)> {
        let mut groups: BTreeMap<_, Vec<&Entry<'a>>> = BTreeMap::new();
        for entry in &self.entries {
            let key = (
                entry.conditions.clone(),
                load_order(&entry.loaded.cell.load),
            );
            groups.entry(key).or_default().push(entry);
        }
        groups
            .into_iter()
            .map(|((conditions, _), entries)| (conditions, entries[0].loaded.cell.load, entries))
            .collect()
    }
}

impl Entry<'_> {
    /// A figure of each run that told it.
    pub fn runs(&self, figure: Figure) -> Vec<f64> {
        let runs = self.loaded.runs.iter();
        runs.filter_map(|run| figure.of_run(&run.result)).collect()
    }
}

/// The curves among entries, each with its entries, in order of appearance.
pub fn curves<'e, 'a>(entries: &[&'e Entry<'a>]) -> Vec<(Series, Vec<&'e Entry<'a>>)> {
    let mut curves: Vec<(Series, Vec<&Entry<'a>>)> = Vec::new();
    for entry in entries {
        match curves
            .iter_mut()
            .find(|(series, _)| *series == entry.series)
        {
            Some((_, members)) => members.push(entry),
            None => curves.push((entry.series.clone(), vec![entry])),
        }
    }
    curves
}

/// As many clients as most runs have are not worth a word.
const FEW_CLIENTS: u32 = 4;

/// Closed loops by what is outstanding, then open ones by their rate.
pub fn load_order(load: &Load) -> (u8, u64, u32, Option<u32>) {
    match load {
        Load::Closed {
            outstanding,
            clients,
            ..
        } => (0, u64::from(*outstanding), *clients, load.greedy()),
        Load::Open { rate, clients, .. } => (1, *rate, *clients, None),
    }
}

/// How much is offered, whoever offers it.
pub fn offer_label(load: &Load) -> String {
    match load {
        Load::Closed { outstanding, .. } => {
            format!("{} outstanding", format::thousands(u64::from(*outstanding)))
        }
        Load::Open { rate, .. } => format!("open loop of {}/s", format::count(*rate as f64)),
    }
}

/// With the number of clients if it is more than a handful.
pub fn load_label(load: &Load) -> String {
    let offered = offer_label(load);
    match load.clients() {
        0..=FEW_CLIENTS if load.greedy().is_none() => offered,
        _ => format!("{offered}, {}", load.clients_label()),
    }
}

pub fn replicas_label(replicas: u8) -> String {
    format!("{replicas} replica{}", if replicas == 1 { "" } else { "s" })
}

/// Plaintext is dashed, encrypted is not.
fn style(cell: &Cell) -> CurveStyle {
    match cell.transport.known() {
        Some(Transport::Tcp) => CurveStyle {
            marker: Marker::Triangle,
            line: Line::Dashed,
        },
        Some(Transport::Tls) => CurveStyle {
            marker: Marker::Triangle,
            line: Line::Solid,
        },
        Some(Transport::Quic) => CurveStyle {
            marker: Marker::Dot,
            line: Line::Solid,
        },
        Some(Transport::Own) | None => CurveStyle {
            marker: Marker::Cross,
            line: Line::Solid,
        },
    }
}

/// System and transport, and what would be missed; the version as well where those alone would not tell curves apart.
fn series_names(collection: &Collection) -> Vec<String> {
    let cells = || collection.cells.iter().map(|loaded| &loaded.cell);
    cells()
        .map(|cell| {
            let alike = || cells().filter(|other| other.series() == cell.series());
            let mut extras = Vec::new();
            // Of a server with a transport of its own that is no news.
            if !cell.transport.is(Transport::Own) {
                extras.push(cell.transport.to_string());
            }
            if alike().any(|other| other.version != cell.version) {
                extras.push(cell.version.clone());
            }
            if !cell.is_durable() {
                extras.push(cell.promise().into());
            }
            // Settings that were asked for follow the usual ones.
            let usual = alike().map(set_up).min_by_key(|it| it.len());
            let asked = usual.and_then(|usual| set_up(cell).strip_prefix(usual));
            extras.extend(
                asked
                    .and_then(|it| it.strip_prefix(", "))
                    .map(str::to_owned),
            );
            let name = names::of_system(cell.system.as_str());
            match extras.is_empty() {
                true => name.to_owned(),
                false => format!("{name} ({})", extras.join(", ")),
            }
        })
        .collect()
}

fn set_up(cell: &Cell) -> &str {
    cell.settings.split(LOG_BY).next().unwrap_or_default()
}
