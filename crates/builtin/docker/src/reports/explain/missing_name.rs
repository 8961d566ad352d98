//! Finds out why a container has no DNS name.

use portolan_proto::Name;
use portolan_text::{unquoted, words};
use serde::{Deserialize, Serialize};

use super::near_miss::{host_of, lacks_address};
use super::summary::ContainerState;
use crate::config::DockerConfig;
use crate::escape::escape_for_log;
use crate::facts::ObservedContainer;
use crate::naming::labels::{
    self, LabelParseOptions, NAMES_LABEL, ParsedContainerLabels, proxied_names,
};
use crate::naming::pattern::is_task;
use crate::naming::screening;

/// The reason why a container has no DNS name, and the remedy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MissingName {
    /// One or more sentences.
    pub reason: String,
    /// The label that would give it a name, as `KEY=VALUE`.
    pub label: Option<String>,
}

/// The number of edits by which a label may differ from one that is read, and count as misspelled.
const MAX_TYPOS: usize = 3;

impl MissingName {
    /// Explains why the names that a container requests may not be served, if there is a reason.
    pub(super) fn from_state(
        state: ContainerState,
        observed: &ObservedContainer,
        config: &DockerConfig,
    ) -> Option<Self> {
        let is_checked = config.settings.healthy_only;
        let reason = match state {
            ContainerState::Stopped | ContainerState::Restarting => {
                "It gets its name when it runs."
            }
            ContainerState::Waiting | ContainerState::Paused | ContainerState::Unhealthy
                if is_checked =>
            {
                "It gets its name when its health check passes, because of healthy_only."
            }
            _ if config.host_ips.borrow().is_empty() && lacks_address(observed, config) => {
                "The address of its host is unknown. Set HOSTIP to that address."
            }
            _ => return None,
        };
        Some(Self {
            reason: reason.to_owned(),
            label: None,
        })
    }

    /// Explains why a container's labels yield no name.
    pub(super) fn from_labels(
        observed: &ObservedContainer,
        request: &ParsedContainerLabels,
        config: &DockerConfig,
    ) -> Self {
        let zones = &config.settings.allowed_zones;
        let (reason, intended) = label_fault(observed, request, config)
            .unwrap_or_else(|| unused_source(observed, config));
        let name = intended
            .filter(|name| !screening::is_outside(name, zones))
            .or_else(|| {
                let zone = zones.iter().find(|zone| !zone.is_root());
                let zone = zone.map_or_else(|| "home.arpa".to_owned(), Name::to_string);
                Name::from_host(&format!(
                    "{:.63}.{zone}",
                    observed.name.replace(['.', '_'], "-").trim_matches('-')
                ))
                .ok()
            });
        let label = config.settings.labels.first().zip(name);
        Self {
            reason,
            label: label
                .map(|(key, name)| format!("{key}={}", name.to_string().trim_end_matches('.'))),
        }
    }
}

/// Returns the first fault in a container's labels, and the name that was probably intended.
pub(super) fn label_fault(
    observed: &ObservedContainer,
    request: &ParsedContainerLabels,
    config: &DockerConfig,
) -> Option<(String, Option<Name>)> {
    let (labels, keys) = (&observed.labels, &config.settings.labels);
    let name_in = |key: &String| {
        words(labels.get(key)?).find_map(|word| Name::from_host(host_of(word)?).ok())
    };
    for flagged in &request.flagged {
        if let Some((cause, remedy)) = flagged.verdict.refusal() {
            return Some((
                format!("{} is rejected because {cause}. {remedy}", flagged.text()),
                None,
            ));
        }
    }
    if let Some(problem) = request.problems.first_of_labels() {
        return Some((
            format!("A label is invalid: {problem}."),
            keys.iter().find_map(name_in),
        ));
    }
    if let Some(key) = keys.iter().find(|key| labels.contains_key(*key)) {
        return (request.explicit_count == 0).then(|| (format!("Its label {key} is empty."), None));
    }
    let resembles = |key: &str, read: &str| {
        key.len().abs_diff(read.len()) <= MAX_TYPOS
            && strsim::osa_distance(&key.to_lowercase(), read) <= MAX_TYPOS.min(read.len() / 4)
    };
    let (key, read) = labels
        .keys()
        .filter_map(|key| Some((key, keys.iter().find(|read| resembles(key, read))?)))
        .min()?;
    Some((
        format!(
            "Its label {} is not read, but {read} would be.",
            escape_for_log(key)
        ),
        name_in(key),
    ))
}

/// Says which source of names is not used for a container, and returns the name that it would give.
fn unused_source(observed: &ObservedContainer, config: &DockerConfig) -> (String, Option<Name>) {
    let (facts, options) = (observed.facts(), config.label_options());
    let unselected = labels::read(
        facts,
        LabelParseOptions {
            only: &[],
            ..options
        },
    )
    .names;
    let proxied = proxied_names(facts, options);
    let reason = if facts
        .labels
        .get(NAMES_LABEL)
        .is_some_and(|text| unquoted(text).eq_ignore_ascii_case("off"))
    {
        "It has the label portolan.names=off."
    } else if !unselected.is_empty() {
        "It does not match \"only\" in docker-cluster."
    } else if !proxied.is_empty() {
        "Its name is in the labels of a proxy, which are read only with \"names_of\" in docker-cluster."
    } else if is_task(facts.labels) {
        "It is a Swarm task. Labels of services are read only on a manager, with \"swarm\" in docker-cluster."
    } else {
        "It has no label with a name."
    };
    (
        reason.to_owned(),
        unselected.into_iter().chain(proxied).next(),
    )
}
