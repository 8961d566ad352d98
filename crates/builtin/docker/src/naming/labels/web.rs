//! Finds the names at which a reverse proxy serves a container to browsers.

use std::collections::BTreeMap;

use portolan_proto::Name;
use portolan_text::{unquoted, words};
use portolan_traefik_rule::{HTTPS_ENTRY_POINTS, RouterRule};

use super::{LabelParseOptions, caddy, rules};
use crate::facts::{ContainerNamingInputs, Labels};

/// Returns each name of a web site, and whether the labels suggest HTTPS for it.
pub(crate) fn sites(
    facts: ContainerNamingInputs<'_>,
    options: LabelParseOptions<'_>,
) -> BTreeMap<Name, bool> {
    let mut sites = BTreeMap::new();
    let mut add = |name, is_https| *sites.entry(name).or_default() |= is_https;
    let names = |hosts: Vec<String>| {
        hosts
            .into_iter()
            .filter_map(|host| Name::from_host(unquoted(&host)).ok())
    };
    for (key, text) in rules::rules(facts.labels) {
        if let Some(router) = key
            .strip_suffix("rule")
            .filter(|router| router.starts_with("traefik.http."))
            && let Ok(rule) = RouterRule::parse(unquoted(text))
        {
            let is_https = has_tls(facts.labels, router);
            rule.names.into_iter().for_each(|name| add(name, is_https));
        }
    }
    for prefix in options.caddy.iter().map(String::as_str).chain(["caddy"]) {
        for label in caddy::hosts(facts, prefix) {
            let is_plain =
                |address: &str| address.starts_with("http://") || address.ends_with(":80");
            let is_https = facts
                .labels
                .get(label.key)
                .is_some_and(|text| !words(text).any(is_plain));
            names(label.hosts).for_each(|name| add(name, is_https));
        }
    }
    // HTTP is always right for nginx-proxy, which redirects to HTTPS if it has a certificate.
    let hosts = facts
        .details
        .and_then(|details| details.variables.hosts().ok());
    names(hosts.unwrap_or_default()).for_each(|name| add(name, false));
    sites
}

/// Returns whether the Traefik router whose labels start with `router` uses TLS.
fn has_tls(labels: &Labels, router: &str) -> bool {
    labels.iter().any(|(key, value)| {
        let option = key
            .strip_prefix(router)
            .unwrap_or_default()
            .to_ascii_lowercase();
        match option.split('.').next() {
            Some("tls") => !rules::FALSE_VALUES.contains(&unquoted(value)),
            Some("entrypoints") => words(value).any(|word| HTTPS_ENTRY_POINTS.contains(&word)),
            _ => false,
        }
    })
}
