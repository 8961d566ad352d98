//! Reads the host and the port in the address of a site.

use portolan_sites::{Listener, caddy};
use portolan_table::SitePort;

use super::options::GlobalOptions;
use super::syntax::replace_placeholders;
use crate::environment::EnvVariables;
use crate::findings::{Findings, OmissionCause};
use crate::site::{HTTP, HTTPS, Place, SiteService};

/// The parts of an address such as `https://wiki.example.org:8443/docs`.
pub(super) struct SiteAddress {
    /// The host, which is empty in a site for all hosts.
    pub(super) host: String,
    pub(super) port: Option<SitePort>,
    /// Whether the port is written, and does not just follow from the scheme.
    has_number: bool,
    has_scheme: bool,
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
            has_number: number.is_some(),
            has_scheme: !scheme.is_empty(),
        }
    }

    /// Returns whether the site gets the requests for all names of `wildcard`. A star stands for one label.
    pub(super) fn covers(&self, wildcard: &str) -> bool {
        if self.host.is_empty() || self.host == "*" || self.host.contains('{') {
            return true;
        }
        caddy::covers(&self.host, wildcard)
    }

    /// Returns the socket of the address, without regard to `bind`. `has_tls` says whether the site has that directive.
    pub(super) fn listener(&self, options: &GlobalOptions<'_>, has_tls: bool) -> Listener {
        let Some(SitePort { number, is_https }) = self.port else {
            return Listener::UNKNOWN;
        };
        if !self.has_number {
            return match (is_https, options.http_port) {
                (true, _) => Listener {
                    port: options.https_port,
                    ..Listener::at_port(number, true)
                },
                (false, Some(port)) if port == number => Listener::at_port(number, false),
                // Caddy expects that something forwards port 80 to its own.
                (false, _) => Listener::UNKNOWN,
            };
        }
        // Without a host, there is nothing to get a certificate for.
        let is_bare_port = self.host.is_empty() && !self.has_scheme && !has_tls;
        let is_https = is_https && (!is_bare_port || Some(number) == options.https_port);
        Listener::at_port(number, is_https)
    }
}

/// Adds the site of a host, or the reason why its name is not known.
pub(super) fn add_host(
    findings: &mut Findings<'_>,
    host: &str,
    place: Place,
    service: &SiteService,
) {
    match unknown_part(host) {
        Some(cause) => findings.omit(cause, place),
        None => findings.add_host(host, place, service),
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
