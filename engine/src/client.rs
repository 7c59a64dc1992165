//! The client side of a session, without IO, clock or randomness: which frame to send to which replica, and which
//! replies to deliver. `synod-transport` carries its frames over QUIC, the simulator over unreliable links.

mod allowance;
mod config;
mod event;
mod latency;
mod queries;
mod routing;
mod runs;
mod session;

pub use config::{SessionConfig, resend_delay_ns};
pub use event::{Event, SessionCounters, SessionError, SubmitError};
pub use runs::{OUTSTANDING_BYTES_MAX, REQUEST_BYTES_MAX};
pub use session::{BUSY_NS_MAX, Session};
