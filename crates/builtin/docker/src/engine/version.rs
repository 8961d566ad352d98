//! Negotiates the API version to use with an engine.
//!
//! The version is a path prefix, as in `/v1.53/containers/json`. Docker has deprecated paths
//! without one, and proxies may allow versioned paths, unversioned paths or both.

use std::fmt;

use crate::engine::error::EngineError;

/// A version of the Docker Engine API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ApiVersion {
    major: u16,
    minor: u16,
}

/// The API version prefix of request paths, and whether it is known to work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ApiVersionPrefix {
    /// The version, or `None` if only unversioned paths are allowed.
    version: Option<ApiVersion>,
    /// Whether a request with this prefix has succeeded.
    is_proven: bool,
}

/// The newest API version whose responses this crate understands.
const MAX_API_VERSION: ApiVersion = ApiVersion {
    major: 1,
    minor: 53,
};

impl ApiVersion {
    /// Parses a version such as `1.53`, ignoring any trailing text.
    fn parse(text: &str) -> Option<Self> {
        let (major, rest) = text.trim_start().split_once('.')?;
        let end = rest.find(|c: char| !c.is_ascii_digit());
        let minor = rest.get(..end.unwrap_or(rest.len()))?;
        Some(Self {
            major: major.parse().ok()?,
            minor: minor.parse().ok()?,
        })
    }
}

impl ApiVersionPrefix {
    /// Chooses the API version prefix for an engine. `theirs` is the newest version that the engine
    /// supports, or `None` if it reports none.
    pub(crate) fn for_engine(theirs: Option<&str>) -> Self {
        let theirs = theirs.and_then(ApiVersion::parse);
        Self {
            version: Some(theirs.map_or(MAX_API_VERSION, |theirs| theirs.min(MAX_API_VERSION))),
            is_proven: false,
        }
    }

    /// Marks the prefix as known to work.
    pub(crate) fn proven(self) -> Self {
        Self {
            is_proven: true,
            ..self
        }
    }

    /// Returns the prefix to try next, or `None` if the error is unrelated to the prefix.
    pub(crate) fn fallback(self, refusal: &EngineError) -> Option<Self> {
        let EngineError::Refused { status, message } = refusal else {
            return None;
        };
        if self.is_proven {
            return None;
        }
        let version = self.version?;
        let version = match status {
            // "client version 1.53 is too new. Maximum supported API version is 1.43"
            400 => {
                let (_, named) = message.split_once("API version is")?;
                Some(ApiVersion::parse(named).filter(|named| *named != version)?)
            }
            // A proxy may allow only unversioned paths.
            403 | 404 => None,
            _ => return None,
        };
        Some(Self {
            version,
            is_proven: false,
        })
    }
}

impl fmt::Display for ApiVersionPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.version {
            Some(ApiVersion { major, minor }) => write!(f, "/v{major}.{minor}"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lower_of_both_versions_is_used() {
        for (theirs, expected) in [
            (Some("1.41"), "/v1.41"),
            (Some("1.9"), "/v1.9"),
            (Some("1.60"), "/v1.53"),
            (Some("2.0"), "/v1.53"),
            (Some("x"), "/v1.53"),
            (None, "/v1.53"),
        ] {
            assert_eq!(
                ApiVersionPrefix::for_engine(theirs).to_string(),
                expected,
                "{theirs:?}"
            );
        }
    }

    #[test]
    fn version_error_leads_to_a_fallback_prefix() {
        let new = "client version 1.53 is too new. Maximum supported API version is 1.43";
        let old = "client version 1.24 is too old. Minimum supported API version is 1.44, please \
                   upgrade your client to a newer version";
        for (status, message, expected) in [
            (400, new, Some("/v1.43")),
            (400, old, Some("/v1.44")),
            (400, "API version is 1.53", None),
            (400, "bad parameter", None),
            (403, "Forbidden", Some("")),
            (404, "page not found", Some("")),
            (500, "out of order", None),
        ] {
            let refusal = refusal(status, message);
            let fallback = ApiVersionPrefix::for_engine(None)
                .fallback(&refusal)
                .map(|prefix| prefix.to_string());
            assert_eq!(fallback.as_deref(), expected, "{status} {message}");
        }
    }

    #[test]
    fn prefix_that_has_worked_is_kept() {
        let refusal = refusal(404, "no such container");
        assert_eq!(
            ApiVersionPrefix::for_engine(None)
                .proven()
                .fallback(&refusal),
            None
        );
        let bare = ApiVersionPrefix::for_engine(None)
            .fallback(&refusal)
            .unwrap();
        assert_eq!(bare.fallback(&refusal), None);
    }

    fn refusal(status: u16, message: &str) -> EngineError {
        EngineError::Refused {
            status,
            message: message.to_owned(),
        }
    }
}
