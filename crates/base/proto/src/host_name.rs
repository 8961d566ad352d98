//! Parsing of host names that users write in container labels and routing rules.

use crate::name::{Name, NameError};

/// The error for text that is not a valid host name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HostNameError {
    /// The text is not a valid domain name.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The name is the root.
    #[error("the root is not a valid host name")]
    Root,
    /// The name contains a `*` that is not a wildcard label in front of a domain.
    #[error("a wildcard must be the whole first label, as in *.example.org")]
    Wildcard,
    /// The name contains a character that is not allowed in host names.
    #[error("a character is not allowed in a host name")]
    Character,
}

impl Name {
    /// Parses a host name: letters, digits, hyphens and underscores, optionally with `*` as the
    /// first label.
    ///
    /// # Errors
    ///
    /// See [`HostNameError`].
    pub fn from_host(text: &str) -> Result<Self, HostNameError> {
        let name = Self::from_ascii_or_idn(text)?;
        if name.is_root() {
            return Err(HostNameError::Root);
        }
        for (index, label) in name.labels().enumerate() {
            let is_wildcard = index == 0 && label == b"*" && name.label_count() > 1;
            let is_host =
                |octet: &u8| octet.is_ascii_alphanumeric() || matches!(octet, b'-' | b'_');
            if label.contains(&b'*') && !is_wildcard {
                return Err(HostNameError::Wildcard);
            }
            if !is_wildcard && !label.iter().all(is_host) {
                return Err(HostNameError::Character);
            }
        }
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_names_and_wildcards_are_parsed() {
        for (text, expected) in [
            ("App.Example.org", "app.example.org."),
            ("app.example.org.", "app.example.org."),
            ("my_app", "my_app."),
            ("*.example.org", "*.example.org."),
            ("bücher.example", "xn--bcher-kva.example."),
        ] {
            assert_eq!(Name::from_host(text).unwrap().to_string(), expected);
        }
    }

    #[test]
    fn invalid_host_names_are_rejected() {
        for (text, expected) in [
            ("", HostNameError::Name(NameError::Empty)),
            ("a..b", HostNameError::Name(NameError::EmptyLabel)),
            (".", HostNameError::Root),
            ("*", HostNameError::Wildcard),
            ("a.*.b", HostNameError::Wildcard),
            ("a*.b", HostNameError::Wildcard),
            ("a/b", HostNameError::Character),
            ("a:80", HostNameError::Character),
            ("{{name}}.b", HostNameError::Character),
        ] {
            assert_eq!(Name::from_host(text), Err(expected), "{text}");
        }
    }
}
