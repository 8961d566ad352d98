//! The run-time settings of a household: rules, pauses, lists, clients and groups.
//!
//! Each submodule describes its keys in the shared settings. Other keys and values are ignored,
//! because a member of a later release may have written them.

pub(crate) mod backup;
pub(crate) mod groups;
pub(crate) mod lists;
pub(crate) mod rules;
mod store;

use std::sync::Arc;
use std::time::{Duration, Instant};

use foldhash::HashMap;
use portolan_clients::{ClientIdentity, ClientName};
pub(crate) use portolan_household::audience::{Audience, ClientSelection};
pub(crate) use portolan_household::{client as clients, pause as pauses, schedule};
use portolan_runtime::clock::{now, unix_time};
use portolan_state::SettingsSnapshot;

use self::clients::NamedClient;
use self::groups::Group;
use self::lists::AddedList;
use self::pauses::Pause;
use self::rules::OwnRules;
pub(crate) use self::store::HouseholdStore;
use crate::list::RunningList;
use crate::location::ListLocation;

/// An immutable state of the household's settings, indexed for queries.
#[derive(Debug)]
pub(crate) struct Household {
    pub(crate) rules: OwnRules,
    pub(crate) pauses: Vec<Pause>,
    pub(crate) lists: Vec<AddedList>,
    pub(crate) clients: Vec<NamedClient>,
    pub(crate) default_group: Group,
    /// The other groups, ordered by name.
    groups: Vec<Group>,
    /// The index in `groups` for each client that is not in the default group.
    membership: HashMap<ClientName, usize>,
    pub(crate) selection: ClientSelection,
    /// Whether any answer depends on the time of the query.
    pub(crate) is_timed: bool,
}

/// One moment on the monotonic clock and on the time of day.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) instant: Instant,
    /// The time since 1970.
    pub(crate) unix: Duration,
}

impl Household {
    /// Reads the settings. `run` returns the running list for a location, and `previous` lends its
    /// compiled regular expressions.
    pub(crate) fn new(
        settings: &SettingsSnapshot,
        now: Moment,
        previous: Option<&Self>,
        run: impl FnMut(&ListLocation) -> Arc<RunningList>,
    ) -> Self {
        let rules = OwnRules::new(settings, now.instant, previous.map(|it| &it.rules));
        let pauses = Vec::from_iter(Pause::all(settings, now.instant));
        let lists = AddedList::start_all(settings, now.instant, run);
        let clients = Vec::from_iter(NamedClient::all(settings, now.instant));
        let (default_group, groups) = Group::all(settings, now, &lists);
        let index_of = |client: &NamedClient| {
            let index = groups.iter().position(|group| group.name == client.group)?;
            Some((client.name, index))
        };
        let membership: HashMap<_, _> = clients.iter().filter_map(index_of).collect();
        let audiences = rules.all().iter().map(|rule| &rule.audience);
        let audiences = audiences.chain(pauses.iter().map(|pause| &pause.audience));
        let is_ever_offline = groups
            .iter()
            .chain([&default_group])
            .any(Group::is_ever_offline);
        let selection = match membership.is_empty() {
            true => ClientSelection::of(audiences.filter_map(Audience::pattern)),
            false => ClientSelection::Lookup,
        };
        Self {
            selection,
            is_timed: !pauses.is_empty() || is_ever_offline,
            rules,
            pauses,
            lists,
            clients,
            default_group,
            groups,
            membership,
        }
    }

    /// Returns the group of a client. A name that the device may have chosen does not count.
    #[inline]
    pub(crate) fn group_of(&self, client: Option<&ClientIdentity>) -> &Group {
        let trusted = client.filter(|client| client.is_name_trusted);
        let index = trusted.and_then(|client| self.membership.get(client.name.as_ref()?));
        let group = index.and_then(|index| self.groups.get(*index));
        group.unwrap_or(&self.default_group)
    }

    /// Iterates over the groups, starting with the default one.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &Group> {
        std::iter::once(&self.default_group).chain(&self.groups)
    }

    /// Iterates over the named clients of a group.
    pub(crate) fn clients_of(&self, group: ClientName) -> impl Iterator<Item = &NamedClient> {
        self.clients
            .iter()
            .filter(move |client| client.group == group)
    }
}

impl Default for Household {
    fn default() -> Self {
        Self {
            rules: OwnRules::default(),
            pauses: Vec::new(),
            lists: Vec::new(),
            clients: Vec::new(),
            default_group: Group::unconfigured(),
            groups: Vec::new(),
            membership: HashMap::default(),
            selection: ClientSelection::Nothing,
            is_timed: false,
        }
    }
}

impl Moment {
    pub(crate) fn now() -> Self {
        Self {
            instant: now(),
            unix: unix_time(),
        }
    }

    /// Returns the instant of a Unix time in seconds, or this moment's if that has passed.
    pub(crate) fn instant_of(self, unix_seconds: i64) -> Instant {
        let time = Duration::from_secs(unix_seconds.try_into().unwrap_or(0));
        self.instant + time.saturating_sub(self.unix)
    }
}
