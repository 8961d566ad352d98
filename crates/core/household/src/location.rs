//! Where a list comes from: a file or a URL.

use std::fmt;
use std::path::{Path, PathBuf};

use ring::digest::{self, SHA256};
use url::{Host, Position, Url};

use crate::catalog::CATALOG;

/// The file or URL of a list. It is displayed without the query of a URL, which may be a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListLocation {
    /// A local file.
    File(PathBuf),
    /// An HTTP or HTTPS URL.
    Url(ListUrl),
}

/// The HTTP or HTTPS URL of a list, in its normal form.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListUrl(Url);

/// The reason why a text is not the URL of a list. It does not quote the text, which may have a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ListUrlError {
    /// The text has no scheme, or another one than HTTP or HTTPS.
    #[error("write a path, or a URL that starts with https:// or http://")]
    NotHttp,
    /// The URL has a user name or a password.
    #[error("a user name or password in a URL is not supported: remove it")]
    Credentials,
    /// The host or the port cannot be read.
    #[error("the host or port is invalid: write a URL such as https://example.org/ads.txt")]
    InvalidServer,
}

impl ListLocation {
    /// Returns the short name of the list: its file name, or else the name of its server.
    pub fn name(&self) -> String {
        self.last_parts(1)
    }

    /// Returns the shortest name that tells the list from `others` and from the `hosts` directive.
    pub fn distinct_name(&self, others: &[&Self]) -> String {
        if let Some(entry) = CATALOG.iter().find(|entry| entry.url == self.to_string()) {
            return entry.name.to_owned();
        }
        let is_distinct = |count: &usize| {
            let name = self.last_parts(*count);
            name != "hosts"
                && others
                    .iter()
                    .all(|it| *it == self || it.last_parts(*count) != name)
        };
        let count = (1..=self.parts().len()).find(is_distinct);
        count.map_or_else(|| self.to_string(), |count| self.last_parts(count))
    }

    fn last_parts(&self, count: usize) -> String {
        let mut parts = self.parts();
        parts.drain(..parts.len().saturating_sub(count));
        parts.join("/")
    }

    /// Returns the server, if there is one, and the segments of the path.
    fn parts(&self) -> Vec<String> {
        let text = match self {
            Self::File(path) => path.to_string_lossy().into_owned(),
            Self::Url(url) => format!("{}{}", url.host(), url.0.path()),
        };
        text.split('/')
            .filter(|part| !matches!(*part, "" | "."))
            .map(str::to_owned)
            .collect()
    }
}

impl ListUrl {
    /// Parses an absolute URL.
    ///
    /// # Errors
    ///
    /// See [`ListUrlError`].
    pub fn parse(text: &str) -> Result<Self, ListUrlError> {
        Self::new(Url::parse(text))
    }

    fn new(parsed: Result<Url, url::ParseError>) -> Result<Self, ListUrlError> {
        let mut url = parsed.map_err(|error| match error {
            url::ParseError::RelativeUrlWithoutBase => ListUrlError::NotHttp,
            _ => ListUrlError::InvalidServer,
        })?;
        url.set_fragment(None);
        if !matches!(url.scheme(), "http" | "https") {
            Err(ListUrlError::NotHttp)
        } else if !url.username().is_empty() || url.password().is_some() {
            Err(ListUrlError::Credentials)
        } else if url.port() == Some(0) {
            Err(ListUrlError::InvalidServer)
        } else {
            Ok(Self(url))
        }
    }

    /// Resolves the `Location` of a redirect (RFC 9110 §10.2.2).
    ///
    /// # Errors
    ///
    /// Fails with a message if the target is invalid or leaves HTTPS.
    pub fn redirected(&self, location: &str) -> Result<Self, &'static str> {
        match Self::new(self.0.join(location)) {
            Ok(next) if self.is_https() && !next.is_https() => {
                Err("the server redirects from HTTPS to HTTP")
            }
            Ok(next) => Ok(next),
            Err(_) => Err("the server redirects to an invalid URL"),
        }
    }

    /// Returns the whole URL, whose query may be a secret.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Returns whether the scheme is HTTPS.
    pub fn is_https(&self) -> bool {
        self.0.scheme() == "https"
    }

    /// Returns the name or the address of the server. An IPv6 address has no brackets.
    pub fn host(&self) -> String {
        match self.0.host() {
            Some(Host::Ipv6(address)) => address.to_string(),
            _ => self.0.host_str().unwrap_or_default().to_owned(),
        }
    }

    /// Returns the port of the server.
    pub fn port(&self) -> u16 {
        self.0.port_or_known_default().unwrap_or_default()
    }

    /// Returns the path and the query, for the request.
    pub fn target(&self) -> &str {
        &self.0[Position::BeforePath..]
    }

    /// Returns the path of the list's stored copy.
    pub fn copy_in(&self, directory: &Path) -> PathBuf {
        directory.join(format!("{}.list", self.digest(32)))
    }

    /// Returns `length` hexadecimal digits that identify the whole URL.
    fn digest(&self, length: usize) -> String {
        digest::digest(&SHA256, self.as_str().as_bytes())
            .as_ref()
            .iter()
            .flat_map(|byte| [byte >> 4, byte & 0xf])
            .filter_map(|digit| char::from_digit(digit.into(), 16))
            .take(length)
            .collect()
    }
}

impl fmt::Display for ListLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.display().fmt(f),
            // The digest tells URLs apart that differ only in their queries.
            Self::Url(url) if url.0.query().is_some() => {
                write!(f, "{}?...{}", &url.0[..Position::AfterPath], url.digest(6))
            }
            Self::Url(url) => f.write_str(url.as_str()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirects_are_resolved_and_never_leave_https() {
        let url = ListUrl::parse("https://example.org/a/b.txt?c").unwrap();
        for (location, expected) in [
            ("https://example.net:8443", "https://example.net:8443/"),
            ("//example.net/d", "https://example.net/d"),
            ("/d?to=http://e", "https://example.org/d?to=http://e"),
            ("d.txt#e", "https://example.org/a/d.txt"),
            ("../v2/./d.txt", "https://example.org/v2/d.txt"),
            ("?d", "https://example.org/a/b.txt?d"),
            (
                "http://example.org/",
                "the server redirects from HTTPS to HTTP",
            ),
            (
                "ftp://example.org/",
                "the server redirects to an invalid URL",
            ),
        ] {
            let found = url
                .redirected(location)
                .map_or_else(str::to_owned, |url| url.as_str().to_owned());
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn each_list_gets_the_shortest_name_that_no_other_has() {
        let (urls, expected): (Vec<_>, Vec<_>) = [
            ("https://a.test/x/ads.txt", "a.test/x/ads.txt"),
            ("https://b.test/x/ads.txt", "b.test/x/ads.txt"),
            ("https://b.test/y/ads.txt", "y/ads.txt"),
            ("https://b.test/y/other.txt", "other.txt"),
            ("https://c.test/hosts", "c.test/hosts"),
            (CATALOG[0].url, CATALOG[0].name),
        ]
        .into_iter()
        .map(|(url, name)| (ListLocation::Url(ListUrl::parse(url).unwrap()), name))
        .unzip();
        let all: Vec<_> = urls.iter().collect();
        assert_eq!(
            Vec::from_iter(urls.iter().map(|it| it.distinct_name(&all))),
            expected
        );
    }

    #[test]
    fn all_spellings_of_a_url_share_the_stored_copy_of_earlier_releases() {
        for text in [
            "https://example.org/ads.txt?a=1",
            "HTTPS://Example.ORG:443/ads.txt?a=1#top",
        ] {
            let copy = ListUrl::parse(text).unwrap().copy_in(Path::new(""));
            assert_eq!(copy.to_str(), Some("5ca1f6cade1f2da99c749b9c9880b587.list"));
        }
    }

    #[test]
    fn the_query_of_a_url_is_not_shown() {
        let location = |text| ListLocation::Url(ListUrl::parse(text).unwrap());
        let first = location("https://example.org/ads.txt?key=first");
        assert_eq!(first.name(), "ads.txt");
        assert!(!first.to_string().contains("first"), "{first}");
        let second = location("https://example.org/ads.txt?key=second");
        assert_ne!(first.to_string(), second.to_string());
        assert_eq!(location("https://example.org?key").name(), "example.org");
    }
}
