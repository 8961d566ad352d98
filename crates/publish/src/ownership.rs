//! Marks: TXT records that say whose a record is.
//!
//! Ours is at a name of its own for each type, `_portolan-a.app.example.org`, and has the
//! text that external-dns writes, so that this program could take over. Those of other
//! programs are found forwards only: which marks could a name have? Read backwards,
//! `a-team.example.org` may be the mark of A `team.example.org` or of `a-team.example.org`.

mod encrypted;
#[cfg(any(test, fuzzing))]
pub mod fuzz;

use portolan_proto::Name;
use portolan_proto::Rtype;

pub use encrypted::OwnershipKey;
pub use encrypted::OwnershipKeyError;

/// The types that are published.
pub(crate) const PUBLISHED_TYPES: [Rtype; 4] = [Rtype::A, Rtype::AAAA, Rtype::CNAME, Rtype::PTR];

/// Where we have our marks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnershipNames {
    /// The label before the marks of each type, or their suffix.
    labels: [(Rtype, String); 4],
    /// Whether those end the first label of the name.
    is_suffix: bool,
    /// Stands for `*` in the names of marks: a wildcard in the middle of a name is none.
    wildcard: String,
}

/// Where another program has its marks, and whose are taken over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdoptionRule {
    /// The program.
    pub program: ForeignPublisher,
    /// The owner whose records are taken over.
    pub owner: String,
}

/// A program that marks its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForeignPublisher {
    /// external-dns.
    ExternalDns(OwnershipAffixes),
    /// external-dns-docker.
    ExternalDnsDocker,
}

/// How external-dns makes the names of its marks. `%{record_type}` stands for the type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnershipAffixes {
    /// Before the first label.
    pub prefix: String,
    /// Behind it.
    pub suffix: String,
    /// In the place of `*`.
    pub wildcard: String,
}

/// The types that are published at a name, the alias last. A reverse name has no addresses.
pub(crate) fn publishable_types(name: &Name) -> impl Iterator<Item = Rtype> + use<> {
    let is_below = |zone: &[u8]| name.as_wire().ends_with(zone);
    let types: &[Rtype] = match is_below(b"\x07in-addr\x04arpa\0") || is_below(b"\x03ip6\x04arpa\0")
    {
        true => &[Rtype::PTR, Rtype::CNAME],
        false => &[Rtype::A, Rtype::AAAA, Rtype::CNAME],
    };
    types.iter().copied()
}

/// The text of our marks.
pub fn text(owner: &str) -> String {
    format!("heritage=external-dns,external-dns/owner={owner}")
}

/// The owner that a mark names, as external-dns writes it, or as another program does that
/// has its own `heritage`.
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
    owner.filter(|_| is_ownership_record)
}

/// The text of a TXT record; none if it is no UTF-8.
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

/// The data of a TXT record with a text.
pub(crate) fn txt_rdata(text: &str) -> Vec<u8> {
    let mut rdata = Vec::with_capacity(text.len() + 1);
    for string in text.as_bytes().chunks(255) {
        push(string, &mut rdata);
    }
    rdata
}

/// A name without the suffix that stands behind its first label.
fn without_suffix(ownership_name: &Name, suffix: &str) -> Option<Name> {
    let (mut labels, mut parts) = (
        ownership_name.labels(),
        suffix.split('.').map(str::as_bytes),
    );
    let mut wire = Vec::new();
    push(labels.next()?.strip_suffix(parts.next()?)?, &mut wire);
    if !parts.all(|part| labels.next() == Some(part)) {
        return None;
    }
    labels.for_each(|label| push(label, &mut wire));
    wire.push(0);
    Name::from_wire(&wire).ok()
}

/// Appends a string of 255 octets at most, with its length.
fn push(string: &[u8], out: &mut Vec<u8>) {
    out.push(u8::try_from(string.len()).unwrap_or_default());
    out.extend_from_slice(string);
}

// === impl Places ===

impl OwnershipNames {
    /// Marks below a `label`, in which `%{record_type}` stands for the type.
    pub fn new(label: &str, wildcard: &str) -> Self {
        let label =
            |rtype: Rtype| label.replace(TYPE_PLACEHOLDER, &rtype.to_string().to_ascii_lowercase());
        Self {
            labels: PUBLISHED_TYPES.map(|rtype| (rtype, label(rtype))),
            is_suffix: false,
            wildcard: wildcard.to_owned(),
        }
    }

    /// Marks whose first label is that of their name with a `suffix`, which may have dots.
    pub fn with_suffix(suffix: &str, wildcard: &str) -> Self {
        Self {
            is_suffix: true,
            ..Self::new(suffix, wildcard)
        }
    }

    /// Where the mark of a name and type is; none if that name would be too long, or that of a
    /// wildcard's mark.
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

    /// The name and type that a mark would be of.
    pub(crate) fn owned_name(&self, ownership_name: &Name) -> Option<(Name, Rtype)> {
        let label = ownership_name.labels().next()?;
        let (name, rtype) = self.labels.iter().find_map(|(rtype, known)| {
            let name = match self.is_suffix {
                true => without_suffix(ownership_name, known)?,
                false => (known.as_bytes() == label).then(|| ownership_name.parent())??,
            };
            Some((name, rtype))
        })?;
        // Ours have a word in its place.
        if name.is_wildcard() {
            return None;
        }
        let is_wildcard = name.labels().next()? == self.wildcard.as_bytes();
        let name = match is_wildcard {
            true => name.parent()?.wildcard_child()?,
            false => name,
        };
        Some((name, *rtype))
    }
}

// === impl Program ===

impl ForeignPublisher {
    /// What it calls itself in its marks.
    pub(crate) fn heritage(&self) -> &'static str {
        match self {
            Self::ExternalDns(_) => "external-dns",
            Self::ExternalDnsDocker => "external-dns-docker",
        }
    }

    /// Where it may have the mark of a name and type, the likelier place first. It may stand
    /// for all types of the name.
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
        // Before 0.18 it had one of this kind as well, but for AAAA.
        let of_name = affixes.ownership_name(text, rtype, false);
        let of_name = of_name.filter(|_| rtype != Rtype::AAAA && !affixes.has_type());
        of_type.into_iter().chain(of_name).collect()
    }
}

// === impl Affixes ===

impl OwnershipAffixes {
    /// Whether the type stands in an affix.
    fn has_type(&self) -> bool {
        [&self.prefix, &self.suffix]
            .iter()
            .any(|affix| affix.to_ascii_lowercase().contains(TYPE_PLACEHOLDER))
    }

    /// The name of a mark.
    fn ownership_name(&self, name: &str, rtype: Rtype, with_type: bool) -> Option<Name> {
        let (first, rest) = name.split_once('.').unwrap_or((name, ""));
        let first = match first {
            "*" if !self.wildcard.is_empty() => &self.wildcard,
            _ => first,
        };
        let rtype = rtype.to_string().to_ascii_lowercase();
        let affix = |affix: &str| affix.to_ascii_lowercase().replace(TYPE_PLACEHOLDER, &rtype);
        let (prefix, suffix) = (affix(&self.prefix), affix(&self.suffix));
        let kind = match with_type && !self.has_type() {
            true => format!("{rtype}-"),
            false => String::new(),
        };
        format!("{prefix}{kind}{first}{suffix}.{rest}").parse().ok()
    }
}

/// Where the type stands in an affix.
const TYPE_PLACEHOLDER: &str = "%{record_type}";

#[cfg(test)]
mod tests;
