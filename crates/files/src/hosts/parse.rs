//! The hosts format.
//!
//! A line is an address and one or more names, apart by white space or commas,
//! with or without quotes; `#` begins a comment anywhere. What cannot be read is
//! left out, counted, and the first few of it reported: one bad line must not
//! cost the others.

use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::sync::Arc;

use portolan_proto::HostNameError;
use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_table::RecordRow;

use crate::hosts::HostsConfig;

/// What to make of the lines.
#[derive(Clone, Debug)]
pub(crate) struct HostsParseOptions {
    /// Names outside these are left out, unless there is none.
    zones: Arc<[Name]>,
    /// TTL of every row.
    ttl: u32,
    /// Whether addresses get PTR rows.
    reverse: bool,
}

/// What the lines say.
#[derive(Debug, Default)]
pub(crate) struct ParsedHosts {
    /// Rows in the order of the lines, none twice.
    pub(crate) rows: Vec<RecordRow>,
    /// How many lines were left out, wholly or in part.
    pub(crate) bad_count: usize,
    /// The first [`MAX_REPORTED`] of them.
    pub(crate) bad_lines: Vec<BadLine>,
    /// The first line that has a name point to 127.0.1.1 or the like, as Debian
    /// has it for the host's own: clients that ask for it find themselves.
    pub(crate) loopback_line: Option<usize>,
}

/// A line that was left out, wholly or in part.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BadLine {
    /// Its number; the first line is 1.
    pub(crate) number: usize,
    /// What is wrong with it.
    pub(crate) error: LineError,
    /// The word that is wrong, or its beginning.
    pub(crate) word: String,
}

/// What is wrong with a line, and the word that shows it.
type LineErrorAndWord<'l> = (LineError, &'l [u8]);

/// What is wrong with a line.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LineError {
    /// Its octets outside the comment are no text.
    #[error("not valid UTF-8")]
    NotUtf8,
    /// It does not begin with an address.
    #[error("does not begin with an IP address")]
    BadAddress,
    /// Nothing follows the address.
    #[error("no name after the address")]
    NoName,
    /// Names beyond [`MAX_NAMES_PER_LINE`] are left out.
    #[error("more than {MAX_NAMES_PER_LINE} names in one line")]
    TooManyNames,
    /// One of the names is none and is left out.
    #[error("bad name: {0}")]
    BadName(HostNameError),
    /// What follows the names is none, and is left out.
    #[error("a comment begins with '#'")]
    BadComment,
}

/// The rows so far.
struct HostsParser<'a> {
    /// What to make of the lines.
    options: &'a HostsParseOptions,
    /// Result so far.
    parsed: ParsedHosts,
    /// How many names each address points to, [`MAX_NAMES_PER_POINTER`] at
    /// most.
    pointers: HashMap<IpAddr, u16>,
}

/// Reads a whole file.
pub(crate) fn parse_file(text: &[u8], options: &HostsParseOptions) -> ParsedHosts {
    parse_lines(text.split(|&octet| octet == b'\n'), options)
}

/// Reads lines one by one.
pub(crate) fn parse_lines<'a>(
    lines: impl Iterator<Item = &'a [u8]>,
    options: &HostsParseOptions,
) -> ParsedHosts {
    let mut reader = HostsParser {
        options,
        parsed: ParsedHosts::default(),
        pointers: HashMap::new(),
    };
    for (index, line) in lines.enumerate() {
        let number = index + 1;
        if let Err(error) = reader.parse_line(number, line) {
            reader.parsed.report(number, error);
        }
    }
    let HostsParser {
        mut parsed,
        pointers,
        ..
    } = reader;
    drop(pointers);
    drop_repeated(&mut parsed.rows);
    parsed.rows.shrink_to_fit();
    parsed
}

// === impl Options ===

impl HostsParseOptions {
    /// What a directive asks for.
    pub(crate) fn new(config: &HostsConfig) -> Self {
        Self {
            zones: config.zones.clone().into(),
            ttl: config.ttl,
            reverse: config.reverse,
        }
    }

    /// Whether a name is one to serve.
    fn covers(&self, name: &Name) -> bool {
        self.zones.is_empty() || self.zones.iter().any(|zone| name.is_within(zone))
    }
}

// === impl Parsed ===

impl ParsedHosts {
    /// Counts a bad line, and keeps it if it is among the first.
    fn report(&mut self, number: usize, (error, word): LineErrorAndWord<'_>) {
        self.bad_count += 1;
        if self.bad_lines.len() < MAX_REPORTED {
            let word = String::from_utf8_lossy(word);
            self.bad_lines.push(BadLine {
                number,
                error,
                word: word.chars().take(MAX_EXCERPT_CHARS + 1).collect(),
            });
        }
    }
}

// === impl BadLine ===

impl BadLine {
    /// What to write instead, if it can be told.
    fn remedy(&self) -> Option<String> {
        match self.error {
            LineError::BadAddress => suggest_address(&self.word),
            LineError::BadName(_) => suggest_name(&self.word),
            LineError::NotUtf8
            | LineError::NoName
            | LineError::TooManyNames
            | LineError::BadComment => None,
        }
    }
}

impl fmt::Display for BadLine {
    /// Quotes and escapes the word: it may hold anything.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (error, word) = (&self.error, &self.word);
        if let Some((end, _)) = word.char_indices().nth(MAX_EXCERPT_CHARS) {
            let beginning = word.get(..end).unwrap_or_default();
            return write!(f, "{error}: '{}...'", beginning.escape_debug());
        }
        write!(f, "{error}: '{}'", word.escape_debug())?;
        match self.remedy() {
            Some(remedy) => write!(f, " ({remedy})"),
            None => Ok(()),
        }
    }
}

// === impl Reader ===

impl HostsParser<'_> {
    /// Takes one line, without its line feed. After an error the good part of
    /// the line is in effect.
    fn parse_line<'l>(
        &mut self,
        number: usize,
        line: &'l [u8],
    ) -> Result<(), LineErrorAndWord<'l>> {
        let end = line.iter().position(|&octet| octet == b'#');
        let line = line.get(..end.unwrap_or(line.len())).unwrap_or(line);
        let line =
            str::from_utf8(line).map_err(|_| (LineError::NotUtf8, first_non_utf8_word(line)))?;
        let mut fields = portolan_text::words(line);
        let Some(first) = fields.next() else {
            return Ok(());
        };
        let address = parse_address(first).ok_or((LineError::BadAddress, first.as_bytes()))?;
        let mut names = 0;
        let mut outcome = Ok(());
        for field in fields {
            let fail = |error| Err((error, field.as_bytes()));
            if begins_comment(field) {
                return outcome.and_then(|()| fail(LineError::BadComment));
            }
            names += 1;
            if names > MAX_NAMES_PER_LINE {
                return fail(LineError::TooManyNames);
            }
            match Name::from_host(field) {
                Ok(name) if !self.options.covers(&name) => {}
                Ok(name) => {
                    if is_host_loopback(address) {
                        self.parsed.loopback_line.get_or_insert(number);
                    }
                    self.add_host(address, name);
                }
                Err(error) => outcome = outcome.and_then(|()| fail(LineError::BadName(error))),
            }
        }
        if names == 0 {
            return Err((LineError::NoName, first.as_bytes()));
        }
        outcome
    }

    /// Adds the rows of one name.
    fn add_host(&mut self, address: IpAddr, name: Name) {
        let ttl = self.options.ttl;
        self.parsed.rows.push(RecordRow {
            owner: name.clone(),
            rdata: address.into(),
            ttl,
        });
        // A wildcard is no host, so that nothing points to it.
        if !self.options.reverse || name.is_wildcard() {
            return;
        }
        // The reverse name is served although it is outside of the zones: it is
        // for the server block to say which names reach this directive.
        let count = self.pointers.entry(address).or_insert(0);
        if usize::from(*count) < MAX_NAMES_PER_POINTER {
            *count += 1;
            self.parsed.rows.push(RecordRow {
                owner: Name::reverse(address),
                rdata: Rdata::Ptr(name),
                ttl,
            });
        }
    }
}

/// Reads an address; the zone of an IPv6 address (RFC 4007 §11) has no meaning
/// to a client and is cut.
fn parse_address(text: &str) -> Option<IpAddr> {
    let (address, _zone) = text.split_once('%').unwrap_or((text, ""));
    let address: IpAddr = address.parse().ok()?;
    // An IPv4 address in IPv6 notation (RFC 4291 §2.5.5.2) is an A record.
    Some(address.to_canonical())
}

/// The first word of a line that is no text.
fn first_non_utf8_word(line: &[u8]) -> &[u8] {
    let mut words = line.split(u8::is_ascii_whitespace);
    words
        .find(|word| str::from_utf8(word).is_err())
        .unwrap_or(line)
}

/// What to write for a first word that is no address.
fn suggest_address(word: &str) -> Option<String> {
    if let Ok(address) = word.parse::<SocketAddr>() {
        return Some(format!("write {} without a port", address.ip()));
    }
    let (start, rest) = word.split_once('/').unwrap_or((word, ""));
    if !rest.is_empty() && parse_address(start).is_some() {
        return Some("write a line for each address of the range".to_owned());
    }
    let mut parts = word.split('.');
    let is_padded = |part: &str| part.len() > 1 && part.starts_with('0');
    if word
        .bytes()
        .all(|octet| octet.is_ascii_digit() || octet == b'.')
    {
        // Some programs take such a number for an octal one.
        return parts
            .any(is_padded)
            .then(|| "remove the leading zeros from the address".to_owned());
    }
    let is_name = Name::from_host(word).is_ok();
    is_name.then(|| "write the address first, then its names".to_owned())
}

/// What to write for a name with a port, a path or a separator of another
/// format.
fn suggest_name(word: &str) -> Option<String> {
    let rest = word.split_once("://").map_or(word, |(_, rest)| rest);
    let name = rest.split([':', ';', '/']).next()?;
    (name != word && Name::from_host(name).is_ok()).then(|| format!("write {name}"))
}

/// Whether a field is where somebody begins a comment, in the way of another
/// format.
fn begins_comment(field: &str) -> bool {
    field.starts_with([';', '/'])
        || !field.contains(|c: char| c == '*' || c == '.' || c.is_alphanumeric())
}

/// Whether an address is one of a host for itself. Block lists have names point
/// to 127.0.0.1, and mean it.
fn is_host_loopback(address: IpAddr) -> bool {
    address.is_loopback() && address.is_ipv4() && address != IpAddr::V4(Ipv4Addr::LOCALHOST)
}

/// Leaves out rows that stand further up already: an RRset is a set
/// (RFC 2181 §5).
fn drop_repeated(rows: &mut Vec<RecordRow>) {
    let mut order: Vec<usize> = (0..rows.len()).collect();
    order.sort_unstable_by(|&a, &b| rows[a].cmp(&rows[b]).then(a.cmp(&b)));
    let mut repeated = vec![false; rows.len()];
    for pair in order.windows(2) {
        if let [earlier, later] = *pair
            && rows[earlier] == rows[later]
        {
            repeated[later] = true;
        }
    }
    let mut repeated = repeated.into_iter();
    rows.retain(|_| !repeated.next().unwrap_or(false));
}

/// Names that one line may hold.
pub const MAX_NAMES_PER_LINE: usize = 1024;

/// Names that one address of a file may point back to. More do not fit into a
/// response anyhow, and block lists give thousands of names one address.
pub const MAX_NAMES_PER_POINTER: usize = 1024;

/// Characters of a bad word that are shown.
const MAX_EXCERPT_CHARS: usize = 80;

/// Bad lines that are reported one by one.
pub(crate) const MAX_REPORTED: usize = 10;

#[cfg(test)]
mod tests;
