//! Matches names against the text of a search.

use std::borrow::Cow;

use memchr::memmem::{self, Finder};
use portolan_proto::Name;

use crate::encoding::ByteReader;
use crate::history::chunk::ChunkSections;

/// A text that a name must contain or equal.
#[derive(Debug)]
pub(super) struct NameMatcher {
    text: Finder<'static>,
    mode: NameMatchMode,
    /// Bytes that occur in one label of every matching name.
    required: Finder<'static>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NameMatchMode {
    /// The name's presentation form equals the text.
    Exact,
    /// The name's labels, joined by dots, contain the text.
    Plain,
    /// The name's presentation form contains the text, which has an escape such as `\027`.
    Escaped,
    /// The name's Unicode form contains the text.
    Unicode,
}

/// The prefix of an A-label (RFC 5890 §2.3.2.1).
const ACE_PREFIX: &str = "xn--";

impl NameMatcher {
    /// Creates a matcher for the names that contain `text`, in ASCII or in Unicode.
    pub(super) fn containing(text: &str) -> Self {
        if !text.is_ascii() {
            // This lowers and normalizes the text in the way that the names were.
            let (normalized, result) = idna::domain_to_unicode(text);
            let text = result.map_or_else(|_| text.to_lowercase(), |()| normalized);
            let mode = if text.is_ascii() {
                NameMatchMode::Plain
            } else {
                NameMatchMode::Unicode
            };
            return Self::new(&text, mode);
        }
        let mode = if text.contains('\\') {
            NameMatchMode::Escaped
        } else {
            NameMatchMode::Plain
        };
        Self::new(&text.to_ascii_lowercase(), mode)
    }

    /// Creates a matcher for one name, which is in presentation form or in Unicode.
    pub(super) fn equal_to(name: &str) -> Self {
        let name = match Name::from_ascii_or_idn(name) {
            Ok(parsed) if !name.contains('\\') => parsed.to_string(),
            _ => format!("{}.", name.trim_suffix('.')).to_ascii_lowercase(),
        };
        Self::new(&name, NameMatchMode::Exact)
    }

    fn new(text: &str, mode: NameMatchMode) -> Self {
        let required = match mode {
            NameMatchMode::Unicode => ACE_PREFIX,
            _ if text.contains('\\') => "",
            _ => text.split('.').max_by_key(|it| it.len()).unwrap_or(""),
        };
        Self {
            text: Finder::new(text).into_owned(),
            mode,
            required: Finder::new(required).into_owned(),
        }
    }

    /// Returns `false` if no name of a chunk can match. This is much cheaper than matching each.
    pub(super) fn may_match_any(&self, chunk: &ChunkSections<'_>) -> bool {
        let sections = [chunk.parents, chunk.names];
        sections.iter().any(|it| self.required.find(it).is_some())
    }

    /// Returns whether a name in wire form matches. `buffer` is for temporary use.
    pub(super) fn matches(&self, name: &[u8], buffer: &mut Vec<u8>) -> bool {
        if self.required.find(name).is_none() {
            return false;
        }
        let text: Cow<'_, [u8]> = match self.mode {
            NameMatchMode::Exact => return presentation(name).as_bytes() == self.text.needle(),
            NameMatchMode::Plain => join_labels(name, buffer).into(),
            NameMatchMode::Escaped => presentation(name).into_bytes().into(),
            NameMatchMode::Unicode => unicode_form(&presentation(name))
                .unwrap_or_default()
                .into_bytes()
                .into(),
        };
        self.text.find(&text).is_some()
    }
}

/// Returns the presentation form of a name in wire form, in which special bytes are escaped.
pub(crate) fn presentation(name: &[u8]) -> String {
    Name::from_wire(name).map_or_else(|_| String::new(), |name| name.to_string())
}

/// Returns the Unicode form of a valid internationalized name in presentation form.
pub(super) fn unicode_form(name: &str) -> Option<String> {
    memmem::find(name.as_bytes(), ACE_PREFIX.as_bytes())?;
    let (unicode, result) = idna::domain_to_unicode(name);
    (result.is_ok() && unicode != name).then_some(unicode)
}

fn join_labels<'b>(name: &[u8], buffer: &'b mut Vec<u8>) -> &'b [u8] {
    buffer.clear();
    for label in ByteReader(name).strings() {
        if !label.is_empty() || buffer.is_empty() {
            buffer.extend_from_slice(label);
            buffer.push(b'.');
        }
    }
    buffer
}
