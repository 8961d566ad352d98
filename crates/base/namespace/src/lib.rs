//! Public suffixes, and names whose redirection affects far more than one service.
//!
//! Sources that are not fully trusted, such as container labels, use
//! [`SensitiveNameKind::classify`] to find them. Public suffixes come from the [Public Suffix
//! List](https://publicsuffix.org), which is compiled in.

#![forbid(unsafe_code)]

mod top_level;

use portolan_proto::Name;
use psl::{List, Psl as _};
pub use top_level::OwnTopLevelDomains;

/// The reason why serving a domain name is a security risk, as it is for `localhost` or `wpad`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SensitiveNameKind {
    /// A wildcard for a whole public suffix, such as `*.org`, `*.co.uk` or `*.duckdns.org`.
    PublicWildcard,
    /// `localhost`, which clients expect to be their own loopback address (RFC 6761 §6.3).
    Localhost,
    /// A name or wildcard below `localhost`.
    BelowLocalhost,
    /// A name whose first label is `wpad`. Browsers fetch their proxy settings from it.
    Wpad,
}

impl SensitiveNameKind {
    /// Returns why serving `name` is a security risk, or `None` for an ordinary name.
    pub fn classify(name: &Name) -> Option<Self> {
        let labels: Vec<&[u8]> = name.labels().collect();
        match labels.as_slice() {
            [b"localhost"] => Some(Self::Localhost),
            [.., b"localhost"] => Some(Self::BelowLocalhost),
            [b"*", parent @ ..] if is_public_suffix(parent) => Some(Self::PublicWildcard),
            [b"wpad", ..] => Some(Self::Wpad),
            _ => None,
        }
    }
}

/// Returns whether the name with these labels is below a top-level domain that has public hosts.
/// That is true of `example.org`, but not of `nas.lan`, `nas.home.arpa` or the single label `media`.
pub fn is_in_public_domain<'a>(labels: impl Iterator<Item = &'a [u8]>) -> bool {
    labels
        .skip(1)
        .last()
        .is_some_and(|label| label != b"arpa" && is_public_suffix(&[label]))
}

/// Returns whether the names directly below the domain with these labels belong to unrelated parties.
pub fn is_public_suffix(labels: &[&[u8]]) -> bool {
    match labels {
        // The list has no rule for the root, and only rules below `za`.
        [] | [b"za"] => true,
        // RFC 8375: it is in the list because each home has its own.
        [b"home", b"arpa"] => false,
        _ => {
            // With a child in front, rules such as `*.ck` match as well.
            let found = List.find(labels.iter().rev().copied().chain([&b"*"[..]]));
            let length_with_dots: usize = labels.iter().map(|label| label.len() + 1).sum();
            found.typ.is_some() && found.len + 1 >= length_with_dots
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_of_public_suffixes_are_sensitive() {
        let names = "* *.org *.ORG. *.dev *.uk *.co.uk *.za *.co.za *.ck *.co.ck *.рф *.arpa \
                     *.in-addr.arpa *.duckdns.org *.github.io";
        assert_all(names, Some(SensitiveNameKind::PublicWildcard));
    }

    #[test]
    fn private_wildcards_and_those_of_one_owner_are_ordinary() {
        let names = "*.lan *.test *.internal *.local *.home *.example *.home.arpa *.a.home.arpa \
                     *.example.org *.a.org *.example.co.uk *.me.duckdns.org *.www.ck *.fritz.box \
                     org www.example.org localhost.example.org notlocalhost a.wpad.lan";
        assert_all(names, None);
    }

    #[test]
    fn localhost_and_wpad_are_sensitive() {
        assert_all("localhost LocalHost.", Some(SensitiveNameKind::Localhost));
        let below = "a.localhost *.localhost wpad.localhost";
        assert_all(below, Some(SensitiveNameKind::BelowLocalhost));
        assert_all("wpad WPAD.home.arpa", Some(SensitiveNameKind::Wpad));
    }

    fn assert_all(names: &str, expected: Option<SensitiveNameKind>) {
        for text in names.split_whitespace() {
            let name = Name::from_ascii_or_idn(text).unwrap();
            assert_eq!(SensitiveNameKind::classify(&name), expected, "{text}");
        }
    }
}
