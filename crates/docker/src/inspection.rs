//! The answer to `/containers/{id}/json`.
//!
//! It has hundreds of values, whose words differ between engines and their
//! versions. Only the few that matter are read.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::details::ContainerDetails;
use crate::model::HealthStatus;
use crate::model::Labels;
use crate::model::ObservedContainer;
use crate::model::ProcessState;
use crate::model::strip_leading_slash;
use crate::network::ContainerNetworks;
use crate::network::NetworkModeJson;
use crate::pattern::project;
use crate::variables::NginxProxyVariables;

/// A container, as far as it matters. What an engine leaves out or has no
/// value for is as good as nothing.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct InspectionJson {
    /// Its id.
    id: Option<String>,
    /// Its name.
    name: Option<String>,
    /// What it was made from.
    config: Option<ContainerConfigJson>,
    /// How it is.
    state: Option<ContainerStateJson>,
    /// Its networks.
    network_settings: Option<ContainerNetworks>,
    /// How its network was asked for.
    host_config: Option<LenientJson<NetworkModeJson>>,
}

/// A value that some engines may have in other words.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum LenientJson<T> {
    /// In words that are known.
    Known(T),
    /// In others.
    Other(IgnoredAny),
}

/// What a container was made from.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ContainerConfigJson {
    /// Its labels.
    labels: Option<Labels>,
    /// The image, as it was asked for.
    image: Option<String>,
    /// The name that it has for itself.
    hostname: Option<String>,
    /// The domain of that name.
    domainname: Option<String>,
    /// Its variables, as far as they matter.
    env: NginxProxyVariables,
}

/// How a container is.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ContainerStateJson {
    /// In one word.
    status: Option<String>,
    /// Whether its process exists, or is about to.
    running: Option<bool>,
    /// Whether its process is about to exist.
    restarting: Option<bool>,
    /// Its health check, if it has one.
    health: Option<HealthJson>,
}

/// A health check.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct HealthJson {
    /// Its result.
    status: Option<String>,
    /// Its latest runs, oldest first.
    log: Option<LenientJson<Vec<HealthLogEntry>>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HealthLogEntry {
    end: String,
}

/// Reads the inspection of the container that was asked for as `id`. Gives it, and the container whose network it
/// shares.
///
/// # Errors
///
/// If it is none.
pub(crate) fn parse(
    id: &str,
    answer: &[u8],
) -> Result<(ObservedContainer, Option<String>), serde_json::Error> {
    let container: InspectionJson = serde_json::from_slice(answer)?;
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
        // The engine says the name of that container here.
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
        checked_at: state.health.as_ref().and_then(HealthJson::ended_at),
        health: match health {
            None | Some("") => HealthStatus::Unchecked,
            Some(status) => HealthStatus::parse(status),
        },
    };
    Ok((observed, network_host))
}

// === impl Settings ===

impl ContainerConfigJson {
    /// The name that the container has for itself, with its domain.
    fn hostname(&self) -> String {
        let parts = [&self.hostname, &self.domainname];
        let parts = parts.into_iter().flatten().map(String::as_str);
        let parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
        parts.join(".")
    }
}

// === impl Check ===

impl HealthJson {
    fn ended_at(&self) -> Option<i64> {
        match self.log.as_ref()? {
            LenientJson::Known(runs) => unix_nanos(&runs.last()?.end),
            LenientJson::Other(_) => None,
        }
    }
}

// === impl State ===

impl ContainerStateJson {
    /// Whether there is a process.
    fn process(&self) -> ProcessState {
        let from_status = self.status.as_deref().and_then(ProcessState::parse);
        from_status.unwrap_or(match (self.restarting, self.running) {
            (Some(true), _) => ProcessState::Restarting,
            (_, Some(true)) => ProcessState::Running,
            _ => ProcessState::Stopped,
        })
    }
}

/// Reads a time of RFC 3339. Engines write it in their own time zone, which `humantime` rejects.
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
