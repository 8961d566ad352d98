//! Combines what the table, a member and the cluster know about one item into its row.

use std::collections::{BTreeMap, BTreeSet};

use portolan_cluster::Absence;
use portolan_docker::{ContainerState, WorkloadSummary};
use portolan_proto::Name;
use portolan_table::{
    HiddenRecordReason, HoldReason, ItemFacts, ItemLink, ItemState, PageUrl, RecordRow,
    RecordServingStatus, RecordSource,
};

use super::ServiceItem;
use super::link::{site_url, url};
use crate::items::ServiceState;
use crate::{RecordItem, RecordProvenance};

/// All that is known about one item.
#[derive(Default)]
pub(super) struct ServiceFacts {
    pub(super) owner: RecordProvenance,
    /// The facts that came with its rows. A member of release 0.3.0 sends none.
    facts: Option<ItemFacts>,
    /// The names that are served, with their final dots.
    names: BTreeMap<String, ServedName>,
    has_active_record: bool,
    /// The reason why one of its served records is held.
    hold: Option<HoldReason>,
    unserved: Option<Box<UnservedNames>>,
    summary: Option<Box<WorkloadSummary>>,
}

#[derive(Default)]
struct ServedName {
    /// The type and the value of each record.
    values: BTreeSet<(String, String)>,
    /// Whether an item on another host has the name too.
    is_shared: bool,
}

/// The names that an item has, had or would have, and which are not served.
struct UnservedNames {
    names: Vec<String>,
    /// The values of the first of them.
    values: Vec<String>,
    /// The sentences that say why, unless the state does.
    reason: Option<String>,
    /// The state that follows from that reason, if one does.
    state: Option<ServiceState>,
}

impl ServiceFacts {
    pub(super) fn without_rows(
        owner: RecordProvenance,
        page: Option<PageUrl>,
        name: &Name,
        state: ServiceState,
        reason: String,
    ) -> Self {
        Self {
            owner,
            facts: Some(ItemFacts {
                link: page.map(ItemLink::Page),
                ..ItemFacts::default()
            }),
            unserved: Some(UnservedNames::new(name.to_string(), reason, Some(state))),
            ..Self::default()
        }
    }

    /// Adds a `row` of the table, which `record` describes.
    pub(super) fn add_record(
        &mut self,
        owner: &RecordProvenance,
        row: &RecordServingStatus,
        record: RecordItem,
        is_shared: bool,
    ) {
        // Of two sites with one name on one host, the one that is served describes the row.
        if self.names.is_empty() && (record.reason.is_none() || self.unserved.is_none()) {
            self.owner = owner.clone();
            self.facts = match &row.source {
                RecordSource::Remote { origin, .. } if origin.0.item.is_none() => None,
                source => Some(source.facts().clone()),
            };
        }
        if record.reason.is_some() {
            return self.add_hidden_record(row, record);
        }
        self.has_active_record |= row.held.is_none();
        self.hold = self.hold.or(row.held);
        let name = self.names.entry(record.name).or_default();
        name.values.insert((record.rtype, record.value));
        name.is_shared = is_shared;
    }

    fn add_hidden_record(&mut self, row: &RecordServingStatus, record: RecordItem) {
        let name = record.name.clone();
        if row.hidden == Some(HiddenRecordReason::WithoutTls) {
            let reason = "It has no TLS, so the name points to another site that has.".to_owned();
            self.unserved = Some(UnservedNames::new(
                name,
                reason,
                Some(ServiceState::LeftOut),
            ));
            return;
        }
        let unserved = self.unserved.get_or_insert_with(|| {
            let reason = format!(
                "Its record for {} is {}.",
                without_dot(&name),
                record.state_phrase()
            );
            UnservedNames::new(name, reason, None)
        });
        if unserved.names.first() == Some(&record.name) && !unserved.values.contains(&record.value)
        {
            unserved.values.push(record.value);
        }
    }

    /// Says who has the `name` that was hidden, if that is the one which the row shows.
    pub(super) fn name_winner(&mut self, name: &Name, winner: &RecordProvenance) {
        let name = name.to_string();
        if let Some(unserved) = &mut self.unserved
            && unserved.names.first() == Some(&name)
        {
            unserved.reason = Some(format!(
                "The name {} belongs to {}.",
                without_dot(&name),
                winner.phrase()
            ));
        }
    }

    /// Adds the rows that the item had when its host was last a member.
    pub(super) fn add_former_rows(
        &mut self,
        owner: RecordProvenance,
        rows: &[RecordRow],
        absence: Absence,
    ) {
        let state = match absence {
            Absence::OftenOff => ServiceState::Off,
            Absence::Unexpected | Absence::Excused => ServiceState::Absent,
        };
        let unserved = self.unserved.get_or_insert_with(|| {
            Box::new(UnservedNames {
                names: Vec::new(),
                values: Vec::new(),
                reason: None,
                state: Some(state),
            })
        });
        unserved
            .names
            .extend(rows.iter().map(|row| row.owner.to_string()));
        self.owner = owner;
    }

    /// Adds the view of one directive. Of several that watch an engine, one that names the container counts.
    pub(super) fn add_summary(&mut self, summary: WorkloadSummary) {
        if self
            .summary
            .as_ref()
            .is_none_or(|known| known.names <= summary.names)
        {
            self.summary = Some(Box::new(summary));
        }
    }

    /// Returns whether a reader without rights may see it. A machine, or a container that an engine lists, needs a
    /// served name.
    pub(super) fn is_public(&self) -> bool {
        !self.names.is_empty() || self.summary.is_none() && !self.owner.source_kind().is_external
    }

    pub(super) fn into_item(mut self, is_authorized: bool) -> ServiceItem {
        if !is_authorized {
            self.hide_details();
        }
        let own_state = self.own_state();
        let is_held = !self.names.is_empty() && !self.has_active_record;
        let is_in_doubt = is_held
            && matches!(
                self.hold,
                Some(HoldReason::SourceAway | HoldReason::MemberDown)
            );
        let needs_look = is_in_doubt
            || matches!(
                own_state,
                ServiceState::Unhealthy
                    | ServiceState::Restarting
                    | ServiceState::Crashed
                    | ServiceState::Absent
            );
        let state = match own_state {
            ServiceState::Restarting | ServiceState::Crashed => own_state,
            _ if is_held => ServiceState::Held,
            state => state,
        };

        let names = self.ranked_names();
        let name = names.first().copied().or_else(|| self.unserved_name());
        let addresses = self.addresses(names.first().copied());
        let url = names.first().and_then(|name| self.url(name, &addresses));
        let reason = self.reason(is_in_doubt);
        let hint = self.hint();
        let names = names.into_iter().map(without_dot).collect();
        let name = name.map(without_dot);

        let facts = self.facts.unwrap_or_default();
        if let Some(ItemLink::Page(page)) = &facts.link {
            self.owner.link = Some(page.as_str().to_owned());
        }
        let has_summary = self.summary.is_some();
        let summary = self.summary.unwrap_or_default();
        let missing = summary.missing.filter(|_| self.names.is_empty());
        ServiceItem {
            name,
            url,
            state,
            needs_look,
            owner: self.owner,
            project: summary.project,
            names,
            addresses,
            backend: facts.backend.as_deref().map(str::to_owned),
            ports: summary.ports,
            reason,
            hint,
            label: missing.and_then(|missing| missing.label),
            is_held,
            has_summary,
        }
    }

    /// Removes what only authorized readers may see.
    fn hide_details(&mut self) {
        if let Some(facts) = &mut self.facts {
            facts.link = None;
            facts.backend = None;
        }
        if let Some(summary) = &mut self.summary {
            summary.ports = Vec::new();
            summary.web_port = None;
            summary.warning = None;
            summary.proxy_names.clear();
            summary.left_out = None;
        }
    }

    /// Returns the state of the item, whether or not its names are held.
    fn own_state(&self) -> ServiceState {
        if self.names.is_empty()
            && let Some(state) = self
                .unserved
                .as_ref()
                .and_then(|unserved| unserved.state.clone())
        {
            return state;
        }
        let Some(summary) = &self.summary else {
            return self
                .facts
                .as_ref()
                .map_or(ServiceState::Unknown, |facts| facts.state.into());
        };
        match summary.state {
            ContainerState::Stopped if summary.crash_code.is_some() => ServiceState::Crashed,
            ContainerState::Stopped => ServiceState::Stopped,
            ContainerState::Restarting => ServiceState::Restarting,
            ContainerState::Unknown => ServiceState::Unknown,
            ContainerState::Paused => ServiceState::Paused,
            ContainerState::Running => ServiceState::Running,
            ContainerState::Waiting => ServiceState::Waiting,
            ContainerState::Unhealthy => ServiceState::Unhealthy,
        }
    }

    /// Returns the served names, with the main name first.
    fn ranked_names(&self) -> Vec<&str> {
        let mut names: Vec<_> = self.names.keys().map(String::as_str).collect();
        names.sort_by_key(|name| self.rank(name));
        names
    }

    /// Returns the main one of the names that it had or would have.
    fn unserved_name(&self) -> Option<&str> {
        let names = match (&self.unserved, &self.summary) {
            (Some(unserved), _) => &unserved.names,
            (None, summary) => &summary.as_ref()?.names,
        };
        names
            .iter()
            .map(String::as_str)
            .min_by_key(|name| self.rank(name))
    }

    /// Returns a key that is lowest for the name that best leads a browser to this very item.
    fn rank(&self, name: &str) -> impl Ord + use<> {
        let summary = self.summary.as_deref();
        let priority = summary
            .and_then(|summary| summary.names.iter().position(|requested| requested == name));
        (
            name.starts_with('*'),
            summary.is_none_or(|summary| !summary.sites.contains_key(name)),
            self.names.get(name).is_some_and(|served| served.is_shared),
            // Some web servers refuse such a host.
            name.contains('_'),
            summary.is_some_and(|summary| {
                is_named_by_compose(summary) && name.starts_with(&summary.name)
            }),
            priority.unwrap_or(usize::MAX),
            name.len(),
        )
    }

    /// Returns the values of the `main` name, or else those of a hidden one.
    fn addresses(&self, main: Option<&str>) -> Vec<String> {
        match main.and_then(|name| self.names.get(name)) {
            Some(served) => served
                .values
                .iter()
                .map(|(_, value)| without_dot(value))
                .collect(),
            None => self
                .unserved
                .iter()
                .flat_map(|unserved| unserved.values.clone())
                .collect(),
        }
    }

    fn url(&self, name: &str, addresses: &[String]) -> Option<String> {
        if let Some(summary) = &self.summary {
            return url(name, addresses, summary);
        }
        let port = self.facts.as_ref()?.site_port()?;
        site_url(name, port.number, port.is_https)
    }

    /// Says why it needs a look or has no name, or else what is wrong with its labels.
    fn reason(&self, is_in_doubt: bool) -> Option<String> {
        let summary = self.summary.as_deref();
        if let Some(code) = summary.and_then(|summary| summary.crash_code) {
            return Some(format!(
                "It has exited with code {code}. Start it, or remove it if it is not needed."
            ));
        }
        if is_in_doubt && let Some(reason) = self.hold {
            return Some((self.owner.source_kind().hold)(reason, &self.owner.host).cause);
        }
        if !self.names.is_empty() {
            return summary?.warning.clone();
        }
        if let Some(missing) = summary.and_then(|summary| summary.missing.as_ref()) {
            return Some(missing.reason.clone());
        }
        if let Some(unserved) = &self.unserved {
            return unserved.reason.clone();
        }
        let requested = summary?
            .names
            .first()
            .map_or_default(|name| without_dot(name));
        Some(format!(
            "It requests {requested}, but this server has no such record. The status may say why."
        ))
    }

    fn hint(&self) -> Option<String> {
        if self.names.is_empty() {
            return None;
        }
        let summary = self.summary.as_ref()?;
        summary
            .left_out
            .clone()
            .into_iter()
            .chain(proxy_hint(&summary.proxy_names))
            .reduce(|first, second| format!("{first} {second}"))
    }
}

impl UnservedNames {
    fn new(name: String, reason: String, state: Option<ServiceState>) -> Box<Self> {
        Box::new(Self {
            names: vec![name],
            values: Vec::new(),
            reason: Some(reason),
            state,
        })
    }
}

impl From<ItemState> for ServiceState {
    fn from(state: ItemState) -> Self {
        match state {
            ItemState::Running => Self::Running,
            ItemState::Unhealthy => Self::Unhealthy,
            ItemState::Restarting => Self::Restarting,
            ItemState::Stopped => Self::Stopped,
        }
    }
}

/// Returns whether a container is called `PROJECT-SERVICE-NUMBER`, while people know it by its service.
fn is_named_by_compose(summary: &WorkloadSummary) -> bool {
    let has_project = summary
        .project
        .as_ref()
        .is_some_and(|project| summary.name.starts_with(project));
    let has_number = summary
        .name
        .rsplit_once('-')
        .is_some_and(|(_, number)| number.parse::<u32>().is_ok());
    has_project && has_number
}

fn without_dot(name: &str) -> String {
    name.trim_end_matches('.').to_owned()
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
