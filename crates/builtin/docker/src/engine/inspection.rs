//! Converts the response to `/containers/{id}/json`.

use std::sync::Arc;

use bollard::models::{
    ContainerConfig, ContainerInspectResponse, ContainerState, ContainerStateStatusEnum, Health,
    HealthStatusEnum,
};

use crate::facts::details::ContainerDetails;
use crate::facts::exit::ProcessExit;
use crate::facts::image::ContainerImage;
use crate::facts::network::{ContainerNetworks, network_host};
use crate::facts::ports::{self, Exposure, PublishedPorts};
use crate::facts::proxy::ContainerProgram;
use crate::facts::variables::NginxProxyVariables;
use crate::facts::{ContainerFacts, HealthStatus, Labels, ProcessState, strip_leading_slash};
use crate::naming::pattern::project;

/// Converts bollard's model of the inspection of the container `id`.
pub(crate) fn convert(id: &str, container: ContainerInspectResponse) -> ContainerFacts {
    let id = container.id.as_deref().unwrap_or(id);
    let exposure = container
        .host_config
        .as_ref()
        .map_or(Exposure::Open, Exposure::new);
    let host_config = container.host_config.unwrap_or_default();
    let restart_policy = host_config.restart_policy.and_then(|policy| policy.name);
    let mode = host_config.network_mode.as_deref();
    let network_host = network_host(mode).map(str::to_owned);
    // Published ports have no effect in the host's network.
    let configured_ports = match mode {
        Some("host") => Vec::new(),
        _ => ports::from_inspection(host_config.port_bindings),
    };
    let state = container.state.unwrap_or_default();
    let config = container.config.unwrap_or_default();
    let labels: Labels = config.labels.iter().flatten().collect();
    let proxy = ContainerProgram::from_inspection(
        &config,
        &labels,
        container.mounts.as_deref().unwrap_or_default(),
        host_config.mounts.as_deref().unwrap_or_default(),
    );
    let hostname = match network_host {
        // In this case the engine reports the host name of the other container.
        Some(_) => String::new(),
        None => hostname(&config),
    };
    let settings = container.network_settings.unwrap_or_default();
    let aliases = settings
        .networks
        .iter()
        .flat_map(|networks| networks.values())
        .flat_map(|endpoint| endpoint.aliases.iter().flatten())
        .cloned();
    let variables = NginxProxyVariables::from_environment(config.env.iter().flatten());
    let details = ContainerDetails::new(id, variables, hostname, aliases);
    let ports = ports::from_inspection(settings.ports);
    let networks = ContainerNetworks::new(settings.networks)
        .with_ports(PublishedPorts::new(&ports))
        .with_project(project(&labels));
    ContainerFacts {
        id: Arc::from(id),
        name: strip_leading_slash(&container.name.unwrap_or_default()).into(),
        image: config.image.unwrap_or_default(),
        image_id: ContainerImage::from_id(container.image.as_deref()),
        details: Some(Arc::new(details)),
        networks: network_host.is_none().then_some(networks),
        network_host,
        labels: Some(Arc::new(labels.bounded())),
        process: process_state(&state),
        exit: ProcessExit::from_inspection(&state, restart_policy),
        ports,
        bindings: Some(ports::tcp_bindings(&configured_ports)),
        exposure,
        proxy: Some(proxy),
        is_paused: state.status == Some(ContainerStateStatusEnum::PAUSED),
        checked_at: state.health.as_ref().and_then(last_check_end),
        health: match state.health.map(|health| health.status) {
            None | Some(Some(HealthStatusEnum::EMPTY)) => HealthStatus::Unchecked,
            Some(Some(status)) => HealthStatus::parse(status.as_ref()),
            Some(None) => HealthStatus::Unknown,
        },
        ..ContainerFacts::default()
    }
}

/// Returns the container's host name joined with its domain.
fn hostname(config: &ContainerConfig) -> String {
    let parts: Vec<&str> = [&config.hostname, &config.domainname]
        .into_iter()
        .flatten()
        .map(String::as_str)
        .filter(|part| !part.is_empty())
        .collect();
    parts.join(".")
}

/// Returns the process state, from the status word if it is known and otherwise from the flags.
fn process_state(state: &ContainerState) -> ProcessState {
    if let Some(status) = state.status
        && let Some(process) = ProcessState::parse(status.as_ref())
    {
        return process;
    }
    match (state.restarting, state.running) {
        (Some(true), _) => ProcessState::Restarting,
        (_, Some(true)) => ProcessState::Running,
        _ => ProcessState::Stopped,
    }
}

fn last_check_end(health: &Health) -> Option<i64> {
    unix_nanos(health.log.as_ref()?.last()?.end.as_ref()?)
}

/// Parses an RFC 3339 timestamp into Unix nanoseconds.
fn unix_nanos(text: &str) -> Option<i64> {
    let time: jiff::Timestamp = text.parse().ok()?;
    i64::try_from(time.as_nanosecond()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::lenient;

    fn parse(id: &str, json: &str) -> ContainerFacts {
        convert(id, lenient::object(json).unwrap())
    }

    #[test]
    fn process_state_is_read_from_the_status_or_the_flags() {
        for (state, expected) in [
            (r#""Status": "running""#, ProcessState::Running),
            (
                r#""Status": "paused", "Running": true"#,
                ProcessState::Running,
            ),
            (
                r#""Status": "restarting", "Running": true"#,
                ProcessState::Restarting,
            ),
            (r#""Status": "exited""#, ProcessState::Stopped),
            (r#""Status": "", "Running": true"#, ProcessState::Running),
            (
                r#""Running": true, "Restarting": true"#,
                ProcessState::Restarting,
            ),
            (r#""Running": false"#, ProcessState::Stopped),
        ] {
            let answer = format!(r#"{{"State": {{{state}}}}}"#);
            let observed = parse("c1", &answer);
            assert_eq!(observed.process, expected, "{state}");
        }
    }

    #[test]
    fn the_end_of_the_latest_check_is_read_in_any_time_zone() {
        for (end, expected) in [
            ("1970-01-02T00:00:00.5Z", Some(86_400_500_000_000)),
            ("1970-01-02T05:30:00.5+05:30", Some(86_400_500_000_000)),
            ("1970-01-01T20:30:00-03:30", Some(86_400_000_000_000)),
            ("yesterday", None),
        ] {
            let answer = format!(
                r#"{{"State": {{"Health": {{"Log": [{{"End": ""}}, {{"End": "{end}"}}]}}}}}}"#
            );
            let observed = parse("c1", &answer);
            assert_eq!(observed.checked_at, expected, "{end}");
        }
    }

    #[test]
    fn unknown_values_from_other_engines_are_tolerated() {
        for (health, expected) in [
            ("null", HealthStatus::Unchecked),
            (r#"{"Status": ""}"#, HealthStatus::Unchecked),
            (r#"{"Status": "none"}"#, HealthStatus::Unchecked),
            (
                r#"{"Status": "healthy", "Log": null}"#,
                HealthStatus::Healthy,
            ),
            // Podman after unpause.
            (r#"{"Status": "reset"}"#, HealthStatus::Unknown),
            (r#"{"Status": "stopped"}"#, HealthStatus::Unknown),
        ] {
            let answer = format!(
                r#"{{"Name": "/web", "Config": {{"Labels": {{"a": "b"}}}}, "HostConfig": [7],
                    "State": {{"Status": "running", "Health": {health}, "Pid": "x"}}}}"#
            );
            let observed = parse("c1", &answer);
            assert_eq!(observed.health, expected, "{health}");
            assert_eq!(
                (&*observed.name, observed.labels.unwrap().iter().count()),
                ("web", 1)
            );
        }
    }

    #[test]
    fn hostname_is_used_only_if_set_explicitly() {
        for (config, mode, expected) in [
            (
                r#""Hostname": "mail.example.org""#,
                "lan",
                Some("mail.example.org"),
            ),
            (
                r#""Hostname": "mail", "Domainname": "example.org""#,
                "lan",
                Some("mail.example.org"),
            ),
            (
                r#""Hostname": "0123456789ab", "Domainname": """#,
                "lan",
                None,
            ),
            (r#""Hostname": "other""#, "container:c2", None),
            (r#""Hostname": null"#, "none", None),
        ] {
            let answer = format!(
                r#"{{"Config": {{{config}}}, "HostConfig": {{"NetworkMode": "{mode}"}},
                    "NetworkSettings": {{"Networks": {{
                        "a": {{"Aliases": ["db", "0123456789ab"]}}, "b": {{"Aliases": null}}, "c": null}}}}}}"#
            );
            let observed = parse("0123456789abcd", &answer);
            let details = observed.details.unwrap();
            assert_eq!(details.hostname.as_deref(), expected, "{config}");
            assert_eq!(details.aliases, ["db"]);
            assert_eq!(observed.network_host.is_some(), mode == "container:c2");
        }
    }
}
