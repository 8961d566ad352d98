//! Follows the addresses of the engine's host.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, OptionFuture};
use parking_lot::Mutex;
use portolan_runtime::clock::now;
use portolan_targets::PublicAddresses;
use tokio::sync::watch;
use tokio::time::sleep;

use super::{EngineDisconnectReason, EngineWatcher};
use crate::config::DockerConfig;
use crate::engine::host::{EngineHost, EngineHostError};
use crate::reports::problems::PLUGIN;

/// The time after which a failed search for the engine's host is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The addresses on which names depend.
pub(crate) struct HostAddressWatch {
    config: Arc<DockerConfig>,
    host_ips: watch::Receiver<Vec<IpAddr>>,
    detected_ips: watch::Receiver<Vec<IpAddr>>,
    second_ips: watch::Receiver<Vec<IpAddr>>,
    public: watch::Receiver<PublicAddresses>,
    /// The next search for the engine's host, unless that is this host. The mutex is never
    /// contended, and only makes the watcher `Sync`.
    next_search: Mutex<Option<BoxFuture<'static, HostSearchResult>>>,
    /// The reason why the last search has failed.
    failure: Option<EngineHostError>,
}

type HostSearchResult = Result<EngineHost, EngineHostError>;

impl EngineWatcher {
    /// Finds the host behind a new connection.
    pub(crate) async fn find_host(&mut self) -> Result<(), EngineDisconnectReason> {
        let config = Arc::clone(&self.config);
        if !config.settings.follows_host_of(&config.endpoint) {
            return Ok(());
        }
        let search = EngineHost::find(&config.endpoint, config.is_container);
        let result = self.drive(Box::pin(search)).await?;
        let before = config.target_host();
        self.addresses.note_search(result);
        if config.target_host() == before {
            return Ok(());
        }
        let addresses = config.target_addresses();
        let mut actions = self.inventory.handle_host_ips(addresses, now());
        self.carry_out(&mut actions).await
    }
}

impl HostAddressWatch {
    pub(super) fn new(config: &Arc<DockerConfig>) -> Self {
        Self {
            config: Arc::clone(config),
            host_ips: config.host_ips.clone(),
            detected_ips: config.detected_ips.clone(),
            second_ips: config.second_ips.clone(),
            public: config.public.clone(),
            next_search: Mutex::default(),
            failure: None,
        }
    }

    /// Waits until any of the addresses may have changed, and returns those that names point to by
    /// default. Never returns if all senders are gone. Cancel safe.
    pub(crate) async fn changed(&mut self) -> Vec<IpAddr> {
        let search = OptionFuture::from(self.next_search.get_mut().as_mut());
        tokio::select! {
            Ok(()) = self.host_ips.changed() => {}
            Ok(()) = self.detected_ips.changed() => {}
            Ok(()) = self.second_ips.changed() => {}
            Ok(()) = self.public.changed() => {}
            Some(result) = search => self.note_search(result),
            else => std::future::pending().await,
        }
        self.config.target_addresses()
    }

    /// Returns why the engine's host has never been found, if it has been searched for.
    pub(super) fn failure(&self) -> Option<&EngineHostError> {
        if self.config.target_host() == EngineHost::Unknown {
            self.failure.as_ref()
        } else {
            None
        }
    }

    /// Stores the result of a search for the engine's host. After a failure, the last known host stays.
    fn note_search(&mut self, result: HostSearchResult) {
        let host = match result {
            Ok(host) => host,
            Err(error) => {
                self.failure = Some(error);
                self.search_after(RETRY_DELAY);
                return;
            }
        };
        self.failure = None;
        let before = self.config.engine_host.0.send_replace(host.clone());
        let EngineHost::Other(addresses) = &host else {
            *self.next_search.get_mut() = None;
            return;
        };
        if host != before {
            tracing::info!(plugin = PLUGIN, ?addresses, "detected host IP");
        }
        // The host may get a new IPv6 prefix while the connection over IPv4 lasts.
        self.search_after(self.config.reconcile);
    }

    fn search_after(&mut self, delay: Duration) {
        let config = Arc::clone(&self.config);
        let search = async move {
            sleep(delay).await;
            EngineHost::find(&config.endpoint, config.is_container).await
        };
        *self.next_search.get_mut() = Some(search.boxed());
    }
}

#[cfg(test)]
mod tests {
    use portolan_table::TableLayerId;

    use super::*;
    use crate::engine::endpoint::EngineEndpoint;

    #[tokio::test(start_paused = true)]
    async fn another_host_is_looked_up_again_while_the_connection_lasts() {
        let endpoint = EngineEndpoint::parse("tcp://[2001:db8:2::20]", None).unwrap();
        let config = DockerConfig::new(TableLayerId(0), "nas".into(), endpoint, Vec::new());
        let mut watch = HostAddressWatch::new(&Arc::new(config));
        let old_address = "2001:db8:1::20".parse().unwrap();
        watch.note_search(Ok(EngineHost::Other(vec![old_address])));

        let changed = tokio::time::timeout(Duration::from_hours(1), watch.changed()).await;
        let new_address: IpAddr = "2001:db8:2::20".parse().unwrap();
        assert_eq!(changed, Ok(vec![new_address]));
    }
}
