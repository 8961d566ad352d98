//! Produces the messages of outgoing zone transfers (RFC 5936, RFC 1995).

use std::collections::VecDeque;
use std::sync::Arc;

use portolan_proto::{
    Edns, Flags, HEADER_LEN, MAX_NAME, Name, Query, ReplyRecord, Rrset, RrsetRef, Rtype,
};

use crate::fields::RdataFieldKind;
use crate::{Zone, ZoneDiff, fields};

/// The data that an outgoing zone transfer sends to a secondary.
#[derive(Clone, Debug)]
pub enum TransferContent {
    /// The complete zone.
    Full(Arc<Zone>),
    /// The current version, and the differences that lead to it, oldest first.
    Incremental(Arc<Zone>, Vec<Arc<ZoneDiff>>),
    /// Only the SOA, because the client is up to date or has to retry over TCP.
    Soa(Arc<Zone>),
}

/// An encoder that produces the messages of one zone transfer. It keeps the version of the zone
/// that it started with, even if the zone changes.
#[derive(Debug)]
pub struct TransferEncoder {
    /// The header and question section, which all messages share.
    head: Vec<u8>,
    /// The OPT record for all messages. Empty if the query has none.
    opt: Vec<u8>,
    apex: Name,
    /// The closing SOA, until it has been queued.
    soa: Option<Rrset>,
    /// The SOA or the records of one difference that are written next, each with its owner.
    queued: VecDeque<(Name, Rrset)>,
    /// The content that follows those.
    rest: RemainingTransferContent,
}

/// The part of an outgoing transfer that has not been queued or written yet.
#[derive(Debug)]
enum RemainingTransferContent {
    /// The zone's remaining records.
    Names(ZoneCursor),
    /// The remaining differences of an incremental transfer.
    Steps(std::vec::IntoIter<Arc<ZoneDiff>>),
    /// Only the closing SOA, if it has not been queued yet.
    End,
}

/// A position among the records of a zone.
#[derive(Debug)]
struct ZoneCursor {
    zone: Arc<Zone>,
    /// The name tree key from which names remain.
    from: Vec<u8>,
    /// The number of records of the first remaining name that have been written.
    records_sent: usize,
}

/// A message that is being filled with records.
struct MessageWriter<'a> {
    message: Vec<u8>,
    apex: &'a Name,
    offsets: CompressionOffsets,
    count: u16,
    /// The size that only the first record may exceed.
    limit: usize,
}

/// The error of a record that does not fit into the message.
struct MessageFull;

/// The offsets of the names in a message that compression pointers can refer to.
#[derive(Debug, Default)]
struct CompressionOffsets {
    /// The offset of the apex, in the zone's own spelling.
    apex: Option<u16>,
    /// The offset of the current owner, once it has been written.
    owner: Option<u16>,
}

impl TransferEncoder {
    /// Creates an encoder that answers `query` with `content`.
    pub fn new(query: &Query<'_>, content: TransferContent) -> Self {
        let (zone, rest) = match content {
            TransferContent::Full(zone) => {
                let cursor = ZoneCursor {
                    zone: Arc::clone(&zone),
                    from: Vec::new(),
                    records_sent: 0,
                };
                (zone, RemainingTransferContent::Names(cursor))
            }
            TransferContent::Incremental(zone, steps) => {
                (zone, RemainingTransferContent::Steps(steps.into_iter()))
            }
            TransferContent::Soa(zone) => (zone, RemainingTransferContent::End),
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
            queued: soa.iter().map(|soa| (apex.clone(), soa.clone())).collect(),
            soa: if matches!(rest, RemainingTransferContent::End) {
                None
            } else {
                soa
            },
            apex,
            rest,
        }
    }

    /// Returns the next message, or `None` after the last one. `reserved` bytes are left free for a
    /// TSIG signature.
    pub fn next_message(&mut self, reserved: usize) -> Option<Vec<u8>> {
        let apex = self.apex.clone();
        let limit = MAX_MESSAGE_BYTES.saturating_sub(self.opt.len() + reserved);
        let mut writer = MessageWriter::new(&self.head, &apex, limit);
        if self.write_records(&mut writer).is_ok() && writer.count == 0 {
            return None;
        }
        Some(writer.finish(&self.opt))
    }

    /// Writes records until none remain or the message is full.
    fn write_records(&mut self, writer: &mut MessageWriter<'_>) -> Result<(), MessageFull> {
        loop {
            let mut previous = None;
            while let Some((owner, set)) = self.queued.front() {
                if previous.as_ref() != Some(owner) {
                    writer.change_owner();
                }
                writer.write(owner.as_wire(), set.record(0))?;
                previous = self.queued.pop_front().map(|(owner, _)| owner);
            }
            match &mut self.rest {
                RemainingTransferContent::Names(cursor) => {
                    cursor.write_records(writer)?;
                    self.rest = RemainingTransferContent::End;
                }
                RemainingTransferContent::Steps(steps) => match steps.next() {
                    Some(step) => {
                        let records = step.removed.iter().chain(&step.added);
                        self.queued.extend(records.map(single_record_rrset));
                    }
                    None => self.rest = RemainingTransferContent::End,
                },
                RemainingTransferContent::End => match self.soa.take() {
                    Some(soa) => self.queued.push_back((self.apex.clone(), soa)),
                    None => return Ok(()),
                },
            }
        }
    }
}

impl ZoneCursor {
    /// Writes records straight from the zone, until none remain or the message is full.
    fn write_records(&mut self, writer: &mut MessageWriter<'_>) -> Result<(), MessageFull> {
        let mut buffer = [0; MAX_NAME];
        loop {
            let names = self.zone.tree().leaf_from(&self.from);
            let Some(last) = names.last() else {
                return Ok(());
            };
            for node in names.iter().map(|entry| &entry.node) {
                writer.change_owner();
                let owner = node.key.to_wire(writer.apex, &mut buffer);
                let is_apex = node.key.octets().is_empty();
                // The SOA is sent separately, at the start and the end.
                let records = node
                    .sets
                    .iter()
                    .filter(|set| !is_apex || set.rtype() != Rtype::SOA)
                    .flat_map(|set| set.rotated(0))
                    .skip(self.records_sent);
                for record in records {
                    if let Err(full) = writer.write(owner, record) {
                        self.from = node.key.octets().to_vec();
                        return Err(full);
                    }
                    self.records_sent += 1;
                }
                self.records_sent = 0;
            }
            // Appending a zero gives the smallest key after this one.
            self.from = [last.node.key.octets(), &[0]].concat();
        }
    }
}

impl<'a> MessageWriter<'a> {
    /// Starts a message with `head`, its header and question.
    fn new(head: &[u8], apex: &'a Name, limit: usize) -> Self {
        let mut message = Vec::with_capacity(MAX_MESSAGE_BYTES);
        message.extend_from_slice(head);
        // RFC 5936 §3.4: the case of names must be preserved, and the question may use a different case.
        let question_matches_apex = head.get(HEADER_LEN..head.len() - 4) == Some(apex.as_wire());
        Self {
            message,
            apex,
            offsets: CompressionOffsets {
                apex: question_matches_apex.then_some(QNAME_OFFSET),
                owner: None,
            },
            count: 0,
            limit,
        }
    }

    /// Notes that the next record may have another owner than the last one.
    fn change_owner(&mut self) {
        self.offsets.owner = None;
    }

    /// Appends a record. After an error, the message can only be finished.
    fn write(&mut self, owner: &[u8], record: &[u8]) -> Result<(), MessageFull> {
        let start = self.message.len();
        self.offsets
            .write(&mut self.message, owner, record, self.apex);
        if self.count > 0 && self.message.len() > self.limit {
            self.message.truncate(start);
            return Err(MessageFull);
        }
        self.count += 1;
        Ok(())
    }

    /// Appends the OPT record, if any, and returns the message with its counts.
    fn finish(mut self, opt: &[u8]) -> Vec<u8> {
        self.message.extend_from_slice(opt);
        let counts = [self.count, 0, u16::from(!opt.is_empty())];
        let count_fields = self.message.get_mut(HEADER_LEN - 6..HEADER_LEN);
        let (count_fields, _) = count_fields.unwrap_or_default().as_chunks_mut();
        for (octets, count) in count_fields.iter_mut().zip(counts) {
            *octets = count.to_be_bytes();
        }
        self.message
    }
}

/// Builds the OPT record of the response (RFC 6891 §6.1.1), with version 0 and the DO bit of the
/// query.
fn opt(query: &Edns<'_>) -> Vec<u8> {
    let [p0, p1] = UDP_PAYLOAD_SIZE.to_be_bytes();
    let dnssec_ok = u8::from(query.dnssec_ok) << 7;
    vec![0, 0, 41, p0, p1, 0, 0, dnssec_ok, 0, 0, 0]
}

impl CompressionOffsets {
    /// Appends a record. Names at or below the apex are compressed against the apex, and a repeated
    /// owner against its previous occurrence.
    fn write(&mut self, message: &mut Vec<u8>, owner: &[u8], record: &[u8], apex: &Name) {
        if let Some(at) = self.owner {
            message.extend_from_slice(&(POINTER | at).to_be_bytes());
        } else {
            self.owner = pointer_offset(message.len());
            self.write_name(message, owner, apex);
        }
        let rtype = RrsetRef::from_wire(record).rtype();
        // RFC 3597 §4: names in RDATA are compressed only in the types of RFC 1035.
        let is_old = matches!(rtype.0, 2..=9 | 12 | 14 | 15);
        let (fixed, rdata) = match record.split_first_chunk::<10>() {
            Some(parts) if is_old => parts,
            _ => {
                message.extend_from_slice(record);
                return;
            }
        };
        message.extend_from_slice(fixed);
        let rdata_at = message.len();
        for (field, part) in fields::parts(rtype, rdata) {
            if field == RdataFieldKind::Name {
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

    /// Appends a wire-format name, with a pointer to the apex if possible.
    fn write_name(&mut self, message: &mut Vec<u8>, name: &[u8], apex: &Name) {
        let apex = apex.as_wire();
        let labels = name.len().checked_sub(apex.len());
        let below = labels
            .and_then(|labels| name.split_at_checked(labels))
            .filter(|(labels, end)| {
                apex.len() > 1 && *end == apex && ends_at_label_boundary(labels)
            });
        match (below, self.apex) {
            (Some((labels, _)), Some(at)) => {
                message.extend_from_slice(labels);
                message.extend_from_slice(&(POINTER | at).to_be_bytes());
            }
            (Some((labels, _)), None) => {
                self.apex = pointer_offset(message.len() + labels.len());
                message.extend_from_slice(name);
            }
            (None, _) => message.extend_from_slice(name),
        }
    }
}

fn single_record_rrset(record: &ReplyRecord) -> (Name, Rrset) {
    let mut octets = Vec::new();
    Rrset::write_record(&mut octets, record.rtype, record.ttl, &record.rdata);
    (
        record.owner.clone(),
        RrsetRef::from_wire(&octets).to_rrset(),
    )
}

/// Returns whether `labels` ends at a label boundary. The tail of a long label may look like the
/// apex.
fn ends_at_label_boundary(labels: &[u8]) -> bool {
    let mut at = 0;
    while let Some(length) = labels.get(at) {
        at += 1 + usize::from(*length);
    }
    at == labels.len()
}

/// Converts an offset for use in a compression pointer, or returns `None` if it is out of range.
fn pointer_offset(at: usize) -> Option<u16> {
    u16::try_from(at).ok().filter(|at| *at < POINTER_LIMIT)
}

/// The maximum size of a message. Compression pointers cannot reach larger offsets.
const MAX_MESSAGE_BYTES: usize = 16 * 1024;

/// The bits that distinguish a compression pointer from a label (RFC 1035 §4.1.4).
const POINTER: u16 = 0xc000;

/// The first offset that a compression pointer cannot reach.
const POINTER_LIMIT: u16 = 0x4000;

const QNAME_OFFSET: u16 = 12;

/// The advertised EDNS UDP payload size, the same as in the server's other responses.
const UDP_PAYLOAD_SIZE: u16 = 1232;
