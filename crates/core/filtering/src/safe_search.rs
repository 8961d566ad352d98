//! The aliases with which search engines enforce their safe search.

use portolan_proto::{Name, Rtype};

use crate::subject::CheckedName;

/// Each alias with the names for which its provider documents it, apart from Google's.
const ALIASES: [(&str, &[&str]); 3] = [
    (
        "strict.bing.com",
        &["www.bing.com", "edgeservices.bing.com"],
    ),
    (
        "safe.duckduckgo.com",
        &[
            "duckduckgo.com",
            "www.duckduckgo.com",
            "start.duckduckgo.com",
        ],
    ),
    (
        "restrictmoderate.youtube.com",
        &[
            "www.youtube.com",
            "m.youtube.com",
            "youtubei.googleapis.com",
            "youtube.googleapis.com",
            "www.youtube-nocookie.com",
        ],
    ),
];

const GOOGLE_ALIAS: &str = "forcesafesearch.google.com";

/// Returns the alias that safe search gives to a name, if it is that of a search engine.
pub fn safe_search_alias(name: &Name) -> Option<Name> {
    alias(&CheckedName::new(name.as_wire(), Rtype::A))
}

/// Returns the alias for a query, if a browser would reach a search engine through it.
#[inline]
pub(crate) fn alias(name: &CheckedName<'_>) -> Option<Name> {
    let types = [
        Rtype::A,
        Rtype::AAAA,
        Rtype::HTTPS,
        Rtype::CNAME,
        Rtype::ANY,
    ];
    if !types.contains(&name.rtype) {
        return None;
    }

    let text = name.text();
    let has_name = |names: &[&str]| names.iter().any(|name| name.as_bytes() == text);
    let alias = match ALIASES.iter().find(|(_, names)| has_name(names)) {
        Some((alias, _)) => *alias,
        None => is_google(text).then_some(GOOGLE_ALIAS)?,
    };
    alias.parse().ok()
}

/// Returns whether a name is `www.google.com` or its counterpart for a country.
fn is_google(name: &[u8]) -> bool {
    name.strip_prefix(b"www.google.").is_some_and(|rest| {
        let country = rest
            .strip_prefix(b"com.")
            .or_else(|| rest.strip_prefix(b"co."));
        matches!(rest, b"com" | b"cat") || country.unwrap_or(rest).len() == 2
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_search_pages_get_an_alias() {
        for (name, rtype, expected) in [
            ("www.google.com", Rtype::A, Some(GOOGLE_ALIAS)),
            ("www.google.co.uk", Rtype::HTTPS, Some(GOOGLE_ALIAS)),
            ("www.google.de", Rtype::AAAA, Some(GOOGLE_ALIAS)),
            ("mail.google.com", Rtype::A, None),
            ("www.google.com.example.org", Rtype::A, None),
            ("www.bing.com", Rtype::A, Some("strict.bing.com")),
            ("duckduckgo.com", Rtype::A, Some("safe.duckduckgo.com")),
            ("duckduckgo.com", Rtype::MX, None),
            (
                "m.youtube.com",
                Rtype::A,
                Some("restrictmoderate.youtube.com"),
            ),
        ] {
            let name: Name = name.parse().unwrap();
            let found = alias(&CheckedName::new(name.as_wire(), rtype));
            assert_eq!(found, expected.map(|it| it.parse().unwrap()), "{name}");
        }
    }
}
