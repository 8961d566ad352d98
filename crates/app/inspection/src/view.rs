//! The handles through which the running server is read.

use std::sync::Arc;

use portolan_clients::ClientDirectory;
use portolan_cluster::{ActiveClusters, MemberState};
use portolan_household::Household;
use portolan_runtime::clock::now;
use portolan_server::{QueryTrace, QueryTraceRequest, Server};
use portolan_sites::ProxyDirectory;
use portolan_state::SharedSettings;
use portolan_table::TableRecordListing;
use portolan_table::writer::TableBuilderHandle;

use crate::active::ActiveConfig;
use crate::upstreams::ChosenUpstreams;

/// The parts of the running server that every kind of inspection reads.
pub struct ServerView {
    /// The DNS server, which traces queries and holds the record table.
    pub server: Arc<Server>,
    /// The handle to the task that writes the record table, which knows the source of each record.
    pub builder: TableBuilderHandle,
    /// The active configuration.
    pub active_config: ActiveConfig,
    /// The clients that send queries.
    pub clients: ClientDirectory,
    /// The settings that the members of a cluster share.
    pub settings: SharedSettings,
    /// The upstreams in those settings.
    pub upstreams: Arc<ChosenUpstreams>,
    /// The running clusters.
    pub clusters: ActiveClusters,
    /// The containers of this host that run reverse proxies.
    pub proxies: ProxyDirectory,
    /// Replaces each secret of the configuration in a text with a placeholder.
    pub redact: fn(&str) -> String,
}

impl ServerView {
    /// Returns the display name of this host: its cluster member name if it has one, otherwise its
    /// host name.
    pub fn host(&self) -> String {
        let members = self.clusters.members();
        let own = members
            .into_iter()
            .find(|member| member.state == MemberState::Local);
        match own {
            Some(member) => member.name,
            None => self.active_config.load().host.clone(),
        }
    }

    /// Lists the rows of the active configuration, or returns `None` if the server is stopping.
    /// Around a reload, the table also has the layers of the next or the previous one.
    pub(crate) async fn list_rows(&self) -> Option<TableRecordListing> {
        let config = self.active_config.load().clone();
        let mut listing = self.builder.list_rows().await?;
        listing.retain_layers(|layer| config.source(layer).is_some());
        Some(listing)
    }

    /// Returns the household in the current settings.
    pub fn household(&self) -> Arc<Household> {
        Household::of(&self.settings.snapshot(), now())
    }

    /// Runs a query through each listener, as far as it gets without an upstream. Each trace comes
    /// with the index of its server block.
    pub fn probe(&self, request: &QueryTraceRequest) -> Vec<(Option<usize>, QueryTrace)> {
        let listeners = self.server.listeners();
        let active = self.active_config.load();
        listeners
            .into_iter()
            .filter_map(|listener| self.server.trace(request, Some(listener)))
            .map(|trace| {
                let index = trace
                    .block
                    .as_ref()
                    .and_then(|block| active.block_index(block));
                (index, trace)
            })
            .collect()
    }

    /// Returns `host_ip`, or else an address in `bind` that other hosts can reach.
    pub fn configured_address(&self) -> Option<String> {
        self.active_config.load().host_ip().or_else(|| {
            let listeners = self.server.listeners();
            let reachable = listeners
                .iter()
                .filter(|listener| listener.scope == 0)
                .filter_map(|listener| listener.ip)
                .filter(|ip| !ip.is_loopback() && !ip.is_unspecified())
                .min()?;
            Some(reachable.to_string())
        })
    }
}
