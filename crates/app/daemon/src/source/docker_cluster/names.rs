//! Names derived from container metadata by patterns.

use portolan_config as config;
use portolan_docker as docker;
use portolan_table::LayerId;

use super::super::layers;

/// Returns the settings for derived names of the source in `layer`, or `None` if the directive has
/// no patterns.
pub(super) fn derived(
    directive: &config::DockerCluster,
    layer: LayerId,
) -> Option<docker::DerivedNames> {
    let node = || directive.cluster.node_name.clone();
    (!directive.names.is_empty()).then(|| docker::DerivedNames {
        layer: layers::derived(layer),
        patterns: directive.names.clone(),
        node: node().unwrap_or_else(portolan_server::host_name).into(),
    })
}
