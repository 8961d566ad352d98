//! All settings of a household together.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Instant;

use portolan_clients::{ClientIdentity, ClientName, ClientPattern};
use portolan_forward::UpstreamZone;
use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_proto::{Name, Rtype};
use portolan_state::{ActiveSetting, SettingsSnapshot};

use crate::client::Client;
use crate::exception::OfflineException;
use crate::expression::Expression;
use crate::group::{Group, GroupOverride, default_name};
use crate::list::List;
use crate::merge::LOST_PREFIX;
use crate::offline::OfflinePeriods;
use crate::pause::Pause;
use crate::record::CustomRrset;
use crate::rule::{Rule, annotation_key};
use crate::setting::SkippedPart;
use crate::{Audience, Conflict, Edit, Moment, Setting, SettingKind, Stored};

/// The settings that are in effect. They have passed the check, so no two contradict each other.
///
/// A setting that this release cannot read is ignored, because a later one may have written it.
#[derive(Clone, Debug)]
pub struct Household {
    pub(crate) rules: Vec<Arc<Stored<Rule>>>,
    pub(crate) pauses: Vec<Stored<Pause>>,
    pub(crate) lists: Vec<Stored<List>>,
    pub(crate) clients: Vec<Stored<Client>>,
    pub(crate) groups: BTreeMap<ClientName, Stored<Group>>,
    pub(crate) overrides: Vec<Stored<GroupOverride>>,
    pub(crate) exceptions: Vec<Stored<OfflineException>>,
    pub(crate) records: Vec<Stored<CustomRrset>>,
    /// The zones that have chosen servers, which [`crate::upstreams::KnownUpstreams`] reads.
    pub(crate) upstream_zones: BTreeSet<UpstreamZone>,
    /// The groups that were removed, each with the version of its removal.
    pub(crate) removed_groups: BTreeMap<ClientName, u64>,
    /// The groups that have no setting, and exist only because other settings use them.
    pub(crate) implied_groups: BTreeSet<ClientName>,
    pub(crate) conflicts: Vec<Conflict>,
    /// The keys of the comments and marks whose rules are gone.
    pub(crate) stray_annotations: Vec<String>,
    next_end: Option<Instant>,
}

impl Household {
    /// Returns the household in the stored settings. All callers share it until a setting changes or
    /// ends. With many settings, the first call takes too long for an asynchronous task.
    pub fn of(settings: &SettingsSnapshot, now: Instant) -> Arc<Self> {
        let is_current = |household: &Self| household.next_end.is_none_or(|end| now < end);
        settings.derived(is_current, || {
            let removed = settings
                .deleted_below(SettingKind::Group.prefix())
                .filter_map(|(name, version)| Some((ClientName::parse(name)?, version)))
                .collect();
            Self::read(settings.active(now), removed)
        })
    }

    /// Returns the household that some settings would make if they were stored.
    pub fn from_settings<'a>(settings: impl Iterator<Item = &'a Setting>) -> Self {
        let encoded: BTreeMap<_, _> = settings
            .map(|setting| (setting.key(), setting.encode()))
            .collect();
        let stored = encoded.iter().map(|(key, value)| ActiveSetting {
            key,
            value,
            author: "",
            member: "",
            expires: None,
            version: 0,
        });
        Self::read(stored, BTreeMap::new())
    }

    /// Reads settings in the order of their keys, and checks them.
    pub(crate) fn read<'a>(
        settings: impl Iterator<Item = ActiveSetting<'a>>,
        removed_groups: BTreeMap<ClientName, u64>,
    ) -> Self {
        let mut household = Self {
            rules: Vec::new(),
            pauses: Vec::new(),
            lists: Vec::new(),
            clients: Vec::new(),
            groups: BTreeMap::from([(
                default_name(),
                Stored::latest(Group::new(default_name()), None),
            )]),
            overrides: Vec::new(),
            exceptions: Vec::new(),
            records: Vec::new(),
            upstream_zones: BTreeSet::new(),
            removed_groups,
            implied_groups: BTreeSet::new(),
            conflicts: Vec::new(),
            stray_annotations: Vec::new(),
            next_end: None,
        };
        // The keys of comments and marks sort before those of rules.
        let mut comments = BTreeMap::new();
        let mut marks = BTreeMap::new();
        for stored in settings {
            household.next_end = household.next_end.into_iter().chain(stored.expires).min();
            match Setting::parse(&stored, &mut SkippedPart::default()) {
                Ok(Setting::Comment { rule, text }) => {
                    comments.insert(rule, text);
                }
                Ok(Setting::Mark { rule, is_always }) => {
                    marks.insert(rule, is_always);
                }
                Ok(Setting::Exception(exception)) => {
                    household.exceptions.push(Stored::read(exception, &stored));
                }
                Ok(Setting::Rule(mut rule)) => {
                    rule.is_always = marks.remove(stored.key).unwrap_or(rule.is_always);
                    rule.comment = comments.remove(stored.key).unwrap_or_default();
                    household.rules.push(Arc::new(Stored::read(rule, &stored)));
                }
                Ok(Setting::Pause(pause)) => household.pauses.push(Stored::read(pause, &stored)),
                Ok(Setting::List(list)) => household.lists.push(Stored::read(list, &stored)),
                Ok(Setting::Client(client)) => {
                    household.clients.push(Stored::read(client, &stored));
                }
                Ok(Setting::Group(group)) => {
                    household
                        .groups
                        .insert(group.name, Stored::read(group, &stored));
                }
                Ok(Setting::GroupOverride(state)) => {
                    household.overrides.push(Stored::read(state, &stored));
                }
                Ok(Setting::Records(records)) => {
                    household.records.push(Stored::read(records, &stored));
                }
                Ok(Setting::Upstreams(choice)) => {
                    household.upstream_zones.insert(choice.zone);
                }
                // It cannot conflict with another setting, and `host::often_off_hosts` reads it.
                Ok(Setting::OftenOff(_)) => {}
                Err(_) if stored.key.starts_with(LOST_PREFIX) => {
                    household.conflicts.push(Conflict::recorded(&stored));
                }
                Err(_) => household
                    .conflicts
                    .extend(Conflict::of_invalid_list(&stored)),
            }
        }
        let comments = comments
            .keys()
            .map(|rule| annotation_key(SettingKind::Comment, rule));
        let marks = marks
            .keys()
            .map(|rule| annotation_key(SettingKind::Mark, rule));
        household.stray_annotations.extend(comments.chain(marks));
        household.check();
        household
    }

    /// Returns the rules.
    pub fn rules(&self) -> &[Arc<Stored<Rule>>] {
        &self.rules
    }

    /// Iterates over the regular expressions of the rules.
    pub fn expressions(&self) -> impl Iterator<Item = &Expression> {
        self.rules.iter().filter_map(|rule| rule.names.expression())
    }

    /// Checks that those of the `wanted` expressions which no rule has yet fit into the memory.
    ///
    /// # Errors
    ///
    /// Fails if they do not, and so would have no effect.
    pub fn ensure_room_for_expressions<'e>(
        &self,
        wanted: impl IntoIterator<Item = &'e Expression>,
    ) -> Result<(), NotEnoughMemory> {
        let known: HashSet<_> = self.expressions().collect();
        let added: usize = wanted
            .into_iter()
            .filter(|expression| !known.contains(expression))
            .map(Expression::memory)
            .sum();
        if added == 0 {
            return Ok(());
        }
        let held = known.into_iter().map(Expression::memory).sum();
        GrowthBudget::new(held).check_addition(added)
    }

    /// Returns the pauses.
    #[inline]
    pub fn pauses(&self) -> &[Stored<Pause>] {
        &self.pauses
    }

    /// Returns the lists.
    pub fn lists(&self) -> &[Stored<List>] {
        &self.lists
    }

    /// Returns the list with a name.
    pub fn list(&self, name: &str) -> Option<&List> {
        self.lists
            .iter()
            .map(|list| &list.value)
            .find(|list| list.name == name)
    }

    /// Returns the named clients.
    pub fn clients(&self) -> &[Stored<Client>] {
        &self.clients
    }

    /// Returns the client with a name.
    pub fn client(&self, name: ClientName) -> Option<&Client> {
        self.clients
            .iter()
            .map(|client| &client.value)
            .find(|client| client.name == name)
    }

    /// Returns the name that a person has typed for a client, if `name` is only its simplified form.
    pub fn label(&self, name: ClientName) -> Option<&str> {
        self.client(name)?.label.as_deref()
    }

    /// Iterates over the named clients of a group.
    pub fn clients_of(&self, group: ClientName) -> impl Iterator<Item = &Client> {
        self.clients
            .iter()
            .map(|client| &client.value)
            .filter(move |client| client.group == group)
    }

    /// Iterates over the groups, ordered by name.
    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values().map(|group| &group.value)
    }

    /// Returns the group with a name.
    pub fn group(&self, name: ClientName) -> Option<&Group> {
        self.groups.get(&name).map(|group| &group.value)
    }

    /// Returns the periods in which a group is offline in the days after `now`.
    pub fn offline_periods(&self, group: &Group, now: Moment) -> OfflinePeriods {
        let state = self
            .overrides
            .iter()
            .find(|state| state.group == group.name);
        let audience = Audience::Group(group.name);
        let extra = self
            .exceptions
            .iter()
            .find(|exception| exception.audience() == audience);
        OfflinePeriods::new(
            group,
            state,
            extra.and_then(|extra| extra.extra_time()),
            now,
        )
    }

    /// Returns the offline times of single clients, and all extra time.
    pub fn exceptions(&self) -> &[Stored<OfflineException>] {
        &self.exceptions
    }

    /// Returns the named client that an audience consists of, if there is one.
    pub fn client_of(&self, audience: &Audience) -> Option<&Client> {
        match audience.pattern()? {
            ClientPattern::Name(name) => self.client(ClientName::parse(name)?),
            ClientPattern::Id(_) => None,
        }
    }

    /// Returns the group of an audience that is a group or a named client.
    pub fn group_of(&self, audience: &Audience) -> Option<ClientName> {
        audience
            .group()
            .or_else(|| Some(self.client_of(audience)?.group))
    }

    /// Returns whether a client is outside the default group, or has rules, offline time or extra time
    /// of its own.
    pub fn has_own_settings(&self, client: &ClientIdentity) -> bool {
        let stored = client.name.and_then(|name| self.client(name));
        let mut patterns = self.rules.iter().filter_map(|rule| rule.audience.pattern());
        stored.is_some_and(|stored| stored.group != default_name())
            || patterns.any(|pattern| pattern.matches(client))
            || self
                .exceptions
                .iter()
                .any(|exception| exception.selects(client))
    }

    /// Iterates over the patterns with which rules, pauses and exceptions select clients.
    pub fn client_patterns(&self) -> impl Iterator<Item = &ClientPattern> {
        let audiences = self
            .rules
            .iter()
            .map(|rule| &rule.audience)
            .chain(self.pauses.iter().map(|pause| &pause.audience));
        let exceptions = self
            .exceptions
            .iter()
            .filter_map(|exception| exception.pattern());
        audiences.filter_map(Audience::pattern).chain(exceptions)
    }

    /// Returns a copy that has only some of the rules.
    #[must_use]
    pub fn with_only_rules(&self, is_kept: impl Fn(&Rule) -> bool) -> Self {
        let mut copy = self.clone();
        copy.rules.retain(|rule| is_kept(rule));
        copy
    }

    /// Returns the time at which the last temporary rule, pause or offline time ends.
    pub fn last_end(&self) -> Option<Instant> {
        self.rules
            .iter()
            .map(|rule| rule.ends)
            .chain(self.pauses.iter().map(|pause| pause.ends))
            .chain(self.overrides.iter().map(|state| state.ends))
            .chain(self.exceptions.iter().map(|exception| exception.ends))
            .max()?
    }

    /// Returns the custom records.
    pub fn records(&self) -> &[Stored<CustomRrset>] {
        &self.records
    }

    /// Returns the custom records of a name and type.
    pub fn rrset(&self, name: &Name, rtype: Rtype) -> Option<&Stored<CustomRrset>> {
        self.records
            .iter()
            .find(|records| records.rtype == rtype && records.name == *name)
    }

    /// Returns the changes that have lost to later ones, until someone dismisses them.
    pub fn conflicts(&self) -> &[Conflict] {
        &self.conflicts
    }

    /// Returns the next time at which a setting ends.
    pub fn next_end(&self) -> Option<Instant> {
        self.next_end
    }

    /// Returns the edit that makes the store say about `key` what is in effect. It is for the keys that
    /// can lose a conflict, of which only lists, clients and groups can stay in part.
    pub(crate) fn correction(&self, key: &str, now: Instant) -> Edit {
        let kept = SettingKind::of(key).and_then(|(kind, name)| match kind {
            SettingKind::List => {
                let list = self.lists.iter().find(|list| list.name == name)?;
                Some((Setting::List(list.value.clone()), list.ends))
            }
            SettingKind::Client => {
                let client = self
                    .clients
                    .iter()
                    .find(|client| client.name.as_str() == name)?;
                Some((Setting::Client(client.value.clone()), client.ends))
            }
            SettingKind::Group => {
                let group = self.groups.get(&ClientName::parse(name)?)?;
                Some((Setting::Group(group.value.clone()), group.ends))
            }
            _ => None,
        });
        let edit = match kept {
            Some((setting, ends)) => Edit::set(&setting, ends, now),
            None => Edit::delete(key.to_owned()),
        };
        edit.into_amendment()
    }
}
