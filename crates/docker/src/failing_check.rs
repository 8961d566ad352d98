//! A health check that fails, as people are told of it.

use std::net::IpAddr;
use std::sync::Weak;

use portolan_check::HealthProbe;
use portolan_table::RecordSource;

/// An address of a container that fails its check.
#[derive(Clone, Debug)]
pub struct FailingCheck {
    /// The container.
    pub source: RecordSource,
    /// Its name, fit to be shown.
    pub name: String,
    /// The address.
    pub address: IpAddr,
    /// What probes it.
    pub(crate) probe: Weak<HealthProbe>,
}

// === impl FailingCheck ===

impl FailingCheck {
    /// The check and why it failed last, unless it has just passed or ended.
    pub fn cause(&self) -> Option<String> {
        let probe = self.probe.upgrade()?;
        Some(format!("{}: {}", probe.check(), probe.cause()?))
    }
}
