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
    let has_own_line = |set: &EngineSet, property: &str| {
        directives().any(|(directive, named_engines)| {
            !named_engines.is_disjoint(set) && has(directive, property)
        })
    };
    let has_scheme = |set: &EngineSet, scheme| set.iter().any(|url| url.starts_with(scheme));
    let is_on_this_host = |set: &EngineSet| has_scheme(set, "unix:") || set.contains(NO_ENGINE);

    let mut sets = group(&engines);
    // Directives for other hosts were added to one for this host, which names no engine.
    let is_other_host = |set: &EngineSet| !is_on_this_host(set) && has_own_line(set, "host_ip");
    if engines.iter().any(EngineSet::is_empty) && sets.iter().all(is_other_host) {
        sets.push(EngineSet::from([DEFAULT_ENDPOINT.to_owned()]));
    }

    // The set that is most likely on this host comes first.
    sets.sort_by_key(|set| {
        let signs_of_this_host = [
            set.contains(DEFAULT_ENDPOINT),
            is_on_this_host(set),
            !has_own_line(set, "host_ip"),
            !has_scheme(set, "ssh:"),
        ];
        Reverse(signs_of_this_host)
    });

    let watches_only_other_hosts =
        matches!(&sets[..], [only] if !only.is_empty() && !is_on_this_host(only));
    if watches_only_other_hosts
        && let Some((shared, _)) = directives().find(|(_, named_engines)| named_engines.is_empty())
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
        is_single
            && has_own_line(set, property)
            && !sets.iter().all(|set| has_own_line(set, property))
    };
    let applies = |set: &EngineSet, named_engines: &EngineSet, property: &str| {
        if !ENGINE_PROPERTIES.contains(&property) {
            return true;
        }
        // A directive that names no engine is shared by all sets.
        if named_engines.is_empty() {
            return !is_overridden(set, property);
        }
        set.is_subset(named_engines)
    };
    let directives_of = |set: &EngineSet| {
        directives()
            .map(|(directive, named_engines)| {
                let lines = directive
                    .block
                    .iter()
                    .flatten()
                    .filter(|line| applies(set, named_engines, &line.name.text))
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
                .all(|named| named.contains(url) == named.contains(other))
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
    let mut with_engine = written
        .iter()
        .filter(|directive| has(directive, "docker_socket"));
    let all_have_address = with_engine.clone().next().is_some()
        && with_engine.all(|directive| has(directive, "host_ip"));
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
