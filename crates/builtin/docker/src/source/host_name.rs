//! Serves the names of the host itself, in addition to those of its containers.

use std::net::IpAddr;

use portolan_host_network::HostAddressContext;
use portolan_proto::{Name, Rdata};
use portolan_source::RowSender;
use portolan_table::{LoadState, RecordRow, RecordSource, SourceRecordsUpdate, TableLayerId};
use tokio::sync::watch;

use crate::directive::DockerSettings;
use crate::naming::pattern::expand_host_name;
use crate::reports::problems::PLUGIN;

/// The names of this host, which point to its addresses.
#[derive(Clone, Debug)]
pub struct HostNames {
    /// The name from `host_name`. It yields to every other source.
    own: Option<Name>,
    /// The name from `JOYRIDE_HOSTNAME`.
    joyride: Option<Name>,
    /// The names under which the host is a name server of its zones.
    servers: Vec<Name>,
    ttl: u32,
    has_reverse: bool,
    /// Whether the addresses are the public ones, which may be unknown.
    is_public: bool,
}

impl HostNames {
    /// Collects the names of the host that is called `node`.
    pub fn new(settings: &DockerSettings, node: &str, servers: &[Name]) -> Self {
        let own = settings.host_name.as_ref().and_then(|pattern| {
            let name = expand_host_name(pattern, node);
            if name.is_none() {
                tracing::warn!(
                    plugin = PLUGIN,
                    node,
                    "host_name gives no valid name: set a shorter node_name"
                );
            }
            name
        });
        Self {
            own,
            joyride: settings.joyride_host_name.clone(),
            servers: servers.to_vec(),
            ttl: settings.ttl,
            has_reverse: settings.reverse,
            is_public: settings.host_is_public(),
        }
    }

    /// Returns whether the host has a name that others rely on, so that it needs an address.
    pub fn needs_address(&self) -> bool {
        self.joyride.is_some() || !self.servers.is_empty()
    }

    /// Serves the names, and updates them when the host's addresses change. `layers` are those of the
    /// explicit and of the derived names.
    pub async fn serve(
        self,
        mut host_ips: watch::Receiver<Vec<IpAddr>>,
        layers: [TableLayerId; 2],
        mut sender: RowSender,
        context: &HostAddressContext,
    ) {
        if self.own.is_none() && !self.needs_address() {
            return;
        }
        let first = self.changes(&host_ips.borrow_and_update(), layers);
        // If the table builder has stopped, the process is exiting anyway.
        let _ = sender.send(first, LoadState::Complete).await;
        let follow = async move {
            while host_ips.changed().await.is_ok() {
                let next = self.changes(&host_ips.borrow_and_update(), layers);
                let _ = sender.send(next, LoadState::Complete).await;
            }
        };
        context.tasks.spawn(follow);
    }

    fn changes(
        &self,
        addresses: &[IpAddr],
        [explicit, derived]: [TableLayerId; 2],
    ) -> Vec<SourceRecordsUpdate> {
        let update = |layer, rows| SourceRecordsUpdate {
            layer,
            source: RecordSource::config(),
            rows,
        };
        let mut changes = vec![update(explicit, self.explicit_rows(addresses))];
        if let Some(name) = &self.own {
            let mut rows: Vec<_> = rows(name, addresses, self.ttl, self.has_reverse)
                .into_iter()
                .map(RecordRow::standby)
                .collect();
            if rows.is_empty() {
                rows.push(RecordRow::placeholder(name.clone()));
            }
            changes.push(update(derived, rows));
        }
        changes
    }

    fn explicit_rows(&self, addresses: &[IpAddr]) -> Vec<RecordRow> {
        if self.is_public && addresses.is_empty() {
            return self
                .joyride
                .iter()
                .chain(&self.servers)
                .cloned()
                .map(RecordRow::placeholder)
                .collect();
        }
        // The host's addresses resolve back only to its host name.
        let joyride = self
            .joyride
            .iter()
            .flat_map(|name| rows(name, addresses, self.ttl, self.has_reverse));
        let servers = self
            .servers
            .iter()
            .flat_map(|name| rows(name, addresses, self.ttl, false));
        joyride.chain(servers).collect()
    }
}

/// Returns the address rows of a host name, and their PTR rows if `has_reverse` is set.
fn rows(name: &Name, addresses: &[IpAddr], ttl: u32, has_reverse: bool) -> Vec<RecordRow> {
    let mut rows = Vec::new();
    for &address in addresses {
        let mut add = |owner, rdata| rows.push(RecordRow::new(owner, rdata, ttl));
        add(name.clone(), Rdata::from(address));
        if has_reverse {
            add(Name::reverse(address), Rdata::Ptr(name.clone()));
        }
    }
    rows
}
