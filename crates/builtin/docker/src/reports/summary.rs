//! The facts about a container that its records do not tell.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Instant;

use portolan_proto::Name;
use serde::{Deserialize, Serialize};

use super::missing_name::{LabelReport, MissingName};
use crate::escape::escape_for_log;
use crate::facts::ports::PortMapping;
use crate::facts::{ContainerId, HealthStatus, ProcessState, WorkloadKind, short_id};
use crate::naming::labels::{ParsedContainerLabels, web};
use crate::naming::pattern::{self, is_infra, is_one_off, is_task, project};
use crate::naming::records::ContainerRecords;
use crate::snapshot::EngineSnapshot;
use crate::verdict::Verdict;

/// A container or a Swarm service as its engine lists it. Members send it to each other as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkloadSummary {
    /// The first 12 characters of the ID.
    pub id: String,
    /// The name of the container.
    pub name: String,
    /// The Compose project or the Swarm stack.
    pub project: Option<String>,
    /// The state of its process and its health check.
    pub state: ContainerState,
    /// Its exit code, if it has crashed and is not restarted.
    pub crash_code: Option<u8>,
    /// The first DNS names that it requests, in order of priority and with their final dots.
    pub names: Vec<String>,
    /// The ones of `names` that a reverse proxy serves, with its port.
    pub sites: BTreeMap<String, WebPort>,
    /// The port at which its names probably reach a web application.
    pub web_port: Option<WebPort>,
    /// The published ports, written as in a Compose file.
    pub ports: Vec<String>,
    /// The reason why it has no DNS name, if it has none.
    pub missing: Option<MissingName>,
    /// The fault in a label of a container that has other names.
    pub warning: Option<String>,
    /// The first names that a reverse proxy serves for it, and the word in `names_of` that would add each to `names`.
    pub proxy_names: BTreeMap<String, String>,
    /// Sentences about the sites in its labels that a rule leaves out.
    pub left_out: Option<String>,
}

/// The port of a web application.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WebPort {
    /// The number of the port.
    pub number: u16,
    /// Whether it expects HTTPS.
    pub is_https: bool,
    /// The only address at which it is published, if it is not at all of them.
    pub address: Option<IpAddr>,
}

/// The state of a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContainerState {
    /// It runs, but has not passed its health check yet.
    Waiting,
    /// It runs, but its health check fails.
    Unhealthy,
    /// The engine is about to restart it, or keeps doing so.
    Restarting,
    /// It does not run.
    Stopped,
    /// Its processes are frozen.
    Paused,
    /// It runs.
    Running,
    /// Its engine has not said, or a later release has sent another state.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The summaries that were last built for a zone, each with the verdict that it is about.
#[derive(Debug, Default)]
pub struct SummaryCache {
    zone: Option<Name>,
    summaries: BTreeMap<ContainerId, (Weak<Verdict>, Option<WorkloadSummary>)>,
}

/// The number of names and of ranges of ports in a summary.
const MAX_LISTED: usize = 16;

const HTTPS_PORTS: [u16; 3] = [443, 8443, 9443];

/// The ports that are preferred for a link, in this order. Port 81 is the interface of Nginx Proxy Manager.
const WEB_PORTS: [u16; 11] = [81, 80, 8080, 3000, 8096, 8123, 32400, 9000, 443, 8443, 9443];

/// The ports of common databases, brokers, games and other services that a browser cannot use. Web
/// applications choose too many different ports for a list of those.
const NON_WEB_PORTS: [u16; 24] = [
    1080, 1433, 1883, 1935, 2049, 2222, 2375, 2376, 3306, 3389, 4222, 5432, 5672, 5900, 6379, 6881,
    8554, 8883, 9092, 11211, 22000, 25565, 27017, 51413,
];

impl EngineSnapshot {
    /// Returns a summary of each container and service. `zone` is that of the server block.
    ///
    /// A container that was created to replace one that still has rows is not listed apart from it.
    pub fn summaries(
        &self,
        zone: &Name,
        cache: &mut SummaryCache,
        now: Instant,
    ) -> Vec<WorkloadSummary> {
        let is_same_zone = cache.zone.replace(zone.clone()).as_ref() == Some(zone);
        let mut cached = std::mem::take(&mut cache.summaries);
        let served_by_name: BTreeMap<_, _> = self
            .verdicts
            .iter()
            .filter(|verdict| verdict.process() != ProcessState::Created)
            .filter(|verdict| verdict.served.is_some() && verdict.kind == WorkloadKind::Container)
            .map(|verdict| (own_name(verdict), verdict))
            .collect();
        let has_services = self.has_services();

        self.verdicts
            .iter()
            .filter_map(|verdict| {
                let identity = Arc::downgrade(verdict);
                let summary = cached
                    .remove(&verdict.id)
                    .filter(|(summarized, _)| is_same_zone && summarized.ptr_eq(&identity))
                    .map_or_else(|| self.summarize(verdict, zone), |(_, summary)| summary);
                cache
                    .summaries
                    .insert(Arc::clone(&verdict.id), (identity, summary.clone()));
                let mut summary = summary?;
                let facts = verdict.facts.as_ref()?;
                if facts.is_running() && facts.restarts.is_loop(now) {
                    summary.state = ContainerState::Restarting;
                }

                // A replacement is hidden while the old container exists, and then listed in its place.
                if let Some(replaced) = served_by_name.get(own_name(verdict)).filter(|served| {
                    verdict.process() == ProcessState::Created && verdict.replaces(served, now)
                }) {
                    if replaced.facts.is_some() {
                        return None;
                    }
                    short_id(&replaced.id).clone_into(&mut summary.id);
                    summary.name = replaced.name.to_string();
                }
                // The names of a task are usually those of its service.
                let is_task_of_service = has_services && is_task(facts.labels.as_ref()?);
                (!is_task_of_service || summary.missing.is_none()).then_some(summary)
            })
            .collect()
    }

    /// Returns `None` for a container that is not expected to have a name, such as that of a finished
    /// `docker run`.
    fn summarize(&self, verdict: &Verdict, zone: &Name) -> Option<WorkloadSummary> {
        let config = &*self.config;
        let facts = verdict.facts.as_ref()?;
        let no_records = ContainerRecords::new(&ParsedContainerLabels::default());
        let records = verdict.records.as_ref().unwrap_or(&no_records);
        let inputs = verdict.naming_inputs()?;
        let project = project(inputs.labels);
        let is_worth_listing = match (facts.is_alive(), verdict.requests_no_name()) {
            _ if facts.crash_code().is_some() => true,
            // It runs without a name, which the user may have forgotten.
            (true, true) => !is_one_off(inputs.labels) && !is_infra(&inputs),
            (true, false) => true,
            (false, true) => false,
            // It has stopped and asks for a name, so it is listed if it is likely to start again.
            (false, false) if config.settings.keeps_stopped => true,
            (false, false) if records.is_one_off() => false,
            (false, false) => records.written().next().is_some() || project.is_some(),
        };
        if !is_worth_listing {
            return None;
        }

        let state = match (facts.process, facts.health) {
            _ if facts.is_paused => ContainerState::Paused,
            (ProcessState::Running, HealthStatus::Starting) => ContainerState::Waiting,
            (ProcessState::Running, HealthStatus::Unhealthy) => ContainerState::Unhealthy,
            (ProcessState::Running, _) => ContainerState::Running,
            (ProcessState::Restarting, _) => ContainerState::Restarting,
            _ => ContainerState::Stopped,
        };
        let sites = web::sites(inputs, config.label_options());
        let report = LabelReport::new(verdict, inputs, config);
        let names = || records.names().iter().take(MAX_LISTED);
        let site = |name: Name| {
            let is_https = *sites.get(&name)?;
            let number = if is_https { 443 } else { 80 };
            Some((
                name.to_string(),
                WebPort {
                    number,
                    is_https,
                    address: None,
                },
            ))
        };
        let web_port = if records.follows_host() {
            web_port(&facts.ports, records.own_networks(config).is_some())
        } else {
            None
        };
        Some(WorkloadSummary {
            id: short_id(&verdict.id).to_owned(),
            name: verdict.name.to_string(),
            project: project.map(escape_for_log),
            state,
            crash_code: facts.crash_code(),
            names: names().map(|name| name.to_string()).collect(),
            sites: names().filter_map(site).collect(),
            web_port,
            ports: describe_ports(&facts.ports),
            missing: report.missing(zone),
            warning: report.fault(),
            left_out: report.left_out(),
            proxy_names: report.proxy_names().take(MAX_LISTED).collect(),
        })
    }
}

/// Returns a container's name without the prefix that Compose adds while it replaces one.
fn own_name(verdict: &Verdict) -> &str {
    let inputs = verdict.naming_inputs();
    inputs.map_or(&verdict.name, |inputs| pattern::container(&inputs))
}

/// Chooses the port for a link. With `is_direct`, the names point to the container instead of its host.
fn web_port(ports: &[PortMapping], is_direct: bool) -> Option<WebPort> {
    // Well-known web ports rank first, and then the lowest port that may be one.
    let rank = |port: u16| {
        let may_be_web = port >= 1024 && !NON_WEB_PORTS.contains(&port);
        WEB_PORTS
            .iter()
            .position(|web| *web == port)
            .or_else(|| may_be_web.then_some(port.into()))
    };
    let (_, container_port, host) = ports
        .iter()
        .filter(|port| port.is_tcp() && (is_direct || !port.host.ip().is_loopback()))
        .filter_map(|port| Some((rank(port.container)?, port.container, port.host)))
        .min()?;
    Some(WebPort {
        number: if is_direct {
            container_port
        } else {
            host.port()
        },
        is_https: HTTPS_PORTS.contains(&container_port),
        address: Some(host.ip()).filter(|address| !is_direct && !address.is_unspecified()),
    })
}

fn describe_ports(ports: &[PortMapping]) -> Vec<String> {
    // An engine lists each port of a range, once for IPv4 and once for IPv6.
    let distinct: BTreeSet<_> = ports
        .iter()
        .map(|port| {
            let address = match port.host.ip() {
                address if address.is_unspecified() => String::new(),
                IpAddr::V4(address) => format!("{address}:"),
                IpAddr::V6(address) => format!("[{address}]:"),
            };
            let protocol = if port.is_tcp() {
                String::new()
            } else {
                format!("/{}", port.protocol)
            };
            (
                (protocol, address),
                [port.host.port(), port.container].map(usize::from),
            )
        })
        .collect();
    let sorted: Vec<_> = distinct.into_iter().collect();
    sorted
        .chunk_by(|(kind, numbers), (next_kind, next)| {
            kind == next_kind && numbers.map(|number| number + 1) == *next
        })
        .take(MAX_LISTED)
        .filter_map(|range| {
            let ((protocol, address), numbers) = range.first()?;
            let [host, container] = numbers.map(|first| match range.len() {
                1 => first.to_string(),
                length => format!("{first}-{}", first + length - 1),
            });
            Some(format!("{address}{host}:{container}{protocol}"))
        })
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
            assert_eq!(
                web_port(&ports, false).map(|port| (port.number, port.is_https)),
                expected,
                "{ports:?}"
            );
        }
        assert_eq!(
            web_port(&[tcp("127.0.0.1:8080", 80)], true),
            Some(WebPort {
                number: 80,
                ..WebPort::default()
            })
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
            ["8080:80", "127.0.0.1:53:53/udp"]
        );
        let range: Vec<_> = (1..1000)
            .map(|port| tcp(&format!("0.0.0.0:{port}"), port))
            .collect();
        assert_eq!(describe_ports(&range), ["1-999:1-999"]);
        let scattered: Vec<_> = range.into_iter().step_by(2).collect();
        assert_eq!(describe_ports(&scattered).len(), MAX_LISTED);
    }
}
