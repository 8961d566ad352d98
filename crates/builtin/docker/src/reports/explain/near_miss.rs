//! Finds the label that gives a container a name, or the error that keeps it from having the name.

use portolan_proto::Name;
use portolan_text::{unquoted, words};
use portolan_traefik_rule::RouterRule;

use super::container_match::ContainerMatchReason;
use crate::config::DockerConfig;
use crate::escape::escape_for_log;
use crate::facts::ObservedContainer;
use crate::naming::labels::rules;
use crate::naming::records::ContainerRecords;
use crate::naming::{labels, screening};

/// Returns the label that gives the container `name`. Returns `None` if it does not have the name,
/// and `Some(None)` if the name comes from a pattern or another tool's labels.
pub(super) fn source_label(
    name: &Name,
    observed: &ObservedContainer,
    config: &DockerConfig,
) -> Option<Option<String>> {
    let request = screening::read(observed.facts(), config);
    let wildcard = name.parent().and_then(|parent| parent.wildcard_child());
    let is_meant = |it: &Name| it == name || Some(it) == wildcard.as_ref();
    request.names.iter().any(is_meant).then(|| {
        let has_it = |key: &&String| {
            let text = observed.labels.get(*key).map_or("", String::as_str);
            words(text).any(|word| Name::from_host(word).is_ok_and(|it| is_meant(&it)))
        };
        config.settings.labels.iter().find(has_it).cloned()
    })
}

/// Returns whether the container's names should point to this host, but the host has no address.
pub(super) fn lacks_address(observed: &ObservedContainer, config: &DockerConfig) -> bool {
    let request = screening::read(observed.facts(), config);
    let records = ContainerRecords::new(&request);
    let is_own = records.own_networks(config).is_some();
    let is_public = config.settings.host_is_public() || records.public(config).is_some();
    records.follows_host() && !is_own && !is_public && config.host_ips.borrow().is_empty()
}

/// Describes the errors in external-dns labels that keep `name` from being published.
pub(super) fn unpublished(
    name: &Name,
    observed: &ObservedContainer,
    config: &DockerConfig,
) -> Option<String> {
    let asks = observed.labels.iter().any(|(key, text)| {
        key.starts_with("external-dns.io/hostname")
            && text.len() <= MAX_SEARCHED_LEN
            && words(text).any(|word| Name::from_host(word).is_ok_and(|it| it == *name))
    });
    if !asks || !observed.is_alive() {
        return None;
    }
    let request = labels::read(observed.facts(), config.label_options());
    let mut records = request.published.iter().flat_map(|it| &it.records);
    let mut problems = request.problems.descriptions;
    problems.retain(|it| it.starts_with("external-dns.io/"));
    (!records.any(|it| it.name == *name) && !problems.is_empty()).then(|| problems.join("; "))
}

/// Returns the likely reason why a container that mentions `name` does not have it.
pub(super) fn near_miss_reason(
    name: &Name,
    observed: &ObservedContainer,
    config: &DockerConfig,
) -> Option<ContainerMatchReason> {
    let labels = &observed.labels;
    let is_name = |word: &str| Name::from_host(word).is_ok_and(|it| it == *name);
    for key in &config.settings.labels {
        let text = labels.get(key).map_or("", String::as_str);
        let is_meant =
            |word: &&str| Name::from_host(word).is_err() && host_of(word).is_some_and(is_name);
        if let Some(word) = words(text).find(is_meant) {
            return Some(ContainerMatchReason::BadName(escape_for_log(word)));
        }
    }
    let of_all = labels::LabelParseOptions {
        only: &[],
        ..config.label_options()
    };
    // The name may also be missing because it is not allowed.
    let has_name = |wanted| labels::read(observed.facts(), wanted).names.contains(name);
    if !config.settings.only.is_empty() && has_name(of_all) && !has_name(config.label_options()) {
        let keys = config
            .settings
            .only
            .iter()
            .flat_map(|selector| selector.keys());
        let mut keys: Vec<String> = keys.map(str::to_owned).collect();
        keys.sort_unstable();
        keys.dedup();
        return Some(ContainerMatchReason::NotSelected(keys));
    }
    if !config.settings.traefik_labels {
        let mut rules = rules::rules(labels).into_iter();
        let is_in = |(_, rule): (&str, &str)| {
            let rule = RouterRule::parse(unquoted(rule));
            rule.is_ok_and(|rule| rule.names.contains(name))
        };
        if rules.any(is_in) {
            return Some(ContainerMatchReason::RuleNotRead);
        }
    }
    let mut others: Vec<&String> = labels
        .iter()
        .filter(|(key, _)| !config.settings.labels.contains(key) && !key.starts_with("portolan."))
        .filter(|(_, text)| text.len() <= MAX_SEARCHED_LEN && words(text).any(is_name))
        .map(|(key, _)| key)
        .collect();
    others.sort_unstable();
    let label = others.first()?;
    let right = closest(label, &config.settings.labels)?;
    Some(ContainerMatchReason::WrongLabel(
        escape_for_log(label),
        right.clone(),
    ))
}

/// Extracts the host from a word that may be a URL or a host with a port.
pub(super) fn host_of(word: &str) -> Option<&str> {
    let rest = word.split_once("://").map_or(word, |(_, rest)| rest);
    let host = rest.split(['/', '?', '#']).next()?;
    let host = host.rsplit_once('@').map_or(host, |(_, host)| host);
    host.split(':').next().filter(|host| !host.is_empty())
}

/// Returns the first configured label that shares the longest prefix with `label`.
fn closest<'l>(label: &str, read: &'l [String]) -> Option<&'l String> {
    let common = |read: &&String| {
        let pairs = read.chars().zip(label.chars());
        pairs.take_while(|(left, right)| left == right).count()
    };
    read.iter().rev().max_by_key(common)
}

/// Maximum length in octets of an unrelated label that is searched for a name.
const MAX_SEARCHED_LEN: usize = 4_096;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use portolan_table::TableLayerId;

    use super::*;
    use crate::EngineEndpoint;
    use crate::facts::{HealthStatus, Labels, ProcessState};

    #[test]
    fn near_misses_are_reported() {
        let endpoint = EngineEndpoint::Unix("/run/docker.sock".into());
        let address = vec!["192.0.2.1".parse().unwrap()];
        let config = DockerConfig::new(TableLayerId(1), Arc::from("m"), endpoint, address);
        let name: Name = "app.example.org".parse().unwrap();
        let wrong = |label: &str, right: &str| {
            Some(ContainerMatchReason::WrongLabel(label.into(), right.into()))
        };
        for (key, text, expected) in [
            (
                "joyride.hostname",
                "app.example.org",
                wrong("joyride.hostname", "joyride.host.name"),
            ),
            (
                "coredns.name",
                "x, app.example.org",
                wrong("coredns.name", "coredns.host.name"),
            ),
            (
                "joyride.host.name",
                "http://app.example.org/x",
                Some(ContainerMatchReason::BadName(
                    "http://app.example.org/x".into(),
                )),
            ),
            (
                "traefik.http.routers.app.rule",
                "Host(`app.example.org`)",
                Some(ContainerMatchReason::RuleNotRead),
            ),
            ("joyride.hostname", "other.example.org", None),
            ("description", "app.example.org.uk is another", None),
        ] {
            let observed = ObservedContainer {
                id: Arc::from("c1"),
                name: "web".to_owned(),
                labels: Labels::from([(key.to_owned(), text.to_owned())]),
                image: String::new(),
                details: None,
                ports: Vec::new(),
                is_paused: false,
                checked_at: None,
                networks: None,
                process: ProcessState::Running,
                health: HealthStatus::Unknown,
            };
            assert_eq!(
                source_label(&name, &observed, &config),
                None,
                "{key}={text}"
            );
            assert_eq!(
                near_miss_reason(&name, &observed, &config),
                expected,
                "{key}={text}"
            );
        }
    }
}
