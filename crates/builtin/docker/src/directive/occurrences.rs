//! Divides the `docker-cluster` directives of a server block among the engines that they name.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, RawProperty};

use super::{DockerEndpoint, NO_ENGINE};
use crate::engine::settings::DEFAULT_ENDPOINT;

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

/// The URLs of engines that have the same settings.
type EngineSet = BTreeSet<String>;

/// Returns, for each set of engines with settings of their own, the directives with only the lines
/// that apply to it. There is at least one set, and the first is the most likely to be on this host.
pub fn by_engine(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Vec<RawDirective>> {
    let engines = engines_of(written);
    let directives = || written.iter().copied().zip(&engines);
    let has_own = |set: &EngineSet, property: &str| {
        directives().any(|(directive, own)| !own.is_disjoint(set) && has(directive, property))
    };
    let has_scheme = |set: &EngineSet, scheme| set.iter().any(|url| url.starts_with(scheme));
    let is_here = |set: &EngineSet| has_scheme(set, "unix:") || set.contains(NO_ENGINE);

    let mut sets = group(&engines);
    // Directives for other hosts were added to one for this host, which names no engine.
    let is_other_host = |set: &EngineSet| !is_here(set) && has_own(set, "host_ip");
    if engines.iter().any(EngineSet::is_empty) && sets.iter().all(is_other_host) {
        sets.push(EngineSet::from([DEFAULT_ENDPOINT.to_owned()]));
    }
    sets.sort_by_key(|set| {
        let is_local = [
            set.contains(DEFAULT_ENDPOINT),
            is_here(set),
            !has_own(set, "host_ip"),
            !has_scheme(set, "ssh:"),
        ];
        Reverse(is_local)
    });

    let watches_only_other_hosts =
        matches!(&sets[..], [only] if !only.is_empty() && !is_here(only));
    if watches_only_other_hosts
        && let Some((shared, _)) = directives().find(|(_, own)| own.is_empty())
    {
        let message = format!(
            "the engine of this host is not watched, because another docker-cluster names an \
             engine: add 'docker_socket {DEFAULT_ENDPOINT}' here, or merge the directives"
        );
        scope.sink.warn(&shared.name.position, message);
    }

    // A shared value that every set replaces stays, so that the parser warns of it.
    let is_overridden = |set: &EngineSet, property: &str| {
        let is_single = scope
            .plugin
            .form
            .properties
            .iter()
            .any(|form| form.is_single && form.name() == property);
        is_single && has_own(set, property) && !sets.iter().all(|set| has_own(set, property))
    };
    let applies = |set: &EngineSet, own: &EngineSet, property: &str| match own.is_empty() {
        _ if !ENGINE_PROPERTIES.contains(&property) => true,
        true => !is_overridden(set, property),
        false => set.is_subset(own),
    };
    let directives_of = |set: &EngineSet| {
        directives()
            .map(|(directive, own)| {
                let lines = directive
                    .block
                    .iter()
                    .flatten()
                    .filter(|line| applies(set, own, &line.name.text))
                    .filter_map(|line| restrict(line, set))
                    .collect();
                RawDirective {
                    block: Some(lines),
                    ..directive.clone()
                }
            })
            .collect()
    };
    sets.iter().map(directives_of).collect()
}

/// Groups the engines that the same directives name. Returns one empty set if there is no engine.
fn group(engines: &[EngineSet]) -> Vec<EngineSet> {
    let mut sets: Vec<EngineSet> = Vec::new();
    for url in engines.iter().flatten() {
        let is_named_alike = |other: &String| {
            engines
                .iter()
                .all(|own| own.contains(url) == own.contains(other))
        };
        match sets
            .iter_mut()
            .find(|set| set.first().is_some_and(is_named_alike))
        {
            Some(set) => set.extend([url.clone()]),
            None => sets.push(EngineSet::from([url.clone()])),
        }
    }
    if sets.is_empty() {
        sets.push(EngineSet::new());
    }
    sets
}

/// Returns the engines of each directive. An empty set means that the directive applies to all of them.
fn engines_of(written: &[&RawDirective]) -> Vec<EngineSet> {
    let mut with_engine = written.iter().filter(|it| has(it, "docker_socket"));
    let all_have_address =
        with_engine.clone().next().is_some() && with_engine.all(|it| has(it, "host_ip"));
    written
        .iter()
        .map(|directive| {
            let mut urls: EngineSet = lines(directive, "docker_socket")
                .flat_map(|line| &line.arguments)
                .map(|token| normalize(&token.text))
                .collect();
            // No other engine would use this address, so it must be meant for the default engine.
            if urls.is_empty() && all_have_address && has(directive, "host_ip") {
                urls.insert(DEFAULT_ENDPOINT.to_owned());
            }
            urls
        })
        .collect()
}

/// Removes the engines outside `set` from a `docker_socket` line. Returns `None` if it had only those.
fn restrict(line: &RawProperty, set: &EngineSet) -> Option<RawProperty> {
    let mut own = line.clone();
    if line.name.text == "docker_socket" {
        own.arguments
            .retain(|url| set.contains(&normalize(&url.text)));
    }
    (!own.arguments.is_empty() || line.arguments.is_empty()).then_some(own)
}

fn has(directive: &RawDirective, property: &str) -> bool {
    lines(directive, property).next().is_some()
}

fn lines<'a>(
    directive: &'a RawDirective,
    property: &'a str,
) -> impl Iterator<Item = &'a RawProperty> {
    directive
        .block
        .iter()
        .flatten()
        .filter(move |line| line.name.text == property)
}

/// Turns a socket path into its URL. Invalid text is kept, because the parser reports it.
fn normalize(text: &str) -> String {
    DockerEndpoint::parse(text).map_or_else(|| text.to_owned(), |endpoint| endpoint.0)
}
