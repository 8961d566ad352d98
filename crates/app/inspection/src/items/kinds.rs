//! Finds a kind of source by its word in the API, and declares the kinds whose records bypass the record table.

use std::collections::BTreeSet;

use portolan_config::source_definitions;
use portolan_custom_records::CUSTOM_RECORDS;
use portolan_table::{SourceDetails, SourceGroupKind, SourceKind};

/// A zone. Its file is the location of its directive.
pub static ZONE: SourceKind = SourceKind {
    word: "zone",
    edit_hint: SourceKind::CONFIG.edit_hint,
    group: &SourceGroupKind {
        word: "zone",
        ..SourceGroupKind::FILE
    },
    phrase: |zone| format!("the zone {} ({})", zone.name(), zone.file()),
    ..SourceKind::FILE
};

/// A key in etcd.
pub static ETCD_KEY: SourceKind = SourceKind {
    word: "etcd",
    edit_hint: "Edit its key in etcd",
    group: &SourceGroupKind {
        word: "etcd",
        ..SourceGroupKind::FILE
    },
    phrase: |key| format!("etcd key {}", key.name()),
    ..SourceKind::FILE
};

/// The author of a dynamic record, who is a source only in the log of changes.
pub static AUTHOR: SourceKind = SourceKind {
    word: "dynamic",
    group: CUSTOM_RECORDS.group,
    title: |author| format!("dynupdate ({})", author.name),
    details: |author| SourceDetails {
        author: Some(author.name.to_string()),
        ..SourceDetails::default()
    },
    phrase: |details| {
        let author = details.author.as_deref().unwrap_or_else(|| details.file());
        format!("dynupdate ({author})")
    },
    ..SourceKind::CONFIG
};

/// A source of another member, of which only the title is known. The title, which includes the member, is its name.
pub static OTHER: SourceKind = SourceKind {
    word: "other",
    label: "source",
    noun: "source",
    phrase: |source| source.name().to_owned(),
    ..SourceKind::ITEM
};

/// Iterates over the kinds that the list of sources has.
fn of_listed_sources() -> impl Iterator<Item = &'static SourceKind> {
    source_definitions()
        .iter()
        .flat_map(|source| source.kinds)
        .copied()
}

fn all() -> impl Iterator<Item = &'static SourceKind> {
    of_listed_sources().chain([&SourceKind::CONFIG, &ZONE, &ETCD_KEY, &AUTHOR, &OTHER])
}

/// Returns the kind with this word. One that only a later release knows is treated as a file.
pub(crate) fn find(word: &str) -> &'static SourceKind {
    known(word).unwrap_or(&SourceKind::FILE)
}

/// Returns the kind with this word, if this release has it.
pub(crate) fn known(word: &str) -> Option<&'static SourceKind> {
    all().find(|kind| kind.word == word)
}

pub(super) fn owner_words() -> BTreeSet<&'static str> {
    all().map(|kind| kind.word).collect()
}

pub(super) fn group_words() -> BTreeSet<&'static str> {
    all().map(|kind| kind.group.word).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_a_word_of_its_own() {
        assert_eq!(owner_words().len(), all().count());
    }

    #[test]
    fn each_kind_that_members_may_share_has_a_label_of_its_own() {
        let mut labels = BTreeSet::new();
        for kind in of_listed_sources() {
            assert!(labels.insert(kind.label), "{}", kind.label);
        }
    }
}
