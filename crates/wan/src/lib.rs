//! The public address: what servers on the Internet see of this host.
//!
//! In each round [`Wan`] asks all servers that are configured, over IPv4 and IPv6 apart. An
//! answer has to be an address that others can reach, a quorum has to give it, and a change has
//! to be seen twice. Nobody else is ever contacted.

#![forbid(unsafe_code)]

mod accept;
mod family;
mod metrics;
mod problems;
mod records;
mod round;
mod stun;
mod task;

pub use family::{WanFamilyState, WanLookupResult};
#[cfg(any(test, fuzzing))]
pub use stun::fuzz::check as fuzz_stun;
pub use task::WanMonitor;
