//! The tests about replicas once more, with a loop that owns the socket instead of quinn's tasks. `common::network` knows
//! it by the name of this program.

mod common;

mod attached;
mod budget;
mod certificates;
mod ciphers;
mod clients;
mod handshake_limiter;
mod identities;
mod impostors;
mod links;
mod names;
mod offloads;
mod paths;
mod queries;
mod revocation;
mod stalled_clients;
mod tickets;
