//! Waits for changes of the addresses of this host.

use std::net::IpAddr;

use portolan_targets::PublicAddresses;
use tokio::sync::watch;

use crate::config::DockerConfig;

/// The addresses of this host on which names depend.
pub(crate) struct HostAddressWatch {
    host_ips: watch::Receiver<Vec<IpAddr>>,
    second_ips: watch::Receiver<Vec<IpAddr>>,
    public: watch::Receiver<PublicAddresses>,
}

impl HostAddressWatch {
    pub(super) fn new(config: &DockerConfig) -> Self {
        Self {
            host_ips: config.host_ips.clone(),
            second_ips: config.second_ips.clone(),
            public: config.public.clone(),
        }
    }

    /// Waits until any of the addresses change, and returns those that names point to by default.
    /// Never returns if all senders are gone. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Vec<IpAddr> {
        tokio::select! {
            Ok(()) = self.host_ips.changed() => {}
            Ok(()) = self.second_ips.changed() => {}
            Ok(()) = self.public.changed() => {}
            else => std::future::pending().await,
        }
        self.host_ips.borrow_and_update().clone()
    }
}
