//! Recognizes the local records with which people enforce safe search.
//!
//! A custom record also resolves while a group is offline, so the option of the groups is better.

use std::collections::{BTreeMap, BTreeSet};

use portolan_filtering::safe_search::safe_search_alias;
use portolan_household::rule::dotted;

use super::draft::SetupDraft;
use super::notes::Importance;

/// The number of providers that the option covers.
const PROVIDERS: usize = 4;

/// Replaces the aliases with the option if they cover all of its providers, and reports those that stay.
pub(super) fn replace_records(draft: &mut SetupDraft) {
    let mut replaceable = Vec::new();
    let mut aliases = BTreeSet::new();
    for records in draft.records.all() {
        if let Some(alias) =
            safe_search_alias(&records.name).filter(|alias| records.target() == Some(alias))
        {
            replaceable.push(records.name.clone());
            aliases.insert(alias);
        }
    }
    if aliases.len() == PROVIDERS {
        replaceable
            .iter()
            .for_each(|name| draft.records.remove(name));
        draft
            .groups
            .values_mut()
            .for_each(|group| group.safe_search = true);
    }

    // Google has a name for each country, so one stands for all.
    let remaining: BTreeMap<_, _> = draft
        .records
        .all()
        .filter_map(|records| Some((safe_search_alias(&records.name)?, &records.name)))
        .collect();
    for name in remaining.into_values() {
        let advice = "such records resolve even while a group is offline; to prevent that, delete them, and run portolan group set NAME --safe-search on";
        draft.notes.differs(
            Importance::Answer,
            format_args!("record {}", dotted(name)),
            advice,
        );
    }
}
