//! What is planted, where, and what must notice. Each is a mistake that somebody made in a system of this kind, or could
//! have made in this one.

mod checkers;
mod client;
mod consensus;
mod held;
mod hints;
mod leases;
mod lifetime;
mod offers;
mod orders;
mod packets;
mod partial;
mod paths;
mod queries;
mod reads;
mod recovery;
mod references;
mod relays;
mod remarks;
mod resignations;
mod savings;
mod sessions;
mod shares;
mod snapshots;
mod storage;
mod throttle;
mod transfer;
mod transport;
mod uneven;
mod voters;
mod waits;

pub use remarks::{REMARKS, remark};

pub struct Bug {
    pub name: &'static str,
    /// What somebody did wrong.
    pub mistake: &'static str,
    /// Thought up without a look at the checkers.
    pub blind: bool,
    pub caught_by: Catcher,
    pub edits: &'static [Edit],
}

/// What must notice a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Catcher {
    /// This property, in some seed.
    Property(&'static str),
    /// This test: of checkers that are broken themselves, and of files that the simulator does without.
    Test {
        package: &'static str,
        name: &'static str,
    },
}

/// `find` stands exactly once in `file`, whatever its white space; what is between « and » is replaced, or all of it. With
/// nothing between them, `replace` is added there.
pub struct Edit {
    pub file: &'static str,
    pub find: &'static str,
    pub replace: &'static str,
}

pub const fn edit(file: &'static str, find: &'static str, replace: &'static str) -> Edit {
    Edit {
        file,
        find,
        replace,
    }
}

/// Of the checker of what a replica remembers, which keeps it to itself.
pub const BALLOTS: &str = "no ballot is used twice";

impl Bug {
    const fn new(
        name: &'static str,
        mistake: &'static str,
        (blind, caught_by): (bool, Catcher),
        edits: &'static [Edit],
    ) -> Bug {
        Bug {
            name,
            mistake,
            blind,
            caught_by,
            edits,
        }
    }

    const fn blind(
        name: &'static str,
        mistake: &'static str,
        property: &'static str,
        edits: &'static [Edit],
    ) -> Bug {
        Bug::new(name, mistake, (true, Catcher::Property(property)), edits)
    }

    const fn seen(
        name: &'static str,
        mistake: &'static str,
        property: &'static str,
        edits: &'static [Edit],
    ) -> Bug {
        Bug::new(name, mistake, (false, Catcher::Property(property)), edits)
    }

    const fn of_checker(
        name: &'static str,
        mistake: &'static str,
        test: &'static str,
        edits: &'static [Edit],
    ) -> Bug {
        let package = "synod-simulator";
        let test = Catcher::Test {
            package,
            name: test,
        };
        Bug::new(name, mistake, (false, test), edits)
    }

    /// Of the search for an order that explains a history.
    const fn of_search(
        name: &'static str,
        mistake: &'static str,
        test: &'static str,
        edits: &'static [Edit],
    ) -> Bug {
        let package = "synod-linearizability";
        let test = Catcher::Test {
            package,
            name: test,
        };
        Bug::new(name, mistake, (false, test), edits)
    }

    /// Of what no seed does, but this test of this package.
    const fn tested(
        name: &'static str,
        mistake: &'static str,
        (package, test): (&'static str, &'static str),
        edits: &'static [Edit],
    ) -> Bug {
        let test = Catcher::Test {
            package,
            name: test,
        };
        Bug::new(name, mistake, (false, test), edits)
    }

    const fn of_files(
        name: &'static str,
        mistake: &'static str,
        test: &'static str,
        edits: &'static [Edit],
    ) -> Bug {
        let package = "synod-storage";
        let test = Catcher::Test {
            package,
            name: test,
        };
        Bug::new(name, mistake, (true, test), edits)
    }
}

/// Every bug with the number that its switch has.
pub fn bugs() -> impl Iterator<Item = (usize, &'static Bug)> {
    let parts = [
        consensus::BUGS,
        recovery::BUGS,
        snapshots::BUGS,
        sessions::BUGS,
        storage::BUGS,
        client::BUGS,
        checkers::BUGS,
        transport::BUGS,
        queries::BUGS,
        leases::BUGS,
        transfer::BUGS,
        voters::BUGS,
        held::BUGS,
        savings::BUGS,
        waits::BUGS,
        packets::BUGS,
        lifetime::BUGS,
        paths::BUGS,
        uneven::BUGS,
        partial::BUGS,
        resignations::BUGS,
        orders::BUGS,
        offers::BUGS,
        reads::BUGS,
        throttle::BUGS,
        references::BUGS,
        relays::BUGS,
        hints::BUGS,
        shares::BUGS,
    ];
    (1..).zip(parts.into_iter().flatten())
}
