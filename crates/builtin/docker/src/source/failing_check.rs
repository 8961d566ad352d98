//! A failing health check, as it is reported to users.

use std::net::IpAddr;
use std::sync::Weak;

use portolan_health::HealthProbe;
use portolan_table::RecordSource;

/// An address of a container that fails its health check.
#[derive(Clone, Debug)]
pub struct FailingContainerCheck {
    /// The container.
    pub source: RecordSource,
    /// The container's name, escaped for display.
    pub name: String,
    /// The address that is probed.
    pub address: IpAddr,
    pub(crate) probe: Weak<HealthProbe>,
}

impl FailingContainerCheck {
    /// Describes the check and the cause of its last failure. Returns `None` if the check has since
    /// passed or been removed.
    pub fn cause(&self) -> Option<String> {
        let probe = self.probe.upgrade()?;
        Some(format!("{}: {}", probe.check(), probe.cause()?))
    }
}
