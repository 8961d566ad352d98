//! What is there of some names, where a server does not hand its zone over.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use portolan_proto::Class;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_proto::ReplyRecord;
use portolan_proto::Rtype;
use portolan_proto::Section;

use super::Failure;
use super::packed::Packed;
use super::packed::Packer;
use super::session::Session;
use super::session::query;
use crate::mark;
use crate::provider::Questions;

/// What wildcards above names have, by their names and types.
type Wildcards = BTreeMap<(Name, Rtype), BTreeSet<Vec<u8>>>;

/// Looks names and their marks up. `soa` is an answer with the SOA of the zone.
pub(super) async fn look_up(
    session: &mut Session,
    apex: &Name,
    soa: &Message,
    questions: &Questions<'_>,
) -> Result<Packed, Failure> {
    let mut records = found(soa, apex, Rtype::SOA);
    let mut wildcards = Wildcards::new();
    for (name, places) in questions.all() {
        let mut is_marked = false;
        for place in &places {
            if !place.is_within(apex) {
                continue;
            }
            let texts = ask(session, place, Rtype::TXT).await?;
            // Others may come from a wildcard. If they do not, the server refuses our mark.
            let is_mark = |record: &ReplyRecord| {
                mark::joined(&record.rdata).is_some_and(|text| text.contains("heritage="))
            };
            if texts.iter().any(is_mark) {
                is_marked = true;
                records.extend(texts);
            }
        }
        for rtype in mark::types(name) {
            let sets = ask(session, name, rtype).await?;
            if sets.is_empty() {
                continue;
            }
            // A name with a mark below it exists, and no wildcard answers for it.
            let is_made_up = !is_marked
                && !name.is_wildcard()
                && is_of_wildcard(session, apex, name, &sets, &mut wildcards).await?;
            if !is_made_up {
                records.extend(sets);
            }
        }
    }
    let mut packer = Packer::new(apex.clone());
    for record in records {
        packer.add(&record.owner, record.rtype, record.ttl, &record.rdata)?;
    }
    Ok(packer.finish())
}

/// Whether a wildcard above a name has the same data.
async fn is_of_wildcard(
    session: &mut Session,
    apex: &Name,
    name: &Name,
    sets: &[ReplyRecord],
    known: &mut Wildcards,
) -> Result<bool, Failure> {
    let data: BTreeSet<&Vec<u8>> = sets.iter().map(|record| &record.rdata).collect();
    let Some(rtype) = sets.first().map(|record| record.rtype) else {
        return Ok(false);
    };
    let mut above = name.parent();
    while let Some(parent) = above.filter(|parent| parent.is_within(apex)) {
        above = parent.parent();
        let Some(wildcard) = parent.wildcard_child() else {
            continue;
        };
        let key = (wildcard, rtype);
        if !known.contains_key(&key) {
            let there = ask(session, &key.0, rtype).await?;
            let there = there.into_iter().map(|record| record.rdata).collect();
            known.insert(key.clone(), there);
        }
        if known
            .get(&key)
            .is_some_and(|there| there.iter().eq(data.iter().copied()))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The records of a name and type; none if there are none.
async fn ask(
    session: &mut Session,
    name: &Name,
    rtype: Rtype,
) -> Result<Vec<ReplyRecord>, Failure> {
    let message = session.ask(query(name, rtype)).await?;
    match message.rcode() {
        Rcode::NOERROR | Rcode::NXDOMAIN => Ok(found(&message, name, rtype)),
        rcode => Err(Failure::Server(rcode)),
    }
}

/// The records of a name and type in an answer.
fn found(message: &Message, name: &Name, rtype: Rtype) -> Vec<ReplyRecord> {
    let records = message.records().filter(|record| {
        record.section == Section::Answer
            && record.rtype == rtype
            && record.class == Class::IN
            && record.owner().as_ref() == Some(name)
    });
    let records = records.filter_map(|record| {
        Some(ReplyRecord {
            section: Section::Answer,
            owner: name.clone(),
            rtype,
            class: record.class,
            ttl: record.ttl,
            rdata: record.expanded_rdata()?,
        })
    });
    records.collect()
}
