//! Parsing of responses from other servers, which are kept in wire form.

mod block;
mod compress;
mod expand;
mod fit;
pub(crate) mod layout;
mod reorder;
mod validate;

use smallvec::SmallVec;

pub use self::block::BlockSign;
use crate::qname::name_length;
use crate::query::{RawRecord, skip_name};
use crate::scan::{effective_ttl, soa_minimum};
use crate::{
    Class, Edns, ExtendedDnsError, Flags, HEADER_LEN, MAX_NAME, Name, OPTION_EDE,
    OPTION_TCP_KEEPALIVE, Qname, Rcode, Rtype,
};

/// A response from another server in wire form, with its records indexed and its OPT record
/// removed.
///
/// The message is never decoded and re-encoded, so unknown types, flags and the sender's name
/// compression pass through. The OPT record applies to one hop only, so it is parsed and removed
/// (RFC 6891 §6.2.1).
#[derive(Clone, Debug)]
pub struct Message {
    /// The message without its OPT.
    wire: Vec<u8>,
    /// The offset just past the question, or past the header if there is no question.
    question_end: usize,
    spans: RecordSpans,
    /// The response code, extended by the OPT.
    rcode: Rcode,
    /// Whether the response had an OPT record.
    edns: bool,
    /// The extended error of the OPT.
    ede: Option<ExtendedDnsError>,
    /// The idle timeout offered in the OPT record, in units of 100 ms.
    tcp_keepalive: Option<u16>,
    is_from_zone_upstream: bool,
    block_sign: Option<BlockSign>,
}

/// Section of a message that holds records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Section {
    /// Answer section.
    Answer,
    /// Authority section.
    Authority,
    /// Additional section.
    Additional,
}

/// One record of a [`Message`].
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    message: &'a [u8],
    start: usize,
    rdata_at: usize,
    end: usize,
    /// The section that contains the record.
    pub section: Section,
    /// The record type.
    pub rtype: Rtype,
    /// The record class.
    pub class: Class,
    /// TTL in seconds, as sent; 0 where the top bit is set (RFC 2181 §8).
    pub ttl: u32,
}

/// The record positions of a message. Most responses have so few records that no allocation is
/// needed.
type RecordSpans = SmallVec<RecordSpan, 2>;

/// The position of a record within a message.
#[derive(Clone, Copy, Debug)]
struct RecordSpan {
    /// The offset of the owner name.
    start: u16,
    /// The offset of the TTL field.
    ttl_at: u16,
    /// One past the last octet.
    end: u16,
    section: Section,
}

/// The error for octets that cannot be parsed as a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MessageError {
    /// Shorter than a header, or longer than 65,535 octets.
    #[error("impossible length")]
    Length,
    /// QR is not set.
    #[error("not a response")]
    NotResponse,
    /// More than one question, or one that cannot be read.
    #[error("malformed question")]
    Question,
    /// A record cannot be read.
    #[error("malformed record")]
    Record,
}

impl Message {
    /// Parses a response.
    ///
    /// Octets after the last record are dropped. If TC is set and the records are incomplete, all
    /// records are dropped and only the header and question are kept.
    ///
    /// # Errors
    ///
    /// See [`MessageError`].
    pub fn parse(mut wire: Vec<u8>) -> Result<Self, MessageError> {
        if wire.len() > usize::from(u16::MAX) {
            return Err(MessageError::Length);
        }
        let header = wire
            .first_chunk::<HEADER_LEN>()
            .ok_or(MessageError::Length)?;
        let [_, _, f0, f1, q0, q1, counts @ ..] = *header;
        let flags = Flags(u16::from_be_bytes([f0, f1]));
        if !flags.has(Flags::RESPONSE) {
            return Err(MessageError::NotResponse);
        }
        let question_end = question_end(&wire, u16::from_be_bytes([q0, q1]))?;
        let walk = match walk(&wire, question_end, counts) {
            Some(walk) => walk,
            None if flags.has(Flags::TRUNCATED) => ScannedRecords::default(),
            None => return Err(MessageError::Record),
        };
        let end = walk
            .spans
            .last()
            .map_or(question_end, |span| usize::from(span.end));
        wire.truncate(end);
        let mut message = Self {
            wire,
            question_end,
            rcode: Rcode(flags.rcode().0 | u16::from(walk.extended_rcode) << 4),
            spans: walk.spans,
            edns: walk.edns,
            ede: walk.ede,
            tcp_keepalive: walk.tcp_keepalive,
            is_from_zone_upstream: false,
            block_sign: None,
        };
        message.block_sign = message.find_block_sign();
        message.write_counts();
        Ok(message)
    }

    /// Returns the message ID.
    pub fn id(&self) -> u16 {
        let [i0, i1, ..] = *self.header();
        u16::from_be_bytes([i0, i1])
    }

    /// Returns the header flags.
    pub fn flags(&self) -> Flags {
        let [_, _, f0, f1, ..] = *self.header();
        Flags(u16::from_be_bytes([f0, f1]))
    }

    /// Returns the response code, including the upper bits from the OPT record.
    pub fn rcode(&self) -> Rcode {
        self.rcode
    }

    /// Returns whether the response had an OPT record.
    pub fn has_edns(&self) -> bool {
        self.edns
    }

    /// Returns the extended DNS error of the response, if any. Of several, it returns the first
    /// that reports a validation failure, or else the first.
    pub fn ede(&self) -> Option<ExtendedDnsError> {
        self.ede
    }

    /// Returns whether the response is a validator's verdict that the answer is bogus: SERVFAIL
    /// with an extended error that reports a validation failure.
    pub fn is_bogus(&self) -> bool {
        let is_validation_failure = ExtendedDnsError::is_validation_failure;
        self.rcode == Rcode::SERVFAIL && self.ede.is_some_and(is_validation_failure)
    }

    /// Returns the idle timeout that the sender offers for the connection, in units of 100 ms (RFC
    /// 7828 §3.1). The value is meaningless over UDP.
    pub fn tcp_keepalive(&self) -> Option<u16> {
        self.tcp_keepalive
    }

    /// Returns whether the sender is configured as the upstream of one zone, and not of all names.
    pub fn is_from_zone_upstream(&self) -> bool {
        self.is_from_zone_upstream
    }

    /// Sets the result of [`Self::is_from_zone_upstream`], which is `false` after parsing.
    pub fn set_from_zone_upstream(&mut self, is_from_zone_upstream: bool) {
        self.is_from_zone_upstream = is_from_zone_upstream;
    }

    /// Returns the name, type and class of the question, or `None` if there is no question.
    pub fn question(&self) -> Option<(Qname, Rtype, Class)> {
        let (name, qtype, qclass) = self.raw_question()?;
        Some((Qname::read(name)?, qtype, qclass))
    }

    /// Returns whether the message has this question, in any letter case.
    pub fn has_question(&self, name: &Name, qtype: Rtype, qclass: Class) -> bool {
        let Some((own_name, own_type, own_class)) = self.raw_question() else {
            return false;
        };
        own_type == qtype && own_class == qclass && own_name.eq_ignore_ascii_case(name.as_wire())
    }

    /// Iterates over the records in order, without the OPT record.
    pub fn records(&self) -> impl Iterator<Item = Record<'_>> {
        self.spans.iter().filter_map(|span| {
            let start = usize::from(span.start);
            let raw = RawRecord::read(&self.wire, start)?;
            Some(Record {
                message: &self.wire,
                start,
                rdata_at: usize::from(span.ttl_at) + 6,
                end: raw.end,
                section: span.section,
                rtype: raw.rtype,
                class: raw.class,
                // RFC 2181 §8: a TTL with the top bit set is zero.
                ttl: effective_ttl(raw.ttl),
            })
        })
    }

    /// Removes the authority and additional sections, keeping only the answer records.
    pub fn keep_answers(&mut self) {
        self.spans.retain(|span| span.section == Section::Answer);
        let last = self.spans.last();
        // Compression pointers only point backwards, so the remaining records stay valid.
        let end = last.map_or(self.question_end, |span| usize::from(span.end));
        self.wire.truncate(end);
        self.write_counts();
    }

    /// Applies `change` to every TTL.
    pub fn map_ttls(&mut self, change: impl Fn(u32) -> u32) {
        for span in &self.spans {
            change_ttl(&mut self.wire, span, &change);
        }
    }

    /// Limits every TTL in a section to `max_ttl`.
    pub fn cap_ttls(&mut self, section: Section, max_ttl: u32) {
        for span in self.spans.iter().filter(|span| span.section == section) {
            change_ttl(&mut self.wire, span, |ttl| ttl.min(max_ttl));
        }
    }

    /// Applies `change` to every TTL in `copy`, which must be a copy of this message's octets.
    pub(crate) fn change_ttls(&self, copy: &mut [u8], change: impl Fn(u32) -> u32) {
        for span in &self.spans {
            change_ttl(copy, span, &change);
        }
    }

    /// Returns the message in wire form, without the OPT record.
    pub fn wire(&self) -> &[u8] {
        &self.wire
    }

    /// Returns the offset of the first record.
    pub(crate) fn question_end(&self) -> usize {
        self.question_end
    }

    /// Returns the size in octets of each heap allocation, for memory accounting.
    pub fn heap_sizes(&self) -> [usize; 2] {
        let spans = self.spans.capacity() * size_of::<RecordSpan>();
        let spans = if self.spans.spilled() { spans } else { 0 };
        [self.wire.capacity(), spans]
    }

    /// Releases unused capacity. Call this before storing the message for a long time.
    pub fn shrink(&mut self) {
        self.wire.shrink_to_fit();
        self.spans.shrink_to_fit();
    }

    /// Returns the number of answer, authority and additional records.
    pub(crate) fn counts(&self) -> [u16; 3] {
        let [_, _, _, _, _, _, a0, a1, n0, n1, r0, r1] = *self.header();
        [[a0, a1], [n0, n1], [r0, r1]].map(u16::from_be_bytes)
    }

    /// Returns the question, with its name in wire form and in the sender's letter case.
    fn raw_question(&self) -> Option<(&[u8], Rtype, Class)> {
        let octets = self.wire.get(HEADER_LEN..self.question_end)?;
        let (name, &[t0, t1, c0, c1]) = octets.split_last_chunk()?;
        let qtype = Rtype(u16::from_be_bytes([t0, t1]));
        let qclass = Class(u16::from_be_bytes([c0, c1]));
        Some((name, qtype, qclass))
    }

    fn header(&self) -> &[u8; HEADER_LEN] {
        self.wire.first_chunk().expect("a message has a header")
    }

    /// Updates the header's record counts to match the remaining records.
    fn write_counts(&mut self) {
        let mut counts = [0u16; 3];
        for span in &self.spans {
            counts[span.section as usize] += 1;
        }
        for (index, count) in counts.into_iter().enumerate() {
            let at = HEADER_LEN - 6 + 2 * index;
            if let Some(octets) = self.wire.get_mut(at..at + 2) {
                octets.copy_from_slice(&count.to_be_bytes());
            }
        }
    }
}

impl<'a> Record<'a> {
    /// Returns the owner name, or `None` if its compression pointers loop or it is too long.
    pub fn owner(&self) -> Option<Name> {
        read_name(self.message, self.start)
    }

    /// Returns whether `name` is the owner, without an allocation.
    pub fn is_owned_by(&self, name: &Name) -> bool {
        let mut buffer = [0; MAX_NAME];
        expand_name_into(self.message, self.start, &mut buffer)
            .is_some_and(|owner| owner.eq_ignore_ascii_case(name.as_wire()))
    }

    /// Returns the RDATA as received. Names in it may be compressed.
    pub fn rdata(&self) -> &'a [u8] {
        self.message
            .get(self.rdata_at..self.end)
            .unwrap_or_default()
    }

    /// Returns the name at the start of the RDATA, such as the target of a CNAME, NS or PTR.
    /// Returns `None` if the name does not end within the RDATA (RFC 9267 §5).
    pub fn rdata_name(&self) -> Option<Name> {
        Name::from_wire(self.rdata_name_into(&mut [0; MAX_NAME])?).ok()
    }

    /// Writes [`Self::rdata_name`] to `buffer` in lower-case wire form, without an allocation.
    pub fn rdata_name_into<'b>(&self, buffer: &'b mut [u8; MAX_NAME]) -> Option<&'b [u8]> {
        skip_name(self.message, self.rdata_at).filter(|&end| end <= self.end)?;
        let name = expand_name_into(self.message, self.rdata_at, buffer)?;
        name.make_ascii_lowercase();
        Some(name)
    }

    /// Returns the MINIMUM field of a SOA record, which is the negative caching TTL (RFC 2308 §4).
    /// Returns `None` for other types.
    pub fn soa_minimum(&self) -> Option<u32> {
        soa_minimum(self.rtype, self.rdata())
    }
}

/// The record positions and EDNS data collected in one pass over a message.
#[derive(Default)]
struct ScannedRecords {
    /// The positions of the records before the OPT record, or of all records if there is no OPT.
    spans: RecordSpans,
    /// Upper bits of the response code.
    extended_rcode: u8,
    edns: bool,
    ede: Option<ExtendedDnsError>,
    /// The idle timeout of the connection, in units of 100 ms.
    tcp_keepalive: Option<u16>,
}

/// Applies `change` to the TTL of one record.
fn change_ttl(wire: &mut [u8], span: &RecordSpan, change: impl Fn(u32) -> u32) {
    let octets = wire.get_mut(usize::from(span.ttl_at)..);
    if let Some(octets) = octets.and_then(|tail| tail.first_chunk_mut::<4>()) {
        let ttl = effective_ttl(u32::from_be_bytes(*octets));
        *octets = change(ttl).to_be_bytes();
    }
}

/// Returns the offset just past a question section with `count` questions. More than one is an
/// error.
fn question_end(wire: &[u8], count: u16) -> Result<usize, MessageError> {
    match count {
        0 => Ok(HEADER_LEN),
        1 => {
            let body = wire.get(HEADER_LEN..).ok_or(MessageError::Question)?;
            let length = name_length(body).ok_or(MessageError::Question)?;
            let end = HEADER_LEN + length + 4;
            if end > wire.len() {
                Err(MessageError::Question)
            } else {
                Ok(end)
            }
        }
        _ => Err(MessageError::Question),
    }
}

/// Locates the records. Returns `None` if one is malformed.
///
/// The OPT record is removed by ending the message before it. Records after the OPT are dropped
/// too: they are optional additional data or a hop-by-hop signature (TSIG, SIG(0)). RFC 6891 §6.1.1
/// allows one OPT record, in the additional section, owned by the root.
fn walk(wire: &[u8], start: usize, counts: [u8; 6]) -> Option<ScannedRecords> {
    let [a0, a1, n0, n1, r0, r1] = counts;
    let mut walk = ScannedRecords::default();
    let mut at = start;
    for (section, count) in [
        (Section::Answer, u16::from_be_bytes([a0, a1])),
        (Section::Authority, u16::from_be_bytes([n0, n1])),
        (Section::Additional, u16::from_be_bytes([r0, r1])),
    ] {
        // The additional count includes the OPT record, which needs no span.
        if section != Section::Additional {
            walk.spans
                .reserve(usize::from(count).min(MAX_RESERVED_SPANS));
        }
        for remaining in (1..=count).rev() {
            // Some firewalls remove the OPT record, but leave it in the count.
            if at == wire.len() && remaining == 1 && section == Section::Additional && !walk.edns {
                break;
            }
            let record = RawRecord::read(wire, at)?;
            if !validate::has_valid_names(wire, &walk.spans, at, &record) {
                return None;
            }
            if record.rtype == Rtype::OPT {
                if walk.edns || !record.root_owner || section != Section::Additional {
                    return None;
                }
                walk.edns = true;
                // The extended RCODE applies even if the options are malformed.
                walk.extended_rcode = record.ttl.to_be_bytes()[0];
                let (ede, tcp_keepalive) = read_options(&record);
                walk.ede = ede;
                walk.tcp_keepalive = tcp_keepalive;
            } else if !walk.edns {
                walk.spans.push(RecordSpan {
                    start: u16::try_from(at).ok()?,
                    ttl_at: u16::try_from(record.ttl_at).ok()?,
                    end: u16::try_from(record.end).ok()?,
                    section,
                });
            }
            at = record.end;
        }
    }
    Some(walk)
}

/// Returns the extended error and the TCP keepalive timeout of an OPT record.
fn read_options(opt: &RawRecord<'_>) -> (Option<ExtendedDnsError>, Option<u16>) {
    let Some(edns) = Edns::read(opt.class.0, opt.ttl, opt.rdata) else {
        return (None, None);
    };
    let options = edns.options;
    let number = |octets: &[u8; 2]| u16::from_be_bytes(*octets);
    // RFC 8914 §2: a response may have several extended errors.
    let ede = options
        .iter()
        .filter(|(code, _)| *code == OPTION_EDE)
        .filter_map(|(_, data)| Some(ExtendedDnsError(number(data.first_chunk()?))))
        .min_by_key(|error| !error.is_validation_failure());
    // RFC 7828 §3.1: in a response the option holds two octets.
    let idle = options
        .find(OPTION_TCP_KEEPALIVE)
        .and_then(|data| <&[u8; 2]>::try_from(data).ok())
        .map(number);
    (ede, idle)
}

/// Reads a name that may be compressed.
pub(crate) fn read_name(message: &[u8], at: usize) -> Option<Name> {
    Name::from_wire(expand_name_into(message, at, &mut [0; MAX_NAME])?).ok()
}

/// Returns a name without its compression.
pub(crate) fn expand_name(message: &[u8], at: usize) -> Option<Vec<u8>> {
    expand_name_into(message, at, &mut [0; MAX_NAME]).map(Vec::from)
}

/// Decompresses a name. Each pointer must point before the labels that it terminates, which rules
/// out loops. At most [`MAX_POINTERS`] are followed, enough for a name of 127 labels (RFC 9267 §2).
fn expand_name_into<'b>(message: &[u8], at: usize, buffer: &'b mut [u8]) -> Option<&'b mut [u8]> {
    let mut start = at;
    let mut length = 0;
    for _ in 0..=MAX_POINTERS {
        // The labels up to the root or a pointer are copied together.
        let mut end = start;
        while let label @ 1..=63 = *message.get(end)? {
            end += 1 + usize::from(label);
        }
        if end > start {
            let labels = message.get(start..end)?;
            buffer
                .get_mut(length..length + labels.len())?
                .copy_from_slice(labels);
            length += labels.len();
        }

        match *message.get(end..)? {
            [0, ..] => {
                *buffer.get_mut(length)? = 0;
                return buffer.get_mut(..=length);
            }
            [high @ 0xc0..=0xff, low, ..] => {
                let target = usize::from(u16::from_be_bytes([high & 0x3f, low]));
                if !(HEADER_LEN..start).contains(&target) {
                    return None;
                }
                start = target;
            }
            _ => return None,
        }
    }
    None
}

/// Maximum number of compression pointers followed for one name.
const MAX_POINTERS: usize = 127;

/// Maximum number of record positions to preallocate from the untrusted record counts in a header.
const MAX_RESERVED_SPANS: usize = 16;

#[cfg(test)]
mod tests;
