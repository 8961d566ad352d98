//! The set-up that an importer fills, and its lists, clients and groups.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{anyhow, ensure};
use portolan_blocklist::{
    GroupSettings, ListLocation, ListSettings, ListUrl, MAX_GROUPS, MAX_LISTS,
};
use portolan_clients::{ClientId, ClientName, ClientPattern};
use portolan_household::Audience;
use portolan_household::client::{MAX_CLIENTS, MAX_IDS, NamedClient};
use portolan_state::{MAX_SETTINGS, MAX_VALUE_BYTES};
use serde_json::json;
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

use super::corefile::CorefileDraft;
use super::notes::{ImportNotes, one_line, without_secrets};
use super::records::ImportedRecords;
use super::rules::ImportedRules;
use super::{ImportedSetup, precedence};

/// Everything that has been taken over so far.
#[derive(Default)]
pub(super) struct SetupDraft {
    pub(super) corefile: CorefileDraft,
    pub(super) rules: ImportedRules,
    pub(super) records: ImportedRecords,
    pub(super) notes: ImportNotes,
    pub(super) groups: BTreeMap<ClientName, GroupSettings>,
    pub(super) clients: BTreeMap<ClientName, NamedClient>,
    used_ids: BTreeSet<ClientId>,
    lists: Vec<ImportedList>,
}

struct ImportedList {
    /// The name that the user has chosen, which may be empty.
    name: String,
    location: ListLocation,
    settings: ListSettings,
}

/// The lengths of names, which leave room for a number that makes them unique.
pub(super) const MAX_NAME_LENGTH: usize = 50;
const MAX_LIST_NAME_LENGTH: usize = 90;

impl SetupDraft {
    /// Adds a group, and returns the name that it gets.
    pub(super) fn add_group(
        &mut self,
        label: &str,
        settings: GroupSettings,
    ) -> anyhow::Result<ClientName> {
        ensure!(
            self.groups.len() < MAX_GROUPS,
            "the clients need more than {MAX_GROUPS} groups: give more of them the same settings, and import again"
        );
        let name = unique_name(label, "group", &self.groups);
        self.report_lost_letters(label, name);
        self.groups.insert(name, settings);
        Ok(name)
    }

    /// Adds a client, and returns the name that it gets, which rules can use even if no ID is valid.
    pub(super) fn add_client(
        &mut self,
        label: &str,
        ids: &[String],
        group: ClientName,
    ) -> ClientName {
        let name = unique_name(label, "client", &self.clients);
        self.report_lost_letters(label, name);
        let mut client = NamedClient {
            name,
            ids: Vec::new(),
            group,
        };
        for text in ids {
            let advice = match ClientId::parse(text) {
                None => format!(
                    "an ID must be an address, a range or a MAC address; run portolan client set {name} ID... --group {group}"
                ),
                Some(id) if client.ids.contains(&id) => continue,
                Some(_) if client.ids.len() == MAX_IDS => {
                    format!("a client can have {MAX_IDS} IDs; use a range")
                }
                Some(id) if self.used_ids.insert(id) => {
                    client.ids.push(id);
                    continue;
                }
                Some(_) => {
                    "an earlier client has this ID; check its group with portolan client".to_owned()
                }
            };
            self.notes
                .skipped(format_args!("ID {text} of the client {name}"), advice);
        }
        self.clients.insert(name, client);
        name
    }

    fn report_lost_letters(&mut self, label: &str, name: ClientName) {
        if label.contains(|it: char| it.is_alphabetic() && !it.is_ascii()) {
            let advice = format_args!("names have only ASCII letters, so it is now named {name}");
            self.notes.differs(format_args!("name {label}"), advice);
        }
    }

    /// Returns the audiences of a rule for some groups.
    pub(super) fn audiences(&self, groups: &[ClientName]) -> Vec<Audience> {
        match groups.len() == self.groups.len() {
            true => vec![Audience::All],
            false => groups.iter().copied().map(Audience::Group).collect(),
        }
    }

    /// Adds a list. The rules must have been added.
    pub(super) fn add_list(&mut self, name: &str, settings: ListSettings) {
        let subject = format!("list {}", without_secrets(&settings.url));
        let location = match self.check_list(&settings) {
            Ok(location) => location,
            Err(advice) => return self.notes.skipped(subject, advice),
        };
        if settings.is_allowlist && !settings.is_disabled && self.rules.has_denials() {
            self.notes.differs(subject, "your own deny rules now win over this allow list; where that matters, run portolan block allow NAME");
        }
        let name = one_line(name, MAX_LIST_NAME_LENGTH);
        match self.lists.iter_mut().find(|list| list.location == location) {
            Some(disabled) => disabled.settings = settings,
            None => self.lists.push(ImportedList {
                name,
                location,
                settings,
            }),
        }
    }

    fn check_list(&self, settings: &ListSettings) -> anyhow::Result<ListLocation> {
        let directive = if settings.is_allowlist {
            "allowlist"
        } else {
            "blocklist"
        };
        ensure!(
            settings.url.contains("://") && !settings.url.starts_with("file:"),
            "only the Corefile can name a file; copy it next to the Corefile, and name it after '{directive}'"
        );
        let location =
            ListLocation::Url(ListUrl::parse(&settings.url).map_err(|error| anyhow!(error))?);
        ensure!(
            self.lists
                .iter()
                .all(|list| list.location != location || list.settings.is_disabled),
            "an earlier list has the same URL; check it with portolan block"
        );
        ensure!(
            self.lists.len() < MAX_LISTS,
            "the limit of {MAX_LISTS} lists is reached; use fewer, larger lists"
        );
        ensure!(
            json!(settings).to_string().len() <= MAX_VALUE_BYTES,
            "the URL and the names of its groups are too long; name it after '{directive}' in the Corefile"
        );
        Ok(location)
    }

    pub(super) fn finish(mut self) -> ImportedSetup {
        precedence::preserve(&mut self);
        self.clients.retain(|_, client| !client.ids.is_empty());
        self.report_mac_addresses();
        self.records.report_wildcard_gaps(&mut self.notes);
        let summary = format!(
            "Imported settings: lists {}, rules {}, clients {}, groups {}, records {}.",
            self.lists.len(),
            self.rules.len(),
            self.clients.len(),
            self.groups.len(),
            self.records.len()
        );
        let mut settings = Vec::from_iter(self.list_settings());
        for (name, group) in &self.groups {
            settings.push((format!("group/{name}"), json!(group).to_string()));
        }
        for (name, client) in &self.clients {
            let ids = Vec::from_iter(client.ids.iter().map(ToString::to_string));
            let stored = json!({"ids": ids, "group": client.group.as_str()});
            settings.push((format!("client/{name}"), stored.to_string()));
        }
        settings.extend(self.records.settings().chain(self.rules.settings()));
        match settings.len() + self.rules.comments().count() <= MAX_SETTINGS {
            true => settings.extend(self.rules.comments()),
            false => self.notes.skipped(
                "comments of rules",
                "there is no room for so many; move rules into a list",
            ),
        }
        ImportedSetup {
            corefile: self.corefile.render(&mut self.notes),
            settings,
            notes: self.notes.into_lines(),
            summary,
        }
    }

    /// Reports the ranges that no longer decide the group of a device with a known MAC address.
    fn report_mac_addresses(&mut self) {
        if !self
            .used_ids
            .iter()
            .any(|id| matches!(id, ClientId::Mac(_)))
        {
            return;
        }
        for id in &self.used_ids {
            if matches!(id, ClientId::Network(range) if range.prefix_len() < range.max_prefix_len())
            {
                self.notes.differs(format_args!("client {id}"), "a client with the device's MAC address now wins over this range; check the groups with portolan client");
            }
        }
    }

    fn list_settings(&self) -> BTreeMap<String, String> {
        let locations = Vec::from_iter(self.lists.iter().map(|list| &list.location));
        let mut settings = BTreeMap::new();
        for list in &self.lists {
            let name = match list.name.as_str() {
                "" => one_line(
                    &list.location.distinct_name(&locations),
                    MAX_LIST_NAME_LENGTH,
                ),
                name => name.trim().to_owned(),
            };
            let key =
                numbered(format!("block/list/{name}")).find(|key| !settings.contains_key(key));
            settings.extend(key.map(|key| (key, json!(list.settings).to_string())));
        }
        settings
    }
}

/// Fails if a configuration has more clients than the settings can hold.
pub(super) fn check_client_count(count: usize) -> anyhow::Result<()> {
    ensure!(
        count <= MAX_CLIENTS,
        "there are more than {MAX_CLIENTS} clients: replace some with ranges, and import again"
    );
    Ok(())
}

/// Makes a name such as `annas-phone` from `Anna's Phone`. One without letters starts with `kind`.
fn unique_name<T>(label: &str, kind: &str, taken: &BTreeMap<ClientName, T>) -> ClientName {
    let is_kept = |it: &char| !is_combining_mark(*it) && !matches!(it, '\'' | '’');
    let label = String::from_iter(label.nfkd().filter(is_kept).take(MAX_NAME_LENGTH));
    let words = label.split(|it: char| !it.is_ascii_alphanumeric());
    let mut words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    let is_name = matches!(words.join("-").parse(), Ok(ClientPattern::Name(_)));
    if !is_name || !label.contains(|it: char| it.is_ascii_alphabetic()) {
        words.insert(0, kind);
    }
    numbered(words.join("-"))
        .filter_map(|name| ClientName::parse(&name))
        .find(|name| !taken.contains_key(name))
        .expect("there are more numbers than names")
}

/// Iterates over `name`, `name-2`, `name-3` and so on.
fn numbered(name: String) -> impl Iterator<Item = String> {
    std::iter::once(name.clone()).chain((2..).map(move |number| format!("{name}-{number}")))
}
