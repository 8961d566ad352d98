//! Builds the response to a query from the copy.

mod lookup;

use std::collections::BTreeMap;

use portolan_proto::{Class, DecodedReply, Flags, Name, Rcode, ReplyRecord, Rtype, Section};

pub(crate) use self::lookup::{Lookup, Resolver};
use crate::entry::Entry;
use crate::key::prepend;
use crate::records::{MAX_RECORDS, RecordSet};

/// The maximum number of keys that all lookups for one query examine.
pub(crate) const MAX_EXAMINED_PER_QUERY: usize = 10_000;

/// The maximum number of CNAME records that are followed within the copy.
const MAX_LINKS: usize = 10;

/// The size of a response in bytes, up to which the addresses of targets are added to it.
const MAX_BYTES_WITH_ADDITIONAL: usize = 16 << 10;

/// The labels below the apex whose keys hold the name servers of a zone.
const NAME_SERVER_LABELS: &[u8] = b"\x02ns\x03dns";

/// The refresh, retry, expire and minimum fields of the SOA record, in seconds.
const SOA_TIMERS: [u32; 4] = [7_200, 1_800, 86_400, SOA_TTL];
const SOA_TTL: u32 = 30;

/// The response to a query, and the entries that it comes from.
#[derive(Debug)]
pub(crate) struct Answer<'c> {
    pub(crate) reply: DecodedReply,
    pub(crate) end: AnswerEnd,
    pub(crate) entries: Vec<&'c Entry>,
}

/// The outcome of the lookup for a query.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum AnswerEnd {
    /// The reply is complete. It may have no records of the queried type.
    Complete,
    /// The queried name has no keys, and the reply is negative.
    Missing,
    /// The reply ends with a CNAME record for this target, which has no keys.
    Alias(Name),
    /// The query cannot be answered, for this reason.
    Failed(&'static str),
}

impl<'c> Resolver<'c> {
    /// Answers a query for a name within the zone `apex`.
    pub(crate) fn answer(&mut self, apex: &'c Name, qname: &Name, qtype: Rtype) -> Answer<'c> {
        let mut answer = Answer {
            reply: DecodedReply {
                flags: Flags(Flags::AUTHORITATIVE),
                ..DecodedReply::default()
            },
            end: AnswerEnd::Complete,
            entries: Vec::new(),
        };
        answer.end = self.follow(apex, qname.clone(), qtype, &mut answer);
        answer
    }

    /// Adds the records of `name` to the answer, following CNAME records (RFC 1034 §4.3.2).
    fn follow(
        &mut self,
        mut apex: &'c Name,
        mut name: Name,
        qtype: Rtype,
        answer: &mut Answer<'c>,
    ) -> AnswerEnd {
        for links in 0..=MAX_LINKS {
            let set = match self.look_up(apex, &name, qtype) {
                Lookup::Found(set) => set,
                // Another directive may answer for the target.
                Lookup::Missing if links > 0 => return AnswerEnd::Alias(name),
                Lookup::Missing => {
                    if name != *apex {
                        answer.reply.rcode = Rcode::NXDOMAIN;
                    }
                    answer.add(Section::Authority, apex, &self.soa(apex));
                    return AnswerEnd::Missing;
                }
                Lookup::TooBroad => return AnswerEnd::Failed("the query matches too many keys"),
            };
            answer.add(Section::Answer, &name, &set);
            let Some(first) = set.values.keys().next() else {
                // RFC 2308 §2.2
                answer.add(Section::Authority, apex, &self.soa(apex));
                return AnswerEnd::Complete;
            };
            let is_alias = set.rtype == Rtype::CNAME;
            let is_followed = is_alias && !matches!(qtype, Rtype::CNAME | Rtype::ANY);
            self.builder(&name).warn_of_conflict(&set);
            let Some(target) = is_followed.then(|| Name::from_wire(first).ok()).flatten() else {
                self.add_additional(&name, &set, answer);
                return AnswerEnd::Complete;
            };
            match self.directive.zone_of(&target) {
                Some(zone) => {
                    apex = zone;
                    name = target;
                }
                None => return AnswerEnd::Alias(target),
            }
        }
        AnswerEnd::Failed("the CNAME chain loops or is too long")
    }

    /// Adds the known addresses of the targets of SRV, MX and NS records.
    fn add_additional(&mut self, owner: &Name, set: &RecordSet<'c>, answer: &mut Answer<'c>) {
        if !matches!(set.rtype, Rtype::SRV | Rtype::MX | Rtype::NS) {
            return;
        }
        let builder = self.builder(owner);
        let mut targets: BTreeMap<Name, Vec<&Entry>> = BTreeMap::new();
        for entry in &set.entries {
            if let Some(target) = builder.target(entry) {
                targets.entry(target).or_default().push(entry);
            }
        }
        let records = &mut answer.reply.records;
        let mut bytes: usize = records.iter().map(ReplyRecord::wire_len).sum();
        for (target, entries) in targets {
            for rtype in [Rtype::A, Rtype::AAAA] {
                // The addresses must be those that a query for the target gets.
                let addresses = match self.directive.zone_of(&target) {
                    Some(apex) => self.look_up(apex, &target, rtype),
                    None => Lookup::Found(self.builder(&target).of_type(rtype, &entries)),
                };
                // RFC 2181 §9: an incomplete RRset is left out.
                if self.budget == 0 {
                    return;
                }
                let Lookup::Found(addresses) = addresses else {
                    continue;
                };
                let added: Vec<_> = to_records(Section::Additional, &target, &addresses).collect();
                bytes += added.iter().map(ReplyRecord::wire_len).sum::<usize>();
                if bytes > MAX_BYTES_WITH_ADDITIONAL || records.len() + added.len() > MAX_RECORDS {
                    return;
                }
                records.extend(added.into_iter().filter(|it| it.rtype == rtype));
            }
        }
    }

    /// Returns the SOA record of a zone. Its serial is the revision of the copy, modulo 2³²
    /// (RFC 1982).
    pub(crate) fn soa(&self, apex: &Name) -> RecordSet<'c> {
        let mut rdata = Vec::with_capacity(2 * apex.as_wire().len() + 40);
        for labels in [NAME_SERVER_LABELS, b"\x0ahostmaster"] {
            rdata.extend_from_slice(prepend(labels, apex).as_ref().unwrap_or(apex).as_wire());
        }
        let [_, _, _, _, serial @ ..] = self.copy.revision.to_be_bytes();
        rdata.extend_from_slice(&serial);
        rdata.extend_from_slice(SOA_TIMERS.map(u32::to_be_bytes).as_flattened());
        let mut set = self.builder(apex).empty(Rtype::SOA);
        set.ttl = SOA_TTL;
        set.values.insert(rdata.into(), None);
        set
    }
}

impl<'c> Answer<'c> {
    fn add(&mut self, section: Section, owner: &Name, set: &RecordSet<'c>) {
        self.reply.records.extend(to_records(section, owner, set));
        self.entries.extend(&set.entries);
    }
}

fn to_records(
    section: Section,
    owner: &Name,
    set: &RecordSet<'_>,
) -> impl Iterator<Item = ReplyRecord> {
    set.values.keys().map(move |rdata| ReplyRecord {
        section,
        owner: owner.clone(),
        rtype: set.rtype,
        class: Class::IN,
        ttl: set.ttl,
        rdata: rdata.to_vec(),
    })
}

#[cfg(test)]
mod tests;
