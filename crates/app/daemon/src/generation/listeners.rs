//! Builds the listener settings of a configuration. If several blocks share a listener, the first
//! block with a given directive sets it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::Context as _;
use portolan_config::{Located, ServerBlock, ValidatedConfig};
use portolan_corefile::key::ServerBlockScheme;
use portolan_corefile::location::ConfigLocation;
use portolan_forward::AllowedClients;
use portolan_host_network::{HostInterfaceAddress, interfaces};
use portolan_proto::Name;
use portolan_server::multisocket::SocketOptions;
use portolan_server::{
    DesignatedResolver, ListenAddr, ListenerRouting, ListenerSettings, QueryStage, RateLimiter,
    ResolverDiscoveryStage, bind,
};

use crate::services::SharedServices;
use crate::tls;

/// The settings of all listeners of a configuration.
#[derive(Default)]
pub(super) struct ListenerSetup {
    /// The socket options and settings of each listener.
    settings: BTreeMap<ListenAddr, (SocketOptions, ListenerSettings)>,
    /// The host's addresses, read once because they can change while the configuration is built.
    pub(super) interfaces: Vec<HostInterfaceAddress>,
    /// The query handler that advertises the encrypted listeners to clients (RFC 9462), or `None`
    /// if there are none.
    discovery: Option<Arc<ResolverDiscoveryStage>>,
}

impl ListenerSetup {
    pub(super) fn new(config: &ValidatedConfig, services: &SharedServices) -> anyhow::Result<Self> {
        let open = services.server.listeners();
        let mut setup = Self::default();
        if config.blocks.iter().any(|block| !block.bind.is_empty()) {
            setup.interfaces = interfaces().map_err(bind::BindResolutionError::from)?;
        }

        let mut designated = Vec::new();
        for (addr, blocks) in blocks_by_listener(config, &setup.interfaces)? {
            let mut settings = basic_settings(addr.scheme, &blocks);
            if addr.scheme == ServerBlockScheme::Dns {
                settings.rate_limiter = Some(new_rate_limiter(&blocks, services));
            } else {
                let directive = first_directive(&blocks, |block| &block.tls)
                    .with_context(|| missing_certificate_message(addr))?;
                settings.tls = tls::serve(directive, &services.certificates, open.contains(&addr))
                    .with_context(|| ConfigLocation::directive("tls", directive).to_string())?;
                if let Some(tls) = &settings.tls
                    && serves_root(addr, &blocks)
                {
                    designated.extend(DesignatedResolver::advertised(directive, addr, tls));
                }
            }
            let sockets = first_directive(&blocks, |block| &block.multisocket)
                .map(|multisocket| multisocket.value)
                .unwrap_or_default();
            setup.settings.insert(addr, (sockets, settings));
        }

        if setup.has_encrypted_listener() {
            setup.discovery = Some(Arc::new(ResolverDiscoveryStage::new(designated)));
        }
        Ok(setup)
    }

    fn has_encrypted_listener(&self) -> bool {
        self.settings
            .keys()
            .any(|addr| addr.scheme != ServerBlockScheme::Dns)
    }

    /// Returns `stages`, preceded by the one that advertises the encrypted listeners (RFC 9462) if
    /// `zones` includes the root.
    pub(super) fn with_discovery(
        &self,
        zones: &[Name],
        stages: &[Arc<dyn QueryStage>],
    ) -> Vec<Arc<dyn QueryStage>> {
        let mut all = Vec::new();
        if let Some(discovery) = &self.discovery
            && zones.iter().any(Name::is_root)
        {
            all.push(Arc::clone(discovery) as Arc<dyn QueryStage>);
        }
        all.extend_from_slice(stages);
        all
    }

    /// Applies a listener's socket options and settings to its routing.
    pub(super) fn configure(
        &mut self,
        addr: ListenAddr,
        routing: ListenerRouting,
    ) -> anyhow::Result<ListenerRouting> {
        let changed = || {
            format!(
                "the address {addr} appeared while the configuration was being loaded: try again"
            )
        };
        let (sockets, settings) = self.settings.remove(&addr).with_context(changed)?;
        Ok(routing.with_sockets(sockets).with_settings(settings))
    }
}

/// Returns the blocks of each listener, in configuration order.
fn blocks_by_listener<'c>(
    config: &'c ValidatedConfig,
    interfaces: &[HostInterfaceAddress],
) -> anyhow::Result<BTreeMap<ListenAddr, Vec<&'c ServerBlock>>> {
    let mut listeners: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for block in &config.blocks {
        let ports: BTreeSet<_> = block
            .keys
            .iter()
            .map(|key| (key.scheme, key.port))
            .collect();
        for (scheme, port) in ports {
            for addr in bind::listeners_among(&block.bind, scheme, port, interfaces)?.into_keys() {
                listeners.entry(addr).or_default().push(&block.value);
            }
        }
    }
    Ok(listeners)
}

fn missing_certificate_message(addr: ListenAddr) -> String {
    let label = addr.label();
    format!(
        "no server block on {label} has a certificate: add 'tls CERTIFICATE KEY' to one of them"
    )
}

/// Returns whether a listener serves the root zone, as clients expect of a resolver.
fn serves_root(addr: ListenAddr, blocks: &[&ServerBlock]) -> bool {
    blocks.iter().flat_map(|block| &block.keys).any(|key| {
        key.port == addr.port && key.scheme == addr.scheme && key.zones.iter().any(Name::is_root)
    })
}

/// Builds the settings of a listener, except for TLS and rate limiting.
fn basic_settings(scheme: ServerBlockScheme, blocks: &[&ServerBlock]) -> ListenerSettings {
    let timeouts = first_directive(blocks, |block| &block.timeouts);
    let https = first_directive(blocks, |block| &block.https)
        .map(|https| https.value)
        .unwrap_or_default();
    let quic = first_directive(blocks, |block| &block.quic);
    ListenerSettings {
        timeouts: timeouts.map(|timeouts| timeouts.value).unwrap_or_default(),
        tls: None,
        rate_limiter: None,
        proxies: first_directive(blocks, |block| &block.proxyproto)
            .map(|proxies| proxies.value.clone()),
        max_connections: match scheme {
            ServerBlockScheme::Https => https.max_connections,
            ServerBlockScheme::Quic => quic.and_then(|quic| quic.max_connections),
            _ => None,
        },
        max_streams: quic.and_then(|quic| quic.max_streams),
    }
}

fn new_rate_limiter(blocks: &[&ServerBlock], services: &SharedServices) -> Arc<RateLimiter> {
    let limits: Vec<_> = blocks
        .iter()
        .map(|block| (block.zones().collect(), &block.rrl[..]))
        .collect();
    Arc::new(RateLimiter::new(
        AllowedClients::local(services.sources.network.neighbors()),
        &limits,
        services.block_metrics.exported.clone(),
    ))
}

/// Returns the settings of a directive from the first server block that contains it, or `None` if
/// none does.
fn first_directive<'b, T>(
    blocks: &[&'b ServerBlock],
    directive: fn(&ServerBlock) -> &Option<Located<T>>,
) -> Option<&'b Located<T>> {
    blocks.iter().find_map(|block| directive(block).as_ref())
}
