//! The `labels` fuzz target: whatever the labels say, the result is valid, bounded and printable.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_table::TableLayerId;
use portolan_text::{NamePattern, NamePatternPlaceholder, NamePatternSegment};

use crate::facts::details::ContainerDetails;
use crate::facts::{ContainerNamingInputs, Labels};
use crate::naming::labels::problems::MAX_PROBLEMS;
use crate::naming::labels::sites::MAX_LISTENERS;
use crate::naming::labels::{
    ContainerDnsTarget, LabelParseOptions, MAX_TARGETS, MAX_TTL, ParsedContainerLabels, read,
};
use crate::naming::pattern::NamePatternConfig;

/// The limit on names per container, small enough for a short fuzz input to exceed it.
const MAX_NAMES: usize = 8;

/// An upper bound on the length of a label error's description, which quotes at most a key and two
/// texts of 48 characters, each escaped.
const MAX_DESCRIPTION: usize = 2_048;

/// Treats the fuzz input as `KEY=VALUE` lines, which are both the labels and the environment of a
/// container. A tab in a line stands for a line break. Returns whether they yield a DNS name.
pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let lines: Vec<String> = text.lines().map(|line| line.replace('\t', "\n")).collect();
    let request = read_lines(&lines);
    // Each label map iterates in a different order, which must not affect the result.
    assert_eq!(read_lines(&lines), request);

    assert!(request.explicit_count <= request.names.len() && request.names.len() <= MAX_NAMES);
    let distinct: HashSet<&Name> = request.names.iter().collect();
    assert_eq!(distinct.len(), request.names.len());
    request.names.iter().for_each(check_name);
    for site in &request.sites {
        assert!(distinct.contains(&site.name));
        assert!((1..=MAX_LISTENERS).contains(&site.listeners.len()));
    }
    check_record(request.target.as_ref(), request.ttl);
    if let Some(published) = &request.published {
        assert!(!request.is_publish_disabled);
        assert!(published.records.len() <= MAX_NAMES && published.publishers.len() <= MAX_NAMES);
        for record in &published.records {
            check_name(&record.name);
            check_record(record.target.as_ref(), record.ttl);
        }
    }
    if let Some(check) = &request.check {
        assert!(check.timing.timeout <= check.timing.interval);
        assert!(!check.check.canonical().contains(char::is_control));
    }
    assert!(request.problems.descriptions.len() <= MAX_PROBLEMS);
    for description in &request.problems.descriptions {
        assert!(description.len() <= MAX_DESCRIPTION, "{description}");
        assert!(!description.contains(char::is_control), "{description:?}");
    }
    !request.names.is_empty() || request.published.is_some()
}

fn read_lines(lines: &[String]) -> ParsedContainerLabels {
    let labels: Labels = lines
        .iter()
        .filter_map(|line| line.split_once('='))
        .collect();
    let variables = crate::facts::variables::NginxProxyVariables::from_environment(lines);
    let details = Arc::new(ContainerDetails::new("id", variables, String::new(), []));
    let facts = ContainerNamingInputs {
        labels: &labels,
        name: "app",
        image: "",
        details: Some(&details),
    };
    let pattern = |placeholder| {
        NamePattern(vec![
            NamePatternSegment::Value(placeholder),
            NamePatternSegment::Text(".lan".into()),
        ])
    };
    let placeholders = [
        NamePatternPlaceholder::Service,
        NamePatternPlaceholder::Project,
        NamePatternPlaceholder::Number,
        NamePatternPlaceholder::Label("aliases".into()),
    ];
    let derived = NamePatternConfig {
        layer: TableLayerId(1),
        patterns: placeholders.map(pattern).into(),
        node: "node".into(),
    };
    let options = LabelParseOptions {
        keys: &["coredns.host.name".to_owned()],
        rules: true,
        caddy: &["caddy".to_owned()],
        nginx_proxy: true,
        derived: Some(&derived),
        max_names: MAX_NAMES,
        publishes: true,
        ..LabelParseOptions::default()
    };
    read(facts, options)
}

fn check_name(name: &Name) {
    assert_eq!(Name::from_host(&name.to_string()).ok().as_ref(), Some(name));
}

fn check_record(target: Option<&ContainerDnsTarget>, ttl: Option<u32>) {
    assert!(ttl.is_none_or(|ttl| ttl <= MAX_TTL));
    match target {
        Some(ContainerDnsTarget::Addresses(addresses)) => {
            assert!((1..=MAX_TARGETS).contains(&addresses.len()));
            assert!(!addresses.iter().any(IpAddr::is_unspecified));
        }
        Some(ContainerDnsTarget::Public(targets)) => {
            assert!((1..=MAX_TARGETS).contains(&targets.len()));
        }
        Some(ContainerDnsTarget::Alias(name)) => {
            check_name(name);
            assert!(!name.is_wildcard());
        }
        Some(ContainerDnsTarget::Host | ContainerDnsTarget::Own(_)) | None => {}
    }
}

#[cfg(test)]
#[path = "../../../../../../fuzz/mutations.rs"]
mod mutations;

#[test]
fn mutated_labels_give_valid_names_within_the_limits() {
    mutations::run("labels", 2_000, check);
}
