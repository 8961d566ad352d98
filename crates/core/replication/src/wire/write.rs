//! Encoding of cluster messages.

use std::net::IpAddr;

use bytes::Bytes;
use portolan_proto::Rdata;
use portolan_table::{DesiredRecord, ProviderProperties, PublishPrecedence, RecordRow};

use super::{
    AntiEntropyDigestEntry, ClusterMessage, DesiredRecordsMessage, HealthBallotMessage,
    HeldRecordSet, MAX_ORIGIN, PROTOCOL, RecordSetChange, RecordSetVersion, SourceRecords,
    ZoneAnnouncement, kind, op, ttl_field,
};
use crate::member::MemberId;

/// The wire codes of the record types.
pub(super) mod rtype {
    pub(crate) const A: u8 = 1;
    pub(crate) const CNAME: u8 = 5;
    pub(crate) const PTR: u8 = 12;
    pub(crate) const AAAA: u8 = 28;
}

/// Packs the changes to one record set into delta messages of limited size.
#[derive(Debug)]
pub(crate) struct RecordSetDeltaPacker<'a> {
    /// The member that owns the record set.
    pub(crate) owner: &'a MemberId,
    pub(crate) epoch: u64,
    /// Maximum message size, in octets.
    pub(crate) max_size: usize,
}

/// A message with a whole record set, in two forms.
#[derive(Clone, Debug)]
pub(crate) struct EncodedRecordSet {
    pub(crate) with_items: Bytes,
    pub(crate) without_items: Bytes,
}

/// Packs entries into one digest message of limited size.
#[derive(Debug)]
pub(crate) struct AntiEntropyDigestBuilder {
    is_short: bool,
    /// The encoded fields that precede the entry count.
    head: Vec<u8>,
    /// The encoded entries.
    body: Vec<u8>,
    /// The number of entries in `body`.
    count: usize,
    /// Maximum message size, in octets.
    max_size: usize,
}

impl ClusterMessage {
    pub(crate) fn encode(&self) -> Bytes {
        let out = match self {
            Self::Delta(delta) => {
                let mut out = write_delta(&delta.owner, delta.epoch, delta.first, &delta.ops);
                write_items_of_changes(&mut out, &delta.ops);
                out
            }
            Self::Digest(digest) => {
                let mut builder =
                    AntiEntropyDigestBuilder::new(&digest.from, digest.reply, usize::MAX);
                for entry in &digest.entries {
                    builder.push(entry);
                }
                return builder.finish();
            }
            Self::ShortDigest(digest) => {
                let mut builder =
                    AntiEntropyDigestBuilder::new(&digest.from, digest.reply, usize::MAX)
                        .short(true);
                for entry in &digest.entries {
                    builder.push_encoded(&entry.owner, entry.stamp, entry.beat);
                }
                return builder.finish();
            }
            Self::Pull(pull) => {
                let mut out = start_message(kind::PULL);
                write_member(&mut out, &pull.from);
                write_member(&mut out, &pull.owner);
                write_set_version(&mut out, pull.have);
                if pull.needs_items {
                    out.push(1);
                }
                out
            }
            Self::Snapshot(set) => {
                let entries = set.entries.iter().map(|(key, source)| (*key, source));
                return snapshot(&set.owner, set.stamp, set.complete, entries).with_items;
            }
            Self::Bye(bye) => {
                let mut out = start_message(kind::BYE);
                write_member(&mut out, &bye.owner);
                write_set_version(&mut out, bye.stamp);
                write_number(&mut out, bye.hold_ms);
                out
            }
            Self::Restarted(restarted) => {
                let mut out = start_message(kind::RESTARTED);
                write_member(&mut out, &restarted.owner);
                write_member(&mut out, &restarted.former);
                out
            }
            Self::Zones(zones) => write_zones(zones),
            Self::DesiredSetRequest(request) => {
                let mut fields = Vec::new();
                write_member(&mut fields, &request.from);
                write_number(&mut fields, request.have);
                with_length(kind::DESIRED_SET_REQUEST, &fields)
            }
            Self::DesiredSet(desired_set) => write_desired_set(desired_set),
            Self::Poll(poll) => {
                let mut fields = Vec::new();
                write_member(&mut fields, &poll.from);
                write_number(&mut fields, poll.version);
                write_number(&mut fields, poll.have);
                with_length(kind::POLL, &fields)
            }
            Self::Votes(votes) => write_votes(votes),
            Self::HeldSet(held) => return held.encode().with_items,
        };
        out.into()
    }
}

impl RecordSetChange {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Self::Put(key, source) => {
                out.push(op::PUT);
                write_number(&mut out, *key);
                write_source_records(&mut out, source);
            }
            Self::Remove(key) => {
                out.push(op::REMOVE);
                write_number(&mut out, *key);
            }
            Self::Complete => out.push(op::COMPLETE),
        }
        out
    }
}

impl RecordSetDeltaPacker<'_> {
    /// Packs changes into messages, starting at version `first`. Returns `None` if a single change
    /// does not fit into a message even without its item.
    pub(crate) fn pack(&self, first: u64, ops: &[RecordSetChange]) -> Option<Vec<Bytes>> {
        // Upper bound for the header: the id with its length, the kind, the protocol and four
        // numbers.
        let head = self.owner.as_str().len() + 32;
        let room = self.max_size.checked_sub(head)?;
        let mut messages = Vec::new();
        let mut packed = 0;
        while packed < ops.len() {
            let unpacked = ops.get(packed..).unwrap_or_default();
            let count = count_ops_that_fit(unpacked, room);
            let part = unpacked.get(..count.max(1)).unwrap_or_default();
            let version = first + u64::try_from(packed).unwrap_or(u64::MAX);
            let mut message = write_delta(self.owner, self.epoch, version, part);
            if count > 0 {
                write_items_of_changes(&mut message, part);
            } else if message.len() > self.max_size {
                return None;
            }
            messages.push(message.into());
            packed += part.len();
        }
        Some(messages)
    }

    /// Builds an empty delta that announces that the record set is at `version`.
    pub(crate) fn announce(&self, version: u64) -> Bytes {
        write_delta(self.owner, self.epoch, version + 1, &[]).into()
    }
}

/// Returns how many of the first `ops` fit into `room` octets together, with their items.
fn count_ops_that_fit(ops: &[RecordSetChange], room: usize) -> usize {
    let mut used = 0;
    for (index, op) in ops.iter().enumerate() {
        // The length of an item takes up to two octets.
        let item_size = op
            .source()
            .map_or(0, |source| 2 + source.encoded_item.len());
        used += op.encode().len() + item_size;
        if used > room {
            return index;
        }
    }
    ops.len()
}

impl AntiEntropyDigestBuilder {
    /// Starts an empty digest from the member `from`, limited to `max_size` octets.
    pub(crate) fn new(from: &MemberId, reply: bool, max_size: usize) -> Self {
        let mut head = Vec::new();
        write_member(&mut head, from);
        head.push(u8::from(reply));
        Self {
            is_short: false,
            head,
            body: Vec::new(),
            count: 0,
            max_size,
        }
    }

    /// Selects whether the entries have the hashes of their owners' IDs.
    pub(crate) fn short(self, is_short: bool) -> Self {
        Self { is_short, ..self }
    }

    /// Adds an entry. Returns `false` if it does not fit.
    pub(crate) fn push(&mut self, entry: &AntiEntropyDigestEntry) -> bool {
        let mut owner = Vec::new();
        if self.is_short {
            owner.extend(entry.owner.short());
        } else {
            write_member(&mut owner, &entry.owner);
        }
        self.push_encoded(&owner, entry.stamp, entry.beat)
    }

    fn push_encoded(&mut self, owner: &[u8], stamp: RecordSetVersion, beat: u64) -> bool {
        let before = self.body.len();
        self.body.extend_from_slice(owner);
        write_set_version(&mut self.body, stamp);
        write_number(&mut self.body, beat);
        // The protocol with the kind, the length and the count each take up to two octets.
        if self.head.len() + 6 + self.body.len() > self.max_size {
            self.body.truncate(before);
            return false;
        }
        self.count += 1;
        true
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(crate) fn finish(self) -> Bytes {
        let mut out = self.head;
        write_count(&mut out, self.count);
        out.extend_from_slice(&self.body);
        if self.is_short {
            with_length(kind::SHORT_DIGEST, &out).into()
        } else {
            [start_message(kind::DIGEST), out].concat().into()
        }
    }
}

/// Encodes a snapshot message. `entries` must be in ascending order of their keys.
pub(crate) fn snapshot<'a>(
    owner: &MemberId,
    stamp: RecordSetVersion,
    complete: bool,
    entries: impl ExactSizeIterator<Item = (u64, &'a SourceRecords)> + Clone,
) -> EncodedRecordSet {
    let mut out = start_message(kind::SNAPSHOT);
    write_snapshot(&mut out, owner, stamp, complete, entries.clone());
    let items_start = out.len();
    write_items(&mut out, entries.map(|(_, source)| source));
    let with_items = Bytes::from(out);
    EncodedRecordSet {
        without_items: with_items.slice(..items_start),
        with_items,
    }
}

fn write_snapshot<'a>(
    out: &mut Vec<u8>,
    owner: &MemberId,
    stamp: RecordSetVersion,
    complete: bool,
    entries: impl ExactSizeIterator<Item = (u64, &'a SourceRecords)>,
) {
    write_member(out, owner);
    write_set_version(out, stamp);
    out.push(u8::from(complete));
    write_count(out, entries.len());
    for (key, source) in entries {
        write_number(out, key);
        write_source_records(out, source);
    }
}

fn write_zones(zones: &ZoneAnnouncement) -> Vec<u8> {
    let mut fields = Vec::new();
    write_member(&mut fields, &zones.from);
    write_count(&mut fields, zones.versions.len());
    for version in &zones.versions {
        fields.extend_from_slice(version.zone.as_wire());
        fields.extend_from_slice(&version.serial.to_be_bytes());
        fields.extend_from_slice(&version.content.to_be_bytes());
    }
    with_length(kind::ZONES, &fields)
}

fn write_votes(votes: &HealthBallotMessage) -> Vec<u8> {
    let mut fields = Vec::new();
    write_member(&mut fields, &votes.from);
    write_number(&mut fields, votes.version);
    write_count(&mut fields, votes.ballot.len());
    for (target, vote) in &votes.ballot {
        fields.extend_from_slice(&target.to_be_bytes());
        fields.push(vote.map_or(2, u8::from));
    }
    with_length(kind::VOTES, &fields)
}

impl HeldRecordSet {
    pub(crate) fn encode(&self) -> EncodedRecordSet {
        let mut fields = vec![u8::from(self.address.is_ipv6())];
        match self.address.ip() {
            IpAddr::V4(ip) => fields.extend(ip.octets()),
            IpAddr::V6(ip) => fields.extend(ip.octets()),
        }
        fields.extend(self.address.port().to_be_bytes());
        fields.push(self.has_left.into());
        write_number(&mut fields, self.remaining_ms);
        let set = &self.set;
        let entries = set.entries.iter().map(|(key, source)| (*key, source));
        write_snapshot(&mut fields, &set.owner, set.stamp, set.complete, entries);
        let without_items = with_length(kind::HELD_SET, &fields).into();

        write_items(&mut fields, set.entries.iter().map(|(_, source)| source));
        EncodedRecordSet {
            with_items: with_length(kind::HELD_SET, &fields).into(),
            without_items,
        }
    }
}

/// Starts a message with the protocol version and `kind`.
fn start_message(kind: u8) -> Vec<u8> {
    vec![PROTOCOL, kind]
}

fn write_delta(owner: &MemberId, epoch: u64, first: u64, ops: &[RecordSetChange]) -> Vec<u8> {
    let mut out = start_message(kind::DELTA);
    write_member(&mut out, owner);
    write_number(&mut out, epoch);
    write_number(&mut out, first);
    write_count(&mut out, ops.len());
    for op in ops {
        out.extend(op.encode());
    }
    out
}

fn write_items_of_changes(out: &mut Vec<u8>, ops: &[RecordSetChange]) {
    write_items(out, ops.iter().filter_map(RecordSetChange::source));
}

/// Writes the field with the item of each source, unless none has one.
fn write_items<'a>(out: &mut Vec<u8>, sources: impl Iterator<Item = &'a SourceRecords> + Clone) {
    if sources.clone().all(SourceRecords::lacks_item) {
        return;
    }
    let mut field = Vec::new();
    for source in sources {
        write_octets(&mut field, &source.encoded_item);
    }
    write_octets(out, &field);
}

/// Writes a varint.
pub(super) fn write_number(out: &mut Vec<u8>, number: u64) {
    let mut rest = number;
    while rest >= 0x80 {
        out.push((rest & 0x7f) as u8 | 0x80);
        rest >>= 7;
    }
    out.push((rest & 0x7f) as u8);
}

fn write_count(out: &mut Vec<u8>, count: usize) {
    write_number(out, u64::try_from(count).unwrap_or(u64::MAX));
}

/// Writes octets, prefixed with their length.
pub(super) fn write_octets(out: &mut Vec<u8>, octets: &[u8]) {
    write_count(out, octets.len());
    out.extend_from_slice(octets);
}

pub(super) fn write_text(out: &mut Vec<u8>, text: &str) {
    write_octets(out, text.as_bytes());
}

fn write_member(out: &mut Vec<u8>, member: &MemberId) {
    write_text(out, member.as_str());
}

fn write_set_version(out: &mut Vec<u8>, stamp: RecordSetVersion) {
    write_number(out, stamp.epoch);
    write_number(out, stamp.version);
}

fn write_source_records(out: &mut Vec<u8>, source: &SourceRecords) {
    write_text(out, &source.origin.title);
    write_count(out, source.row_count());
    for row in &source.rows {
        write_row(out, row);
    }
    for row in &source.unknown_rows {
        out.extend_from_slice(row);
    }
}

fn write_row(out: &mut Vec<u8>, row: &RecordRow) {
    out.extend_from_slice(row.owner.as_wire());
    out.push(type_of(&row.rdata));
    write_number(out, u64::from(ttl_field::encode(row)));
    row.rdata.write_to(out);
}

fn type_of(rdata: &Rdata) -> u8 {
    match rdata {
        Rdata::A(_) => rtype::A,
        Rdata::Aaaa(_) => rtype::AAAA,
        Rdata::Cname(_) => rtype::CNAME,
        Rdata::Ptr(_) => rtype::PTR,
    }
}

/// Encodes a direct message between two members.
pub fn direct_message(fields: &[u8]) -> Bytes {
    with_length(kind::DIRECT, fields).into()
}

/// Encodes a part of a longer message.
pub fn fragment(fields: &[u8]) -> Bytes {
    with_length(kind::FRAGMENT, fields).into()
}

/// Encodes a message of a kind whose fields are prefixed with their length.
fn with_length(kind: u8, fields: &[u8]) -> Vec<u8> {
    let mut out = start_message(kind);
    write_octets(&mut out, fields);
    out
}

fn write_desired_set(desired_set: &DesiredRecordsMessage) -> Vec<u8> {
    let mut out = Vec::new();
    write_member(&mut out, &desired_set.from);
    write_number(&mut out, desired_set.version);
    out.push(desired_set.is_complete.into());
    out.push(desired_set.missing.is_some().into());
    if let Some(missing) = &desired_set.missing {
        write_member(&mut out, missing);
    }

    write_count(&mut out, desired_set.offers.len());
    for (job, is_able) in &desired_set.offers {
        write_number(&mut out, *job);
        out.push((*is_able).into());
    }

    write_count(&mut out, desired_set.wanted.len());
    for (source, records) in desired_set.wanted.iter() {
        write_truncated(&mut out, &source.to_string());
        write_count(&mut out, records.len());
        for record in records.iter() {
            write_desired_record(&mut out, record);
        }
    }
    with_length(kind::DESIRED_SET, &out)
}

fn write_properties(out: &mut Vec<u8>, record: &DesiredRecord) {
    let properties = record.provider_specific.as_deref();
    write_count(out, properties.map_or(0, ProviderProperties::len));
    for (name, value) in properties.into_iter().flatten() {
        write_text(out, name);
        write_text(out, value);
    }
}

fn write_desired_record(out: &mut Vec<u8>, record: &DesiredRecord) {
    out.extend_from_slice(record.name.as_wire());
    write_count(out, record.data.len());
    for rdata in &record.data {
        out.push(type_of(rdata));
        rdata.write_to(out);
    }
    out.push(record.ttl.is_some().into());
    out.extend(record.ttl.into_iter().flat_map(u32::to_be_bytes));
    out.push(record.proxied.is_some().into());
    out.extend(record.proxied.map(u8::from));
    write_count(out, record.publishers.len());
    for publisher in &record.publishers {
        write_truncated(out, publisher);
    }
    out.push(match record.precedence {
        PublishPrecedence::Labelled => 0,
        PublishPrecedence::Explicit => 1,
        PublishPrecedence::Derived => 2,
    });
    write_properties(out, record);
    out.push(record.priority as u8);
}

/// Writes a string, truncated to the `MAX_ORIGIN` octets that receivers accept.
fn write_truncated(out: &mut Vec<u8>, text: &str) {
    write_text(out, text.split_at(text.floor_char_boundary(MAX_ORIGIN)).0);
}
