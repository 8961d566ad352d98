//! Parses the hosts file format.
//!
//! A line is an address and one or more names, separated by whitespace or commas and optionally
//! quoted. `#` starts a comment anywhere. Invalid lines are skipped and counted, and the first few
//! are reported, so that one bad line does not affect the others.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use portolan_memory::NotEnoughMemory;
use portolan_proto::{HostNameError, Name};

use crate::hosts::HostsFileConfig;
use crate::hosts::entries::HostEntries;
use crate::hosts::memory::HostsMemory;

/// The settings of a `hosts` directive that affect parsing.
#[derive(Clone, Debug)]
pub(crate) struct HostsParseOptions {
    /// The zones to which names are restricted. An empty list allows every name.
    zones: Arc<[Name]>,
    ttl: u32,
    /// Whether PTR records are generated for the addresses.
    reverse: bool,
}

/// The entries and diagnostics from parsing a hosts file.
#[derive(Debug, Default)]
pub(crate) struct ParsedHosts {
    pub(crate) entries: HostEntries,
    /// The number of lines that were skipped, wholly or in part.
    pub(crate) bad_count: usize,
    /// The first [`MAX_REPORTED`] invalid lines.
    pub(crate) bad_lines: Vec<InvalidHostsLine>,
    /// The number of the first line that maps a name to a loopback address such as 127.0.1.1, as
    /// Debian does for the host's own name. Clients that query such a name would connect to
    /// themselves.
    pub(crate) loopback_line: Option<usize>,
}

/// A line of a hosts file that was skipped, wholly or in part.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InvalidHostsLine {
    /// The line number, starting at 1.
    pub(crate) number: usize,
    pub(crate) error: HostsLineError,
    /// The offending word, possibly truncated.
    pub(crate) word: String,
}

/// The error of a line, and the word that caused it.
type HostsErrorAndWord<'l> = (HostsLineError, &'l [u8]);

/// The reason why a line of a hosts file is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HostsLineError {
    /// The part before any comment is not valid UTF-8.
    #[error("not valid UTF-8")]
    NotUtf8,
    /// The line does not begin with an IP address.
    #[error("does not begin with an IP address")]
    BadAddress,
    /// Nothing follows the address.
    #[error("no name after the address")]
    NoName,
    /// The line has more than [`MAX_NAMES_PER_LINE`] names; the rest are skipped.
    #[error("more than {MAX_NAMES_PER_LINE} names in one line")]
    TooManyNames,
    /// One of the names is invalid and is skipped.
    #[error("bad name: {0}")]
    BadName(HostNameError),
    /// The line ends in a comment that does not start with `#`; the comment is skipped.
    #[error("a comment begins with '#'")]
    BadComment,
}

/// A line-by-line parser that accumulates the entries of a hosts file.
struct HostsParser<'a> {
    options: &'a HostsParseOptions,
    parsed: ParsedHosts,
}

/// Parses a file, unless its names would not fit into `memory`.
pub(crate) fn parse_file(
    text: &[u8],
    options: &HostsParseOptions,
    memory: &mut HostsMemory,
) -> Result<ParsedHosts, NotEnoughMemory> {
    let mut parser = HostsParser::new(options);
    for (index, line) in text.split(|&octet| octet == b'\n').enumerate() {
        let before = parser.parsed.entries.len();
        parser.add_line(index + 1, line);
        let entries = &parser.parsed.entries;
        for added in before..entries.len() {
            memory.add_entry(&entries.get(added).name)?;
        }
    }

    // Only now is it known which entries have rows.
    let parsed = parser.finish();
    for row in parsed.entries.rows() {
        memory.add_row(&row)?;
    }
    Ok(parsed)
}

/// Parses a sequence of lines without their line feeds.
pub(crate) fn parse_lines<'a>(
    lines: impl Iterator<Item = &'a [u8]>,
    options: &HostsParseOptions,
) -> ParsedHosts {
    let mut parser = HostsParser::new(options);
    for (index, line) in lines.enumerate() {
        parser.add_line(index + 1, line);
    }
    parser.finish()
}

impl HostsParseOptions {
    pub(crate) fn new(config: &HostsFileConfig) -> Self {
        Self {
            zones: config.zones.clone().into(),
            ttl: config.ttl,
            reverse: config.reverse,
        }
    }

    /// Returns whether `name` is within the configured zones.
    fn covers(&self, name: &Name) -> bool {
        self.zones.is_empty() || self.zones.iter().any(|zone| name.is_within(zone))
    }
}

impl ParsedHosts {
    /// Counts a bad line, and keeps its details if it is among the first `MAX_REPORTED`.
    fn report(&mut self, number: usize, (error, word): HostsErrorAndWord<'_>) {
        self.bad_count += 1;
        if self.bad_lines.len() < MAX_REPORTED {
            let word = String::from_utf8_lossy(word);
            self.bad_lines.push(InvalidHostsLine {
                number,
                error,
                word: word.chars().take(MAX_EXCERPT_CHARS + 1).collect(),
            });
        }
    }
}

impl InvalidHostsLine {
    /// Returns a suggested correction, if there is an obvious one.
    fn remedy(&self) -> Option<String> {
        match self.error {
            HostsLineError::BadAddress => suggest_address(&self.word),
            HostsLineError::BadName(_) => suggest_name(&self.word),
            HostsLineError::NotUtf8
            | HostsLineError::NoName
            | HostsLineError::TooManyNames
            | HostsLineError::BadComment => None,
        }
    }
}

impl fmt::Display for InvalidHostsLine {
    /// Quotes and escapes the word, because it may contain anything.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let error = &self.error;
        let word = &self.word;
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

impl<'a> HostsParser<'a> {
    fn new(options: &'a HostsParseOptions) -> Self {
        Self {
            options,
            parsed: ParsedHosts {
                entries: HostEntries::new(options.ttl),
                ..ParsedHosts::default()
            },
        }
    }

    /// Parses a line or reports its error.
    fn add_line(&mut self, number: usize, line: &[u8]) {
        if let Err(error) = self.parse_line(number, line) {
            self.parsed.report(number, error);
        }
    }

    fn finish(mut self) -> ParsedHosts {
        self.parsed.entries.drop_surplus_rows();
        self.parsed
    }

    /// Parses one line without its line feed. After an error, the valid part of the line is still
    /// used.
    fn parse_line<'l>(
        &mut self,
        number: usize,
        line: &'l [u8],
    ) -> Result<(), HostsErrorAndWord<'l>> {
        let end = line.iter().position(|&octet| octet == b'#');
        let line = line.get(..end.unwrap_or(line.len())).unwrap_or(line);
        let line = str::from_utf8(line)
            .map_err(|_| (HostsLineError::NotUtf8, first_non_utf8_word(line)))?;
        let mut fields = portolan_text::words(line);
        let Some(first) = fields.next() else {
            return Ok(());
        };
        let address = parse_address(first).ok_or((HostsLineError::BadAddress, first.as_bytes()))?;
        let mut names = 0;
        let mut outcome = Ok(());
        for field in fields {
            let fail = |error| Err((error, field.as_bytes()));
            if begins_comment(field) {
                return outcome.and_then(|()| fail(HostsLineError::BadComment));
            }
            names += 1;
            if names > MAX_NAMES_PER_LINE {
                return fail(HostsLineError::TooManyNames);
            }
            match Name::from_host(field) {
                Ok(name) if !self.options.covers(&name) => {}
                Ok(name) => {
                    if is_host_loopback(address) {
                        self.parsed.loopback_line.get_or_insert(number);
                    }
                    // A wildcard is not a host, so it gets no PTR row.
                    let has_pointer = self.options.reverse && !name.is_wildcard();
                    self.parsed.entries.push(name, address, has_pointer);
                }
                Err(error) => outcome = outcome.and_then(|()| fail(HostsLineError::BadName(error))),
            }
        }
        if names == 0 {
            return Err((HostsLineError::NoName, first.as_bytes()));
        }
        outcome
    }
}

/// Parses an address. The zone of an IPv6 address (RFC 4007 §11) is meaningless to a client and is
/// removed.
fn parse_address(text: &str) -> Option<IpAddr> {
    let (address, _zone) = text.split_once('%').unwrap_or((text, ""));
    let address: IpAddr = address.parse().ok()?;
    // An IPv4 address in IPv6 notation (RFC 4291 §2.5.5.2) is an A record.
    Some(address.to_canonical())
}

/// Returns the first word of `line` that is not valid UTF-8.
fn first_non_utf8_word(line: &[u8]) -> &[u8] {
    line.split(u8::is_ascii_whitespace)
        .find(|word| str::from_utf8(word).is_err())
        .unwrap_or(line)
}

/// Suggests a correction for a first word that is not an address.
fn suggest_address(word: &str) -> Option<String> {
    if let Ok(address) = word.parse::<SocketAddr>() {
        return Some(format!("write {} without a port", address.ip()));
    }
    let (start, rest) = word.split_once('/').unwrap_or((word, ""));
    if !rest.is_empty() && parse_address(start).is_some() {
        return Some("write a line for each address of the range".to_owned());
    }
    if word
        .bytes()
        .all(|octet| octet.is_ascii_digit() || octet == b'.')
    {
        // Some programs interpret a number with leading zeros as octal.
        let is_padded = word
            .split('.')
            .any(|part| part.len() > 1 && part.starts_with('0'));
        return is_padded.then(|| "remove the leading zeros from the address".to_owned());
    }
    let is_name = Name::from_host(word).is_ok();
    is_name.then(|| "write the address first, then its names".to_owned())
}

/// Suggests a correction for a name with a port, a path or a separator of another format.
fn suggest_name(word: &str) -> Option<String> {
    let rest = word.split_once("://").map_or(word, |(_, rest)| rest);
    let name = rest.split([':', ';', '/']).next()?;
    (name != word && Name::from_host(name).is_ok()).then(|| format!("write {name}"))
}

/// Returns whether a field looks like the start of a comment in another syntax, such as `;` or
/// `//`.
fn begins_comment(field: &str) -> bool {
    field.starts_with([';', '/'])
        || !field.contains(|c: char| c == '*' || c == '.' || c.is_alphanumeric())
}

/// Returns whether `address` is an IPv4 loopback address other than 127.0.0.1, which block lists
/// use on purpose.
fn is_host_loopback(address: IpAddr) -> bool {
    address.is_loopback() && address.is_ipv4() && address != IpAddr::V4(Ipv4Addr::LOCALHOST)
}

/// The maximum number of names on one line.
pub const MAX_NAMES_PER_LINE: usize = 1024;

/// The maximum number of PTR rows for one address in a file. More would not fit in a response, and
/// block lists map thousands of names to one address.
pub const MAX_NAMES_PER_POINTER: usize = 1024;

/// The maximum number of characters of a bad word that a message quotes.
const MAX_EXCERPT_CHARS: usize = 80;

/// The maximum number of bad lines that are reported individually.
pub(crate) const MAX_REPORTED: usize = 10;

#[cfg(test)]
mod tests;
