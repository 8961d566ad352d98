//! Health checks of addresses over TCP, HTTP and DNS.
//!
//! One task sends all probes of the process. To monitor an address, get a [`HealthProbe`] from the
//! [`HealthProber`]. Identical probes are shared, and a probe stops when its last handle is
//! dropped.
//!
//! The crate does not know which names depend on the results.

#![forbid(unsafe_code)]

mod health;
mod metrics;
mod probe;
mod prober;
mod schedule;
mod send;

pub use health::AddressHealth;
pub use probe::HealthProbe;
pub use prober::HealthProber;
