//! Detects uses of the public address in a configuration without `wan-address`.

use portolan_corefile::diagnostic::Diagnostics;

use crate::directive::ServerBlock;

/// Warns if a server block refers to this host's public IP address. Called only if no `wan-address`
/// is configured to discover it.
pub(crate) fn warn_if_public_address_used(block: &ServerBlock, sink: &mut Diagnostics) {
    let pools = block
        .pool
        .iter()
        .filter(|it| it.is_public())
        .map(|it| &it.position);
    let docker = block
        .docker_cluster
        .iter()
        .filter(|it| it.engine_sets().any(|set| !set.host.public.is_empty()))
        .map(|it| &it.position);
    let traefik = block
        .traefik_externals
        .iter()
        .filter(|it| !it.host.public.is_empty())
        .map(|it| &it.position);
    let plugins = block
        .plugins
        .iter()
        .filter(|it| it.effects.uses_public_address)
        .map(|it| it.position);
    let gateways = block
        .k8s_gateway
        .iter()
        .filter(|it| it.targets.iter().any(|target| target.is_public()))
        .map(|it| &it.position);
    if let Some(position) = pools
        .chain(docker)
        .chain(gateways)
        .chain(traefik)
        .chain(plugins)
        .next()
    {
        sink.warn(
            position,
            "the public address is used here, but is never looked up: add 'wan-address'",
        );
    }
}
