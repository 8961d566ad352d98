//! Detects HTTP endpoints that ask for the TCP port of a DNS listener.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::key::ServerBlockScheme;
use portolan_corefile::position::Located;
use portolan_server::bind::BindTarget;

use crate::directive::ServerBlock;
use crate::overlap::bind_targets;

/// Reports each `health`, `ready` and `prometheus` whose address a DNS listener has too.
pub(crate) fn check(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    let mut listeners: BTreeMap<u16, Vec<_>> = BTreeMap::new();
    for block in blocks {
        for key in block
            .keys
            .iter()
            .filter(|key| key.scheme != ServerBlockScheme::Quic)
        {
            listeners
                .entry(key.port)
                .or_default()
                .push((block, &key.position));
        }
    }
    let endpoints = blocks.iter().flat_map(|block| {
        [
            block
                .health
                .as_ref()
                .map(|it| ("health", &it.position, &it.address)),
            block
                .ready
                .as_ref()
                .map(|it| ("ready", &it.position, &it.address)),
            block
                .prometheus
                .as_ref()
                .map(|it| ("prometheus", &it.position, &it.address)),
        ]
    });
    // With port 0 the system chooses a free one.
    for (name, position, address) in endpoints
        .flatten()
        .filter(|(.., address)| address.port != 0)
    {
        let mut on_port = listeners.get(&address.port).into_iter().flatten();
        if let Some((_, key)) = on_port.find(|(block, _)| listens_on(block, &address.host)) {
            let message = format!(
                "port {} is also the DNS port of the block at {key}; give '{name}' another port",
                address.port
            );
            sink.error(ConfigError::plugin(name, position, message));
        }
    }
}

/// Returns whether a block certainly listens on an address of `host`. The addresses of interfaces
/// and of other host names are not known yet.
fn listens_on(block: &ServerBlock, host: &str) -> bool {
    let ip: Option<IpAddr> = match host {
        "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
        host => host.parse().ok(),
    };
    host.is_empty()
        || bind_targets(block).iter().any(|target| match (target, ip) {
            (None, _) => true,
            (Some(BindTarget::Address { address, .. }), Some(ip)) => {
                let is_same_family = address.is_ipv4() == ip.is_ipv4();
                let has_wildcard = address.is_unspecified() || ip.is_unspecified();
                *address == ip || (is_same_family && has_wildcard)
            }
            _ => false,
        })
}
