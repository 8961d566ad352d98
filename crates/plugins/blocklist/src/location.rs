//! Where a list comes from: a file or a URL.

use std::fmt;
use std::path::{Path, PathBuf};

use portolan_client::HostPort;
use sha2::{Digest as _, Sha256};

use crate::catalog::CATALOG;

/// The file or URL of a list. It is displayed without the query of a URL, which may be a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListLocation {
    /// A local file.
    File(PathBuf),
    /// An HTTP or HTTPS URL.
    Url(ListUrl),
}

/// The URL of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListUrl {
    pub(crate) is_https: bool,
    pub(crate) server: HostPort,
    /// The path and the query, starting with a slash.
    pub(crate) target: String,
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
            Self::Url(url) => format!("{}{}", url.server.host, url.path()),
        };
        let parts = text.split('/').filter(|part| !matches!(*part, "" | "."));
        parts.map(str::to_owned).collect()
    }
}

impl ListUrl {
    /// Parses an absolute URL. The error says what to write instead, without quoting the URL.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let (is_https, rest) = match text.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (true, rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (false, rest),
            _ => return Err("write a path, or a URL that starts with https:// or http://"),
        };
        let rest = rest.split('#').next().unwrap_or_default();
        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err("a user name or password in a URL is not supported: remove it");
        }
        let server = HostPort::parse(&authority.to_ascii_lowercase(), default_port(is_https))
            .ok_or(
                "the host or port is invalid: write a URL such as https://example.org/ads.txt",
            )?;
        let target = format!("/{}", target.strip_prefix('/').unwrap_or(target));
        if !target.is_ascii() || target.parse::<hyper::Uri>().is_err() {
            return Err("percent-encode spaces and other special characters in the URL");
        }
        Ok(Self {
            is_https,
            server,
            target,
        })
    }

    /// Resolves the `Location` of a redirect (RFC 9110 §10.2.2).
    pub(crate) fn redirected(&self, location: &str) -> Result<Self, &'static str> {
        let (origin, path) = (self.origin(), self.path());
        let first_segment = location.split(['/', '?', '#']).next().unwrap_or_default();
        let absolute = if first_segment.contains(':') {
            location.to_owned()
        } else if location.starts_with("//") {
            format!("{}:{location}", self.scheme())
        } else if location.starts_with('/') {
            format!("{origin}{location}")
        } else if location.starts_with('?') {
            format!("{origin}{path}{location}")
        } else {
            let (directory, _) = path.rsplit_once('/').unwrap_or_default();
            format!("{origin}{directory}/{location}")
        };
        match Self::parse(&absolute) {
            Ok(next) if self.is_https && !next.is_https => {
                Err("the server redirects from HTTPS to HTTP")
            }
            Ok(next) => Ok(next),
            Err(_) => Err("the server redirects to an invalid URL"),
        }
    }

    /// Returns the path of the list's stored copy.
    pub(crate) fn copy_in(&self, directory: &Path) -> PathBuf {
        directory.join(format!("{}.list", self.digest(32)))
    }

    /// Returns `length` hexadecimal digits that identify the whole URL.
    fn digest(&self, length: usize) -> String {
        let digest = Sha256::digest(format!("{}{}", self.origin(), self.target));
        let digits = digest.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
        let digits = digits.filter_map(|digit| char::from_digit(digit.into(), 16));
        digits.take(length).collect()
    }

    fn scheme(&self) -> &'static str {
        if self.is_https { "https" } else { "http" }
    }

    fn origin(&self) -> String {
        let server = self.server.to_string();
        let default = format!(":{}", default_port(self.is_https));
        let server = server.strip_suffix(&default).unwrap_or(&server);
        format!("{}://{server}", self.scheme())
    }

    fn path(&self) -> &str {
        self.target.split('?').next().unwrap_or_default()
    }
}

impl fmt::Display for ListLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => path.display().fmt(f),
            // The digest tells URLs apart that differ only in their queries.
            Self::Url(url) if url.target.contains('?') => {
                write!(f, "{}{}?...{}", url.origin(), url.path(), url.digest(6))
            }
            Self::Url(url) => write!(f, "{}{}", url.origin(), url.path()),
        }
    }
}

fn default_port(is_https: bool) -> u16 {
    if is_https { 443 } else { 80 }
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
            let found = url.redirected(location);
            let found = found.map_or_else(str::to_owned, |it| it.origin() + &it.target);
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
        let all = Vec::from_iter(&urls);
        assert_eq!(
            Vec::from_iter(urls.iter().map(|it| it.distinct_name(&all))),
            expected
        );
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
