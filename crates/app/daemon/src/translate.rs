//! Translates configuration types into the types of the other crates.

use portolan_proto::Name;

/// Returns the zone with the most labels, which is the `zone` label of a block's metrics.
pub(crate) fn longest_zone(zones: &[Name]) -> Name {
    zones
        .iter()
        .max_by_key(|zone| zone.label_count())
        .cloned()
        .unwrap_or_else(Name::root)
}
