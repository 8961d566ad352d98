//! Accounts for every key of a configuration file: it is imported, has a note, or is irrelevant.

use std::collections::BTreeMap;

use serde_json::Value;

use super::node::ConfigNode;
use super::notes::{ImportNotes, Importance};

/// The keys that a program writes, as paths such as `dns.port` or `filters[].url`.
///
/// The lists of keys are separated by white space. A key that ends in `.*` stands for all below it.
pub(super) struct KeyTable {
    /// The keys that the importer reads, to carry them over or to write a note of its own.
    pub(super) imported: &'static [&'static str],
    /// The keys of features that Portolan lacks.
    pub(super) noted: &'static [NotedKey],
    /// The keys that affect neither answers, access nor privacy, or only a feature that has a note.
    pub(super) irrelevant: &'static [&'static str],
    /// The starts of keys in earlier releases, each with the start that has replaced it.
    pub(super) moved: &'static [(&'static str, &'static str)],
}

/// A key that gets a note unless it has its default.
pub(super) struct NotedKey {
    key: &'static str,
    /// The defaults of all releases, in lower case. An empty value always counts as one.
    defaults: &'static [&'static str],
    importance: Importance,
    advice: &'static str,
}

#[derive(Clone, Copy)]
enum KeyUse {
    Imported,
    Noted(&'static NotedKey),
    Irrelevant,
}

/// A table with its keys in an index.
pub(super) struct KeyIndex {
    uses: BTreeMap<&'static str, KeyUse>,
    moved: &'static [(&'static str, &'static str)],
}

/// The defaults of a switch that is off, or on, and of a value that is empty.
pub(super) const OFF: &[&str] = &["false", "no", "off"];
pub(super) const ON: &[&str] = &["true", "yes", "on"];
pub(super) const EMPTY: &[&str] = &[];

pub(super) const UNKNOWN_KEY: &str =
    "this release does not know the key; look it up in the old server's manual";

pub(super) const fn noted(
    key: &'static str,
    defaults: &'static [&'static str],
    importance: Importance,
    advice: &'static str,
) -> NotedKey {
    NotedKey {
        key,
        defaults,
        importance,
        advice,
    }
}

impl KeyTable {
    pub(super) fn index(&self) -> KeyIndex {
        let keys =
            |lists: &'static [&'static str]| lists.iter().flat_map(|list| list.split_whitespace());
        let mut uses: BTreeMap<_, _> = keys(self.irrelevant)
            .map(|key| (key, KeyUse::Irrelevant))
            .collect();
        uses.extend(keys(self.imported).map(|key| (key, KeyUse::Imported)));
        uses.extend(
            self.noted
                .iter()
                .map(|noted| (noted.key, KeyUse::Noted(noted))),
        );
        KeyIndex {
            uses,
            moved: self.moved,
        }
    }
}

impl KeyIndex {
    /// Reports the unknown keys of a file, and the noted ones that differ from their defaults.
    pub(super) fn report(&self, config: ConfigNode<'_>, notes: &mut ImportNotes) {
        self.visit("", config.0, notes);
    }

    #[cfg(test)]
    pub(super) fn is_irrelevant(&self, key: &str) -> bool {
        matches!(self.find(key), Some(KeyUse::Irrelevant))
    }

    fn visit(&self, path: &str, value: &Value, notes: &mut ImportNotes) {
        match value {
            Value::Null => {}
            Value::Object(entries) => {
                let separator = if path.is_empty() { "" } else { "." };
                for (key, value) in entries {
                    self.visit(&format!("{path}{separator}{key}"), value, notes);
                }
            }
            Value::Array(items) if items.iter().any(Value::is_object) => {
                let item_path = format!("{path}[]");
                for item in items.iter().filter(|item| item.is_object()) {
                    self.visit(&item_path, item, notes);
                }
            }
            _ => match self.find(path) {
                Some(KeyUse::Imported | KeyUse::Irrelevant) => {}
                Some(KeyUse::Noted(noted)) => {
                    let text = ConfigNode(value).lines().join(" ").to_ascii_lowercase();
                    if !text.is_empty() && !noted.defaults.contains(&&*text) {
                        notes.skipped(noted.importance, path, noted.advice);
                    }
                }
                // It may well be about access or privacy.
                None => notes.skipped(Importance::Exposure, path, UNKNOWN_KEY),
            },
        }
    }

    fn find(&self, key: &str) -> Option<KeyUse> {
        let find = |key: &str| {
            let mut parents = key
                .rmatch_indices('.')
                .filter_map(|(dot, _)| key.get(..dot));
            self.uses
                .get(key)
                .or_else(|| parents.find_map(|parent| self.uses.get(&*format!("{parent}.*"))))
                .copied()
        };
        find(key).or_else(|| {
            self.moved
                .iter()
                .find_map(|(old, new)| find(&format!("{new}{}", key.strip_prefix(old)?)))
        })
    }
}

#[cfg(test)]
mod tests;
