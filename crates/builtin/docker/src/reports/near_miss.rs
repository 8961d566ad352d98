//! Finds the names that a container's labels mention although it does not ask for them, and the reasons.

use portolan_proto::Name;
use portolan_text::words;

use super::container_match::ContainerMatchReason;
use super::inherited;
use crate::config::DockerConfig;
use crate::escape::escape_for_log;
use crate::facts::ContainerNamingInputs;
use crate::naming::labels::{self, LabelParseOptions};
use crate::verdict::Verdict;

/// A name that a container would have but for a mistake or a setting.
pub(super) struct NearMiss {
    pub(super) name: Name,
    pub(super) reason: ContainerMatchReason,
}

/// Maximum length in octets of an unrelated label that is searched for a name.
pub(super) const MAX_SEARCHED_LEN: usize = 4_096;

/// The number of edits by which a label may differ from one that is read, and count as misspelled.
const MAX_TYPOS: usize = 3;

/// Returns the near misses of a container, the most certain first. Of the labels that nothing reads,
/// it searches those whose key `is_searched`.
pub(super) fn near_misses(
    verdict: &Verdict,
    inputs: ContainerNamingInputs<'_>,
    config: &DockerConfig,
    is_searched: impl Fn(&str) -> bool,
) -> Vec<NearMiss> {
    let name_keys = &config.settings.labels;
    let mut misses = Vec::new();
    let mut add = |name: Name, reason: &ContainerMatchReason| {
        if verdict
            .requested_records()
            .is_none_or(|records| !records.names().contains(&name))
        {
            misses.push(NearMiss {
                name,
                reason: reason.clone(),
            });
        }
    };

    for flagged in verdict
        .diagnostics
        .iter()
        .flat_map(|faults| &faults.flagged)
    {
        if let Some((cause, remedy)) = flagged.verdict.refusal() {
            let why = format!("{} is rejected because {cause}", flagged.text());
            add(
                flagged.name.clone(),
                &ContainerMatchReason::NotAllowed { why, remedy },
            );
        }
    }

    if let Some(why) = inherited::describe(verdict) {
        let remedy = inherited::REMEDY;
        let reason = ContainerMatchReason::NotAllowed { why, remedy };
        for name in inherited::names_with_image(verdict, config) {
            add(name, &reason);
        }
    }

    let written_names = name_keys
        .iter()
        .filter_map(|key| inputs.labels.get(key))
        .flat_map(words);
    for word in written_names.filter(|word| Name::from_host(word).is_err()) {
        if let Some(name) = host_of(word) {
            add(name, &ContainerMatchReason::BadName(escape_for_log(word)));
        }
    }

    if !labels::is_opted_out(inputs.labels) {
        add_unread(inputs, config.label_options(), &mut add);
    }

    // The name may be in a label that is not read.
    let other_labels = inputs
        .labels
        .iter()
        .filter(|(_, text)| text.len() <= MAX_SEARCHED_LEN)
        .filter(|(key, _)| !name_keys.iter().any(|name_key| name_key == key))
        .filter(|(key, _)| !key.starts_with("portolan.") && is_searched(key));
    for (key, text) in other_labels {
        let names = words(text).filter_map(|word| Name::from_host(word).ok());
        for (name, intended_key) in names.filter_map(|name| Some((name, closest(key, name_keys)?)))
        {
            add(
                name,
                &ContainerMatchReason::WrongLabel(escape_for_log(key), intended_key.clone()),
            );
        }
    }

    // The most likely explanations come first.
    misses.sort_by_key(|miss| match &miss.reason {
        ContainerMatchReason::NotAllowed { .. } | ContainerMatchReason::BadName(_) => 0,
        ContainerMatchReason::WrongLabel(key, read) if resembles(key, read) => 1,
        _ => 2,
    });
    misses
}

/// Adds the names that a container would have with other settings for `only` and `names_of`.
fn add_unread(
    inputs: ContainerNamingInputs<'_>,
    options: LabelParseOptions<'_>,
    mut add: impl FnMut(Name, &ContainerMatchReason),
) {
    if !options.only.is_empty() {
        let mut labels: Vec<_> = options
            .only
            .iter()
            .flat_map(|selector| selector.keys())
            .map(str::to_owned)
            .collect();
        labels.sort_unstable();
        labels.dedup();
        let reason = ContainerMatchReason::NotSelected(labels);
        for name in labels::read(
            inputs,
            LabelParseOptions {
                only: &[],
                ..options
            },
        )
        .names
        {
            add(name, &reason);
        }
    }
    let unread = LabelParseOptions {
        max_names: options.max_names,
        ..LabelParseOptions::default()
    };
    if !options.rules {
        for name in labels::names_of_proxies(
            inputs,
            LabelParseOptions {
                rules: true,
                ..unread
            },
        ) {
            add(name, &ContainerMatchReason::RuleNotRead);
        }
    }
    let caddy = ["caddy".to_owned()];
    if !options.caddy.contains(&caddy[0]) {
        for name in labels::names_of_proxies(
            inputs,
            LabelParseOptions {
                caddy: &caddy,
                ..unread
            },
        ) {
            add(name, &ContainerMatchReason::SiteNotRead);
        }
    }
}

/// Returns whether the key of a label is probably a typo of one that is `read`.
pub(super) fn resembles(key: &str, read: &str) -> bool {
    key.len().abs_diff(read.len()) <= MAX_TYPOS
        && strsim::osa_distance(&key.to_lowercase(), read) <= MAX_TYPOS.min(read.len() / 4)
}

/// Returns the label that is `read` and resembles `key`, or else the first that shares the longest prefix with it.
fn closest<'l>(key: &str, read: &'l [String]) -> Option<&'l String> {
    read.iter().rev().max_by_key(|read| {
        let common = read
            .chars()
            .zip(key.chars())
            .take_while(|(left, right)| left == right);
        (resembles(key, read), common.count())
    })
}

/// Extracts the host from a word that may be a URL or a host with a port.
fn host_of(word: &str) -> Option<Name> {
    let rest = word.split_once("://").map_or(word, |(_, rest)| rest);
    let host = rest.split(['/', '?', '#']).next()?;
    let host = host.rsplit_once('@').map_or(host, |(_, host)| host);
    Name::from_host(host.split(':').next()?).ok()
}
