//! Parses master files (RFC 1035 §5) with the BIND extensions `$TTL`, `$GENERATE` and time units.
//!
//! A file is accepted as a whole or not at all. The caller supplies included files; this module
//! does no I/O.

mod cursor;
mod data;
mod entry;
mod error;
mod generate;
pub(crate) mod mnemonic;
mod name;
mod rare;
mod records;
mod service;
pub(crate) mod single;
mod soa;
mod special;
pub(crate) mod time;

use std::sync::Arc;

use entry::{MasterFileEntry, MasterFileLexer, MasterFileToken};
pub(crate) use error::TextPosition;
pub use error::{ParseError, ParseErrorKind, ZoneWarning, ZoneWarningKind};
use mnemonic::class_of;
use portolan_memory::MemoryBudget;
use portolan_proto::{Class, Name, ReplyRecord, Rtype};
use records::NewRecord;
pub(crate) use records::{ParsedRecord, ParsedRecords};

use crate::{digest, fields};

/// The path and raw contents of a zone file or key file.
#[derive(Clone, Debug)]
pub struct InputFile {
    /// The file's path, used in messages and to resolve `$INCLUDE` paths.
    pub name: Arc<str>,
    /// The raw contents, in any encoding that editors commonly write.
    pub octets: Vec<u8>,
}

/// A callback that loads the file of an `$INCLUDE` directive, given the name of the including file
/// and the path as written.
pub type IncludeLoader<'i> = dyn FnMut(&str, &str) -> Result<InputFile, String> + 'i;

/// The records and warnings collected from the files of a zone.
#[derive(Debug, Default)]
pub(crate) struct ParsedZone {
    pub(crate) records: ParsedRecords,
    /// The names of the files, starting with the main zone file.
    pub(crate) files: Vec<Arc<str>>,
    /// The first [`MAX_WARNINGS`] warnings about skipped or corrected records.
    pub(crate) warnings: Vec<ZoneWarning>,
    /// The file index and line of the first SOA record whose miswritten owner was corrected to the
    /// apex.
    moved_soa: Option<(u16, u32)>,
    /// The owner, file index and line of the first SOA record whose owner is not the apex.
    foreign_soa: Option<(Name, (u16, u32))>,
}

/// The parser for the master files of one zone.
struct MasterFileParser<'r, 'i> {
    apex: &'r Name,
    include: &'r mut IncludeLoader<'i>,
    /// The number of bytes read so far, over all files.
    octets: usize,
    /// The TTL of records that have none, from `$TTL`.
    default_ttl: Option<u32>,
    /// The most recent explicit TTL.
    last_ttl: Option<u32>,
    /// The number of records read so far, including those outside the zone.
    count: usize,
    /// The number of leading records that have no TTL yet and will take it from the SOA.
    without_ttl: usize,
    memory: MemoryBudget,
    /// The buffer in which each owner is read.
    owner_buffer: Vec<u8>,
    parsed: ParsedZone,
}

/// The parser state that is local to one file.
#[derive(Clone, Debug)]
struct MasterFileScope {
    /// The origin that is appended to relative names, in wire format.
    origin: Vec<u8>,
    /// The owner of the previous record.
    owner: Option<Name>,
    /// The index of the file in `ParsedZone::files`.
    file: u16,
    /// The `$INCLUDE` nesting depth.
    depth: usize,
}

/// A parse error with its position in the current file.
type PositionedParseError = (TextPosition, ParseErrorKind);

/// Parses the master file of the zone `apex` and the files that it includes.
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
        memory: MemoryBudget::default(),
        owner_buffer: Vec::new(),
        parsed: ParsedZone::default(),
    };
    let scope = MasterFileScope {
        origin: apex.as_wire().to_vec(),
        owner: None,
        file: 0,
        depth: 0,
    };
    reader.parse_file(source, scope)?;
    reader.parsed.prefer_proper_soa();
    Ok(reader.parsed)
}

/// Returns the most memory that a record takes while its zone is built.
pub(crate) fn record_memory(owner: &Name, rdata: &[u8]) -> usize {
    240 + 2 * (owner.as_wire().len() + rdata.len())
}

/// Validates and collects records in wire format, such as those of a zone transfer.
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
        } else if parsed.records.list.len() >= MAX_RECORDS {
            ParseErrorKind::TooManyRecords(MAX_RECORDS)
        } else if !is_well_formed(rtype, &rdata) {
            ParseErrorKind::InvalidRdata(rtype)
        } else {
            let record = NewRecord {
                owner: &owner,
                rtype,
                // RFC 2181 §8: a TTL with the top bit set is zero.
                ttl: if ttl > 0x7fff_ffff { 0 } else { ttl },
                rdata: &rdata,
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

/// Returns whether a record may be stored in a zone: its type is not a meta type, and its RDATA is
/// well formed and would not break transfers.
pub(crate) fn is_valid_record(rtype: Rtype, rdata: &[u8]) -> bool {
    let is_left_out = digest::breaks_transfers(rtype) && digest::check(rtype, rdata).is_err();
    !is_meta(rtype) && is_well_formed(rtype, rdata) && !is_left_out
}

fn is_well_formed(rtype: Rtype, rdata: &[u8]) -> bool {
    rdata.len() <= usize::from(u16::MAX) && fields::matches_layout(rtype, rdata)
}

impl ParsedZone {
    /// Adds a record to the zone `apex`, or skips it with a warning.
    fn add(&mut self, apex: &Name, record: NewRecord<'_>) {
        let position = record.position;
        let kind = if !record.owner.is_within(apex) {
            ZoneWarningKind::OutOfZone(record.owner.clone(), apex.clone())
        } else if let Err(length) = digest::check(record.rtype, record.rdata) {
            let owner = record.owner.clone();
            let rtype = record.rtype;
            if digest::breaks_transfers(rtype) {
                ZoneWarningKind::DigestLength(owner, rtype, length.found, length.expected)
            } else {
                self.records.push(apex, record);
                ZoneWarningKind::UnusableDigest(owner, rtype, length.found, length.expected)
            }
        } else {
            self.records.push(apex, record);
            return;
        };
        self.warn(Some(position), kind);
    }

    /// Records a warning, unless there are already too many.
    pub(crate) fn warn(&mut self, position: Option<(u16, u32)>, kind: ZoneWarningKind) {
        if self.warnings.len() < MAX_WARNINGS {
            let position = position.and_then(|(file, line)| {
                let file = self.files.get(usize::from(file))?;
                Some((Arc::clone(file), line))
            });
            self.warnings.push(ZoneWarning { position, kind });
        }
    }
}

impl MasterFileParser<'_, '_> {
    /// Parses a file and the files that it includes.
    fn parse_file(
        &mut self,
        source: InputFile,
        mut scope: MasterFileScope,
    ) -> Result<(), ParseError> {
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
        let text =
            portolan_text::decode(octets).map_err(|error| ParseError::encoding(&name, error))?;
        let to_error = |(position, kind): PositionedParseError| ParseError {
            file: Arc::clone(&name),
            position: Some((position.line, column(&text, position.at))),
            kind,
        };
        let mut entries = MasterFileLexer::new(&text);
        let mut entry = MasterFileEntry::default();
        while entries.next(&mut entry).map_err(to_error)? {
            match self.load_include(&entry, &scope).map_err(to_error)? {
                Some((source, inner)) => self.parse_file(source, inner)?,
                None => self.parse_entry(&entry, &mut scope).map_err(to_error)?,
            }
        }
        Ok(())
    }

    /// Loads the file of an `$INCLUDE` entry and returns it with its scope. Returns `Ok(None)` for
    /// any other entry.
    fn load_include(
        &mut self,
        entry: &MasterFileEntry<'_>,
        scope: &MasterFileScope,
    ) -> Result<Option<(InputFile, MasterFileScope)>, PositionedParseError> {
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
        let source = (self.include)(from.map_or("", |name| &**name), path.ascii())
            .map_err(|why| (path.position, ParseErrorKind::NoFile(why)))?;
        Ok(Some((source, inner)))
    }

    /// Parses a record, or any directive other than `$INCLUDE`.
    fn parse_entry(
        &mut self,
        entry: &MasterFileEntry<'_>,
        scope: &mut MasterFileScope,
    ) -> Result<(), PositionedParseError> {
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
            // BIND writes `$DATE` into its dumps.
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

    fn parse_record(
        &mut self,
        entry: &MasterFileEntry<'_>,
        scope: &mut MasterFileScope,
    ) -> Result<(), PositionedParseError> {
        let mut tokens = &*entry.tokens;
        let start = tokens
            .first()
            .map_or(TextPosition { line: 0, at: 0 }, |t| t.position);
        let position = (scope.file, start.line);
        let mut written_owner = None;
        if !entry.is_indented
            && let Some((owner, rest)) = tokens.split_first()
        {
            self.owner_buffer.clear();
            name::read_name(owner, &scope.origin, &mut self.owner_buffer)
                .map_err(|kind| (owner.position, kind))?;
            let name = Name::from_wire(&self.owner_buffer)
                .map_err(|_| (start, ParseErrorKind::BadName("it is too long")))?;
            scope.owner = Some(name);
            written_owner = Some(owner);
            tokens = rest;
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
        let rtype = mnemonic::rtype_of(token.ascii())
            .ok_or_else(|| (token.position, ParseErrorKind::UnknownType(token.excerpt())))?;
        if is_meta(rtype) {
            return Err((token.position, ParseErrorKind::MetaType(rtype)));
        }
        let mut origin = &*scope.origin;
        match written_owner {
            Some(written) if rtype == Rtype::SOA && soa::means_apex(written, &owner, self.apex) => {
                self.parsed
                    .warn(Some(position), ZoneWarningKind::MovedSoa(self.apex.clone()));
                self.parsed.moved_soa.get_or_insert(position);
                owner = self.apex.clone();
                scope.owner = Some(owner.clone());
                // Multi-label names in the RDATA then lack their final dot as well.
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
            self.parsed
                .warn(Some(position), ZoneWarningKind::DoubledQuotes);
        }
        let rdata = cursor::RdataParser::read(rtype, rest, origin, token.position)?;
        if let (Rtype::CNAME | Rtype::NS | Rtype::MX | Rtype::SRV, Some(target)) =
            (rtype, rest.last())
        {
            self.warn_missing_final_dot(target, &rdata, scope);
        }
        self.memory
            .spend(record_memory(&owner, &rdata))
            .map_err(|error| (start, ParseErrorKind::Memory(error)))?;
        let ttl = self.effective_ttl(ttl, rtype, &rdata);
        let record = NewRecord {
            owner: &owner,
            rtype,
            ttl,
            rdata: &rdata,
            position,
        };
        self.parsed.add(self.apex, record);
        Ok(())
    }

    /// Parses the optional TTL and class, in either order. Returns the TTL, the type token and the
    /// RDATA tokens.
    fn parse_header<'e, 't>(
        &mut self,
        start: TextPosition,
        mut tokens: &'e [MasterFileToken<'t>],
        scope: &MasterFileScope,
    ) -> Result<
        (
            Option<u32>,
            &'e MasterFileToken<'t>,
            &'e [MasterFileToken<'t>],
        ),
        PositionedParseError,
    > {
        let mut ttl = None;
        let mut class = None;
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

    /// Warns about a name that seems to lack its final dot. `wire` ends with that name.
    fn warn_missing_final_dot(
        &mut self,
        token: &MasterFileToken<'_>,
        wire: &[u8],
        scope: &MasterFileScope,
    ) {
        let apex = self.apex.as_wire();
        let labels = apex.trim_suffix(&[0]);
        let is_doubled = wire
            .strip_suffix(apex)
            .is_some_and(|it| it.ends_with(labels));
        if !is_doubled || self.apex.is_root() {
            return;
        }
        // A single label may legitimately repeat the zone's name, as in `home.home`.
        let text = token.ascii();
        if text.contains('.') && !text.ends_with('.') {
            let kind = ZoneWarningKind::DoubledOrigin(self.apex.clone());
            self.parsed
                .warn(Some((scope.file, token.position.line)), kind);
        }
    }

    fn parse_ttl(
        &mut self,
        token: &MasterFileToken<'_>,
        scope: &MasterFileScope,
    ) -> Result<u32, PositionedParseError> {
        let Some(ttl) = time::seconds(token.ascii()) else {
            let kind = ParseErrorKind::Expected("a TTL such as 300 or 1h", token.excerpt());
            return Err((token.position, kind));
        };
        // RFC 2181 §8: a TTL has 31 bits.
        if ttl > 0x7fff_ffff {
            self.parsed.warn(
                Some((scope.file, token.position.line)),
                ZoneWarningKind::LongTtl,
            );
            return Ok(0);
        }
        Ok(ttl)
    }

    /// Returns the TTL of a record: its own, else that of `$TTL`, else the last explicit one (RFC
    /// 1035 §5.1), else the MINIMUM of the SOA.
    fn effective_ttl(&mut self, ttl: Option<u32>, rtype: Rtype, rdata: &[u8]) -> u32 {
        self.last_ttl = ttl.or(self.last_ttl);
        let known = ttl.or(self.default_ttl).or(self.last_ttl);
        let minimum = match rdata.last_chunk() {
            Some(octets) if rtype == Rtype::SOA => {
                Some(u32::from_be_bytes(*octets).min(0x7fff_ffff))
            }
            _ => None,
        };
        if let Some(minimum) = minimum {
            for record in self.parsed.records.list.iter_mut().take(self.without_ttl) {
                record.ttl = minimum;
            }
            self.without_ttl = 0;
        }
        if known.is_none() {
            self.default_ttl = minimum;
            self.without_ttl = match minimum {
                Some(_) => 0,
                None => self.parsed.records.list.len() + 1,
            };
        }
        known.or(minimum).unwrap_or(0)
    }

    /// Expands a `$GENERATE` directive into records.
    fn generate(
        &mut self,
        at: TextPosition,
        tokens: &[MasterFileToken<'_>],
        scope: &mut MasterFileScope,
    ) -> Result<(), PositionedParseError> {
        let [range, owner, rest @ ..] = tokens else {
            return Err((
                at,
                ParseErrorKind::Missing("a range, a name, a type and data"),
            ));
        };
        let range =
            generate::GenerateDirectiveRange::read(range).map_err(|kind| (range.position, kind))?;
        if range.count() > MAX_RECORDS - self.count {
            return Err((at, ParseErrorKind::TooManyRecords(MAX_RECORDS)));
        }
        let is_head = |t: &&MasterFileToken<'_>| {
            time::seconds(t.ascii()).is_some() || class_of(t.ascii()).is_some()
        };
        // As in BIND, a single quoted string is the whole RDATA, even if it contains several
        // fields.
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
                generate::expand(token.text, number, &mut line)
                    .map_err(|kind| (token.position, kind))?;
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
            let mut entry = MasterFileEntry::default();
            MasterFileLexer::new(&line)
                .next(&mut entry)
                .map_err(|(_, kind)| (at, kind))?;
            for token in &mut entry.tokens {
                token.position = at;
            }
            self.parse_record(&entry, scope)?;
        }
        Ok(())
    }
}

/// Parses a name into wire format, appending the origin if it is relative.
fn absolute(
    token: &MasterFileToken<'_>,
    scope: &MasterFileScope,
) -> Result<Vec<u8>, PositionedParseError> {
    let mut wire = Vec::new();
    name::read_name(token, &scope.origin, &mut wire).map_err(|kind| (token.position, kind))?;
    Ok(wire)
}

/// Returns whether a type occurs only in messages, never in zones (RFC 6895 §3.1).
fn is_meta(rtype: Rtype) -> bool {
    matches!(rtype.0, 0 | 41 | 128..=255)
}

/// Returns the 1-based column, in characters, of the byte offset `at`.
fn column(text: &[u8], at: usize) -> usize {
    let before = text.get(..at).unwrap_or(text);
    let line = before.rsplit(|octet| *octet == b'\n').next();
    1 + String::from_utf8_lossy(line.unwrap_or_default())
        .chars()
        .count()
}

/// The position of a record that does not come from a file.
const NO_POSITION: (u16, u32) = (u16::MAX, 0);

/// The maximum nesting depth of `$INCLUDE`.
pub const MAX_DEPTH: usize = 7;

/// The maximum number of files per zone.
pub const MAX_FILES: usize = 1_000;

/// The maximum number of records per zone.
pub const MAX_RECORDS: usize = 1_000_000;

/// The maximum total size of a zone's files in bytes, including the lines that `$GENERATE`
/// produces.
pub const MAX_OCTETS: usize = 256 << 20;

/// The maximum number of warnings reported per zone.
pub const MAX_WARNINGS: usize = 100;

#[cfg(test)]
mod tests;
