//! Passes the zone directives of a server block to `portolan_authority`.

use portolan_authority::ZoneDirectives;
use portolan_config::ServerBlock;
use portolan_config::SourcePosition;
use portolan_files::zones::ZoneFileFinding;
use portolan_server::ListenAddr;

use crate::addresses;

/// Borrows the directives that determine a block's zones.
pub(super) fn directives(block: &ServerBlock) -> ZoneDirectives<'_> {
    ZoneDirectives {
        file: &block.file,
        auto: &block.auto,
        zone: &block.zone,
        secondary: &block.secondary,
        k8s_gateway: block.answering_gateways().collect(),
        transfer: &block.transfer,
        dnssec: block.dnssec.as_ref(),
        has_dynamic_names: block.docker_cluster.is_some()
            || !block.pool.is_empty()
            || block.answering_gateways().next().is_some(),
        keys: &block.keys,
        view: block.view_name(),
        endpoint_id: format!("{:?} {:?}", block.keys, block.bind),
        server_label: Box::new(|| server_label(block)),
    }
}

/// Returns the label of the block's first listener.
fn server_label(block: &ServerBlock) -> anyhow::Result<String> {
    let first = block.keys.first();
    let (scheme, port) = first
        .map(|key| (key.value.scheme, key.value.port))
        .unwrap_or_default();
    let listeners = addresses::listeners(&block.bind, scheme, port)?;
    let label = listeners.keys().next().map(ListenAddr::label);
    Ok(label.unwrap_or_default())
}

pub(crate) fn check(block: &ServerBlock) -> Vec<(ZoneFileFinding, &SourcePosition)> {
    portolan_authority::file::check(&block.file, &block.auto)
}
