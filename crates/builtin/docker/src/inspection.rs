//! Parses the response to `/containers/{id}/json`.
//!
//! The response has hundreds of fields, whose formats differ between engines and versions. Only the
//! few that are needed are read.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::details::ContainerDetails;
use crate::model::{HealthStatus, Labels, ObservedContainer, ProcessState, strip_leading_slash};
use crate::network::{ContainerNetworks, NetworkModeJson};
use crate::pattern::project;
use crate::variables::NginxProxyVariables;

/// The relevant fields of a container inspection. Missing and null values are both `None`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ContainerInspectionJson {
    id: Option<String>,
    name: Option<String>,
    config: Option<ContainerConfigJson>,
    state: Option<ContainerStateJson>,
    network_settings: Option<ContainerNetworks>,
    /// The network mode that the container was created with.
    host_config: Option<LenientJson<NetworkModeJson>>,
}

/// A JSON value that is ignored if an engine sends it in an unexpected format.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum LenientJson<T> {
    Known(T),
    /// A value in an unknown format.
    Other(IgnoredAny),
}

/// The `Config` object of a container inspection: the settings that the container was created with.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ContainerConfigJson {
    labels: Option<Labels>,
    /// The image reference as the user wrote it.
    image: Option<String>,
    hostname: Option<String>,
    /// The domain part of the host name.
    domainname: Option<String>,
    /// The container's environment variables that nginx-proxy reads.
    env: NginxProxyVariables,
}

/// The `State` object of a container inspection.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ContainerStateJson {
    /// The state as a word, such as `running`.
    status: Option<String>,
    /// Whether the container is running or restarting.
    running: Option<bool>,
    restarting: Option<bool>,
    /// The state of the container's health check, if it has one.
    health: Option<ContainerHealthJson>,
}

/// The state of a container's health check.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ContainerHealthJson {
    status: Option<String>,
    /// The most recent runs of the health check, oldest first.
    log: Option<LenientJson<Vec<HealthLogEntry>>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HealthLogEntry {
    end: String,
}

/// Parses the inspection of the container `id`. Also returns the container whose network it shares,
/// if any.
///
/// # Errors
///
/// Fails if `answer` is not the JSON of an inspection.
pub(crate) fn parse(
    id: &str,
    answer: &[u8],
) -> Result<(ObservedContainer, Option<String>), serde_json::Error> {
    let container: ContainerInspectionJson = serde_json::from_slice(answer)?;
    let id = container.id.as_deref().unwrap_or(id);
    let network_host = container.host_config.and_then(|mode| match mode {
        LenientJson::Known(mode) => mode.host().map(str::to_owned),
        LenientJson::Other(_) => None,
    });
    let state = container.state.unwrap_or_default();
    let health = state
        .health
        .as_ref()
        .and_then(|check| check.status.as_deref());
    let settings = container.config.unwrap_or_default();
    let hostname = match network_host {
        // In this case the engine reports the host name of the other container.
        Some(_) => String::new(),
        None => settings.hostname(),
    };
    let mut networks = container.network_settings.unwrap_or_default();
    let details = ContainerDetails::new(id, settings.env, hostname, networks.take_aliases());
    let labels = settings.labels.unwrap_or_default();
    let observed = ObservedContainer {
        id: Arc::from(id),
        name: container
            .name
            .as_deref()
            .map(strip_leading_slash)
            .unwrap_or_default(),
        image: settings.image.unwrap_or_default(),
        details: Some(Arc::new(details)),
        networks: Some(networks.with_project(project(&labels))),
        labels,
        process: state.process(),
        checked_at: state
            .health
            .as_ref()
            .and_then(ContainerHealthJson::ended_at),
        health: match health {
            None | Some("") => HealthStatus::Unchecked,
            Some(status) => HealthStatus::parse(status),
        },
    };
    Ok((observed, network_host))
}

impl ContainerConfigJson {
    /// Returns the container's host name joined with its domain.
    fn hostname(&self) -> String {
        let parts = [&self.hostname, &self.domainname];
        let parts = parts.into_iter().flatten().map(String::as_str);
        let parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
        parts.join(".")
    }
}

impl ContainerHealthJson {
    fn ended_at(&self) -> Option<i64> {
        match self.log.as_ref()? {
            LenientJson::Known(runs) => unix_nanos(&runs.last()?.end),
            LenientJson::Other(_) => None,
        }
    }
}

impl ContainerStateJson {
    /// Returns the process state, from the status word if it is known and otherwise from the flags.
    fn process(&self) -> ProcessState {
        let from_status = self.status.as_deref().and_then(ProcessState::parse);
        from_status.unwrap_or(match (self.restarting, self.running) {
            (Some(true), _) => ProcessState::Restarting,
            (_, Some(true)) => ProcessState::Running,
            _ => ProcessState::Stopped,
        })
    }
}

/// Parses an RFC 3339 timestamp into Unix nanoseconds. Engines use their local time zone, which
/// `humantime` rejects.
fn unix_nanos(text: &str) -> Option<i64> {
    let (local, zone) = text.split_at_checked(text.rfind(['Z', '+', '-'])?)?;
    let local = humantime::parse_rfc3339_weak(local).ok()?;
    let local = i64::try_from(local.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()?;
    let offset: i16 = match zone {
        "Z" => 0,
        _ => zone.replace(':', "").parse().ok()?,
    };
    let minutes = i64::from(offset / 100 * 60 + offset % 100);
    local.checked_sub(minutes * 60_000_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let (observed, _) = parse("c1", answer.as_bytes()).unwrap();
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
            let (observed, _) = parse("c1", answer.as_bytes()).unwrap();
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
            let (observed, _) = parse("c1", answer.as_bytes()).unwrap();
            assert_eq!(observed.health, expected, "{health}");
            assert_eq!((&*observed.name, observed.labels.len()), ("web", 1));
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
            let (observed, host) = parse("0123456789abcd", answer.as_bytes()).unwrap();
            let details = observed.details.unwrap();
            assert_eq!(details.hostname.as_deref(), expected, "{config}");
            assert_eq!(details.aliases, ["db"]);
            assert_eq!(host.is_some(), mode == "container:c2");
        }
    }
}
