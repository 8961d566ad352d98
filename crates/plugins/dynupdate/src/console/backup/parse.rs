//! Reads and checks the records of a zone in a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_admin::error::{RequestError, failure};
use portolan_backup::invalid_entry;
use portolan_console::editor::MAX_TTL;
use portolan_proto::{Class, Name, ReplyRecord, Rrset, Rtype, Section};
use portolan_zone::{canonical_rdata, is_valid_rdata, read_record};

use crate::records::encode_rrset;
use crate::store::format::{RECORD_OVERHEAD, validate};
use crate::update::prescan::describe;
use crate::update::types::is_made_by_signer;
use crate::{ChangeOrigin, DynamicRrset, ZoneLimits};

/// The RRsets of each name, sorted by type.
pub(super) type SavedNames = BTreeMap<Name, Vec<DynamicRrset>>;

/// The length of the longest record with every byte escaped.
const MAX_LINE_BYTES: usize = 270_000;

pub(super) fn names(
    apex: &Name,
    lines: &[String],
    origin: &Arc<ChangeOrigin>,
    limits: ZoneLimits,
) -> Result<SavedNames, RequestError> {
    let too_large = |property, limit| {
        failure(
            409,
            format!(
                "the zone {apex} in the file exceeds {property}, which is {limit}: raise it in \
                 dynupdate"
            ),
        )
    };
    if lines.len() > limits.max_records {
        return Err(too_large("max_records", limits.max_records));
    }
    let mut records = Vec::new();
    let mut bytes = 0;
    for line in lines {
        let record = record(apex, line).map_err(|cause| invalid_entry(line, cause))?;
        bytes += record.owner.as_wire().len() + RECORD_OVERHEAD + record.rdata.len();
        if bytes > limits.max_bytes {
            return Err(too_large("max_bytes", limits.max_bytes));
        }
        records.push(record);
    }
    records.sort_by(|a, b| (&a.owner, a.rtype).cmp(&(&b.owner, b.rtype)));
    let mut names = SavedNames::new();
    for set in records.chunk_by(|a, b| (&a.owner, a.rtype) == (&b.owner, b.rtype)) {
        let first = &set[0];
        let rrset = rrset(first, set)
            .map_err(|cause| invalid_entry(&describe(&first.owner, first.rtype), cause))?;
        let origin = Arc::clone(origin);
        names
            .entry(first.owner.clone())
            .or_default()
            .push(DynamicRrset { rrset, origin });
    }
    for (name, sets) in &names {
        validate(sets, name == apex).map_err(|cause| invalid_entry(&name.to_string(), cause))?;
        let has = |rtype| sets.iter().any(|set| set.rtype() == rtype);
        if name == apex && has(Rtype::NS) && !has(Rtype::SOA) {
            return Err(invalid_entry(
                &name.to_string(),
                "NS records at the apex need an SOA record",
            ));
        }
    }
    Ok(names)
}

fn record(apex: &Name, line: &str) -> Result<ReplyRecord, String> {
    if line.len() > MAX_LINE_BYTES || line.contains('\n') {
        return Err(format!(
            "a record is one line of at most {MAX_LINE_BYTES} bytes"
        ));
    }
    let record =
        read_record(line, Section::Answer, Class::IN).map_err(|error| error.to_string())?;
    let fault = if !record.owner.is_within(apex) {
        "the name is outside its zone"
    } else if record.class != Class::IN {
        "the class must be IN"
    } else if record.ttl > MAX_TTL {
        "the TTL is too large"
    } else if is_made_by_signer(record.rtype) {
        "DNSSEC records are made by the dnssec directive"
    } else if !is_valid_rdata(record.rtype, &record.rdata) {
        "the data is not valid for this type"
    } else {
        return Ok(record);
    };
    Err(fault.to_owned())
}

fn rrset(first: &ReplyRecord, records: &[ReplyRecord]) -> Result<Rrset, &'static str> {
    let values = records.iter().map(|record| &record.rdata[..]);
    if records.iter().any(|record| record.ttl != first.ttl) {
        // RFC 2181 section 5.2.
        return Err("the records of one name and type must have the same TTL");
    } else if values
        .clone()
        .map(|it| it.len() + RECORD_OVERHEAD)
        .sum::<usize>()
        > Rrset::MAX_WIRE
    {
        return Err("the records are too large for a response");
    }
    let mut seen = BTreeSet::new();
    let distinct = values.filter(|value| seen.insert(canonical_rdata(first.rtype, value)));
    Ok(encode_rrset(first.rtype, first.ttl, distinct))
}
