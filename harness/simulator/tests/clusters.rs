//! Whole clusters in simulated time: scenarios made by hand, seeds that failed once, and a share of `synod simulate`.

mod scenario;

mod cluster;
mod datagrams;
mod degraded_links;
mod determinism;
mod far_replicas;
mod full_load;
mod gone_leaders;
mod grey_leaders;
mod narrow_links;
mod preferred_leaders;
mod regressions;
mod relays;
mod replicated;
mod share;
mod storms;

/// A simulation allocates all the time, and this allocator does that faster than the system's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
