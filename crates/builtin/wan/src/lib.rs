//! Discovery of this host's public address, as seen by servers on the Internet.
//!
//! In each round, [`WanMonitor`] queries all configured servers, separately over IPv4 and IPv6. An
//! address is adopted only if it is globally reachable and a quorum reports it, and a change must
//! be seen twice. Only configured servers are ever contacted.

#![forbid(unsafe_code)]

mod accept;
pub mod directive;
mod family;
mod metrics;
mod problems;
mod records;
mod round;
mod stun;
mod task;

pub use family::{PublicAddressState, WanLookupError, WanLookupResult};
#[cfg(any(test, fuzzing))]
pub use stun::fuzz::check as fuzz_stun;
pub use task::WanMonitor;
