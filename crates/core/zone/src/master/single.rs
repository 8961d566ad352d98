//! Parses a single record outside any zone, such as those that `template` produces.

use portolan_proto::{Class, Name, ReplyRecord, Rtype, Section};

use super::cursor::RdataParser;
use super::entry::{MasterFileEntry, MasterFileLexer};
use super::error::ParseErrorKind;
use super::mnemonic::rtype_of;
use super::name::{ROOT, read_name};
use super::time;

/// Parses the first record in `text`. `class` is the default class, and relative names are relative
/// to the root.
///
/// # Errors
///
/// Fails if the text does not begin with a valid record.
pub fn read_record(
    text: &str,
    section: Section,
    class: Class,
) -> Result<ReplyRecord, ParseErrorKind> {
    let mut entry = MasterFileEntry::default();
    MasterFileLexer::new(text.as_bytes())
        .next(&mut entry)
        .map_err(|(_, error)| error)?;
    let mut tokens = entry.tokens.iter();
    let mut owner = Vec::new();
    read_name(
        tokens.next().ok_or(ParseErrorKind::Missing("a record"))?,
        ROOT,
        &mut owner,
    )?;
    let mut ttl = None;
    let mut written_class = None;
    let token = loop {
        let token = tokens.next().ok_or(ParseErrorKind::NoType)?;
        match (time::seconds(token.ascii()), token.ascii().parse()) {
            (Some(seconds), _) if ttl.is_none() => ttl = Some(seconds),
            (_, Ok(class)) if written_class.is_none() => written_class = Some(class),
            _ => break token,
        }
    };
    let rtype =
        rtype_of(token.ascii()).ok_or_else(|| ParseErrorKind::UnknownType(token.excerpt()))?;
    let rdata = RdataParser::read(rtype, tokens.as_slice(), ROOT, token.position);
    Ok(ReplyRecord {
        section,
        owner: Name::from_wire(&owner).map_err(|_| ParseErrorKind::BadName("it is too long"))?,
        rtype,
        class: written_class.unwrap_or(class),
        ttl: ttl.unwrap_or(DEFAULT_TTL),
        rdata: rdata.map_err(|(_, error)| error)?,
    })
}

/// Parses one value of the type `rtype` in zone file syntax. Relative names are relative to
/// `origin`.
///
/// # Errors
///
/// Fails if the text is not exactly one valid value.
pub fn read_rdata(rtype: Rtype, text: &str, origin: &Name) -> Result<Vec<u8>, ParseErrorKind> {
    let mut lexer = MasterFileLexer::new(text.as_bytes());
    let mut entry = MasterFileEntry::default();
    let mut rest = MasterFileEntry::default();
    lexer.next(&mut entry).map_err(|(_, error)| error)?;
    lexer.next(&mut rest).map_err(|(_, error)| error)?;
    if let Some(token) = rest.tokens.first() {
        return Err(ParseErrorKind::TrailingToken(token.excerpt()));
    }
    let position = entry
        .tokens
        .first()
        .ok_or(ParseErrorKind::Missing("a value"))?
        .position;
    RdataParser::read(rtype, &entry.tokens, origin.as_wire(), position).map_err(|(_, error)| error)
}

/// The TTL of a record that specifies none, as in CoreDNS.
const DEFAULT_TTL: u32 = 3_600;
