//! Turns the words that stand for hosts into names, or into the reasons why they are not known.

use super::syntax::replace_placeholders;
use crate::environment::EnvVariables;
use crate::findings::{Findings, OmissionCause};
use crate::site::{Place, SiteService};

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
