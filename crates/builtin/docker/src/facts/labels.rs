//! The labels of a container, in a compact form. Compose alone sets a dozen, which in a hash map would be
//! a third of a container's memory.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Deserializer};

/// An immutable map of labels, ordered by key.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Labels {
    /// Each key, followed by its value.
    text: Box<str>,
    spans: Box<[LabelSpan]>,
}

/// The offsets of one label in the text.
#[derive(Clone, Copy, PartialEq, Eq)]
struct LabelSpan {
    key: u32,
    value: u32,
    end: u32,
}

/// The number of octets that are kept of a label. It exceeds the limit of each reader, which
/// therefore still reports a label that is too long.
pub(super) const MAX_LABEL_LEN: usize = 65 << 10;

/// The number of octets that are kept of all labels of a container.
const MAX_LABELS_LEN: usize = 1 << 20;

impl Labels {
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.get_key_value(key).map(|(_, value)| value)
    }

    pub(crate) fn get_key_value(&self, key: &str) -> Option<(&str, &str)> {
        let index = self
            .spans
            .binary_search_by_key(&key, |span| self.read(*span).0)
            .ok()?;
        self.spans.get(index).map(|span| self.read(*span))
    }

    pub(crate) fn contains_key(&self, key: &str) -> bool {
        self.get_key_value(key).is_some()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> + Clone {
        self.spans.iter().map(|span| self.read(*span))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Truncates overlong labels, and drops the longest ones that exceed the limit for a container.
    pub(crate) fn bounded(self) -> Self {
        if self.text.len() <= MAX_LABEL_LEN {
            return self;
        }
        let mut labels: Vec<_> = self
            .iter()
            .map(|(key, value)| {
                let (kept, _) = value.split_at(value.floor_char_boundary(MAX_LABEL_LEN));
                (key, kept)
            })
            .collect();
        labels.sort_unstable_by_key(|&(key, value)| (key.len() + value.len(), key));
        let mut total = 0;
        labels
            .into_iter()
            .take_while(|(key, value)| {
                total += key.len() + value.len();
                total <= MAX_LABELS_LEN
            })
            .collect()
    }

    fn read(&self, span: LabelSpan) -> (&str, &str) {
        let part = |start: u32, end: u32| {
            self.text
                .get(start as usize..end as usize)
                .unwrap_or_default()
        };
        (part(span.key, span.value), part(span.value, span.end))
    }

    /// Packs labels that are ordered by key.
    fn pack(labels: &BTreeMap<&str, &str>) -> Self {
        let length = labels
            .iter()
            .map(|(key, value)| key.len() + value.len())
            .sum();
        let mut text = String::with_capacity(length);
        let mut append = |part: &str| {
            text.push_str(part);
            u32::try_from(text.len()).expect("a response of an engine is limited")
        };
        let mut end = 0;
        let spans = labels
            .iter()
            .map(|(key, value)| {
                let span = LabelSpan {
                    key: end,
                    value: append(key),
                    end: append(value),
                };
                end = span.end;
                span
            })
            .collect();
        Self {
            text: text.into(),
            spans,
        }
    }
}

#[cfg(test)]
impl Labels {
    pub(crate) fn insert(&mut self, key: impl AsRef<str>, value: impl AsRef<str>) {
        *self = self
            .iter()
            .chain([(key.as_ref(), value.as_ref())])
            .collect();
    }
}

#[cfg(test)]
impl serde::Serialize for Labels {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<K: AsRef<str>, V: AsRef<str>> FromIterator<(K, V)> for Labels {
    /// Keeps the last value of a repeated key.
    fn from_iter<I: IntoIterator<Item = (K, V)>>(labels: I) -> Self {
        let labels: Vec<_> = labels.into_iter().collect();
        let mut by_key = BTreeMap::new();
        for (key, value) in &labels {
            by_key.insert(key.as_ref(), value.as_ref());
        }
        Self::pack(&by_key)
    }
}

impl<'de> Deserialize<'de> for Labels {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::<String, String>::deserialize(deserializer).map(Self::from_iter)
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_found_by_key_and_listed_in_order() {
        let labels =
            Labels::from_iter([("b", "old"), ("é", "ü"), ("", "x"), ("a", ""), ("b", "2")]);
        let expected = [("", "x"), ("a", ""), ("b", "2"), ("é", "ü")];
        assert_eq!(labels.iter().collect::<Vec<_>>(), expected);
        for (key, value) in expected {
            assert_eq!(labels.get(key), Some(value));
        }
        assert_eq!(labels.get("b2"), None);
    }

    #[test]
    fn the_shortest_labels_are_kept_within_the_limits() {
        let labels: Labels = (0..100)
            .map(|number| (format!("long{number}"), "é".repeat(MAX_LABEL_LEN)))
            .chain([("name".to_owned(), "a.lan".to_owned())])
            .collect();
        let labels = labels.bounded();
        assert_eq!(labels.iter().count(), 16);
        assert_eq!(labels.get("name"), Some("a.lan"));
        assert_eq!(labels.get("long0").map(str::len), Some(MAX_LABEL_LEN));
    }
}
