//! Master files (RFC 1035 §5), with what BIND adds to them: `$TTL`, `$GENERATE`,
//! units in times.
//!
//! A file is taken whole or not at all. What it includes is handed in by whoever
//! calls; nothing here reads a disk.

mod cursor;
mod data;
mod entry;
mod error;
mod generate;
mod mnemonic;
mod name;
mod rare;
mod service;
pub(crate) mod single;
mod soa;
mod special;
pub(crate) mod time;

use std::sync::Arc;

use portolan_proto::Class;
use portolan_proto::Name;
use portolan_proto::ReplyRecord;
use portolan_proto::Rtype;

use entry::EntryLexer;
use entry::MasterEntry;
use entry::Token;
pub use error::ParseError;
pub use error::ParseErrorKind;
pub(crate) use error::TextPosition;
pub use error::WarningKind;
pub use error::ZoneWarning;
use mnemonic::class_of;

use crate::digest;
use crate::fields;

/// A file as it is on disk.
#[derive(Clone, Debug)]
pub struct InputFile {
    /// Its path, for messages and for what it includes.
    pub name: Arc<str>,
    /// Its octets, in any encoding that editors write.
    pub octets: Vec<u8>,
}

/// Gives the file that another one includes: the name of that one, and the path that
/// stands there.
pub type IncludeLoader<'i> = dyn FnMut(&str, &str) -> Result<InputFile, String> + 'i;

/// One record of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ParsedRecord {
    /// Owner.
    pub(crate) owner: Name,
    /// Type.
    pub(crate) rtype: Rtype,
    /// TTL in seconds.
    pub(crate) ttl: u32,
    /// Data in wire form.
    pub(crate) rdata: Box<[u8]>,
    /// Index of the file, and the line.
    pub(crate) position: (u16, u32),
}

/// What the files of a zone say.
#[derive(Debug, Default)]
pub(crate) struct ParsedZone {
    /// The records, in order.
    pub(crate) records: Vec<ParsedRecord>,
    /// The files, that of the zone first.
    pub(crate) files: Vec<Arc<str>>,
    /// What is left out or changed; the first [`MAX_WARNINGS`].
    pub(crate) warnings: Vec<ZoneWarning>,
    /// The place of the first SOA record that was moved to the apex.
    moved_soa: Option<(u16, u32)>,
    /// The owner and the place of the first SOA record that belongs to another name.
    foreign_soa: Option<(Name, (u16, u32))>,
}

/// Reads the files of one zone.
struct MasterFileParser<'r, 'i> {
    /// Apex of the zone.
    apex: &'r Name,
    /// Gives files to include.
    include: &'r mut IncludeLoader<'i>,
    /// Octets read so far.
    octets: usize,
    /// TTL of records without one, from `$TTL`.
    default_ttl: Option<u32>,
    /// TTL that was written last.
    last_ttl: Option<u32>,
    /// Records read so far, those outside of the zone included.
    count: usize,
    /// How many records at the beginning wait for the SOA to have a TTL.
    without_ttl: usize,
    /// Result so far.
    parsed: ParsedZone,
}

/// What holds within one file.
#[derive(Clone, Debug)]
struct FileScope {
    /// What follows names without a final dot, in wire form.
    origin: Vec<u8>,
    /// Owner of the record before.
    owner: Option<Name>,
    /// Index of the file.
    file: u16,
    /// How many files include it.
    depth: usize,
}

/// What is wrong, and where.
type PositionedError = (TextPosition, ParseErrorKind);

/// Reads the files of the zone `apex`.
pub(crate) fn read(
    apex: &Name,
    source: InputFile,
    include: &mut IncludeLoader<'_>,
) -> Result<ParsedZone, ParseError> {
    let mut reader = MasterFileParser {
        apex,
        include,
        octets: 0,
        default_ttl: None,
        last_ttl: None,
        count: 0,
        without_ttl: 0,
        parsed: ParsedZone::default(),
    };
    let scope = FileScope {
        origin: apex.as_wire().to_vec(),
        owner: None,
        file: 0,
        depth: 0,
    };
    reader.parse_file(source, scope)?;
    reader.parsed.prefer_proper_soa(apex);
    Ok(reader.parsed)
}

/// Takes records that come in wire form.
pub(crate) fn from_wire_records(
    apex: &Name,
    records: impl Iterator<Item = ReplyRecord>,
) -> Result<ParsedZone, ParseError> {
    let mut parsed = ParsedZone::default();
    for record in records {
        let ReplyRecord {
            owner,
            rtype,
            ttl,
            rdata,
            ..
        } = record;
        let kind = if is_meta(rtype) {
            ParseErrorKind::MetaType(rtype)
        } else if parsed.records.len() >= MAX_RECORDS {
            ParseErrorKind::TooManyRecords(MAX_RECORDS)
        } else if !is_well_formed(rtype, &rdata) {
            ParseErrorKind::InvalidRdata(rtype)
        } else {
            let record = ParsedRecord {
                owner,
                rtype,
                // RFC 2181 §8: a TTL with the top bit set is zero.
                ttl: if ttl > 0x7fff_ffff { 0 } else { ttl },
                rdata: rdata.into(),
                position: NO_POSITION,
            };
            parsed.add(apex, record);
            continue;
        };
        return Err(ParseError {
            file: owner.to_string().into(),
            position: None,
            kind,
        });
    }
    Ok(parsed)
}

/// Whether octets can be a record of a type.
pub(crate) fn is_valid_record(rtype: Rtype, rdata: &[u8]) -> bool {
    let is_left_out = digest::breaks_transfers(rtype) && digest::check(rtype, rdata).is_err();
    !is_meta(rtype) && is_well_formed(rtype, rdata) && !is_left_out
}

fn is_well_formed(rtype: Rtype, rdata: &[u8]) -> bool {
    rdata.len() <= usize::from(u16::MAX) && fields::matches_layout(rtype, rdata)
}

// === impl Records ===

impl ParsedZone {
    /// Adds a record to the zone `apex`, or warns that it is left out.
    fn add(&mut self, apex: &Name, record: ParsedRecord) {
        let position = record.position;
        let kind = if !record.owner.is_within(apex) {
            WarningKind::OutOfZone(record.owner, apex.clone())
        } else if let Err(length) = digest::check(record.rtype, &record.rdata) {
            let (owner, rtype) = (record.owner.clone(), record.rtype);
            if digest::breaks_transfers(rtype) {
                WarningKind::DigestLength(owner, rtype, length.found, length.expected)
            } else {
                self.records.push(record);
                WarningKind::UnusableDigest(owner, rtype, length.found, length.expected)
            }
        } else {
            return self.records.push(record);
        };
        self.warn(Some(position), kind);
    }

    /// Notes what looks like a mistake.
    pub(crate) fn warn(&mut self, position: Option<(u16, u32)>, kind: WarningKind) {
        if self.warnings.len() < MAX_WARNINGS {
            let position = position.and_then(|(file, line)| {
                let file = self.files.get(usize::from(file))?;
                Some((Arc::clone(file), line))
            });
            self.warnings.push(ZoneWarning { position, kind });
        }
    }
}

// === impl Reader ===

impl MasterFileParser<'_, '_> {
    /// Reads a file and what it includes.
    fn parse_file(&mut self, source: InputFile, mut scope: FileScope) -> Result<(), ParseError> {
        let InputFile { name, octets } = source;
        self.octets = self.octets.saturating_add(octets.len());
        self.parsed.files.push(Arc::clone(&name));
        if self.octets > MAX_OCTETS {
            return Err(ParseError {
                file: name,
                position: None,
                kind: ParseErrorKind::TooLarge(MAX_OCTETS),
            });
        }
        let text = portolan_text::decode(octets);
        let to_error = |(position, kind): PositionedError| ParseError {
            file: Arc::clone(&name),
            position: Some((position.line, column(&text, position.at))),
            kind,
        };
        let mut entries = EntryLexer::new(&text);
        let mut entry = MasterEntry::default();
        while entries.next(&mut entry).map_err(to_error)? {
            match self.load_include(&entry, &scope).map_err(to_error)? {
                Some((source, inner)) => self.parse_file(source, inner)?,
                None => self.parse_entry(&entry, &mut scope).map_err(to_error)?,
            }
        }
        Ok(())
    }

    /// The file that an entry includes, and what holds in it.
    fn load_include(
        &mut self,
        entry: &MasterEntry<'_>,
        scope: &FileScope,
    ) -> Result<Option<(InputFile, FileScope)>, PositionedError> {
        let [directive, rest @ ..] = &*entry.tokens else {
            return Ok(None);
        };
        if !directive.is("$INCLUDE") {
            return Ok(None);
        }
        let here = |kind| (directive.position, kind);
        let (path, origin) = match rest {
            [path] => (path, None),
            [path, origin] => (path, Some(origin)),
            [] => return Err(here(ParseErrorKind::Missing("the path of a file"))),
            [_, _, more, ..] => {
                return Err((more.position, ParseErrorKind::TrailingToken(more.excerpt())));
            }
        };
        if scope.depth >= MAX_DEPTH {
            return Err(here(ParseErrorKind::TooDeep));
        }
        if self.parsed.files.len() >= MAX_FILES {
            return Err(here(ParseErrorKind::TooManyFiles));
        }
        let mut inner = scope.clone();
        if let Some(origin) = origin {
            inner.origin = absolute(origin, scope)?;
        }
        inner.depth += 1;
        inner.file = u16::try_from(self.parsed.files.len()).unwrap_or(u16::MAX);
        let from = self.parsed.files.get(usize::from(scope.file));
        let source = (self.include)(from.map_or("", |name| &**name), path.ascii());
        let source = source.map_err(|why| (path.position, ParseErrorKind::NoFile(why)))?;
        Ok(Some((source, inner)))
    }

    /// Reads an entry that is in one piece.
    fn parse_entry(
        &mut self,
        entry: &MasterEntry<'_>,
        scope: &mut FileScope,
    ) -> Result<(), PositionedError> {
        let Some((first, rest)) = entry.tokens.split_first() else {
            return Ok(());
        };
        let is_directive = !first.is_quoted && first.text.starts_with(b"$");
        if !is_directive {
            return self.parse_record(entry, scope);
        }
        let argument = || {
            rest.first()
                .ok_or((first.position, ParseErrorKind::Missing("a value")))
        };
        if first.is("$ORIGIN") {
            scope.origin = absolute(argument()?, scope)?;
        } else if first.is("$TTL") {
            self.default_ttl = Some(self.parse_ttl(argument()?, scope)?);
        } else if first.is("$GENERATE") {
            return self.generate(first.position, rest, scope);
        } else if !first.is("$DATE") {
            // BIND writes `$DATE` into what it dumps.
            return Err((
                first.position,
                ParseErrorKind::UnknownDirective(first.excerpt()),
            ));
        }
        match rest.get(1) {
            Some(more) => Err((more.position, ParseErrorKind::TrailingToken(more.excerpt()))),
            None => Ok(()),
        }
    }

    /// Reads a record.
    fn parse_record(
        &mut self,
        entry: &MasterEntry<'_>,
        scope: &mut FileScope,
    ) -> Result<(), PositionedError> {
        let mut tokens = &*entry.tokens;
        let start = tokens
            .first()
            .map_or(TextPosition { line: 0, at: 0 }, |t| t.position);
        let position = (scope.file, start.line);
        let mut written_owner = None;
        if !entry.is_indented
            && let Some((owner, rest)) = tokens.split_first()
        {
            let wire = absolute(owner, scope)?;
            let name = Name::from_wire(&wire);
            scope.owner =
                Some(name.map_err(|_| (start, ParseErrorKind::BadName("it is too long")))?);
            (written_owner, tokens) = (Some(owner), rest);
        }
        let mut owner = scope
            .owner
            .clone()
            .ok_or((start, ParseErrorKind::NoOwner))?;
        self.count += 1;
        if self.count > MAX_RECORDS {
            return Err((start, ParseErrorKind::TooManyRecords(MAX_RECORDS)));
        }
        let (ttl, token, rest) = self.parse_header(start, tokens, scope)?;
        let rtype = mnemonic::rtype_of(token.ascii());
        let rtype =
            rtype.ok_or_else(|| (token.position, ParseErrorKind::UnknownType(token.excerpt())))?;
        if is_meta(rtype) {
            return Err((token.position, ParseErrorKind::MetaType(rtype)));
        }
        let mut origin = &*scope.origin;
        match written_owner {
            Some(written) if rtype == Rtype::SOA && soa::means_apex(written, &owner, self.apex) => {
                self.parsed
                    .warn(Some(position), WarningKind::MovedSoa(self.apex.clone()));
                self.parsed.moved_soa.get_or_insert(position);
                owner = self.apex.clone();
                scope.owner = Some(owner.clone());
                // Names of several labels in the data lack their final dot as well.
                if rest.iter().take(2).all(|name| name.text.contains(&b'.')) {
                    origin = name::ROOT;
                }
            }
            Some(written) => self.warn_missing_final_dot(written, owner.as_wire(), scope),
            None => {}
        }
        if rtype == Rtype::SOA && owner != *self.apex {
            self.parsed
                .foreign_soa
                .get_or_insert_with(|| (owner.clone(), position));
        }
        if entry.has_doubled_quotes {
            self.parsed.warn(Some(position), WarningKind::DoubledQuotes);
        }
        let rdata = cursor::RdataParser::read(rtype, rest, origin, token.position)?;
        if let (Rtype::CNAME | Rtype::NS | Rtype::MX | Rtype::SRV, Some(target)) =
            (rtype, rest.last())
        {
            self.warn_missing_final_dot(target, &rdata, scope);
        }
        let ttl = self.effective_ttl(ttl, rtype, &rdata);
        let record = ParsedRecord {
            owner,
            rtype,
            ttl,
            rdata: rdata.into(),
            position,
        };
        self.parsed.add(self.apex, record);
        Ok(())
    }

    /// Reads what stands before the data: TTL and class in any order, and the type.
    fn parse_header<'e, 't>(
        &mut self,
        start: TextPosition,
        mut tokens: &'e [Token<'t>],
        scope: &FileScope,
    ) -> Result<(Option<u32>, &'e Token<'t>, &'e [Token<'t>]), PositionedError> {
        let (mut ttl, mut class) = (None, None);
        loop {
            let (token, rest) = tokens
                .split_first()
                .ok_or((start, ParseErrorKind::NoType))?;
            tokens = rest;
            if ttl.is_none() && time::seconds(token.ascii()).is_some() {
                ttl = Some(self.parse_ttl(token, scope)?);
            } else if class.is_none()
                && let Some(found) = class_of(token.ascii())
            {
                if found != Class::IN {
                    return Err((token.position, ParseErrorKind::UnsupportedClass));
                }
                class = Some(found);
            } else {
                return Ok((ttl, token, rest));
            }
        }
    }

    /// Warns of a name that seems to lack its final dot. `wire` ends with that name.
    fn warn_missing_final_dot(&mut self, token: &Token<'_>, wire: &[u8], scope: &FileScope) {
        let apex = self.apex.as_wire();
        let labels = apex.strip_suffix(&[0]).unwrap_or(apex);
        let is_doubled = wire
            .strip_suffix(apex)
            .is_some_and(|it| it.ends_with(labels));
        // A single label may well be that of the zone, as in `home.home`.
        let has_labels = |text: &str| text.contains('.') && !text.ends_with('.');
        if is_doubled && !self.apex.is_root() && has_labels(token.ascii()) {
            let kind = WarningKind::DoubledOrigin(self.apex.clone());
            self.parsed
                .warn(Some((scope.file, token.position.line)), kind);
        }
    }

    /// Reads a TTL.
    fn parse_ttl(&mut self, token: &Token<'_>, scope: &FileScope) -> Result<u32, PositionedError> {
        let to_error = || ParseErrorKind::Expected("a TTL such as 300 or 1h", token.excerpt());
        let ttl = time::seconds(token.ascii()).ok_or_else(|| (token.position, to_error()))?;
        // RFC 2181 §8: a TTL has 31 bits.
        if ttl > 0x7fff_ffff {
            self.parsed.warn(
                Some((scope.file, token.position.line)),
                WarningKind::LongTtl,
            );
            return Ok(0);
        }
        Ok(ttl)
    }

    /// The TTL of a record: its own, that of `$TTL`, the last one that was written
    /// (RFC 1035 §5.1), or, where there is none at all, MINIMUM of the SOA.
    fn effective_ttl(&mut self, ttl: Option<u32>, rtype: Rtype, rdata: &[u8]) -> u32 {
        self.last_ttl = ttl.or(self.last_ttl);
        let known = ttl.or(self.default_ttl).or(self.last_ttl);
        let minimum = rdata.last_chunk().filter(|_| rtype == Rtype::SOA);
        let minimum = minimum.map(|octets| u32::from_be_bytes(*octets).min(0x7fff_ffff));
        if let Some(minimum) = minimum {
            for record in self.parsed.records.iter_mut().take(self.without_ttl) {
                record.ttl = minimum;
            }
            self.without_ttl = 0;
        }
        if known.is_none() {
            self.default_ttl = minimum;
            self.without_ttl = match minimum {
                Some(_) => 0,
                None => self.parsed.records.len() + 1,
            };
        }
        known.or(minimum).unwrap_or(0)
    }

    /// Makes records that differ by a number.
    fn generate(
        &mut self,
        at: TextPosition,
        tokens: &[Token<'_>],
        scope: &mut FileScope,
    ) -> Result<(), PositionedError> {
        let [range, owner, rest @ ..] = tokens else {
            return Err((
                at,
                ParseErrorKind::Missing("a range, a name, a type and data"),
            ));
        };
        let range = generate::GenerateRange::read(range).map_err(|kind| (range.position, kind))?;
        if range.count() > MAX_RECORDS - self.count {
            return Err((at, ParseErrorKind::TooManyRecords(MAX_RECORDS)));
        }
        let is_head =
            |t: &&Token<'_>| time::seconds(t.ascii()).is_some() || class_of(t.ascii()).is_some();
        // As BIND has it, one text in quotes is all the data, however many values it has.
        let is_one = rest.len() == rest.iter().take_while(is_head).count() + 2;
        let mut line = Vec::new();
        let written: usize = tokens.iter().map(|token| token.text.len()).sum();
        for (done, number) in range.numbers().enumerate() {
            line.clear();
            for token in [owner].into_iter().chain(rest) {
                let quote: &[u8] = if token.is_quoted && !is_one {
                    b"\""
                } else {
                    b""
                };
                line.extend_from_slice(quote);
                let done = generate::expand(token.text, number, &mut line);
                done.map_err(|kind| (token.position, kind))?;
                line.extend_from_slice(quote);
                line.push(b' ');
            }
            // Later lines are about as long, so a range that is too large fails at its first line.
            let length = line.len().max(written);
            let left = length.saturating_mul(range.count() - done);
            if self.octets.saturating_add(left) > MAX_OCTETS {
                return Err((at, ParseErrorKind::TooLarge(MAX_OCTETS)));
            }
            self.octets += length;
            let mut entry = MasterEntry::default();
            let read = EntryLexer::new(&line).next(&mut entry);
            read.map_err(|(_, kind)| (at, kind))?;
            for token in &mut entry.tokens {
                token.position = at;
            }
            self.parse_record(&entry, scope)?;
        }
        Ok(())
    }
}

/// A name in wire form, with its origin.
fn absolute(token: &Token<'_>, scope: &FileScope) -> Result<Vec<u8>, PositionedError> {
    let mut wire = Vec::new();
    let read = name::read_name(token, &scope.origin, &mut wire);
    read.map_err(|kind| (token.position, kind))?;
    Ok(wire)
}

/// Whether a type exists in messages only (RFC 6895 §3.1).
fn is_meta(rtype: Rtype) -> bool {
    matches!(rtype.0, 0 | 41 | 128..=255)
}

/// The column of an octet, in characters from 1 on.
fn column(text: &[u8], at: usize) -> usize {
    let before = text.get(..at).unwrap_or(text);
    let line = before.rsplit(|octet| *octet == b'\n').next();
    1 + String::from_utf8_lossy(line.unwrap_or_default())
        .chars()
        .count()
}

/// The place of a record that is in no file.
const NO_POSITION: (u16, u32) = (u16::MAX, 0);

/// How deep files may include one another.
pub const MAX_DEPTH: usize = 7;

/// Most files of one zone.
pub const MAX_FILES: usize = 1_000;

/// Most records of one zone.
pub const MAX_RECORDS: usize = 1_000_000;

/// Most octets of the files of one zone, with the lines that `$GENERATE` makes.
pub const MAX_OCTETS: usize = 256 << 20;

/// Most warnings that are told about one zone.
pub const MAX_WARNINGS: usize = 100;

#[cfg(test)]
mod tests;
