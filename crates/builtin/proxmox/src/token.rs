//! The API token, which must appear in no output.

use std::fmt;
use std::path::Path;

use hyper::header::HeaderValue;
use portolan_corefile::secret_file;
use portolan_text::{decode_lossy, unquoted};

/// A token, as the value of the header `Authorization`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ApiToken(HeaderValue);

const SCHEME: &str = "PVEAPIToken=";

impl ApiToken {
    /// Parses `USER@REALM!ID=SECRET`. The error does not quote the text.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let token = unquoted(text.trim()).trim_prefix(SCHEME);
        let has_parts = token
            .split_once('!')
            .and_then(|(user, rest)| Some((user, rest.split_once('=')?)))
            .is_some_and(|(user, (id, secret))| {
                user.contains('@') && !id.is_empty() && !secret.is_empty()
            });
        let is_one_word = token.bytes().all(|octet| octet.is_ascii_graphic());
        match HeaderValue::try_from(format!("{SCHEME}{token}")) {
            Ok(mut header) if has_parts && is_one_word => {
                header.set_sensitive(true);
                Ok(Self(header))
            }
            _ => Err("write the token's ID and its secret as USER@REALM!ID=SECRET".to_owned()),
        }
    }

    /// Reads a file that has only the token.
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let in_file = |cause: &dyn fmt::Display| format!("{}: {cause}", path.display());
        let octets = secret_file::read_file(path).map_err(|error| in_file(&error))?;
        let text = decode_lossy(octets).map_err(|error| in_file(&error))?;
        Self::parse(&text).map_err(|cause| in_file(&cause))
    }

    pub(crate) fn header(&self) -> HeaderValue {
        self.0.clone()
    }
}

impl fmt::Debug for ApiToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiToken(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_may_have_quotes_a_line_end_or_the_scheme() {
        for text in [
            "a@pve!dns=12-ab",
            "'a@pve!dns=12-ab'\r\n",
            "PVEAPIToken=a@pve!dns=12-ab",
        ] {
            assert_eq!(
                ApiToken::parse(text).unwrap().header(),
                "PVEAPIToken=a@pve!dns=12-ab"
            );
        }
    }

    #[test]
    fn a_part_of_a_token_is_refused_without_being_quoted() {
        for text in [
            "12-ab",
            "a@pve!dns",
            "a!dns=12-ab",
            "a@pve!dns= 12-ab",
            "a@pve!dns=12-ab\nb",
        ] {
            assert!(!ApiToken::parse(text).unwrap_err().contains("12-ab"));
        }
    }
}
