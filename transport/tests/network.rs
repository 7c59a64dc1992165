//! Replicas and clients that talk to each other over real sockets, and strangers that try to.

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
mod paths;
mod queries;
mod restarts;
mod revocation;
mod tickets;
