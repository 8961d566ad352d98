//! Names that patterns make of what is known of a container.

use portolan_config as config;
use portolan_docker as docker;
use portolan_table::LayerId;

use super::super::layers;
use crate::translate;

/// The patterns of a directive whose source has that layer, if it has patterns.
pub(super) fn derived(
    directive: &config::DockerCluster,
    layer: LayerId,
) -> Option<docker::DerivedNames> {
    let node = || directive.cluster.node_name.clone();
    (!directive.names.is_empty()).then(|| docker::DerivedNames {
        layer: layers::derived(layer),
        patterns: directive.names.clone(),
        node: node().unwrap_or_else(translate::host_name).into(),
    })
}
