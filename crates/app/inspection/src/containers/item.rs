//! A container as the route and the command `containers` show it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{SiteItem, is_site_kind};
use crate::items::ServiceState;
use crate::services::{ServiceItem, ServiceList, has_all_words};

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
    /// health check has not passed yet. `absent` means that its host is absent, and `off` that this host is also marked as often off.
    #[schemars(extend("enum" = ["running", "held", "waiting", "unhealthy", "paused", "restarting", "stopped", "absent", "off", "unknown"]))]
    #[schemars(with = "String")]
    pub state: ServiceState,
    /// The DNS names that this server answers for it, without final dots. The first is the main name.
    pub names: Vec<String>,
    /// The addresses of the main name, or the target of that alias.
    pub addresses: Vec<String>,
    /// The first 16 published ports or ranges, written as in a Compose file. Only authorized requests receive them.
    pub ports: Vec<String>,
    /// The probable URL of its web application, at the main name.
    pub url: Option<String>,
    /// The reason why it has no name or needs a look. Only authorized requests receive the faults in its labels.
    pub reason: Option<String>,
    /// The names that its reverse proxy has and this server does not serve, with the reason or the remedy. Only authorized requests receive it.
    pub hint: Option<String>,
    /// The label that would give it a name, as `KEY=VALUE`.
    pub label: Option<String>,
}

impl ContainerList {
    /// Selects the containers and the sites that match `search`. `own_host` is the name of this host.
    pub fn of(services: ServiceList, search: &str, own_host: &str) -> Self {
        let mut items = Vec::new();
        let mut sites = Vec::new();
        for service in services.items {
            if service.is_container() {
                items.push(ContainerItem::from(service));
            } else if is_site_kind(service.owner.source_kind()) {
                sites.push(SiteItem::from(service));
            }
        }
        items.retain(|item| item.matches(search));
        items.sort_unstable_by(|left, right| left.rank(own_host).cmp(&right.rank(own_host)));
        sites.retain(|site| site.matches(search));
        sites.sort_unstable_by(|left, right| left.rank().cmp(&right.rank()));
        Self {
            items,
            sites,
            notes: services.notes,
            next: None,
        }
    }
}

impl ContainerItem {
    /// Returns whether each word of `search` is part of one of its fields, ignoring case.
    fn matches(&self, search: &str) -> bool {
        let state = self.state.to_string();
        let fields = [&self.names, &self.addresses, &self.ports]
            .into_iter()
            .flatten()
            .chain([&self.host, &self.container, &state])
            .chain(&self.project);
        has_all_words(fields, search)
    }

    fn rank(&self, own_host: &str) -> impl Ord + use<'_> {
        let is_elsewhere = self.host != own_host;
        (
            self.names.is_empty(),
            is_elsewhere,
            &self.host,
            &self.project,
            &self.container,
            &self.id,
        )
    }
}

impl From<ServiceItem> for ContainerItem {
    fn from(service: ServiceItem) -> Self {
        let state = match service.state {
            ServiceState::Crashed if service.is_held => ServiceState::Held,
            ServiceState::Crashed => ServiceState::Stopped,
            ServiceState::Running if !service.has_summary => ServiceState::Unknown,
            state => state,
        };
        Self {
            host: service.owner.host,
            project: service.project,
            container: service.owner.name.unwrap_or_default(),
            id: service.owner.id.unwrap_or_default(),
            state,
            addresses: if service.names.is_empty() {
                Vec::new()
            } else {
                service.addresses
            },
            names: service.names,
            ports: service.ports,
            url: service.url,
            reason: service.reason,
            hint: service.hint,
            label: service.label,
        }
    }
}
