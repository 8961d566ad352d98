//! Reads the host and the port in the address of a site.

use portolan_table::SitePort;

use super::syntax::replace_placeholders;
use crate::environment::EnvVariables;
use crate::findings::{Findings, OmissionCause};
use crate::site::{HTTP, HTTPS, Place};

/// The parts of an address such as `https://wiki.example.org:8443/docs`.
pub(super) struct SiteAddress {
    /// The host, which is empty in a site for all hosts.
    pub(super) host: String,
    pub(super) port: Option<SitePort>,
}

impl SiteAddress {
    pub(super) fn parse(word: &str, variables: &EnvVariables) -> Self {
        let text = with_variables(word.trim_end_matches(','), variables);
        let (scheme, rest) = text.split_once("://").unwrap_or(("", &text));
        let authority = rest.split('/').next().unwrap_or_default();
        let (host, number) = match authority.rsplit_once(':') {
            Some((host, number)) if !number.ends_with(']') => (host, Some(number)),
            _ => (authority, None),
        };
        let is_https = match scheme {
            "" => number != Some("80"),
            scheme => !scheme.eq_ignore_ascii_case("http"),
        };
        let port = match number {
            Some(number) => number
                .parse()
                .ok()
                .map(|number| SitePort { number, is_https }),
            None if is_https => Some(HTTPS),
            None => Some(HTTP),
        };
        Self {
            host: host.to_owned(),
            port,
        }
    }

    /// Adds the site, or the reason why its name is not known.
    pub(super) fn add_to(&self, findings: &mut Findings<'_>, place: Place) {
        match unknown_part(&self.host) {
            Some(cause) => findings.omit(cause, place),
            None => findings.add_host(&self.host, place, self.port),
        }
    }
}

/// Replaces `{env.NAME}`, as Caddy does when it runs.
pub(super) fn with_variables(text: &str, variables: &EnvVariables) -> String {
    let value = |name: &str| variables.get(name).map(String::as_str);
    replace_placeholders(text, "{env.", value).into_owned()
}

/// Returns the first variable or other placeholder that has remained in `text`.
pub(super) fn unknown_part(text: &str) -> Option<OmissionCause> {
    let (_, placeholder) = text.split_once('{')?;
    let variable = placeholder
        .strip_prefix('$')
        .or_else(|| placeholder.strip_prefix("env."));
    Some(variable.map_or(OmissionCause::Placeholder, OmissionCause::variable))
}
