//! The facts about a container that its records do not tell.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_proto::Name;
use serde::{Deserialize, Serialize};

use super::missing_name::MissingName;
use crate::config::DockerConfig;
use crate::details::ContainerDetails;
use crate::escape::escape_for_log;
use crate::labels::web;
use crate::model::{ContainerNamingInputs, HealthStatus, ObservedContainer, ProcessState};
use crate::pattern::{is_infra, is_one_off, project};
use crate::ports::PortMapping;
use crate::records::ContainerRecords;
use crate::screening;

/// A container or a Swarm service as its engine lists it. Members send it to each other as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerSummary {
    /// The first 12 characters of the ID.
    pub id: String,
    /// The name of the container.
    pub name: String,
    /// The Compose project or the Swarm stack.
    pub project: Option<String>,
    /// The state of its process and its health check.
    pub state: ContainerState,
    /// The first DNS names that it requests, in order of priority and with their final dots.
    pub names: Vec<String>,
    /// The ones of `names` that a reverse proxy serves, and whether it uses HTTPS.
    pub sites: BTreeMap<String, bool>,
    /// The port at which its names probably reach a web application, and whether that uses HTTPS.
    pub web_port: Option<(u16, bool)>,
    /// The published ports, written as in a Compose file.
    pub ports: Vec<String>,
    /// The reason why it has no DNS name, if it has none.
    pub missing: Option<MissingName>,
}

/// The state of a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContainerState {
    /// It runs, but has not passed its health check yet.
    Waiting,
    /// It runs, but its health check fails.
    Unhealthy,
    /// It has exited, and the engine is about to restart it.
    Restarting,
    /// It does not run.
    Stopped,
    /// It runs.
    #[default]
    #[serde(other)]
    Running,
}

/// The number of names and of ports in a summary.
const MAX_LISTED: usize = 16;

const HTTPS_PORTS: [u16; 3] = [443, 8443, 9443];

/// The ports that are preferred for a link, in this order. Port 81 is the interface of Nginx Proxy Manager.
const WEB_PORTS: [u16; 8] = [81, 80, 8080, 3000, 9000, 443, 8443, 9443];

/// The ports of common databases, brokers, games and other services that a browser cannot use. Web
/// applications choose too many different ports for a list of those.
const OTHER_PORTS: [u16; 24] = [
    1080, 1433, 1883, 1935, 2049, 2222, 2375, 2376, 3306, 3389, 4222, 5432, 5672, 5900, 6379, 6881,
    8554, 8883, 9092, 11211, 22000, 25565, 27017, 51413,
];

impl ContainerSummary {
    /// Summarizes a container. Returns `None` for one that is not expected to have a name, such as
    /// that of a finished `docker run`.
    pub(super) fn new(
        observed: &ObservedContainer,
        details: Option<&Arc<ContainerDetails>>,
        config: &DockerConfig,
    ) -> Option<Self> {
        let facts = ContainerNamingInputs {
            details: details.or(observed.details.as_ref()),
            ..observed.facts()
        };
        let (request, project) = (screening::read(facts, config), project(facts.labels));
        let is_expected = match (observed.is_alive(), request.names.is_empty()) {
            (true, true) => !is_one_off(facts.labels) && !is_infra(&facts),
            (true, false) => true,
            (false, true) => false,
            (false, false) => {
                config.settings.keeps_stopped
                    || !request.is_one_off && (request.explicit_count > 0 || project.is_some())
            }
        };
        if !is_expected {
            return None;
        }
        let state = match (observed.process, observed.health) {
            (ProcessState::Running, HealthStatus::Starting) => ContainerState::Waiting,
            (ProcessState::Running, HealthStatus::Unhealthy) => ContainerState::Unhealthy,
            (ProcessState::Running, _) => ContainerState::Running,
            (ProcessState::Restarting, _) => ContainerState::Restarting,
            _ => ContainerState::Stopped,
        };
        let (sites, records) = (
            web::sites(facts, config.label_options()),
            ContainerRecords::new(&request),
        );
        let names = || request.names.iter().take(MAX_LISTED);
        Some(Self {
            id: observed.id.chars().take(12).collect(),
            name: observed.name.clone(),
            project: project.map(escape_for_log),
            state,
            names: names().map(Name::to_string).collect(),
            sites: names()
                .filter_map(|name| Some((name.to_string(), *sites.get(name)?)))
                .collect(),
            web_port: web_port(&observed.ports, records.own_networks(config).is_some())
                .filter(|_| records.follows_host()),
            ports: describe_ports(&observed.ports),
            missing: match request.names.is_empty() {
                true => Some(MissingName::from_labels(observed, config)),
                false => MissingName::from_state(state, observed, config),
            },
        })
    }
}

/// Chooses the port for a link. With `is_direct`, the names point to the container instead of its host.
fn web_port(ports: &[PortMapping], is_direct: bool) -> Option<(u16, bool)> {
    let rank = |port: u16| {
        let is_possible = port >= 1024 && !OTHER_PORTS.contains(&port);
        WEB_PORTS
            .iter()
            .position(|web| *web == port)
            .or_else(|| is_possible.then_some(port.into()))
    };
    let reachable = ports
        .iter()
        .filter(|port| port.is_tcp() && (is_direct || !port.host.ip().is_loopback()));
    let (_, container, host) = reachable
        .filter_map(|port| Some((rank(port.container)?, port.container, port.host.port())))
        .min()?;
    Some((
        if is_direct { container } else { host },
        HTTPS_PORTS.contains(&container),
    ))
}

fn describe_ports(ports: &[PortMapping]) -> Vec<String> {
    // An engine lists a port once for IPv4 and once for IPv6.
    let distinct = BTreeSet::from_iter(ports.iter().map(|port| {
        let numbers = match port.host.ip().is_unspecified() {
            true => format!("{}:{}", port.host.port(), port.container),
            false => format!("{}:{}", port.host, port.container),
        };
        match port.is_tcp() {
            true => (port.host.port(), numbers),
            false => (port.host.port(), format!("{numbers}/{}", port.protocol)),
        }
    }));
    let more = (distinct.len() > MAX_LISTED).then(|| "...".to_owned());
    distinct
        .into_iter()
        .take(MAX_LISTED)
        .map(|(_, text)| text)
        .chain(more)
        .collect()
}

#[cfg(test)]
mod tests {
    use bollard::models::PortSummaryTypeEnum::{TCP, UDP};

    use super::*;

    fn tcp(host: &str, container: u16) -> PortMapping {
        PortMapping {
            host: host.parse().unwrap(),
            container,
            protocol: TCP,
        }
    }

    #[test]
    fn a_link_uses_the_port_that_a_browser_most_likely_can() {
        for (ports, expected) in [
            (
                vec![tcp("0.0.0.0:2222", 22), tcp("0.0.0.0:3001", 3000)],
                Some((3001, false)),
            ),
            (
                vec![tcp("0.0.0.0:8000", 8000), tcp("0.0.0.0:9444", 9443)],
                Some((9444, true)),
            ),
            (
                vec![tcp("0.0.0.0:8920", 8920), tcp("[::]:8096", 8096)],
                Some((8096, false)),
            ),
            (vec![tcp("0.0.0.0:8080", 5432)], None),
            (vec![tcp("127.0.0.1:8080", 80)], None),
            (
                vec![PortMapping {
                    protocol: UDP,
                    ..tcp("0.0.0.0:443", 443)
                }],
                None,
            ),
        ] {
            assert_eq!(web_port(&ports, false), expected, "{ports:?}");
        }
        assert_eq!(
            web_port(&[tcp("127.0.0.1:8080", 80)], true),
            Some((80, false))
        );
    }

    #[test]
    fn ports_are_listed_once_and_up_to_a_limit() {
        let dns = PortMapping {
            protocol: UDP,
            ..tcp("127.0.0.1:53", 53)
        };
        assert_eq!(
            describe_ports(&[tcp("0.0.0.0:8080", 80), tcp("[::]:8080", 80), dns]),
            ["127.0.0.1:53:53/udp", "8080:80"]
        );
        let range = Vec::from_iter((1..1000).map(|port| tcp(&format!("0.0.0.0:{port}"), port)));
        assert_eq!(describe_ports(&range)[MAX_LISTED - 1..], ["16:16", "..."]);
    }
}
