//! A change as the differences between old and new records, for the dry run.

use portolan_proto::Rtype;

use crate::plan::{Change, Op, Part, Set, Settings};

/// What a change does to one RRset.
#[derive(Debug)]
pub(super) struct Diff {
    /// What happens to the RRset, which may differ from what happens to its name.
    pub(super) op: Op,
    pub(super) rtype: Rtype,
    /// The new values, or the old ones of an RRset that is deleted.
    pub(super) targets: String,
    pub(super) old: String,
    pub(super) new: String,
    /// The aspects that differ.
    pub(super) changes: String,
}

/// Returns the differences of all RRsets that a change affects.
pub(super) fn diffs(change: &Change, settings: &Settings) -> Vec<Diff> {
    let only_retires_marks = change.parts.iter().all(Part::stays);
    let parts = change.parts.iter();
    let affected = parts.filter(|part| only_retires_marks || !part.stays());
    let diff = |part: &Part| {
        let (before, after) = (part.before.as_ref(), part.after.as_ref());
        Diff {
            op: match (before, after) {
                (_, None) => Op::Delete,
                (None, Some(_)) => Op::Create,
                (Some(_), Some(_)) => Op::Update,
            },
            rtype: part.rtype,
            targets: after.or(before).map(targets).unwrap_or_default(),
            old: describe(before, settings),
            new: describe(after, settings),
            changes: changes(part),
        }
    };
    affected.map(diff).collect()
}

fn targets(set: &Set) -> String {
    set.texts().join(" ")
}

fn describe(set: Option<&Set>, settings: &Settings) -> String {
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

fn changes(part: &Part) -> String {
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
        (!part.is_marked, "ownership"),
    ];
    let differing = aspects.into_iter().filter(|(differs, _)| *differs);
    differing.map(|(_, it)| it).collect::<Vec<_>>().join(", ")
}
