//! An independent DNS response parser, which shares no code with either server being compared.

use std::fmt;
use std::fmt::Write as _;

use anyhow::{Context as _, ensure};

/// The names and masks of the header flags.
const FLAGS: [(&str, u16); 8] = [
    ("QR", 0x8000),
    ("AA", 0x0400),
    ("TC", 0x0200),
    ("RD", 0x0100),
    ("RA", 0x0080),
    ("Z", 0x0040),
    ("AD", 0x0020),
    ("CD", 0x0010),
];

pub(super) const TRUNCATED: u16 = 0x0200;

const CNAME: u16 = 5;

const DNAME: u16 = 39;

const OPT: u16 = 41;

/// The EDNS option code of an extended error.
const OPTION_EDE: u16 = 15;

/// A DNS response in a normalized form for comparison.
#[derive(Clone, Debug)]
pub(super) struct ParsedResponse {
    /// The second 16-bit word of the header: flags, opcode and response code.
    pub(super) flags: u16,
    /// The message length in bytes.
    pub(super) length: usize,
    /// The question section in wire format.
    pub(super) question: Vec<u8>,
    /// The sorted records of the answer, authority and additional sections, without the OPT record.
    pub(super) sections: [Vec<ParsedRecord>; 3],
    pub(super) opt: Option<ParsedOpt>,
}

/// A resource record whose names are lowercased and decompressed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ParsedRecord {
    rtype: u16,
    class: u16,
    /// The owner name in wire format.
    owner: Vec<u8>,
    /// The record data in wire format.
    data: Vec<u8>,
    ttl: u32,
}

/// A record without its TTL: type, class, owner and data.
pub(super) type RecordContent<'a> = (u16, u16, &'a [u8], &'a [u8]);

/// The comparable parts of an OPT record. The payload size is excluded, because each server sets
/// its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ParsedOpt {
    /// The TTL field: extended response code, version and flags.
    ttl: u32,
    /// The codes of the extended errors.
    pub(super) errors: Vec<u16>,
}

impl ParsedResponse {
    pub(super) fn parse(message: &[u8]) -> anyhow::Result<Self> {
        let mut reader = WireCursor { message, at: 2 };
        let flags = reader.word()?;
        let questions = reader.word()?;
        let answers = reader.word()?;
        let authorities = reader.word()?;
        let additionals = reader.word()?;
        for _ in 0..questions {
            reader.name()?;
            reader.octets(4)?;
        }
        let question = message.get(12..reader.at).unwrap_or_default().to_vec();
        let mut opt = None;
        let mut sections = [const { Vec::new() }; 3];
        for (section, count) in sections.iter_mut().zip([answers, authorities, additionals]) {
            for _ in 0..count {
                let (line, payload) = reader.record()?;
                if payload {
                    opt = Some(ParsedOpt::parse(&line)?);
                } else {
                    section.push(line);
                }
            }
            section.sort();
        }
        ensure!(reader.at == message.len(), "octets after the last record");
        Ok(Self {
            flags,
            length: message.len(),
            question,
            sections,
            opt,
        })
    }

    pub(super) fn is_truncated(&self) -> bool {
        self.flags & TRUNCATED != 0
    }

    /// Returns whether the answer contains a CNAME synthesized from a DNAME with a TTL of 0, which
    /// depends on timing.
    pub(super) fn has_synthesized_cname(&self) -> bool {
        let [answers, ..] = &self.sections;
        let has = |rtype, is_old: fn(u32) -> bool| {
            answers
                .iter()
                .any(|line| line.rtype == rtype && is_old(line.ttl))
        };
        has(DNAME, |_| true) && has(CNAME, |ttl| ttl == 0)
    }

    /// Returns the TTLs of all records, in sorted record order.
    pub(super) fn ttls(&self) -> Vec<u64> {
        self.sections
            .iter()
            .flatten()
            .map(|line| u64::from(line.ttl))
            .collect()
    }
}

impl fmt::Display for ParsedResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", flags(self.flags))?;
        if let Some(opt) = &self.opt {
            write!(f, " OPT={:x}", opt.ttl)?;
            for error in &opt.errors {
                write!(f, " EDE={error}")?;
            }
        }
        for (name, section) in ["answer", "authority", "additional"]
            .iter()
            .zip(&self.sections)
        {
            if !section.is_empty() {
                write!(f, "; {name}:")?;
            }
            for line in section {
                write!(f, " [{line}]")?;
            }
        }
        Ok(())
    }
}

impl ParsedRecord {
    pub(super) fn content(&self) -> RecordContent<'_> {
        (self.rtype, self.class, &self.owner, &self.data)
    }
}

impl fmt::Display for ParsedRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let owner = name_text(&self.owner);
        write!(f, "{owner} {} TYPE{} ", self.ttl, self.rtype)?;
        for octet in self.data.iter().take(MAX_DISPLAYED_BYTES) {
            write!(f, "{octet:02x}")?;
        }
        if self.data.len() > MAX_DISPLAYED_BYTES {
            write!(f, "...({})", self.data.len())?;
        }
        Ok(())
    }
}

impl ParsedOpt {
    fn parse(line: &ParsedRecord) -> anyhow::Result<Self> {
        let mut reader = WireCursor {
            message: &line.data,
            at: 0,
        };
        let mut errors = Vec::new();
        while reader.at < line.data.len() {
            let code = reader.word()?;
            let length = reader.word()?;
            let data = reader.octets(usize::from(length))?;
            if code == OPTION_EDE {
                let info = data.first_chunk::<2>().context("a short extended error")?;
                errors.push(u16::from_be_bytes(*info));
            }
        }
        Ok(Self {
            ttl: line.ttl,
            errors,
        })
    }
}

/// A cursor over a DNS message in wire format.
struct WireCursor<'a> {
    message: &'a [u8],
    /// The offset of the next byte.
    at: usize,
}

impl<'a> WireCursor<'a> {
    fn octets(&mut self, length: usize) -> anyhow::Result<&'a [u8]> {
        let octets = self.message.get(self.at..self.at + length);
        self.at += length;
        octets.context("the message breaks off")
    }

    fn word(&mut self) -> anyhow::Result<u16> {
        let octets = self.octets(2)?.first_chunk().context("two octets")?;
        Ok(u16::from_be_bytes(*octets))
    }

    /// Reads a name, lowercased and decompressed.
    fn name(&mut self) -> anyhow::Result<Vec<u8>> {
        let mut name = Vec::new();
        let mut back = None;
        loop {
            ensure!(name.len() < 256, "a name without end");
            let length = self.octets(1)?[0];
            match length {
                0 => break,
                1..=63 => {
                    name.push(length);
                    let label = self.octets(usize::from(length))?;
                    name.extend(label.to_ascii_lowercase());
                }
                _ => {
                    ensure!(length >= 0xc0, "no label");
                    let low = self.octets(1)?[0];
                    back.get_or_insert(self.at);
                    self.at = usize::from(u16::from_be_bytes([length & 0x3f, low]));
                    // Allow only pointers to earlier data, to guard against loops.
                    ensure!(self.at < self.message.len(), "a pointer to nowhere");
                    ensure!(back.is_some_and(|back| self.at < back), "a pointer ahead");
                }
            }
        }
        name.push(0);
        self.at = back.unwrap_or(self.at);
        Ok(name)
    }

    /// Reads a record, and returns whether it is the OPT record.
    fn record(&mut self) -> anyhow::Result<(ParsedRecord, bool)> {
        let owner = self.name()?;
        let rtype = self.word()?;
        let class = self.word()?;
        let high = self.word()?;
        let low = self.word()?;
        let end = usize::from(self.word()?) + self.at;
        let mut data = Vec::new();
        let (before, names) = names_in(rtype);
        if end > self.at {
            data.extend_from_slice(self.octets(before)?);
            for _ in 0..names {
                data.extend(self.name()?);
            }
        }
        ensure!(self.at <= end, "a name beyond its record");
        data.extend_from_slice(self.octets(end - self.at)?);
        let ttl = u32::from(high) << 16 | u32::from(low);
        let line = ParsedRecord {
            rtype,
            class,
            owner,
            data,
            ttl,
        };
        Ok((line, rtype == OPT))
    }
}

/// Returns the number of bytes before the names in a type's RDATA, and the number of names. Only
/// names that may be, or once could be, compressed are counted (RFC 3597 §4).
fn names_in(rtype: u16) -> (usize, usize) {
    match rtype {
        // NS, MD, MF, CNAME, MB, MG, MR, PTR, DNAME.
        2 | 3 | 4 | 5 | 7 | 8 | 9 | 12 | 39 => (0, 1),
        // SOA, MINFO, RP.
        6 | 14 | 17 => (0, 2),
        // MX, AFSDB, RT, KX.
        15 | 18 | 21 | 36 => (2, 1),
        // SRV.
        33 => (6, 1),
        _ => (0, 0),
    }
}

fn name_text(name: &[u8]) -> String {
    let mut text = String::new();
    let mut rest = name;
    while let Some((&length, tail)) = rest.split_first().filter(|(length, _)| **length > 0) {
        let (label, tail) = tail.split_at(usize::from(length).min(tail.len()));
        // Writing to a string does not fail.
        let _ = write!(text, "{}.", label.escape_ascii());
        rest = tail;
    }
    if text.is_empty() {
        ".".to_owned()
    } else {
        text
    }
}

/// Formats the opcode, response code and flags.
fn flags(word: u16) -> String {
    let names: Vec<&str> = FLAGS
        .iter()
        .filter(|(_, bit)| word & bit != 0)
        .map(|(name, _)| *name)
        .collect();
    format!(
        "opcode {} code {} {}",
        word >> 11 & 15,
        word & 15,
        names.join(" ")
    )
}

/// The maximum number of RDATA bytes that are displayed.
const MAX_DISPLAYED_BYTES: usize = 24;
