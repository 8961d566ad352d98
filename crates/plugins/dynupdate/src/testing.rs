//! Helpers for the tests of this crate.

use portolan_proto::{Class, Name, ReplyRecord, Section, UpdateMessage};
use portolan_zone::{read_rdata, rtype_of, type_name, value_text};

use crate::records::DynamicRrset;

pub(crate) const SEED: &str = "$TTL 60\n@ SOA ns admin 7 1 2 3 4\n@ NS ns\nns A 192.0.2.53\n";

pub(crate) fn apex() -> Name {
    "lan.test".parse().unwrap()
}

/// Parses a name that is relative to the zone unless it ends with a dot.
pub(crate) fn name(text: &str) -> Name {
    match text {
        "@" => apex(),
        _ if text.ends_with('.') => text.parse().unwrap(),
        _ => format!("{text}.lan.test").parse().unwrap(),
    }
}

/// Parses `NAME TTL CLASS TYPE [VALUE]`.
pub(crate) fn record(line: &str) -> ReplyRecord {
    let words: Vec<&str> = line.trim().splitn(5, ' ').collect();
    let rtype = rtype_of(words[3]).unwrap();
    let rdata = words
        .get(4)
        .map(|it| read_rdata(rtype, it, &apex()).unwrap());
    ReplyRecord {
        section: Section::Answer,
        owner: name(words[0]),
        rtype,
        class: words[2].parse().unwrap(),
        ttl: words[1].parse().unwrap(),
        rdata: rdata.unwrap_or_default(),
    }
}

/// Parses `[PREREQUISITES =>] CHANGES`, in which semicolons separate the records.
pub(crate) fn message(text: &str) -> UpdateMessage {
    let (prerequisites, updates) = text.split_once("=>").unwrap_or(("", text));
    let records = |text: &str| {
        text.split(';')
            .filter(|line| !line.trim().is_empty())
            .map(record)
            .collect()
    };
    UpdateMessage {
        zone: apex(),
        zone_class: Class::IN,
        prerequisites: records(prerequisites),
        updates: records(updates),
    }
}

/// Formats records as `TTL TYPE VALUE`, separated by semicolons.
pub(crate) fn text(sets: &[DynamicRrset]) -> String {
    let lines: Vec<_> = sets
        .iter()
        .flat_map(|set| {
            let ttl = set.rrset.ttl();
            let rtype = set.rtype();
            set.rrset.borrowed().rdata().map(move |rdata| {
                format!("{ttl} {} {}", type_name(rtype), value_text(rtype, rdata))
            })
        })
        .collect();
    lines.join("; ")
}
