//! One way to read the values of YAML and TOML files, whose keys have moved between releases.

use std::str::FromStr;

use anyhow::{Context as _, ensure};
use portolan_memory::ensure_room;
use portolan_yaml::{NodeId, YamlDocument};
use serde_json::Value;

use super::notes::{ImportNotes, Importance};

/// A value of a configuration file, which may be missing.
#[derive(Clone, Copy)]
pub(super) struct ConfigNode<'a>(pub(super) &'a Value);

/// The memory that a YAML document may take with its aliases expanded.
const MAX_EXPANDED_BYTES: usize = 24 << 20;

/// The memory of a document without aliases, as a multiple of its text.
const EXPANSION_FACTOR: usize = 10;

/// The approximate memory of a value without its text, and of a map without its values.
const NODE_BYTES: usize = 128;
const MAP_BYTES: usize = 640;

/// The approximate memory of each further part that a text may be split into.
const PART_BYTES: usize = 128;

const MAX_DEPTH: usize = 16;

impl ConfigNode<'_> {
    /// Returns the value at a path such as `dns.port`.
    pub(super) fn get(self, path: &str) -> Self {
        let found = path.split('.').try_fold(self.0, |map, key| map.get(key));
        Self(found.unwrap_or(&Value::Null))
    }

    /// Returns `other` if this value is missing.
    pub(super) fn or(self, other: Self) -> Self {
        if self.0.is_null() { other } else { self }
    }

    /// Returns the value as text. A list or a map becomes JSON, so that it is reported as invalid.
    pub(super) fn text(self) -> String {
        match self.0 {
            Value::Null => String::new(),
            Value::String(text) => text.trim().to_owned(),
            other => other.to_string(),
        }
    }

    /// Iterates over the items of a list. Any other value counts as a list of one.
    pub(super) fn items(self) -> impl Iterator<Item = Self> {
        let items = match self.0 {
            Value::Array(items) => items.as_slice(),
            other => std::slice::from_ref(other),
        };
        items.iter().filter(|item| !item.is_null()).map(Self)
    }

    /// Returns the lines of all items, except for empty ones and comments.
    pub(super) fn lines(self) -> Vec<String> {
        let mut lines = Vec::new();
        for item in self.items() {
            lines.extend(content_lines(&item.text()).map(str::to_owned));
        }
        lines
    }

    /// Parses the value of `key`. An invalid one gets a note, and counts as missing.
    pub(super) fn parse<T: FromStr>(self, key: &str, notes: &mut ImportNotes) -> Option<T> {
        let text = Some(self.text()).filter(|text| !text.is_empty())?;
        let value = text.parse().ok();
        if value.is_none() {
            notes.skipped(
                Importance::Answer,
                key,
                "its value is invalid, so the default applies; correct it, and import again",
            );
        }
        value
    }

    /// Returns whether the value is explicitly false.
    pub(super) fn is_off(self) -> bool {
        matches!(&*self.text().to_ascii_lowercase(), "false" | "no" | "off")
    }

    /// Returns whether the value is anything but missing, empty, zero or false.
    pub(super) fn is_set(self) -> bool {
        !self.is_off() && !matches!(&*self.text(), "" | "0" | "[]")
    }
}

/// Iterates over the lines that are neither empty nor comments.
pub(super) fn content_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with(['#', '!']))
}

/// Parses YAML, and expands its aliases. All scalars become text.
pub(super) fn parse_yaml(text: &str) -> anyhow::Result<Value> {
    let text = &text.replace("\r\n", "\n");
    let document = portolan_yaml::parse(text).context("the YAML cannot be read")?;
    let root = document.root().context("the file is empty")?;
    // The expanded document is converted to settings, which take as much again.
    ensure_room(2 * MAX_EXPANDED_BYTES.min(EXPANSION_FACTOR * text.len()))?;
    expand(&document, root, 0, &mut 0)
}

fn expand(
    document: &YamlDocument<'_>,
    id: NodeId,
    depth: usize,
    used: &mut usize,
) -> anyhow::Result<Value> {
    let text = document.text(id);
    *used += text.map_or(MAP_BYTES, |text| {
        NODE_BYTES + text.len() + PART_BYTES * text.matches(['\n', ' ', '|', '/']).count()
    });
    ensure!(
        *used <= MAX_EXPANDED_BYTES && depth <= MAX_DEPTH,
        "the YAML expands to more than {} MiB or {MAX_DEPTH} levels: remove its aliases, or move \
         rules into a list",
        MAX_EXPANDED_BYTES >> 20
    );
    match (text, document.items(id)) {
        (Some("" | "~" | "null"), _) => Ok(Value::Null),
        (Some(text), _) => Ok(text.into()),
        (None, []) => {
            let mut map = Value::Null;
            for (key, value) in document.entries(id)? {
                *used += key.len();
                map[key] = expand(document, value, depth + 1, used)?;
            }
            Ok(map)
        }
        (None, items) => items
            .iter()
            .map(|item| expand(document, *item, depth + 1, used))
            .collect(),
    }
}
