//! Keeps apart the stored copies of different zones that have the same name.

use std::collections::{BTreeMap, BTreeSet};

use super::file_name;
use crate::secondary::{PrimaryServerSettings, SecondaryZones};

/// Gives a subdirectory of its `store` to each directive that would otherwise share a file with a
/// directive that has other primaries, as those of two views do.
pub fn separate_stores<'a>(directives: impl Iterator<Item = &'a mut SecondaryZones>) {
    let directives: Vec<_> = directives
        .filter(|directive| directive.store.is_some())
        .collect();
    let mut sources = BTreeMap::<_, BTreeSet<_>>::new();
    for directive in &directives {
        for zone in &directive.zones {
            let file = (directive.store.clone(), zone.clone());
            sources
                .entry(file)
                .or_default()
                .insert(source_name(directive));
        }
    }
    for directive in directives {
        let is_shared = directive.zones.iter().any(|zone| {
            let sources = sources.get(&(directive.store.clone(), zone.clone()));
            sources.is_some_and(|sources| sources.len() > 1)
        });
        if is_shared {
            let subdirectory = source_name(directive);
            directive.store = directive.store.take().map(|store| store.join(subdirectory));
        }
    }
}

/// Returns a relative path with one component for each primary, such as `192.0.2.1:53,inside` for
/// one with a key.
fn source_name(directive: &SecondaryZones) -> String {
    let name = |primary: &PrimaryServerSettings| match &primary.key {
        Some(key) => format!("{},{}", primary.server, file_name(key)),
        None => primary.server.to_string(),
    };
    let names: BTreeSet<_> = directive.primaries.iter().map(name).collect();
    Vec::from_iter(names).join("/")
}
