//! The environment variables of `docker-cluster`. They override the file, and an empty one is
//! treated as unset.

use portolan_corefile::host_ip::host_of_environment;
use portolan_proto::Name;
use portolan_text::unquoted;
use portolan_text::words;

use crate::directive::docker_cluster::DockerCluster;
use crate::directive::docker_cluster::DockerEndpoint;
use crate::directive::docker_cluster::bad_endpoint;
use crate::directive::docker_cluster::cluster::ClusterOptions;
use crate::directive::docker_cluster::values;
use portolan_corefile::position::SourcePosition;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::unknown_action::UnknownAction;
use portolan_corefile::unknown_action::VALID_ACTIONS;
use portolan_corefile::words::is_true;

/// Applies all variables. Errors name the variable, and are reported at the position of the
/// directive.
pub(super) fn apply(
    scope: &mut DirectiveScope<'_>,
    position: &SourcePosition,
    docker: &mut DockerCluster,
) {
    apply_legacy(scope, position, docker);
    if let Some(host) = host_of_environment(scope, position) {
        docker.host = host;
    }
    if let Some(value) = scope.variable("DOCKER_SOCKET") {
        docker.endpoints.clear();
        for text in words(&value) {
            match DockerEndpoint::parse(text) {
                Some(endpoint) => docker.endpoints.push(endpoint),
                None => scope.error_in(position, bad_endpoint("DOCKER_SOCKET env var", text)),
            }
        }
    }
    if let Some(value) = scope.variable("DNS_UNKNOWN_ACTION") {
        match UnknownAction::parse(unquoted(&value)) {
            Some(action) => docker.unknown_action = action,
            None => scope.error_in(
                position,
                format!("invalid DNS_UNKNOWN_ACTION env var: {value} ({VALID_ACTIONS})"),
            ),
        }
    }
    let zones = &mut docker.allowed_zones;
    EnvOverrides { scope, position }.apply("LABEL_ALLOWED_ZONES", zones, values::zones);
    apply_host_name(scope, position, docker);
    apply_cluster(scope, position, &mut docker.cluster);
}

/// Applies `JOYRIDE_HOSTNAME`, the host's own name, if `JOYRIDE_HOSTNAME_DNS_ENTRY` is true.
fn apply_host_name(
    scope: &mut DirectiveScope<'_>,
    position: &SourcePosition,
    docker: &mut DockerCluster,
) {
    let Some(text) = scope.variable("JOYRIDE_HOSTNAME") else {
        return;
    };
    let entry = scope.variable("JOYRIDE_HOSTNAME_DNS_ENTRY");
    if !entry.is_some_and(|value| is_true(&value)) {
        return;
    }
    match Name::from_ascii_or_idn(&text) {
        Ok(name) if !name.is_root() && !name.is_wildcard() => docker.host_name = Some(name),
        // An invalid host name is not worth refusing to start.
        _ => scope.sink.warn(
            position,
            format!("invalid JOYRIDE_HOSTNAME env var: {text}: it has no effect"),
        ),
    }
}

/// Applies the deprecated variables of Joyride 1, which the current ones override.
fn apply_legacy(
    scope: &mut DirectiveScope<'_>,
    position: &SourcePosition,
    docker: &mut DockerCluster,
) {
    if let Some(value) = scope.variable("JOYRIDE_ENABLE_SERF") {
        docker.cluster.enabled = is_true(&value);
        scope.sink.warn(
            position,
            "JOYRIDE_ENABLE_SERF is deprecated: use CLUSTER_ENABLED",
        );
    }
    if let Some(value) = scope.variable("JOYRIDE_NXDOMAIN_ENABLED") {
        // Any other value leaves the action as it is.
        if is_true(&value) {
            docker.unknown_action = UnknownAction::NxDomain;
        }
        scope.sink.warn(
            position,
            "JOYRIDE_NXDOMAIN_ENABLED is deprecated: use DNS_UNKNOWN_ACTION=nxdomain",
        );
    }
}

/// Applies the cluster variables, except for the secret. They are validated even if clustering is
/// disabled.
fn apply_cluster(
    scope: &mut DirectiveScope<'_>,
    position: &SourcePosition,
    into: &mut ClusterOptions,
) {
    if let Some(value) = scope.variable("CLUSTER_ENABLED") {
        into.enabled = is_true(&value);
    }
    let mut set = EnvOverrides { scope, position };
    set.apply("NODE_NAME", &mut into.node_name, |value| {
        values::node_name(value).map(Some)
    });
    set.apply("CLUSTER_PORT", &mut into.port, values::port);
    set.apply("CLUSTER_SEEDS", &mut into.seeds, values::seeds);
    set.apply(
        "CLUSTER_BIND_ADDR",
        &mut into.bind_address,
        values::bind_address,
    );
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
        &mut into.allowed_zones,
        values::zones,
    );
    set.apply("CLUSTER_DEAD_HOLD", &mut into.dead_hold, values::dead_hold);
    set.apply(
        "CLUSTER_LEAVE_HOLD",
        &mut into.leave_hold,
        values::leave_hold,
    );
}

/// Overrides configuration values with environment variables.
struct EnvOverrides<'s, 'a> {
    scope: &'s mut DirectiveScope<'a>,
    /// The position at which errors are reported.
    position: &'s SourcePosition,
}

impl EnvOverrides<'_, '_> {
    /// Parses the variable `name` into `into`, if it is set.
    fn apply<T>(
        &mut self,
        name: &str,
        into: &mut T,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) {
        let Some(value) = self.scope.variable(name) else {
            return;
        };
        match parse(&value) {
            Ok(parsed) => *into = parsed,
            Err(problem) => {
                let message = format!("invalid {name} env var: {problem}");
                self.scope.error_in(self.position, message);
            }
        }
    }
}
