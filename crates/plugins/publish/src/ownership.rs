//! Ownership records: TXT records that name the owner of a published record.
//!
//! Ours have a separate name for each type, such as `_portolan-a.app.example.org`, and use the text
//! format of external-dns, so that external-dns could take over. The ownership records of other
//! programs are only looked up from the owned name, because the reverse mapping is ambiguous:
//! `a-team.example.org` may refer to the A records of `team.example.org`, or to
//! `a-team.example.org` itself.

mod encrypted;
#[cfg(any(test, fuzzing))]
pub mod fuzz;

pub use encrypted::{OwnershipKey, OwnershipKeyError};
use portolan_proto::{Name, Rtype};

/// The record types that can be published.
pub(crate) const PUBLISHED_TYPES: [Rtype; 4] = [Rtype::A, Rtype::AAAA, Rtype::CNAME, Rtype::PTR];

/// The naming scheme of our ownership records, which maps a name and type to the name of its TXT
/// record and back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnershipNameScheme {
    /// The prefix label or the suffix for each record type.
    labels: [(Rtype, String); 4],
    /// Whether `labels` are appended to the name's first label instead of being prepended as a
    /// label.
    is_suffix: bool,
    /// The label that replaces `*`, since a wildcard is only valid as the first label.
    wildcard: String,
}

/// A rule for adopting records: the other program that wrote them, and the owner id that they must
/// have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordAdoptionRule {
    /// The program that wrote the ownership records.
    pub program: ForeignPublisher,
    /// The owner id whose records are taken over.
    pub owner: String,
}

/// Another program that writes ownership records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForeignPublisher {
    /// external-dns, with its naming options.
    ExternalDns(OwnershipNameAffixes),
    /// external-dns-docker.
    ExternalDnsDocker,
}

/// The options by which external-dns names its ownership records. `%{record_type}` is replaced by
/// the record type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnershipNameAffixes {
    /// The text inserted before the name's first label.
    pub prefix: String,
    /// The text appended to the name's first label.
    pub suffix: String,
    /// The label that replaces `*`.
    pub wildcard: String,
}

/// Returns the types that can be published at `name`, with CNAME last. Reverse names get PTR
/// instead of address records.
pub(crate) fn publishable_types(name: &Name) -> impl Iterator<Item = Rtype> + use<> {
    let is_below = |zone: &[u8]| name.as_wire().ends_with(zone);
    let types: &[Rtype] = if is_below(b"\x07in-addr\x04arpa\0") || is_below(b"\x03ip6\x04arpa\0") {
        &[Rtype::PTR, Rtype::CNAME]
    } else {
        &[Rtype::A, Rtype::AAAA, Rtype::CNAME]
    };
    types.iter().copied()
}

/// Returns the text of the TXT record that marks an RRset as belonging to the owner id `owner`.
pub fn text(owner: &str) -> String {
    format!("heritage=external-dns,external-dns/owner={owner}")
}

/// Extracts the owner id from an ownership record in the external-dns format. Returns `None` if the
/// record has no owner or a different `heritage`.
pub(crate) fn owner_id(text: &str, heritage: &str) -> Option<String> {
    let text = text.trim_matches('"');
    let mut is_ownership_record = false;
    let mut owner = None;
    for (key, value) in text.split(',').filter_map(|pair| pair.split_once('=')) {
        match key.strip_prefix(heritage) {
            _ if key == "heritage" && value != heritage => return None,
            _ if key == "heritage" => is_ownership_record = true,
            Some("/owner") => owner = Some(value.to_owned()),
            _ => {}
        }
    }
    if is_ownership_record { owner } else { None }
}

/// Concatenates the strings of a TXT record. Returns `None` if the data is malformed or not UTF-8.
pub(crate) fn txt_text(rdata: &[u8]) -> Option<String> {
    let mut text = Vec::with_capacity(rdata.len());
    let mut rest = rdata;
    while let [length, strings @ ..] = rest {
        let (string, more) = strings.split_at_checked(usize::from(*length))?;
        text.extend_from_slice(string);
        rest = more;
    }
    String::from_utf8(text).ok()
}

/// Encodes `text` as the data of a TXT record.
pub(crate) fn txt_rdata(text: &str) -> Vec<u8> {
    let mut rdata = Vec::with_capacity(text.len() + 1);
    for string in text.as_bytes().chunks(255) {
        push(string, &mut rdata);
    }
    rdata
}

/// Strips `suffix` from the end of the name's first label. Returns `None` if the suffix is missing.
fn without_suffix(ownership_name: &Name, suffix: &str) -> Option<Name> {
    let mut labels = ownership_name.labels();
    let mut parts = suffix.split('.').map(str::as_bytes);
    let mut wire = Vec::new();
    push(labels.next()?.strip_suffix(parts.next()?)?, &mut wire);
    if !parts.all(|part| labels.next() == Some(part)) {
        return None;
    }
    labels.for_each(|label| push(label, &mut wire));
    wire.push(0);
    Name::from_wire(&wire).ok()
}

/// Appends a length-prefixed string of at most 255 octets.
fn push(string: &[u8], out: &mut Vec<u8>) {
    out.push(u8::try_from(string.len()).unwrap_or_default());
    out.extend_from_slice(string);
}

impl OwnershipNameScheme {
    /// Creates a scheme that prepends `label` to the name. `%{record_type}` in the label is
    /// replaced by the record type.
    pub fn new(label: &str, wildcard: &str) -> Self {
        let label =
            |rtype: Rtype| label.replace(TYPE_PLACEHOLDER, &rtype.to_string().to_ascii_lowercase());
        Self {
            labels: PUBLISHED_TYPES.map(|rtype| (rtype, label(rtype))),
            is_suffix: false,
            wildcard: wildcard.to_owned(),
        }
    }

    /// Creates a scheme that appends `suffix`, which may contain dots, to the name's first label.
    pub fn with_suffix(suffix: &str, wildcard: &str) -> Self {
        Self {
            is_suffix: true,
            ..Self::new(suffix, wildcard)
        }
    }

    /// Returns the name of the ownership record for `name` and `rtype`. Returns `None` if the
    /// result would be too long, or would collide with the ownership record of a wildcard.
    pub(crate) fn name_for(&self, name: &Name, rtype: Rtype) -> Option<Name> {
        let (_, label) = self.labels.iter().find(|(known, _)| *known == rtype)?;
        let mut wire = Vec::with_capacity(label.len() + name.as_wire().len() + 4);
        let first = name.labels().next()?;
        let rest = name.as_wire().get(1 + first.len()..)?;
        let first = match first {
            b"*" => self.wildcard.as_bytes(),
            _ if first == self.wildcard.as_bytes() => return None,
            _ => first,
        };
        if self.is_suffix {
            let mut labels = label.split('.').map(str::as_bytes);
            push(&[first, labels.next()?].concat(), &mut wire);
            labels.for_each(|label| push(label, &mut wire));
        } else {
            push(label.as_bytes(), &mut wire);
            push(first, &mut wire);
        }
        wire.extend_from_slice(rest);
        Name::from_wire(&wire).ok()
    }

    /// Returns the name and type that an ownership record at `ownership_name` refers to, or `None`
    /// if it does not match the scheme.
    pub(crate) fn owned_name(&self, ownership_name: &Name) -> Option<(Name, Rtype)> {
        let label = ownership_name.labels().next()?;
        let (name, rtype) = self.labels.iter().find_map(|(rtype, known)| {
            let name = if self.is_suffix {
                without_suffix(ownership_name, known)?
            } else {
                (known.as_bytes() == label).then(|| ownership_name.parent())??
            };
            Some((name, rtype))
        })?;
        // Our ownership records replace `*` with a word.
        if name.is_wildcard() {
            return None;
        }
        let is_wildcard = name.labels().next()? == self.wildcard.as_bytes();
        let name = if is_wildcard {
            name.parent()?.wildcard_child()?
        } else {
            name
        };
        Some((name, *rtype))
    }
}

impl ForeignPublisher {
    /// Returns the `heritage` value in the program's ownership records.
    pub(crate) fn heritage(&self) -> &'static str {
        match self {
            Self::ExternalDns(_) => "external-dns",
            Self::ExternalDnsDocker => "external-dns-docker",
        }
    }

    /// Returns the names at which the program may keep the ownership record for `name` and `rtype`,
    /// the most likely first. One such record may cover all types of the name.
    pub(crate) fn ownership_names(&self, name: &Name, rtype: Rtype) -> Vec<Name> {
        let text = name.to_string();
        let text = text.trim_end_matches('.');
        let affixes = match self {
            Self::ExternalDns(affixes) => affixes,
            Self::ExternalDnsDocker => {
                let ownership_name = format!("external-dns-docker-owner.{text}").parse();
                return ownership_name.into_iter().collect();
            }
        };
        let of_type = affixes.ownership_name(text, rtype, true);
        // external-dns before 0.18 also wrote a record without the type, except for AAAA.
        let of_name = if rtype != Rtype::AAAA && !affixes.has_type() {
            affixes.ownership_name(text, rtype, false)
        } else {
            None
        };
        of_type.into_iter().chain(of_name).collect()
    }
}

impl OwnershipNameAffixes {
    /// Returns whether the prefix or suffix contains the record type placeholder.
    fn has_type(&self) -> bool {
        [&self.prefix, &self.suffix]
            .iter()
            .any(|affix| affix.to_ascii_lowercase().contains(TYPE_PLACEHOLDER))
    }

    /// Builds the name of an external-dns ownership record. Returns `None` if the result is not a
    /// valid name.
    fn ownership_name(&self, name: &str, rtype: Rtype, with_type: bool) -> Option<Name> {
        let (first, rest) = name.split_once('.').unwrap_or((name, ""));
        let first = match first {
            "*" if !self.wildcard.is_empty() => &self.wildcard,
            _ => first,
        };
        let rtype = rtype.to_string().to_ascii_lowercase();
        let affix = |affix: &str| affix.to_ascii_lowercase().replace(TYPE_PLACEHOLDER, &rtype);
        let prefix = affix(&self.prefix);
        let suffix = affix(&self.suffix);
        let kind = if with_type && !self.has_type() {
            format!("{rtype}-")
        } else {
            String::new()
        };
        format!("{prefix}{kind}{first}{suffix}.{rest}").parse().ok()
    }
}

const TYPE_PLACEHOLDER: &str = "%{record_type}";

#[cfg(test)]
mod tests;
