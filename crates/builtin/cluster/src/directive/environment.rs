//! The environment variables for the cluster settings. They override the file, and an empty one is
//! treated as unset.

use portolan_corefile::position::SourcePosition;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::setting;
use portolan_corefile::setting::EnvOverrides;

use super::{ClusterOptions, values};

/// Applies the cluster's environment variables, except for the secret. They are validated even if
/// clustering is disabled.
pub(super) fn apply(
    scope: &mut DirectiveParseContext<'_>,
    position: &SourcePosition,
    into: &mut ClusterOptions,
) {
    if let Some(value) = scope.boolean_variable("CLUSTER_ENABLED", position) {
        into.enabled = value;
    }
    let mut set = EnvOverrides { scope, position };
    set.apply("NODE_NAME", &mut into.node_name, |value| {
        values::node_name(value).map(Some)
    });
    set.apply("CLUSTER_PORT", &mut into.port, values::port);
    set.apply("CLUSTER_SEEDS", &mut into.seeds, values::seeds);
    set.apply("CLUSTER_BIND_ADDR", &mut into.bind_address, |value| {
        values::bind_address(value).map(Some)
    });
    set.apply("CLUSTER_ADVERTISE_ADDR", &mut into.advertise, |value| {
        values::advertise_address(value).map(Some)
    });
    set.apply(
        "DISCOVERY_PORT",
        &mut into.discovery_port,
        values::discovery_port,
    );
    set.apply("CLUSTER_LABEL", &mut into.label, values::label);
    set.apply("CLUSTER_NETWORKS", &mut into.networks, values::networks);
    set.apply(
        "CLUSTER_ALLOWED_ZONES",
        &mut into.rules.allowed_zones,
        setting::zones,
    );
    set.apply("CLUSTER_DEAD_HOLD", &mut into.rules.dead_hold, |value| {
        values::dead_hold(value).map(Some)
    });
    set.apply("CLUSTER_LEAVE_HOLD", &mut into.rules.leave_hold, |value| {
        values::leave_hold(value).map(Some)
    });
}

/// Applies the deprecated cluster environment variable of version 1 of Joyride, the DNS server that
/// Portolan replaces. The current variables override it.
pub(super) fn apply_legacy(
    scope: &mut DirectiveParseContext<'_>,
    position: &SourcePosition,
    into: &mut ClusterOptions,
) {
    if let Some(value) = scope.boolean_variable("JOYRIDE_ENABLE_SERF", position) {
        into.enabled = value;
        scope.sink.warn(
            position,
            "JOYRIDE_ENABLE_SERF is deprecated: use CLUSTER_ENABLED",
        );
    }
}
