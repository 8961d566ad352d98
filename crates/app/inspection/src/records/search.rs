//! Searches all names in the table. There may be hundreds of thousands, so nothing is allocated for
//! names that do not match.

use std::fmt::Write as _;

use portolan_proto::{Name, Rdata, is_reverse};
use portolan_table::{ListedNameRecords, TableRecordListing};

use super::filter::RecordFilter;
use super::owner::owner;
use super::type_word;
use crate::text::search::contains_search;

/// Matches table rows against a filter's text, type and host.
pub(crate) struct RecordFilterMatcher<'f> {
    filter: &'f RecordFilter,
    listing: &'f TableRecordListing,
    /// The name of this host.
    host: &'f str,
    /// The match result for each source that has been met, by its number.
    sources: Vec<Option<SourceFilterMatch>>,
    /// Whether the search text could be part of an IP address.
    may_be_address: bool,
    /// A reusable buffer for formatting names and values.
    buffer: String,
}

/// The result of matching a record filter against a source.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SourceFilterMatch {
    /// The source is not on the requested host.
    OtherHost,
    /// The source's description contains the search text.
    HasText,
    /// The source's description lacks the search text, so a record matches only if its name or
    /// value contains it.
    Undecided,
}

impl<'f> RecordFilterMatcher<'f> {
    /// Creates a matcher for the rows of `listing`. `host` is the name of this host.
    pub(crate) fn new(
        filter: &'f RecordFilter,
        listing: &'f TableRecordListing,
        host: &'f str,
    ) -> Self {
        let mut letters = filter.text.iter().flat_map(|text| text.chars());
        Self {
            filter,
            listing,
            host,
            sources: Vec::new(),
            may_be_address: letters.all(|it| it.is_ascii_hexdigit() || ".:".contains(it)),
            buffer: String::new(),
        }
    }

    /// Fills `matches` with one flag per row of the name, telling whether the row passes the
    /// filter.
    pub(crate) fn match_rows(
        &mut self,
        name: &[u8],
        rows: &ListedNameRecords<'_>,
        matches: &mut Vec<bool>,
    ) {
        matches.clear();
        let filter = self.filter;
        if filter.is_forward_only && is_reverse(name) {
            return;
        }
        if filter.text.is_none() && filter.host.is_none() && filter.rtype.is_none() {
            return matches.resize(rows.count(), true);
        }
        let name_has_text = filter
            .text
            .as_ref()
            .is_none_or(|text| contains_search(dotted(name, &mut self.buffer), text));
        matches.extend(rows.values().map(|(source, value)| {
            let source = self.match_source(source);
            if source == SourceFilterMatch::OtherHost {
                return false;
            }
            if let Some(wanted) = filter.rtype.as_deref()
                && type_word(&value) != Some(wanted)
            {
                return false;
            }
            name_has_text || source == SourceFilterMatch::HasText || self.has_text(&value)
        }));
    }

    fn match_source(&mut self, number: usize) -> SourceFilterMatch {
        if self.sources.len() <= number {
            self.sources.resize(number + 1, None);
        }
        *self.sources[number].get_or_insert_with(|| {
            let Some(source) = self.listing.source_at(number) else {
                return SourceFilterMatch::Undecided;
            };
            let owner = owner(source, self.host);
            match (&self.filter.host, &self.filter.text) {
                (Some(host), _) if !host.eq_ignore_ascii_case(&owner.host) => {
                    SourceFilterMatch::OtherHost
                }
                (_, Some(text)) if contains_search(&owner.phrase().to_lowercase(), text) => {
                    SourceFilterMatch::HasText
                }
                _ => SourceFilterMatch::Undecided,
            }
        })
    }

    /// Returns whether a record's value contains the search text.
    fn has_text(&mut self, value: &Rdata) -> bool {
        let text = self.filter.text.as_deref().unwrap_or_default();
        self.buffer.clear();
        let written = match value {
            Rdata::Cname(name) | Rdata::Ptr(name) => {
                return contains_search(dotted(name.as_wire(), &mut self.buffer), text);
            }
            _ if !self.may_be_address => return false,
            Rdata::A(address) => write!(self.buffer, "{address}"),
            Rdata::Aaaa(address) => write!(self.buffer, "{address}"),
        };
        written.is_ok() && self.buffer.contains(text)
    }
}

/// Writes a name in wire form into a buffer, as [`Name`] displays it.
pub(crate) fn dotted<'b>(name: &[u8], buffer: &'b mut String) -> &'b str {
    buffer.clear();
    let is_plain = |octet: &u8| matches!(octet, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    let mut rest = name;
    while let [length @ 1..=63, tail @ ..] = rest
        && let Some((label, next)) = tail.split_at_checked(usize::from(*length))
        && label.iter().all(is_plain)
        && let Ok(label) = str::from_utf8(label)
    {
        buffer.push_str(label);
        buffer.push('.');
        rest = next;
    }
    if rest.len() > 1
        && let Ok(rest) = Name::from_wire(rest)
    {
        // Writing to a string does not fail.
        let _ = write!(buffer, "{rest}");
    }
    buffer
}
