//! A service as the API, the command line and the console show it.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::RecordProvenance;
use crate::items::ServiceState;
use crate::text::search::contains_search;
use crate::text::{count, grouped};

/// The items of all sources on all hosts.
#[derive(Debug, Default)]
pub struct ServiceList {
    /// The services that need a look, then the others by host and project, and those without a name last.
    pub items: Vec<ServiceItem>,
    /// The size of the whole lab, whatever the search and the reader's rights.
    pub counts: ServiceCounts,
    /// A sentence for each reason why details are missing.
    pub notes: Vec<String>,
}

/// The numbers of services and hosts. They are displayed as one line.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ServiceCounts {
    /// The number of services.
    pub services: usize,
    /// The number of hosts.
    pub hosts: usize,
    /// The number of services that need a look.
    pub needing_look: usize,
}

/// A container, a site, a Kubernetes object or another item of a source.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Service")]
pub struct ServiceItem {
    /// Its main name, without a final dot. If `names` is empty, it is the name that it had or would have.
    pub name: Option<String>,
    /// The probable URL of its web page, at that name.
    pub url: Option<String>,
    /// Its state.
    #[schemars(extend("enum" = [
        "running", "held", "waiting", "unhealthy", "paused", "restarting", "crashed", "stopped", "left_out", "absent",
        "off", "unknown"
    ]))]
    #[schemars(with = "String")]
    pub state: ServiceState,
    /// Whether it is unhealthy, restarting, crashed, held for a source that is away, or on an absent host.
    pub needs_look: bool,
    /// Its source, such as a container or a line of a file, and its host.
    pub owner: RecordProvenance,
    /// The Compose project or the Swarm stack.
    pub project: Option<String>,
    /// The DNS names that this server answers for it. The first is the main name.
    pub names: Vec<String>,
    /// The addresses of the main name, or the target of that alias.
    pub addresses: Vec<String>,
    /// The server to which a site passes its requests. Only authorized requests receive it.
    pub backend: Option<String>,
    /// The first 16 published ports or ranges, written as in a Compose file. Only authorized requests receive them.
    pub ports: Vec<String>,
    /// The reason why it has no name or needs a look, or a fault in its labels.
    pub reason: Option<String>,
    /// The names that its reverse proxy has and this server does not serve, with the reason or the remedy. Only authorized requests receive it.
    pub hint: Option<String>,
    /// The label that would give it a name, as `KEY=VALUE`.
    pub label: Option<String>,
    /// Whether all its names are held.
    #[serde(skip)]
    pub(crate) is_held: bool,
    /// Whether its engine has just described it.
    #[serde(skip)]
    pub(crate) has_summary: bool,
}

/// A part of the list. The parts follow each other in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServiceSection<'a> {
    /// The services that need a look.
    NeedsLook,
    /// The services of this host that have names.
    OwnHost(&'a str),
    /// Those of another host.
    OtherHost(&'a str),
    /// The services that have no name at present.
    Unnamed,
}

impl ServiceItem {
    /// Returns its main name, or else what its source calls it.
    pub fn title(&self) -> &str {
        self.name
            .as_deref()
            .or(self.owner.name.as_deref())
            .unwrap_or_default()
    }

    /// Returns its state as people read it.
    pub fn state_text(&self) -> String {
        match self.state {
            ServiceState::LeftOut => "left out".to_owned(),
            ServiceState::Absent => "host absent".to_owned(),
            ServiceState::Off => "host off".to_owned(),
            ref state => state.to_string(),
        }
    }

    /// Returns the part of the list that it belongs to.
    pub fn section(&self) -> ServiceSection<'_> {
        if self.needs_look {
            ServiceSection::NeedsLook
        } else if self.names.is_empty() && self.state != ServiceState::Off {
            ServiceSection::Unnamed
        } else if self.owner.here {
            ServiceSection::OwnHost(&self.owner.host)
        } else {
            ServiceSection::OtherHost(&self.owner.host)
        }
    }

    /// Returns whether it is a container or a service of Swarm.
    pub fn is_container(&self) -> bool {
        self.owner.source_kind().is_workload
    }

    /// Returns whether each word of `search` is part of one of its fields, ignoring case.
    pub fn matches(&self, search: &str) -> bool {
        if search.is_empty() {
            return true;
        }
        let texts = [self.state_text(), self.owner.what()];
        let fields = [&self.names, &self.addresses, &self.ports]
            .into_iter()
            .flatten()
            .chain(
                [&self.name, &self.project, &self.backend, &self.owner.file]
                    .into_iter()
                    .flatten(),
            )
            .chain([&self.owner.host])
            .chain(&texts);
        has_all_words(fields, search)
    }

    /// Returns a text that tells it from the others, and stays the same while it exists.
    pub fn key(&self) -> String {
        let owner = &self.owner;
        let name = owner.name.as_deref().unwrap_or_else(|| self.title());
        format!(
            "{}/{name}/{}",
            owner.host,
            owner.id.as_deref().unwrap_or_default()
        )
    }

    pub(super) fn rank(&self) -> impl Ord + use<'_> {
        let owner = &self.owner;
        (
            self.section(),
            &owner.host,
            &self.project,
            self.title(),
            &owner.name,
            &owner.id,
        )
    }
}

impl ServiceCounts {
    /// Returns words such as `4 need a look`, if any service does.
    pub fn look_phrase(&self) -> Option<String> {
        match self.needing_look {
            0 => None,
            1 => Some("1 needs a look".to_owned()),
            number => Some(format!("{} need a look", grouped(number as u64))),
        }
    }
}

impl fmt::Display for ServiceCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} on {}",
            count(self.services, "service"),
            count(self.hosts, "host")
        )?;
        match self.look_phrase() {
            Some(phrase) => write!(f, "; {phrase}"),
            None => Ok(()),
        }
    }
}

/// Returns whether each word of `search` is part of one of `fields`, ignoring case.
pub(crate) fn has_all_words<'a>(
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
