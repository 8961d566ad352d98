//! The household's settings in the form that queries search, with the lists that they name.

mod groups;
mod rules;
mod selection;
mod store;

use std::sync::Arc;

use foldhash::HashMap;
use portolan_clients::{ClientIdentity, ClientName};
use portolan_console::this_moment;
use portolan_household::group::{Group, default_name};
use portolan_household::list::List;
use portolan_household::{Audience, Household, ListLocation, Moment};
use portolan_runtime::clock::now;
use portolan_state::SettingsSnapshot;

pub(crate) use self::groups::IndexedGroup;
use self::rules::RuleIndex;
pub(crate) use self::selection::ClientSelection;
pub(crate) use self::store::IndexStore;
use crate::list::RunningList;

/// An immutable state of the household, indexed for queries.
#[derive(Debug)]
pub(crate) struct HouseholdIndex {
    pub(crate) household: Arc<Household>,
    pub(crate) rules: RuleIndex,
    pub(crate) lists: Vec<AddedList>,
    default_group: IndexedGroup,
    /// The other groups, ordered by name.
    groups: Vec<IndexedGroup>,
    /// The position in `groups` for each client that is not in the default group.
    membership: HashMap<ClientName, usize>,
    pub(crate) selection: ClientSelection,
    /// Whether any answer depends on the time of the query.
    pub(crate) is_timed: bool,
    /// The moment from which the offline periods were computed.
    built: Moment,
}

/// A list of the settings.
#[derive(Debug)]
pub(crate) struct AddedList {
    pub(crate) settings: List,
    /// The list with its task, or `None` while it is disabled.
    pub(crate) running: Option<Arc<RunningList>>,
}

impl HouseholdIndex {
    /// Indexes a household. `run` returns the running list for a location, and `previous` lends its
    /// compiled regular expressions.
    pub(crate) fn new(
        household: Arc<Household>,
        now: Moment,
        previous: Option<&Self>,
        mut run: impl FnMut(&ListLocation) -> Arc<RunningList>,
    ) -> Self {
        let lists = Vec::from_iter(household.lists().iter().map(|list| AddedList {
            running: (!list.is_disabled).then(|| run(&list.location())),
            settings: list.value.clone(),
        }));
        let index =
            |group: &Group| IndexedGroup::new(group, household.offline_periods(group, now), &lists);
        let (default, unconfigured) = (default_name(), Group::new(default_name()));
        let default_group = index(household.group(default).unwrap_or(&unconfigured));
        let groups = Vec::from_iter(
            household
                .groups()
                .filter(|group| group.name != default)
                .map(index),
        );
        let membership = HashMap::from_iter(household.clients().iter().filter_map(|client| {
            let position = groups.binary_search_by_key(&client.group, |group| group.settings.name);
            Some((client.name, position.ok()?))
        }));
        let audiences = household.rules().iter().map(|rule| &rule.audience);
        let audiences = audiences.chain(household.pauses().iter().map(|pause| &pause.audience));
        let is_ever_offline = groups
            .iter()
            .chain([&default_group])
            .any(|group| !group.offline.is_empty());
        Self {
            selection: match membership.is_empty() {
                true => ClientSelection::of(audiences.filter_map(Audience::pattern)),
                false => ClientSelection::Lookup,
            },
            is_timed: !household.pauses().is_empty() || is_ever_offline,
            rules: RuleIndex::new(household.rules(), previous.map(|index| &index.rules)),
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
    pub(crate) fn group_of(&self, client: Option<&ClientIdentity>) -> &IndexedGroup {
        let trusted = client.filter(|client| client.is_name_trusted);
        let position = trusted.and_then(|client| self.membership.get(client.name.as_ref()?));
        let group = position.and_then(|position| self.groups.get(*position));
        group.unwrap_or(&self.default_group)
    }

    /// Iterates over the groups, starting with the default one.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &IndexedGroup> {
        std::iter::once(&self.default_group).chain(&self.groups)
    }

    pub(crate) fn group(&self, name: ClientName) -> Option<&IndexedGroup> {
        self.groups().find(|group| group.settings.name == name)
    }

    pub(crate) fn running_lists(&self) -> impl Iterator<Item = &Arc<RunningList>> {
        self.lists.iter().filter_map(|list| list.running.as_ref())
    }
}

impl Default for HouseholdIndex {
    fn default() -> Self {
        let household = Household::of(&SettingsSnapshot::default(), now());
        Self::new(household, this_moment(), None, |_| {
            unreachable!("there are no lists")
        })
    }
}
