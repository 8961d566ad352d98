//! Master files (RFC 1035 §5), with what BIND adds to them: `$TTL`, `$GENERATE`,
//! units in times.
//!
//! A file is taken whole or not at all. What it includes is handed in by whoever
//! calls; nothing here reads a disk.

mod cursor;
mod data;
mod entry;
mod fault;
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

use entry::Entries;
use entry::Entry;
use entry::Token;
pub use fault::Doubt;
pub use fault::Fault;
pub use fault::Mistake;
pub(crate) use fault::Place;
pub use fault::Warning;
use mnemonic::class_of;

use crate::digest;
use crate::fields;

/// A file as it is on disk.
#[derive(Clone, Debug)]
pub struct Source {
    /// Its path, for messages and for what it includes.
    pub name: Arc<str>,
    /// Its octets, in any encoding that editors write.
    pub octets: Vec<u8>,
}

/// Gives the file that another one includes: the name of that one, and the path that
/// stands there.
pub type Include<'i> = dyn FnMut(&str, &str) -> Result<Source, String> + 'i;

/// One record of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// Owner.
    pub(crate) owner: Name,
    /// Type.
    pub(crate) rtype: Rtype,
    /// TTL in seconds.
    pub(crate) ttl: u32,
    /// Data in wire form.
    pub(crate) rdata: Box<[u8]>,
    /// Index of the file, and the line.
    pub(crate) place: (u16, u32),
}

/// What the files of a zone say.
#[derive(Debug, Default)]
pub(crate) struct Records {
    /// The records, in order.
    pub(crate) records: Vec<Record>,
    /// The files, that of the zone first.
    pub(crate) files: Vec<Arc<str>>,
    /// What is left out or changed; the first [`MAX_WARNINGS`].
    pub(crate) warnings: Vec<Warning>,
    /// The place of the first SOA record that was moved to the apex.
    moved_soa: Option<(u16, u32)>,
    /// The owner and the place of the first SOA record that belongs to another name.
    foreign_soa: Option<(Name, (u16, u32))>,
}

/// Reads the files of one zone.
struct Reader<'r, 'i> {
    /// Apex of the zone.
    apex: &'r Name,
    /// Gives files to include.
    include: &'r mut Include<'i>,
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
    found: Records,
}

/// What holds within one file.
#[derive(Clone, Debug)]
struct Scope {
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
type Wrong = (Place, Fault);

/// Reads the files of the zone `apex`.
pub(crate) fn read(
    apex: &Name,
    source: Source,
    include: &mut Include<'_>,
) -> Result<Records, Mistake> {
    let mut reader = Reader {
        apex,
        include,
        octets: 0,
        default_ttl: None,
        last_ttl: None,
        count: 0,
        without_ttl: 0,
        found: Records::default(),
    };
    let scope = Scope {
        origin: apex.as_wire().to_vec(),
        owner: None,
        file: 0,
        depth: 0,
    };
    reader.file(source, scope)?;
    reader.found.prefer_proper_soa(apex);
    Ok(reader.found)
}

/// Takes records that come in wire form.
pub(crate) fn taken(
    apex: &Name,
    records: impl Iterator<Item = ReplyRecord>,
) -> Result<Records, Mistake> {
    let mut found = Records::default();
    for record in records {
        let ReplyRecord {
            owner,
            rtype,
            ttl,
            rdata,
            ..
        } = record;
        let fault = if is_meta(rtype) {
            Fault::NoData(rtype)
        } else if found.records.len() >= MAX_RECORDS {
            Fault::TooManyRecords(MAX_RECORDS)
        } else if !is_well_formed(rtype, &rdata) {
            Fault::Unsound(rtype)
        } else {
            let record = Record {
                owner,
                rtype,
                // RFC 2181 §8: a TTL with the top bit set is zero.
                ttl: if ttl > 0x7fff_ffff { 0 } else { ttl },
                rdata: rdata.into(),
                place: NOWHERE,
            };
            found.add(apex, record);
            continue;
        };
        return Err(Mistake {
            file: owner.to_string().into(),
            place: None,
            fault,
        });
    }
    Ok(found)
}

/// Whether octets can be a record of a type.
pub(crate) fn is_sound(rtype: Rtype, rdata: &[u8]) -> bool {
    let is_left_out = digest::breaks_transfers(rtype) && digest::check(rtype, rdata).is_err();
    !is_meta(rtype) && is_well_formed(rtype, rdata) && !is_left_out
}

fn is_well_formed(rtype: Rtype, rdata: &[u8]) -> bool {
    rdata.len() <= usize::from(u16::MAX) && fields::is_sound(rtype, rdata)
}

// === impl Records ===

impl Records {
    /// Adds a record to the zone `apex`, or warns that it is left out.
    fn add(&mut self, apex: &Name, record: Record) {
        let place = record.place;
        let doubt = if !record.owner.is_within(apex) {
            Doubt::OutOfZone(record.owner, apex.clone())
        } else if let Err(length) = digest::check(record.rtype, &record.rdata) {
            let (owner, rtype) = (record.owner.clone(), record.rtype);
            if digest::breaks_transfers(rtype) {
                Doubt::DigestLength(owner, rtype, length.found, length.expected)
            } else {
                self.records.push(record);
                Doubt::UnusableDigest(owner, rtype, length.found, length.expected)
            }
        } else {
            return self.records.push(record);
        };
        self.warn(Some(place), doubt);
    }

    /// Notes what looks like a mistake.
    pub(crate) fn warn(&mut self, place: Option<(u16, u32)>, doubt: Doubt) {
        if self.warnings.len() < MAX_WARNINGS {
            let place = place.and_then(|(file, line)| {
                let file = self.files.get(usize::from(file))?;
                Some((Arc::clone(file), line))
            });
            self.warnings.push(Warning { place, doubt });
        }
    }
}

// === impl Reader ===

impl Reader<'_, '_> {
    /// Reads a file and what it includes.
    fn file(&mut self, source: Source, mut scope: Scope) -> Result<(), Mistake> {
        let Source { name, octets } = source;
        self.octets = self.octets.saturating_add(octets.len());
        self.found.files.push(Arc::clone(&name));
        if self.octets > MAX_OCTETS {
            return Err(Mistake {
                file: name,
                place: None,
                fault: Fault::TooLarge(MAX_OCTETS),
            });
        }
        let text = portolan_text::decode(octets);
        let wrong = |(place, fault): Wrong| Mistake {
            file: Arc::clone(&name),
            place: Some((place.line, column(&text, place.at))),
            fault,
        };
        let mut entries = Entries::new(&text);
        let mut entry = Entry::default();
        while entries.next(&mut entry).map_err(wrong)? {
            match self.included(&entry, &scope).map_err(wrong)? {
                Some((source, inner)) => self.file(source, inner)?,
                None => self.entry(&entry, &mut scope).map_err(wrong)?,
            }
        }
        Ok(())
    }

    /// The file that an entry includes, and what holds in it.
    fn included(
        &mut self,
        entry: &Entry<'_>,
        scope: &Scope,
    ) -> Result<Option<(Source, Scope)>, Wrong> {
        let [directive, rest @ ..] = &*entry.tokens else {
            return Ok(None);
        };
        if !directive.is("$INCLUDE") {
            return Ok(None);
        }
        let here = |fault| (directive.place, fault);
        let (path, origin) = match rest {
            [path] => (path, None),
            [path, origin] => (path, Some(origin)),
            [] => return Err(here(Fault::Missing("the path of a file"))),
            [_, _, more, ..] => return Err((more.place, Fault::TooManyWords(more.shown()))),
        };
        if scope.depth >= MAX_DEPTH {
            return Err(here(Fault::TooDeep));
        }
        if self.found.files.len() >= MAX_FILES {
            return Err(here(Fault::TooManyFiles));
        }
        let mut inner = scope.clone();
        if let Some(origin) = origin {
            inner.origin = absolute(origin, scope)?;
        }
        inner.depth += 1;
        inner.file = u16::try_from(self.found.files.len()).unwrap_or(u16::MAX);
        let from = self.found.files.get(usize::from(scope.file));
        let source = (self.include)(from.map_or("", |name| &**name), path.ascii());
        let source = source.map_err(|why| (path.place, Fault::NoFile(why)))?;
        Ok(Some((source, inner)))
    }

    /// Reads an entry that is in one piece.
    fn entry(&mut self, entry: &Entry<'_>, scope: &mut Scope) -> Result<(), Wrong> {
        let Some((first, rest)) = entry.tokens.split_first() else {
            return Ok(());
        };
        let is_directive = !first.is_quoted && first.text.starts_with(b"$");
        if !is_directive {
            return self.record(entry, scope);
        }
        let argument = || rest.first().ok_or((first.place, Fault::Missing("a value")));
        if first.is("$ORIGIN") {
            scope.origin = absolute(argument()?, scope)?;
        } else if first.is("$TTL") {
            self.default_ttl = Some(self.ttl(argument()?, scope)?);
        } else if first.is("$GENERATE") {
            return self.generate(first.place, rest, scope);
        } else if !first.is("$DATE") {
            // BIND writes `$DATE` into what it dumps.
            return Err((first.place, Fault::UnknownDirective(first.shown())));
        }
        match rest.get(1) {
            Some(more) => Err((more.place, Fault::TooManyWords(more.shown()))),
            None => Ok(()),
        }
    }

    /// Reads a record.
    fn record(&mut self, entry: &Entry<'_>, scope: &mut Scope) -> Result<(), Wrong> {
        let mut tokens = &*entry.tokens;
        let start = tokens.first().map_or(Place { line: 0, at: 0 }, |t| t.place);
        let place = (scope.file, start.line);
        let mut written_owner = None;
        if !entry.is_indented
            && let Some((owner, rest)) = tokens.split_first()
        {
            let wire = absolute(owner, scope)?;
            let name = Name::from_wire(&wire);
            scope.owner = Some(name.map_err(|_| (start, Fault::BadName("it is too long")))?);
            (written_owner, tokens) = (Some(owner), rest);
        }
        let mut owner = scope.owner.clone().ok_or((start, Fault::NoOwner))?;
        self.count += 1;
        if self.count > MAX_RECORDS {
            return Err((start, Fault::TooManyRecords(MAX_RECORDS)));
        }
        let (ttl, token, rest) = self.head(start, tokens, scope)?;
        let rtype = mnemonic::rtype_of(token.ascii());
        let rtype = rtype.ok_or_else(|| (token.place, Fault::UnknownType(token.shown())))?;
        if is_meta(rtype) {
            return Err((token.place, Fault::NoData(rtype)));
        }
        let mut origin = &*scope.origin;
        match written_owner {
            Some(written) if rtype == Rtype::SOA && soa::means_apex(written, &owner, self.apex) => {
                self.found
                    .warn(Some(place), Doubt::MovedSoa(self.apex.clone()));
                self.found.moved_soa.get_or_insert(place);
                owner = self.apex.clone();
                scope.owner = Some(owner.clone());
                // Names of several labels in the data lack their final dot as well.
                if rest.iter().take(2).all(|name| name.text.contains(&b'.')) {
                    origin = name::ROOT;
                }
            }
            Some(written) => self.doubt_final_dot(written, owner.as_wire(), scope),
            None => {}
        }
        if rtype == Rtype::SOA && owner != *self.apex {
            self.found
                .foreign_soa
                .get_or_insert_with(|| (owner.clone(), place));
        }
        if entry.has_doubled_quotes {
            self.found.warn(Some(place), Doubt::DoubledQuotes);
        }
        let rdata = cursor::Data::read(rtype, rest, origin, token.place)?;
        if let (Rtype::CNAME | Rtype::NS | Rtype::MX | Rtype::SRV, Some(target)) =
            (rtype, rest.last())
        {
            self.doubt_final_dot(target, &rdata, scope);
        }
        let ttl = self.effective_ttl(ttl, rtype, &rdata);
        let record = Record {
            owner,
            rtype,
            ttl,
            rdata: rdata.into(),
            place,
        };
        self.found.add(self.apex, record);
        Ok(())
    }

    /// Reads what stands before the data: TTL and class in any order, and the type.
    fn head<'e, 't>(
        &mut self,
        start: Place,
        mut tokens: &'e [Token<'t>],
        scope: &Scope,
    ) -> Result<(Option<u32>, &'e Token<'t>, &'e [Token<'t>]), Wrong> {
        let (mut ttl, mut class) = (None, None);
        loop {
            let (token, rest) = tokens.split_first().ok_or((start, Fault::NoType))?;
            tokens = rest;
            if ttl.is_none() && time::seconds(token.ascii()).is_some() {
                ttl = Some(self.ttl(token, scope)?);
            } else if class.is_none()
                && let Some(found) = class_of(token.ascii())
            {
                if found != Class::IN {
                    return Err((token.place, Fault::OtherClass));
                }
                class = Some(found);
            } else {
                return Ok((ttl, token, rest));
            }
        }
    }

    /// Warns of a name that seems to lack its final dot. `wire` ends with that name.
    fn doubt_final_dot(&mut self, token: &Token<'_>, wire: &[u8], scope: &Scope) {
        let apex = self.apex.as_wire();
        let labels = apex.strip_suffix(&[0]).unwrap_or(apex);
        let is_doubled = wire
            .strip_suffix(apex)
            .is_some_and(|it| it.ends_with(labels));
        // A single label may well be that of the zone, as in `home.home`.
        let has_labels = |text: &str| text.contains('.') && !text.ends_with('.');
        if is_doubled && !self.apex.is_root() && has_labels(token.ascii()) {
            let doubt = Doubt::DoubledOrigin(self.apex.clone());
            self.found.warn(Some((scope.file, token.place.line)), doubt);
        }
    }

    /// Reads a TTL.
    fn ttl(&mut self, token: &Token<'_>, scope: &Scope) -> Result<u32, Wrong> {
        let wrong = || Fault::Expected("a TTL such as 300 or 1h", token.shown());
        let ttl = time::seconds(token.ascii()).ok_or_else(|| (token.place, wrong()))?;
        // RFC 2181 §8: a TTL has 31 bits.
        if ttl > 0x7fff_ffff {
            self.found
                .warn(Some((scope.file, token.place.line)), Doubt::LongTtl);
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
            for record in self.found.records.iter_mut().take(self.without_ttl) {
                record.ttl = minimum;
            }
            self.without_ttl = 0;
        }
        if known.is_none() {
            self.default_ttl = minimum;
            self.without_ttl = match minimum {
                Some(_) => 0,
                None => self.found.records.len() + 1,
            };
        }
        known.or(minimum).unwrap_or(0)
    }

    /// Makes records that differ by a number.
    fn generate(
        &mut self,
        at: Place,
        tokens: &[Token<'_>],
        scope: &mut Scope,
    ) -> Result<(), Wrong> {
        let [range, owner, rest @ ..] = tokens else {
            return Err((at, Fault::Missing("a range, a name, a type and data")));
        };
        let range = generate::Range::read(range).map_err(|fault| (range.place, fault))?;
        if range.count() > MAX_RECORDS - self.count {
            return Err((at, Fault::TooManyRecords(MAX_RECORDS)));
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
                done.map_err(|fault| (token.place, fault))?;
                line.extend_from_slice(quote);
                line.push(b' ');
            }
            // Later lines are about as long, so a range that is too large fails at its first line.
            let length = line.len().max(written);
            let left = length.saturating_mul(range.count() - done);
            if self.octets.saturating_add(left) > MAX_OCTETS {
                return Err((at, Fault::TooLarge(MAX_OCTETS)));
            }
            self.octets += length;
            let mut entry = Entry::default();
            let read = Entries::new(&line).next(&mut entry);
            read.map_err(|(_, fault)| (at, fault))?;
            for token in &mut entry.tokens {
                token.place = at;
            }
            self.record(&entry, scope)?;
        }
        Ok(())
    }
}

/// A name in wire form, with its origin.
fn absolute(token: &Token<'_>, scope: &Scope) -> Result<Vec<u8>, Wrong> {
    let mut wire = Vec::new();
    let read = name::read_name(token, &scope.origin, &mut wire);
    read.map_err(|fault| (token.place, fault))?;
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
const NOWHERE: (u16, u32) = (u16::MAX, 0);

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
