//! The household's settings in the form that queries search, with the lists that they name.

mod groups;
mod rules;
mod selection;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use foldhash::HashMap;
use portolan_clients::{ClientIdentity, ClientName, ClientNameSource, ClientRole};
use portolan_household::group::{Group, default_name};
use portolan_household::list::List;
use portolan_household::offline::{OfflinePeriods, OfflineState};
use portolan_household::rule::{RuleTime, RulesInEffect};
use portolan_household::service::{COMMON_SERVICES, ServiceId};
use portolan_household::{Household, ListLocation, Moment};
use portolan_runtime::clock::now;
use portolan_state::SettingsSnapshot;

pub use self::groups::IndexedGroup;
pub use self::rules::{RefusedExpressions, RuleIndex};
pub(crate) use self::selection::ClientSelection;
use crate::list::RunningList;
use crate::rule_set::RuleSet;

/// An immutable state of the household, indexed for queries.
#[derive(Debug)]
pub struct HouseholdIndex {
    /// The settings that were indexed.
    pub household: Arc<Household>,
    /// The rules that are in effect.
    pub rules: RuleIndex,
    /// The next time at which a rule starts or ends, from which the index is out of date.
    pub rules_change: Option<Instant>,
    /// The services that any rule names, whether it is in effect or not.
    pub services: BTreeSet<ServiceId>,
    /// The catalog of services, once something uses it.
    pub catalog: Option<Arc<RunningList>>,
    /// The lists of the settings, including disabled ones.
    pub lists: Vec<AddedList>,
    default_group: IndexedGroup,
    /// The other groups, ordered by name.
    groups: Vec<IndexedGroup>,
    /// The position in `groups` for each client that is not in the default group.
    membership: HashMap<ClientName, usize>,
    pub(crate) selection: ClientSelection,
    /// Whether any answer depends on the time of the query.
    pub is_timed: bool,
    /// The moment from which the offline periods were computed.
    pub built: Moment,
}

/// A list of the settings.
#[derive(Clone, Debug)]
pub struct AddedList {
    /// The list as it is stored.
    pub settings: List,
    /// The list with its task, or `None` while it is disabled.
    pub running: Option<Arc<RunningList>>,
}

impl HouseholdIndex {
    /// Indexes a household. `run` returns the running list for a location, and `previous` lends its
    /// compiled regular expressions.
    pub fn new(
        household: Arc<Household>,
        now: Moment,
        previous: Option<&Self>,
        mut run: impl FnMut(&ListLocation) -> Arc<RunningList>,
    ) -> Self {
        let lists = household
            .lists()
            .iter()
            .map(|list| AddedList {
                running: (!list.is_disabled).then(|| run(&list.location())),
                settings: list.value.clone(),
            })
            .collect();
        Self::with_lists(household, now, previous, lists)
    }

    /// Indexes another household that has the same lists, or the same one at another time.
    pub fn reindexed(&self, household: Arc<Household>, now: Moment) -> Self {
        Self {
            catalog: self.catalog.clone(),
            ..Self::with_lists(household, now, Some(self), self.lists.clone())
        }
    }

    fn with_lists(
        household: Arc<Household>,
        now: Moment,
        previous: Option<&Self>,
        lists: Vec<AddedList>,
    ) -> Self {
        let RulesInEffect { rules, changes } = household.rules_in_effect(now);
        // Any audience but a group or a named client may include clients of every group.
        let changes: Vec<_> = changes
            .iter()
            .map(|(audience, time)| (household.group_of(audience), *time))
            .collect();
        let with_services: BTreeSet<_> = rules
            .iter()
            .filter(|rule| rule.names.service().is_some())
            .map(|rule| rule.audience.group())
            .collect();

        let index = |group: &Group| {
            let rules_change = changes
                .iter()
                .filter(|(name, _)| name.is_none_or(|name| name == group.name))
                .map(|(_, time)| *time)
                .min();
            IndexedGroup {
                rules_change,
                has_services: with_services.contains(&None)
                    || with_services.contains(&Some(group.name)),
                ..IndexedGroup::new(group, household.offline_periods(group, now), &lists)
            }
        };
        let default = default_name();
        let unconfigured = Group::new(default_name());
        let default_group = index(household.group(default).unwrap_or(&unconfigured));
        let groups: Vec<_> = household
            .groups()
            .filter(|group| group.name != default)
            .map(index)
            .collect();

        let membership: HashMap<_, _> = household
            .clients()
            .iter()
            .filter_map(|client| {
                let position =
                    groups.binary_search_by_key(&client.group, |group| group.settings.name);
                Some((client.name, position.ok()?))
            })
            .collect();
        let is_ever_offline = groups
            .iter()
            .chain([&default_group])
            .any(|group| !group.offline.is_empty());
        Self {
            selection: match membership.is_empty() {
                true if default_group.offline.is_empty() => {
                    ClientSelection::of(household.client_patterns())
                }
                // Servers are exempt from the offline times, so they must be told from devices.
                true => {
                    ClientSelection::of(household.client_patterns()).max(ClientSelection::Address)
                }
                false => ClientSelection::Lookup,
            },
            is_timed: !household.pauses().is_empty()
                || !household.exceptions().is_empty()
                || is_ever_offline
                || household
                    .rules()
                    .iter()
                    .any(|rule| rule.time != RuleTime::Lasting),
            rules: RuleIndex::new(&rules, previous.map(|index| &index.rules)),
            rules_change: changes.iter().map(|(_, time)| *time).min(),
            services: household
                .rules()
                .iter()
                .filter_map(|rule| rule.names.service().cloned())
                .collect(),
            catalog: None,
            household,
            lists,
            default_group,
            groups,
            membership,
            built: now,
        }
    }

    /// Returns the group of a client. A name that the device may have chosen does not count.
    #[inline]
    pub fn group_of(&self, client: Option<&ClientIdentity>) -> &IndexedGroup {
        client
            .filter(|client| client.is_name_trusted)
            .and_then(|client| self.membership.get(client.name.as_ref()?))
            .and_then(|position| self.groups.get(*position))
            .unwrap_or(&self.default_group)
    }

    /// Iterates over the groups, starting with the default one.
    pub fn groups(&self) -> impl Iterator<Item = &IndexedGroup> {
        std::iter::once(&self.default_group).chain(&self.groups)
    }

    /// Returns the group with this name.
    pub fn group(&self, name: ClientName) -> Option<&IndexedGroup> {
        self.groups().find(|group| group.settings.name == name)
    }

    /// Iterates over the lists of the settings that are enabled, and the catalog of services.
    pub fn running_lists(&self) -> impl Iterator<Item = &Arc<RunningList>> {
        self.lists
            .iter()
            .filter_map(|list| list.running.as_ref())
            .chain(&self.catalog)
    }

    /// Returns the rules and services of the catalog, which are empty until it has loaded.
    pub fn catalog_rules(&self) -> Arc<RuleSet> {
        self.catalog
            .as_ref()
            .map(|running| running.list.rules.load_full())
            .unwrap_or_default()
    }

    /// Returns the name that people know a service by.
    pub fn service_name(&self, id: &ServiceId) -> String {
        let common = COMMON_SERVICES
            .iter()
            .find(|(common, _)| *common == id.as_str());
        match self.catalog_rules().services.get(id) {
            Some(service) => service.name.clone(),
            None => common.map_or_else(|| id.to_string(), |(_, name)| (*name).to_owned()),
        }
    }

    /// Returns whether a client is offline, by itself or with its group.
    pub fn state_of(&self, client: &ClientIdentity, now: Instant) -> OfflineState {
        self.state_in(self.group_of(Some(client)), Some(client), now)
    }

    /// Like [`Self::state_of`], for a client whose group is known.
    #[inline]
    pub(crate) fn state_in(
        &self,
        group: &IndexedGroup,
        client: Option<&ClientIdentity>,
        now: Instant,
    ) -> OfflineState {
        if !group.offline.is_empty() && client.is_some_and(|client| self.is_unnamed_server(client))
        {
            self.household
                .client_state(client, &OfflinePeriods::default(), now)
        } else {
            self.household.client_state(client, &group.offline, now)
        }
    }

    /// Returns whether a client is a member's host or container that has no entry among the named clients.
    #[inline]
    pub fn is_unnamed_server(&self, client: &ClientIdentity) -> bool {
        if client.role != ClientRole::Server {
            return false;
        }
        match client.name {
            Some(name) if client.is_name_trusted => {
                client.source == Some(ClientNameSource::Container)
                    && self.household.client(name).is_none()
            }
            _ => true,
        }
    }

    /// Returns the services that rules name and the loaded catalog does not have.
    pub fn unknown_services(&self) -> Vec<String> {
        let catalog = self.catalog_rules();
        let is_unknown = |id: &&ServiceId| {
            !catalog.services.all().is_empty() && catalog.services.get(id).is_none()
        };
        self.services
            .iter()
            .filter(is_unknown)
            .map(ToString::to_string)
            .collect()
    }
}

impl Default for HouseholdIndex {
    fn default() -> Self {
        let household = Household::of(&SettingsSnapshot::default(), now());
        Self::new(household, Moment::now(), None, |_| {
            unreachable!("there are no lists")
        })
    }
}
