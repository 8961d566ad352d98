//! A container as the API, the command line and the console show it.

use std::collections::{BTreeMap, BTreeSet};

use portolan_docker::{ContainerState, MissingName, WebPort, WorkloadSummary};
use portolan_proto::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ContainerKey, SiteItem};
use crate::RecordItem;
use crate::items::ListedContainerState;
use crate::text::display_name;
use crate::text::search::contains_search;

/// The containers of all hosts.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ContainerList {
    /// The containers by host and project. This host comes first, and containers without a name last.
    pub items: Vec<ContainerItem>,
    /// The sites in the files of reverse proxies, by host and name.
    #[serde(default)]
    pub sites: Vec<SiteItem>,
    /// A sentence for each reason why details are missing.
    pub notes: Vec<String>,
    /// The value of `after` that requests the next page. The last page has none.
    pub next: Option<String>,
}

/// A container or a Swarm service.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Container")]
pub struct ContainerItem {
    /// The member, or the address of a remote engine.
    pub host: String,
    /// The Compose project or the Swarm stack.
    pub project: Option<String>,
    /// The name of the container.
    pub container: String,
    /// The first 12 characters of its ID.
    pub id: String,
    /// The state, where `held` means that its last known records are served, and `waiting` that its
    /// health check has not passed yet.
    #[schemars(extend("enum" = ["running", "held", "waiting", "unhealthy", "paused", "restarting", "stopped", "unknown"]))]
    #[schemars(with = "String")]
    pub state: ListedContainerState,
    /// The DNS names that this server answers for it, without final dots. The first is the main name.
    pub names: Vec<String>,
    /// The addresses of the main name, or the target of that alias.
    pub addresses: Vec<String>,
    /// The first 16 published ports or ranges, written as in a Compose file. Only authorized requests receive them.
    pub ports: Vec<String>,
    /// The probable URL of its web application, at the main name.
    pub url: Option<String>,
    /// The reason why it has no name, or a fault in the labels of one that has. Only authorized requests receive it.
    pub reason: Option<String>,
    /// The names that its reverse proxy has and this server does not serve, with the reason or the remedy. Only authorized requests receive it.
    pub hint: Option<String>,
    /// The label that would give it a name, as `KEY=VALUE`.
    pub label: Option<String>,
}

/// The records of a container, and the summary from its engine.
#[derive(Default)]
pub(super) struct ContainerFacts {
    names: BTreeMap<String, ServedName>,
    /// A sentence about one of its records that is not served.
    hidden: Option<String>,
    has_active_record: bool,
    summary: Option<WorkloadSummary>,
}

#[derive(Default)]
struct ServedName {
    /// The type and the value of each record.
    values: BTreeSet<(String, String)>,
    /// Whether a container on another host has the name too.
    is_shared: bool,
}

impl ContainerItem {
    /// Returns whether its state is neither running nor unknown.
    pub fn needs_attention(&self) -> bool {
        !matches!(
            self.state,
            ListedContainerState::Running | ListedContainerState::Unknown
        )
    }

    /// Returns whether its health check has not passed yet.
    pub fn awaits_health_check(&self) -> bool {
        self.state == ListedContainerState::Waiting
    }

    /// Returns whether each word of `search` is part of one of its fields, ignoring case.
    pub fn matches(&self, search: &str) -> bool {
        let state = self.state.to_string();
        let fields = [&self.names, &self.addresses, &self.ports]
            .into_iter()
            .flatten()
            .chain([&self.host, &self.container, &state])
            .chain(&self.project);
        has_all_words(fields, search)
    }
}

impl ContainerFacts {
    pub(super) fn add_record(&mut self, record: RecordItem, is_held: bool, is_shared: bool) {
        if record.reason.is_some() {
            let name = record.name.trim_end_matches('.');
            self.hidden = Some(format!(
                "Its record for {name} is {}.",
                record.state_phrase()
            ));
            return;
        }
        self.has_active_record |= !is_held;
        let name = self.names.entry(record.name).or_default();
        name.values.insert((record.rtype, record.value));
        name.is_shared = is_shared;
    }

    /// Adds the view of one directive. Of several that watch an engine, one that names the container counts.
    pub(super) fn add_summary(&mut self, summary: WorkloadSummary) {
        self.summary = self
            .summary
            .take()
            .into_iter()
            .chain([summary])
            .max_by(|left, right| left.names.cmp(&right.names));
    }

    pub(super) fn into_item(
        self,
        (host, container, id): ContainerKey,
        is_authorized: bool,
    ) -> ContainerItem {
        let mut summary = self.summary.unwrap_or_default();
        if !is_authorized {
            summary.ports = Vec::new();
            summary.web_port = None;
            summary.warning = None;
            summary.proxy_names.clear();
            summary.left_out = None;
        }
        let mut names: Vec<_> = self.names.into_iter().collect();
        // Compose calls a container PROJECT-SERVICE-NUMBER, and people know the service.
        let is_generated = summary
            .project
            .as_ref()
            .is_some_and(|project| container.starts_with(project))
            && container
                .rsplit_once('-')
                .is_some_and(|(_, number)| number.parse::<u32>().is_ok());
        // The main name should lead a browser to this very container.
        names.sort_by_key(|(name, served)| {
            let priority = summary.names.iter().position(|requested| requested == name);
            (
                name.starts_with('*'),
                !summary.sites.contains_key(name),
                served.is_shared,
                // Some web servers refuse such a host.
                name.contains('_'),
                is_generated && name.starts_with(&container),
                priority.unwrap_or(usize::MAX),
                name.len(),
            )
        });
        let state = match summary.state {
            ContainerState::Restarting => ListedContainerState::Restarting,
            _ if !names.is_empty() && !self.has_active_record => ListedContainerState::Held,
            ContainerState::Unknown => ListedContainerState::Unknown,
            ContainerState::Paused => ListedContainerState::Paused,
            ContainerState::Running => ListedContainerState::Running,
            ContainerState::Waiting => ListedContainerState::Waiting,
            ContainerState::Unhealthy => ListedContainerState::Unhealthy,
            ContainerState::Stopped => ListedContainerState::Stopped,
        };
        let without_dot = |name: &String| name.trim_end_matches('.').to_owned();
        let missing = names.is_empty().then(|| {
            let requested = summary.names.first().map(without_dot).unwrap_or_default();
            let reason = self.hidden.unwrap_or_else(|| {
                format!(
                    "It requests {requested}, but this server has no such record. The status may \
                     say why."
                )
            });
            summary.missing.take().unwrap_or(MissingName {
                reason,
                label: None,
            })
        });
        let (reason, label) = missing
            .map(|missing| (missing.reason, missing.label))
            .unzip();
        let hint = if names.is_empty() {
            None
        } else {
            summary
                .left_out
                .take()
                .into_iter()
                .chain(proxy_hint(&summary.proxy_names))
                .reduce(|first, second| format!("{first} {second}"))
        };
        let addresses: Vec<_> = names
            .iter()
            .take(1)
            .flat_map(|(_, served)| &served.values)
            .map(|(_, value)| without_dot(value))
            .collect();
        ContainerItem {
            host,
            container,
            id,
            state,
            names: names.iter().map(|(name, _)| without_dot(name)).collect(),
            url: names
                .first()
                .and_then(|(name, _)| url(name, &addresses, &summary)),
            addresses,
            project: summary.project,
            ports: summary.ports,
            reason: reason.or(summary.warning),
            hint,
            label: label.flatten(),
        }
    }
}

/// Returns whether each word of `search` is part of one of `fields`, ignoring case.
pub(super) fn has_all_words<'a>(
    fields: impl Iterator<Item = &'a String> + Clone,
    search: &str,
) -> bool {
    search
        .split_whitespace()
        .map(str::to_lowercase)
        .all(|word| {
            fields
                .clone()
                .any(|field| contains_search(&field.to_lowercase(), &word))
        })
}

/// Says how to serve the names of a container's proxies, if any are left.
fn proxy_hint(names: &BTreeMap<String, String>) -> Option<String> {
    let proxy = names.values().next()?;
    let names = names
        .iter()
        .filter(|(_, other)| *other == proxy)
        .map(|(name, _)| name.trim_end_matches('.'))
        .collect::<Vec<_>>()
        .join(", ");
    Some(format!(
        "To serve {names} too, add {proxy} to NAMES_OF, or to \"names_of\" in docker-cluster."
    ))
}

/// Returns the link to a container's web application at `name`, which has `addresses`.
fn url(name: &str, addresses: &[String], summary: &WorkloadSummary) -> Option<String> {
    let WebPort {
        number: port,
        is_https,
        address,
    } = summary.sites.get(name).copied().or(summary.web_port)?;
    if address.is_some_and(|address| !addresses.contains(&address.to_string())) {
        return None;
    }
    site_url(name, port, is_https)
}

/// Builds a link from a valid host name and a number, so that neither a label nor a member can put anything else into it.
pub(super) fn site_url(name: &str, port: u16, is_https: bool) -> Option<String> {
    let host = display_name(
        &Name::from_host(name)
            .ok()
            .filter(|name| !name.is_wildcard())?,
    );
    // A browser reads a name that ends in a number as an address.
    if host
        .rsplit('.')
        .next()?
        .starts_with(|first: char| first.is_ascii_digit())
    {
        return None;
    }
    let scheme = if is_https { "https" } else { "http" };
    Some(match (port, is_https) {
        (443, true) | (80, false) => format!("{scheme}://{host}/"),
        _ => format!("{scheme}://{host}:{port}/"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_host_name_with_the_address_of_the_port_gets_a_link() {
        let summary = WorkloadSummary {
            web_port: Some(WebPort {
                number: 8080,
                is_https: false,
                address: Some([192, 0, 2, 1].into()),
            }),
            ..WorkloadSummary::default()
        };
        let addresses = ["192.0.2.1".to_owned()];
        assert_eq!(
            url("app.example.org.", &["192.0.2.2".to_owned()], &summary),
            None
        );
        assert_eq!(
            url("app.example.org.", &addresses, &summary).unwrap(),
            "http://app.example.org:8080/"
        );
        for name in [
            "*.example.org.",
            "a/b.example.org.",
            "a@example.org.",
            "javascript:x.",
            "192.0.2.1.",
            "0xc0000201.",
        ] {
            assert_eq!(url(name, &addresses, &summary), None, "{name}");
        }
    }
}
