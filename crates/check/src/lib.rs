//! Health checks: whether addresses answer.
//!
//! One task sends all probes of the process. Whoever wants to know about an address gets a
//! [`Probe`] from the [`Prober`]; equal ones are shared, and each ends with its last holder.
//!
//! The crate does not know which names depend on the results.

#![forbid(unsafe_code)]

mod health;
mod metrics;
mod probe;
mod prober;
mod schedule;
mod send;

pub use health::ProbeHealth;
pub use probe::HealthProbe;
pub use prober::HealthProber;
