//! Arranges the labels of caddy-docker-proxy into the blocks of the Caddyfile that it generates.

use std::borrow::Cow;
use std::collections::BTreeMap;

use portolan_text::words;

use super::{fill_in, is_number, without_numbers};
use crate::facts::ContainerNamingInputs;
use crate::naming::labels::problems::MAX_LABEL_TEXT;

/// A site, a snippet, a directive or an option, with the lines inside it.
#[derive(Debug, Default)]
pub(super) struct Block<'a> {
    /// The last part of its key. That of a site lacks the prefix.
    pub(super) key_part: &'a str,
    /// The last part of its key, without numbers.
    pub(super) name: &'a str,
    /// The value of its label, which need not exist.
    pub(super) text: Cow<'a, str>,
    /// The number in front of its name.
    order: Option<u32>,
    /// The blocks inside it, by the last parts of their keys.
    inner: BTreeMap<&'a str, Self>,
}

/// The number of parts of a key above which its label is ignored. No directive is nested so deeply.
const MAX_KEY_PARTS: usize = 32;

impl<'a> Block<'a> {
    /// Returns the block that contains the sites and snippets of all labels that begin with `prefix`.
    pub(super) fn root(facts: ContainerNamingInputs<'a>, prefix: &str) -> Self {
        let labels = facts
            .labels
            .iter()
            .filter_map(|(key, text)| Some((key.strip_prefix(prefix)?, text)));
        let mut budget = MAX_LABEL_TEXT;
        let mut root = Self::default();
        for (path, text) in labels {
            let parts: Vec<_> = path.splitn(MAX_KEY_PARTS + 1, '.').collect();
            let is_ours = parts[0].is_empty() || parts[0].strip_prefix('_').is_some_and(is_number);
            if is_ours && parts.len() <= MAX_KEY_PARTS {
                let block = parts.into_iter().fold(&mut root, Self::enter);
                block.text = fill_in(text, facts, &mut budget);
            }
        }
        root
    }

    /// Returns the blocks inside this one as they are written: first by their numbers, and then alphabetically.
    pub(super) fn inner(&self) -> Vec<&Self> {
        let mut inner: Vec<_> = self.inner.values().collect();
        inner.sort_by_key(|block| (block.order.unwrap_or(u32::MAX), block.name, &block.text));
        inner
    }

    pub(super) fn inner_count(&self) -> usize {
        self.inner.len()
    }

    /// Returns whether it is a snippet or a named route.
    pub(super) fn is_definition(&self) -> bool {
        self.arguments()
            .next()
            .is_some_and(|word| word.trim_prefix('&').starts_with('('))
    }

    pub(super) fn arguments(&self) -> impl Iterator<Item = &str> {
        words(&self.text).map(|word| word.trim_matches('`'))
    }

    fn enter(&mut self, part: &'a str) -> &mut Self {
        self.inner.entry(part).or_insert_with(|| Self {
            key_part: part,
            name: without_numbers(part),
            order: part
                .split_once('_')
                .and_then(|(number, _)| number.parse().ok()),
            ..Self::default()
        })
    }
}
