//! The messages of a transfer, one after the other (RFC 5936, RFC 1995).

use std::collections::VecDeque;
use std::sync::Arc;

use portolan_proto::Edns;
use portolan_proto::Flags;
use portolan_proto::HEADER_LEN;
use portolan_proto::Name;
use portolan_proto::Query;
use portolan_proto::ReplyRecord;
use portolan_proto::Rrset;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;

use crate::Zone;
use crate::ZoneDiff;
use crate::fields;
use crate::fields::RdataField;

/// What a secondary gets.
#[derive(Clone, Debug)]
pub enum TransferContent {
    /// All of a zone.
    Full(Arc<Zone>),
    /// What has changed, the oldest change first, up to this version.
    Incremental(Arc<Zone>, Vec<Arc<ZoneDiff>>),
    /// The SOA alone: there is nothing new, or the client has to come over TCP.
    Soa(Arc<Zone>),
}

/// Writes the messages of one transfer. It holds the version of the zone that it began
/// with, whatever becomes of it.
#[derive(Debug)]
pub struct TransferEncoder {
    /// Header and question, the same for all messages.
    head: Vec<u8>,
    /// The OPT of all messages, if the query has one.
    opt: Vec<u8>,
    /// The apex, which names are written below.
    apex: Name,
    /// The SOA that stands at both ends.
    soa: Option<Rrset>,
    /// What is left to be written.
    rest: RemainingContent,
    /// Records that come next, with their owners.
    next: VecDeque<(Name, Rrset)>,
    /// Octets of the first of them that were written.
    written: usize,
}

/// What a transfer has after the records in hand.
#[derive(Debug)]
enum RemainingContent {
    /// Names of a zone, from this key on.
    Names(Arc<Zone>, Vec<u8>),
    /// Changes.
    Steps(std::vec::IntoIter<Arc<ZoneDiff>>),
    /// Nothing more than the SOA, if it is still to come.
    End,
}

/// Names of a message that others point to.
#[derive(Debug, Default)]
struct CompressionOffsets {
    /// Where the apex stands, as the zone spells it.
    apex: Option<u16>,
    /// The owner that was written last, and where.
    owner: Option<(Name, u16)>,
}

// === impl Outgoing ===

impl TransferEncoder {
    /// Begins to answer a query.
    pub fn new(query: &Query<'_>, content: TransferContent) -> Self {
        let (zone, rest) = match content {
            TransferContent::Full(zone) => {
                (Arc::clone(&zone), RemainingContent::Names(zone, Vec::new()))
            }
            TransferContent::Incremental(zone, steps) => {
                (zone, RemainingContent::Steps(steps.into_iter()))
            }
            TransferContent::Soa(zone) => (zone, RemainingContent::End),
        };
        let apex = zone.apex().clone();
        let soa = zone.rrset(&apex, Rtype::SOA).map(RrsetRef::to_rrset);
        // RFC 5936 §2.2.1
        let flags =
            Flags::RESPONSE | Flags::AUTHORITATIVE | query.flags.0 & Flags::RECURSION_DESIRED;
        let mut head = Vec::with_capacity(HEADER_LEN + query.question.len());
        for number in [query.id, flags, 1, 0, 0, 0] {
            head.extend_from_slice(&number.to_be_bytes());
        }
        head.extend_from_slice(query.question);
        Self {
            head,
            opt: query.edns.as_ref().map_or_else(Vec::new, opt),
            next: soa.iter().map(|soa| (apex.clone(), soa.clone())).collect(),
            soa: soa.filter(|_| !matches!(rest, RemainingContent::End)),
            apex,
            rest,
            written: 0,
        }
    }

    /// The next message; `None` after the last one. `room` octets are left free for a
    /// signature.
    pub fn next_message(&mut self, reserved: usize) -> Option<Vec<u8>> {
        self.refill();
        self.next.front()?;
        let mut message = Vec::with_capacity(MAX_MESSAGE_BYTES);
        message.extend_from_slice(&self.head);
        let mut offsets = CompressionOffsets {
            // RFC 5936 §3.4: the case of names is kept. That of the question may be another.
            apex: (self.head.get(HEADER_LEN..self.head.len() - 4) == Some(self.apex.as_wire()))
                .then_some(QNAME_OFFSET),
            owner: None,
        };
        let mut count = 0_u16;
        while let Some((owner, set)) = self.next.front() {
            let records = set.borrowed().as_wire();
            let left = RrsetRef::from_wire(records.get(self.written..).unwrap_or_default());
            let record = left.record(0);
            let start = message.len();
            offsets.write(&mut message, owner, record, &self.apex);
            if count > 0 && message.len() + self.opt.len() + reserved > MAX_MESSAGE_BYTES {
                message.truncate(start);
                break;
            }
            count += 1;
            self.written += record.len();
            if self.written >= records.len() || record.is_empty() {
                self.next.pop_front();
                self.written = 0;
                self.refill();
            }
        }
        message.extend_from_slice(&self.opt);
        let counts = [count, 0, u16::from(!self.opt.is_empty())];
        let count_fields = message.get_mut(HEADER_LEN - 6..HEADER_LEN);
        for (octets, count) in count_fields
            .unwrap_or_default()
            .chunks_exact_mut(2)
            .zip(counts)
        {
            octets.copy_from_slice(&count.to_be_bytes());
        }
        Some(message)
    }

    /// Sees to it that the next record is at hand, if there is one.
    fn refill(&mut self) {
        while self.next.is_empty() {
            match &mut self.rest {
                RemainingContent::Names(zone, from) => {
                    let names = zone.tree().leaf_from(from);
                    let Some(last) = names.last() else {
                        self.rest = RemainingContent::End;
                        continue;
                    };
                    for node in names.iter().map(|entry| &entry.node) {
                        let owner = node.key.to_name(&self.apex);
                        let is_apex = node.key.octets().is_empty();
                        // The SOA stands at both ends.
                        let sets = node.sets.iter();
                        let sets = sets.filter(|set| !is_apex || set.rtype() != Rtype::SOA);
                        let sets = sets.map(|set| (owner.clone(), set.clone()));
                        self.next.extend(sets);
                    }
                    // No key is between this one and the same with a zero behind it.
                    *from = [last.node.key.octets(), &[0]].concat();
                }
                RemainingContent::Steps(steps) => match steps.next() {
                    Some(step) => {
                        let records = step.removed.iter().chain(&step.added);
                        self.next.extend(records.map(single_record_rrset));
                    }
                    None => self.rest = RemainingContent::End,
                },
                RemainingContent::End => match self.soa.take() {
                    Some(soa) => self.next.push_back((self.apex.clone(), soa)),
                    None => return,
                },
            }
        }
    }
}

/// The OPT of a response to a query with one (RFC 6891 §6.1.1): version 0, DO as asked.
fn opt(query: &Edns<'_>) -> Vec<u8> {
    let [p0, p1] = UDP_PAYLOAD_SIZE.to_be_bytes();
    let dnssec_ok = u8::from(query.dnssec_ok) << 7;
    vec![0, 0, 41, p0, p1, 0, 0, dnssec_ok, 0, 0, 0]
}

// === impl Places ===

impl CompressionOffsets {
    /// Appends a record of an owner. Names at and below the apex point to that, and an
    /// owner to the same one before it.
    fn write(&mut self, message: &mut Vec<u8>, owner: &Name, record: &[u8], apex: &Name) {
        let before = self.owner.as_ref();
        if let Some((_, at)) = before.filter(|(before, _)| before == owner) {
            message.extend_from_slice(&(POINTER | at).to_be_bytes());
        } else {
            self.owner = pointer_offset(message.len()).map(|at| (owner.clone(), at));
            self.write_name(message, owner.as_wire(), apex);
        }
        let rtype = RrsetRef::from_wire(record).rtype();
        // RFC 3597 §4: names are compressed in the types of RFC 1035 alone.
        let is_old = matches!(rtype.0, 2..=9 | 12 | 14 | 15);
        let Some((fixed, rdata)) = record.split_first_chunk::<10>().filter(|_| is_old) else {
            message.extend_from_slice(record);
            return;
        };
        message.extend_from_slice(fixed);
        let rdata_at = message.len();
        for (field, part) in fields::parts(rtype, rdata) {
            if field == RdataField::Name {
                self.write_name(message, part, apex);
            } else {
                message.extend_from_slice(part);
            }
        }
        let length = u16::try_from(message.len() - rdata_at).unwrap_or_default();
        if let Some(octets) = message.get_mut(rdata_at - 2..rdata_at) {
            octets.copy_from_slice(&length.to_be_bytes());
        }
    }

    /// Appends a name in wire form.
    fn write_name(&mut self, message: &mut Vec<u8>, name: &[u8], apex: &Name) {
        let apex = apex.as_wire();
        let labels = name.len().checked_sub(apex.len());
        let split = labels.and_then(|labels| name.split_at_checked(labels));
        let below = split.filter(|(labels, end)| {
            apex.len() > 1 && *end == apex && ends_at_label_boundary(labels)
        });
        match (below, self.apex) {
            (Some((labels, _)), Some(at)) => {
                message.extend_from_slice(labels);
                message.extend_from_slice(&(POINTER | at).to_be_bytes());
            }
            (below, known) => {
                let here = || pointer_offset(message.len() + below?.0.len());
                self.apex = known.or_else(here);
                message.extend_from_slice(name);
            }
        }
    }
}

/// A record as the only one of its set.
fn single_record_rrset(record: &ReplyRecord) -> (Name, Rrset) {
    let mut octets = Vec::new();
    Rrset::write_record(&mut octets, record.rtype, record.ttl, &record.rdata);
    (
        record.owner.clone(),
        RrsetRef::from_wire(&octets).to_rrset(),
    )
}

/// Whether octets are whole labels: the end of a long one may look like the apex.
fn ends_at_label_boundary(labels: &[u8]) -> bool {
    let mut at = 0;
    while let Some(length) = labels.get(at) {
        at += 1 + usize::from(*length);
    }
    at == labels.len()
}

/// A place in a message, if a pointer can reach it.
fn pointer_offset(at: usize) -> Option<u16> {
    u16::try_from(at).ok().filter(|at| *at < POINTER_LIMIT)
}

/// Octets of a message: names further behind could not be pointed to.
const MAX_MESSAGE_BYTES: usize = 16 * 1024;

/// The bits that tell a pointer from a label (RFC 1035 §4.1.4).
const POINTER: u16 = 0xc000;

/// Octets that a pointer reaches.
const POINTER_LIMIT: u16 = 0x4000;

/// Where the name of the question stands.
const QNAME_OFFSET: u16 = 12;

/// What the server takes over UDP, as it says elsewhere.
const UDP_PAYLOAD_SIZE: u16 = 1232;
