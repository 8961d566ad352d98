//! Searches through all names. There may be hundreds of thousands, so nothing is allocated
//! for one that is not wanted.

use std::fmt::Write as _;

use portolan_console::{RecordFilter, SimilarNames};
use portolan_proto::{Name, Rdata};
use portolan_table::{NameRows, RowListing, is_reverse};

use super::display_name;
use super::owner::owner;

/// Tells which rows a filter takes by text, type and host.
pub(super) struct RowMatcher<'f> {
    /// The filter.
    filter: &'f RecordFilter,
    /// What the filter makes of each source, by number; empty if it does not look at sources.
    sources: Vec<SourceMatch>,
    /// Whether the text can be a part of an address.
    may_be_address: bool,
    /// A name or a value as text.
    buffer: String,
}

/// What a filter makes of a source.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SourceMatch {
    /// The source is on another host than the wanted one.
    OtherHost,
    /// Its description has the text.
    HasText,
    /// The name or the value has to have the text.
    Undecided,
}

// === impl Search ===

impl<'f> RowMatcher<'f> {
    /// A search in a survey, on a host of that name.
    pub(super) fn new(filter: &'f RecordFilter, listing: &RowListing, host: &str) -> Self {
        let match_source = |source| {
            let owner = owner(source, host);
            match (&filter.host, &filter.text) {
                (Some(host), _) if !host.eq_ignore_ascii_case(&owner.host) => {
                    SourceMatch::OtherHost
                }
                (_, Some(text)) if owner.phrase().to_lowercase().contains(text) => {
                    SourceMatch::HasText
                }
                _ => SourceMatch::Undecided,
            }
        };
        let mut sources = Vec::new();
        if filter.text.is_some() || filter.host.is_some() {
            sources.extend(
                listing
                    .sources()
                    .map(|it| it.map_or(SourceMatch::Undecided, match_source)),
            );
        }
        let mut letters = filter.text.iter().flat_map(|text| text.chars());
        Self {
            filter,
            sources,
            may_be_address: letters.all(|it| it.is_ascii_hexdigit() || ".:".contains(it)),
            buffer: String::new(),
        }
    }

    /// Sets `taken` to whether each row of a name is taken.
    pub(super) fn match_rows(&mut self, name: &[u8], rows: &NameRows<'_>, matches: &mut Vec<bool>) {
        matches.clear();
        let filter = self.filter;
        if filter.is_forward_only && is_reverse(name) {
            return;
        }
        if self.sources.is_empty() && filter.rtype.is_none() {
            return matches.resize(rows.count(), true);
        }
        let name_has_text = filter
            .text
            .as_ref()
            .is_none_or(|text| dotted(name, &mut self.buffer).contains(text));
        matches.extend(rows.values().map(|(source, value)| {
            let source = self
                .sources
                .get(source)
                .copied()
                .unwrap_or(SourceMatch::Undecided);
            let is_its_type = |wanted: &str| value.rtype().mnemonic() == Some(wanted);
            source != SourceMatch::OtherHost
                && filter.rtype.as_deref().is_none_or(is_its_type)
                && (name_has_text || source == SourceMatch::HasText || self.has_text(&value))
        }));
    }

    /// Whether a value has the text.
    fn has_text(&mut self, value: &Rdata) -> bool {
        let text = self.filter.text.as_deref().unwrap_or_default();
        self.buffer.clear();
        let written = match value {
            Rdata::Cname(name) | Rdata::Ptr(name) => {
                return dotted(name.as_wire(), &mut self.buffer).contains(text);
            }
            _ if !self.may_be_address => return false,
            Rdata::A(address) => write!(self.buffer, "{address}"),
            Rdata::Aaaa(address) => write!(self.buffer, "{address}"),
        };
        written.is_ok() && self.buffer.contains(text)
    }
}

/// The names that are close to one, and whether any name is known below its parent.
pub(super) fn similar_names(name: &Name, listing: &RowListing) -> (Vec<(String, bool)>, bool) {
    let text = display_name(name);
    let parent = name.parent().filter(|parent| !parent.is_root());
    let (mut close, mut has_siblings) = (SimilarNames::new(&text), false);
    let mut buffer = String::new();
    listing.for_each(|other, _| {
        has_siblings |= parent
            .as_ref()
            .is_some_and(|it| other.ends_with(it.as_wire()));
        if !is_reverse(other) && !other.starts_with(b"\x01*") {
            close.offer(dotted(other, &mut buffer).trim_end_matches('.'));
        }
    });
    (close.finish(), has_siblings)
}

/// Writes a name in wire form into a buffer, as [`Name`] displays it.
fn dotted<'b>(name: &[u8], buffer: &'b mut String) -> &'b str {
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
