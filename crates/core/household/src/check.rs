//! The check of a whole household, which every change, restore and merge passes.
//!
//! Of two settings that contradict each other, the later one applies, or else the one with the first
//! key. The result depends only on the stored settings, so all members get the same. The check writes
//! nothing, because the rest of another member's changes may still be on their way.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use portolan_clients::ClientName;
use portolan_forward::UpstreamZone;
use portolan_proto::Rtype;

use crate::client::MAX_CLIENTS;
use crate::conflict::ConflictKind;
use crate::exception::MAX_EXCEPTIONS;
use crate::group::{Group, MAX_GROUPS, default_name};
use crate::list::{GroupSelection, MAX_LISTS};
use crate::pause::Pause;
use crate::record::{CustomRrset, MAX_RECORDS, RecordOwners};
use crate::rule::{MAX_REGEXES, MAX_RULES, MAX_TIMED_RULES, RuleTime};
use crate::upstreams::MAX_UPSTREAM_ZONES;
use crate::{Conflict, Household, SettingKind, Stored};

/// The number of settings of one sort, and their limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) count: usize,
    pub(crate) limit: usize,
    pub(crate) plural: &'static str,
}

impl Household {
    /// Takes out what contradicts a later setting, and adds a conflict for each.
    pub(crate) fn check(&mut self) {
        self.check_urls();
        self.check_spellings();
        self.check_ids();
        self.check_groups();
        self.check_records();
    }

    /// Counts the settings that have a limit.
    pub(crate) fn usage(&self) -> [Usage; 9] {
        let regexes = self
            .rules
            .iter()
            .filter(|rule| rule.names.expression().is_some());
        let timed = self
            .rules
            .iter()
            .filter(|rule| rule.time != RuleTime::Lasting);
        let records = self.records.iter().map(|records| records.values.len());
        let zones = self
            .upstream_zones
            .iter()
            .filter(|zone| **zone != UpstreamZone::Public);
        [
            (self.rules.len(), MAX_RULES, "rules"),
            (regexes.count(), MAX_REGEXES, "regular expressions"),
            (timed.count(), MAX_TIMED_RULES, "rules with a time"),
            (
                self.exceptions.len(),
                MAX_EXCEPTIONS,
                "offline clients and extra times",
            ),
            (self.lists.len(), MAX_LISTS, "lists"),
            (self.clients.len(), MAX_CLIENTS, "clients"),
            (self.groups.len(), MAX_GROUPS, "groups"),
            (records.sum(), MAX_RECORDS, "custom records"),
            (
                zones.count(),
                MAX_UPSTREAM_ZONES,
                "zones with their own upstreams",
            ),
        ]
        .map(|(count, limit, plural)| Usage {
            count,
            limit,
            plural,
        })
    }

    fn check_urls(&mut self) {
        let mut owners = HashMap::default();
        let mut lost = Vec::new();
        for list in latest_first(self.lists.iter()) {
            let winner: &String = owners.entry(&list.url).or_insert(&list.name);
            if *winner != list.name {
                lost.push(list.name.clone());
                self.conflicts.push(Conflict {
                    winners: vec![SettingKind::List.key(winner)],
                    losers: vec![SettingKind::List.key(&list.name)],
                    kind: ConflictKind::SharedUrl {
                        winner: winner.clone(),
                        loser: list.name.clone(),
                    },
                });
            }
        }
        self.lists.retain(|list| !lost.contains(&list.name));
    }

    /// Earlier releases could store one regular expression under two keys.
    fn check_spellings(&mut self) {
        let regexes = self
            .rules
            .iter()
            .map(|rule| &**rule)
            .filter(|rule| rule.names.expression().is_some() && rule.time == RuleTime::Lasting);
        let mut winners = HashMap::default();
        let mut lost = HashSet::default();
        for rule in latest_first(regexes) {
            let winner = *winners.entry((&rule.names, &rule.audience)).or_insert(rule);
            if winner.action != rule.action {
                lost.insert(rule.key());
                self.conflicts.push(Conflict {
                    kind: ConflictKind::OppositeRule(Box::new(rule.value.clone())),
                    winners: vec![winner.key()],
                    losers: rule.keys().into(),
                });
            }
        }
        if !lost.is_empty() {
            self.rules
                .retain(|rule| rule.names.name().is_some() || !lost.contains(&rule.key()));
        }
    }

    /// A group without a setting exists if anything has used it since its removal.
    fn check_groups(&mut self) {
        let mut missing: BTreeMap<ClientName, Vec<(u64, String)>> = BTreeMap::new();
        self.for_each_use_of_a_group(|group, version, key| {
            if !self.groups.contains_key(&group) {
                missing.entry(group).or_default().push((version, key()));
            }
        });
        for (name, uses) in missing {
            let last_use = uses.iter().map(|(version, _)| *version).max();
            let removal = self.removed_groups.get(&name).copied();
            let keys: Vec<_> = uses.into_iter().map(|(_, key)| key).collect();
            if removal >= last_use {
                self.take_out_uses(name, keys);
                continue;
            }
            self.groups
                .insert(name, Stored::latest(Group::new(name), None));
            self.implied_groups.insert(name);
            self.conflicts.extend(removal.map(|_| Conflict {
                kind: ConflictKind::GroupKept(name),
                winners: keys,
                losers: vec![SettingKind::Group.key(name)],
            }));
        }
    }

    /// Calls `visit` with the group, the version and the key of each setting that is for a group.
    fn for_each_use_of_a_group(&self, mut visit: impl FnMut(ClientName, u64, &dyn Fn() -> String)) {
        for client in &self.clients {
            visit(client.group, client.version, &|| {
                SettingKind::Client.key(client.name)
            });
        }
        for list in &self.lists {
            if let GroupSelection::Only(groups) = &list.groups {
                for group in groups {
                    visit(*group, list.version, &|| SettingKind::List.key(&list.name));
                }
            }
        }
        for rule in &self.rules {
            if let Some(group) = rule.audience.group() {
                visit(group, rule.version, &|| rule.key());
            }
        }
        for pause in &self.pauses {
            if let Some(group) = pause.audience.group() {
                visit(group, pause.version, &|| Pause::key(&pause.audience));
            }
        }
        for exception in &self.exceptions {
            if let Some(group) = exception.audience().group() {
                visit(group, exception.version, &|| exception.key());
            }
        }
        for state in &self.overrides {
            visit(state.group, state.version, &|| {
                SettingKind::GroupOverride.key(state.group)
            });
        }
    }

    /// Lets the removal of a group win against the settings with `keys`, which are for that group.
    fn take_out_uses(&mut self, group: ClientName, mut keys: Vec<String>) {
        let mut clients = Vec::new();
        for client in self
            .clients
            .iter_mut()
            .filter(|client| client.group == group)
        {
            client.value.group = default_name();
            clients.push(client.name);
        }

        let mut lists = Vec::new();
        for Stored { value: list, .. } in self
            .lists
            .iter_mut()
            .filter(|list| list.groups.names_explicitly(group))
        {
            list.groups.set(group, false);
            if list.groups.names().is_empty() {
                list.groups = GroupSelection::default();
                list.is_disabled = true;
            }
            lists.push(list.name.clone());
        }

        let removed: Vec<_> = self
            .rules
            .extract_if(.., |rule| rule.audience.group() == Some(group))
            .collect();
        keys.extend(removed.iter().flat_map(|rule| {
            let [comment, mark, _] = rule.keys();
            [comment, mark]
        }));
        let rules = removed
            .iter()
            .map(|rule| format!("{} {}", rule.action.as_str(), rule.names))
            .collect();
        self.pauses
            .retain(|pause| pause.audience.group() != Some(group));
        self.overrides.retain(|state| state.group != group);
        self.exceptions
            .retain(|exception| exception.audience().group() != Some(group));
        self.conflicts.push(Conflict {
            kind: ConflictKind::GroupRemoved {
                group,
                clients,
                lists,
                rules,
            },
            winners: vec![SettingKind::Group.key(group)],
            losers: keys,
        });
    }

    fn check_ids(&mut self) {
        let mut owners = HashMap::default();
        let mut gone = HashSet::default();
        let mut clients: Vec<_> = self.clients.iter_mut().collect();
        clients.sort_by_key(|client| Reverse(client.version));
        for Stored { value: client, .. } in clients {
            let name = client.name;
            let lost: Vec<_> = client
                .ids
                .extract_if(.., |id| *owners.entry(*id).or_insert(name) != name)
                .collect();
            if !lost.is_empty() && client.ids.is_empty() {
                gone.insert(name);
            }
            self.conflicts.extend(lost.into_iter().map(|id| Conflict {
                kind: ConflictKind::SharedId {
                    id,
                    winner: owners[&id],
                    loser: Box::new(client.clone()),
                },
                winners: vec![SettingKind::Client.key(owners[&id])],
                losers: vec![SettingKind::Client.key(name)],
            }));
        }
        self.clients.retain(|client| !gone.contains(&client.name));
    }

    fn check_records(&mut self) {
        let mut owners = RecordOwners::default();
        let mut lost = HashSet::default();
        for records in latest_first(self.records.iter()) {
            let Err(error) = owners.admit(records) else {
                continue;
            };
            let name = &records.name;
            let rtype = records.rtype;
            let beside = CustomRrset::TYPES.map(|rtype| (name, rtype));
            let in_loop = owners
                .chain(records.target())
                .map(|name| (name, Rtype::CNAME));
            let winners = beside
                .into_iter()
                .chain(in_loop)
                .map(|(name, rtype)| CustomRrset::key_of(name, rtype))
                .collect();
            lost.insert((name.clone(), rtype));
            self.conflicts.push(Conflict {
                kind: ConflictKind::Records(Box::new(records.value.clone()), error),
                winners,
                losers: vec![records.key()],
            });
        }
        if !lost.is_empty() {
            self.records
                .retain(|records| !lost.contains(&(records.name.clone(), records.rtype)));
        }
    }
}

fn latest_first<'a, T>(settings: impl Iterator<Item = &'a Stored<T>>) -> Vec<&'a Stored<T>> {
    let mut settings: Vec<_> = settings.collect();
    settings.sort_by_key(|setting| Reverse(setting.version));
    settings
}

#[cfg(test)]
mod tests;
