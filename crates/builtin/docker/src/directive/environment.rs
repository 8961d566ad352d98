//! The environment variables for the container settings. They override the file, and an empty one
//! is treated as unset.

use portolan_corefile::host_ip::host_of_environment;
use portolan_corefile::position::SourcePosition;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::setting;
use portolan_corefile::setting::EnvOverrides;
use portolan_corefile::unknown_action::{UnknownNameAction, VALID_ACTIONS};
use portolan_proto::Name;
use portolan_text::{unquoted, words};

use super::{DockerEndpoint, DockerSettings, bad_endpoint};

/// Applies the environment variables to the Docker settings. Errors name the variable, and are
/// reported at the position of the directive.
pub(super) fn apply(
    scope: &mut DirectiveParseContext<'_>,
    position: &SourcePosition,
    docker: &mut DockerSettings,
) {
    apply_legacy(scope, position, docker);
    if let Some(host) = host_of_environment(scope, position) {
        docker.host = host;
    }
    if let Some(value) = scope.variable("DOCKER_SOCKET") {
        docker.endpoints.clear();
        docker.is_engine_off = unquoted(&value) == super::NO_ENGINE;
        if !docker.is_engine_off {
            for text in words(&value) {
                match DockerEndpoint::parse(text) {
                    Some(endpoint) => docker.endpoints.push(endpoint),
                    None => scope.error_in(position, bad_endpoint("DOCKER_SOCKET env var", text)),
                }
            }
        }
    }
    if let Some(value) = scope.variable("DNS_UNKNOWN_ACTION") {
        match UnknownNameAction::parse(unquoted(&value)) {
            Some(action) => docker.unknown_action = action,
            None => scope.error_in(
                position,
                format!("invalid DNS_UNKNOWN_ACTION env var: {value} ({VALID_ACTIONS})"),
            ),
        }
    }
    if let Some(value) = scope.variable("NAMES_OF") {
        docker.traefik_labels = false;
        docker.nginx_proxy = false;
        docker.caddy_labels = Vec::new();
        for error in words(&value).filter_map(|tool| super::names::add_tool(tool, docker).err()) {
            scope.error_in(position, format!("invalid NAMES_OF env var: {error}"));
        }
    }
    docker.is_proxy_address_stated = scope.variable("PROXY_ADDRESS").is_some();
    let zones = &mut docker.allowed_zones;
    EnvOverrides { scope, position }.apply("LABEL_ALLOWED_ZONES", zones, setting::zones);
    apply_host_name(scope, position, docker);
}

/// Applies `JOYRIDE_HOSTNAME`, the host's own name, if `JOYRIDE_HOSTNAME_DNS_ENTRY` is true.
fn apply_host_name(
    scope: &mut DirectiveParseContext<'_>,
    position: &SourcePosition,
    docker: &mut DockerSettings,
) {
    let Some(text) = scope.variable("JOYRIDE_HOSTNAME") else {
        return;
    };
    let entry = scope.boolean_variable("JOYRIDE_HOSTNAME_DNS_ENTRY", position);
    if entry != Some(true) {
        return;
    }
    match Name::from_ascii_or_idn(&text) {
        Ok(name) if !name.is_root() && !name.is_wildcard() => docker.joyride_host_name = Some(name),
        // An invalid host name is not worth refusing to start.
        _ => scope.sink.warn(
            position,
            format!("invalid JOYRIDE_HOSTNAME env var: {text}: it has no effect"),
        ),
    }
}

/// Applies the deprecated environment variable of version 1 of Joyride, the DNS server that
/// Portolan replaces. The current variables override it.
fn apply_legacy(
    scope: &mut DirectiveParseContext<'_>,
    position: &SourcePosition,
    docker: &mut DockerSettings,
) {
    if let Some(value) = scope.boolean_variable("JOYRIDE_NXDOMAIN_ENABLED", position) {
        // Any other value leaves the action as it is.
        if value {
            docker.unknown_action = UnknownNameAction::NxDomain;
        }
        scope.sink.warn(
            position,
            "JOYRIDE_NXDOMAIN_ENABLED is deprecated: use DNS_UNKNOWN_ACTION=nxdomain",
        );
    }
}
