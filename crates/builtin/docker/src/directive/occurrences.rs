//! Divides the `docker-cluster` directives of a server block among the engines that they name.

use std::collections::BTreeSet;

use portolan_corefile::token::{RawDirective, RawProperty};

use super::DockerEndpoint;
use crate::engines::DEFAULT_ENDPOINT;

/// The properties that apply only to the engines of their own directive. The others concern
/// queries, the cluster or a restriction of the whole block.
const ENGINE_PROPERTIES: [&str; 15] = [
    "docker_socket",
    "host_ip",
    "label",
    "traefik_labels",
    "names",
    "names_of",
    "only",
    "target",
    "swarm",
    "ttl",
    "linger",
    "healthy_only",
    "label_checks",
    "no_reverse",
    "max_names",
];

/// Returns, for each set of engines with settings of their own, the directives with only the lines
/// that apply to it. There is at least one set, and the first has the default engine, or else a
/// Unix socket, if any has.
pub fn by_engine(written: &[&RawDirective]) -> Vec<Vec<RawDirective>> {
    let engines = engines_of(written);
    let mut sets: Vec<BTreeSet<String>> = Vec::new();
    for own in engines.iter().filter(|own| !own.is_empty()) {
        let overlapping = sets.extract_if(.., |set| !set.is_disjoint(own));
        let joined = overlapping.flatten().chain(own.iter().cloned()).collect();
        sets.push(joined);
    }
    if sets.is_empty() {
        sets.push(BTreeSet::new());
    }
    sets.sort_by_key(|set| {
        let is_local = set.iter().any(|url| url.starts_with("unix://"));
        (!set.contains(DEFAULT_ENDPOINT), !is_local)
    });
    let directives_of = |set: &BTreeSet<String>| {
        let directives = written.iter().zip(&engines).map(|(&directive, own)| {
            let mut directive = directive.clone();
            if let Some(lines) = directive.block.as_mut().filter(|_| !own.is_subset(set)) {
                lines.retain(|line| !ENGINE_PROPERTIES.contains(&line.name.text.as_str()));
            }
            directive
        });
        directives.collect()
    };
    sets.iter().map(directives_of).collect()
}

/// Returns the engines of each directive. None means that the directive applies to all of them.
fn engines_of(written: &[&RawDirective]) -> Vec<BTreeSet<String>> {
    let has = |directive, property| lines(directive, property).next().is_some();
    let mut with_engine = written.iter().filter(|it| has(it, "docker_socket"));
    let all_have_address =
        with_engine.clone().next().is_some() && with_engine.all(|it| has(it, "host_ip"));
    let engines = written.iter().map(|directive| {
        let tokens = lines(directive, "docker_socket").flat_map(|line| &line.arguments);
        let mut urls: BTreeSet<String> = tokens.map(|token| normalize(&token.text)).collect();
        // No other engine would use this address, so it must be meant for the default engine.
        if urls.is_empty() && all_have_address && has(directive, "host_ip") {
            urls.insert(DEFAULT_ENDPOINT.to_owned());
        }
        urls
    });
    engines.collect()
}

fn lines<'a>(
    directive: &'a RawDirective,
    property: &'a str,
) -> impl Iterator<Item = &'a RawProperty> {
    let lines = directive.block.iter().flatten();
    lines.filter(move |line| line.name.text == property)
}

/// Turns a socket path into its URL. Invalid text is kept, because the parser reports it.
fn normalize(text: &str) -> String {
    DockerEndpoint::parse(text).map_or_else(|| text.to_owned(), |endpoint| endpoint.0)
}
