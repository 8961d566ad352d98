//! Describes a change as the differences between old and new records, for dry runs.

use portolan_proto::Rtype;

use crate::plan::{NameChange, NameChangeKind, PublishPlanSettings, PublishedRrset, RrsetChange};

/// The differences in one RRset, formatted for the dry-run log.
#[derive(Debug)]
pub(super) struct RrsetDiff {
    /// The operation on the RRset, which may differ from the operation on its name.
    pub(super) op: NameChangeKind,
    pub(super) rtype: Rtype,
    /// The new values, or the old ones of an RRset that is deleted.
    pub(super) targets: String,
    pub(super) old: String,
    pub(super) new: String,
    /// A description of the aspects in which the old and the new RRset differ.
    pub(super) changes: String,
}

/// Returns the differences of all RRsets that a change affects.
pub(super) fn diffs(change: &NameChange, settings: &PublishPlanSettings) -> Vec<RrsetDiff> {
    let only_retires_ownership = change.parts.iter().all(RrsetChange::is_unchanged);
    let diff = |part: &RrsetChange| {
        let before = part.before.as_ref();
        let after = part.after.as_ref();
        RrsetDiff {
            op: match (before, after) {
                (_, None) => NameChangeKind::Delete,
                (None, Some(_)) => NameChangeKind::Create,
                (Some(_), Some(_)) => NameChangeKind::Update,
            },
            rtype: part.rtype,
            targets: after.or(before).map(targets).unwrap_or_default(),
            old: describe(before, settings),
            new: describe(after, settings),
            changes: changes(part),
        }
    };
    change
        .parts
        .iter()
        .filter(|part| only_retires_ownership || !part.is_unchanged())
        .map(diff)
        .collect()
}

fn targets(set: &PublishedRrset) -> String {
    set.texts().join(" ")
}

fn describe(set: Option<&PublishedRrset>, settings: &PublishPlanSettings) -> String {
    let Some(set) = set else {
        return "none".to_owned();
    };
    let is_cloudflare = settings.proxied.is_some();
    let ttl = match set.ttl {
        1 if is_cloudflare => "TTL auto".to_owned(),
        ttl => format!("TTL {ttl}"),
    };
    let mut words = vec![targets(set), ttl];
    if is_cloudflare {
        let proxy = if set.is_proxied { "on" } else { "off" };
        words.push(format!("proxy {proxy}"));
    }
    let properties = set.provider_specific.as_deref().into_iter().flatten();
    words.extend(properties.map(|(name, value)| format!("{name}={value}")));
    words.join(", ")
}

fn changes(part: &RrsetChange) -> String {
    if part.before == part.after {
        return "ownership only".to_owned();
    }
    let (Some(before), Some(after)) = (&part.before, &part.after) else {
        return "record".to_owned();
    };
    let has_other_properties = before.provider_specific != after.provider_specific;
    let aspects = [
        (before.data != after.data, "targets"),
        (before.ttl != after.ttl, "TTL"),
        (before.is_proxied != after.is_proxied, "proxy"),
        (has_other_properties, "properties"),
        (!part.is_owned, "ownership"),
    ];
    aspects
        .into_iter()
        .filter(|(differs, _)| *differs)
        .map(|(_, aspect)| aspect)
        .collect::<Vec<_>>()
        .join(", ")
}
