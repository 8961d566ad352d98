//! Says in the list of containers why one has no DNS name, or lacks one that its labels mention.

use std::collections::BTreeMap;

use portolan_proto::Name;
use portolan_sites::LeftOutReason;
use serde::{Deserialize, Serialize};

use super::container_match::ContainerMatchReason;
use super::inherited;
use super::near_miss::{NearMiss, near_misses, resembles};
use crate::config::DockerConfig;
use crate::facts::ContainerNamingInputs;
use crate::naming::labels::is_opted_out;
use crate::naming::pattern::is_task;
use crate::naming::screening;
use crate::verdict::{Reason, Verdict};

/// The reason why a container has no DNS name, and the remedy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MissingName {
    /// One or more sentences.
    pub reason: String,
    /// The label that would give it a name, as `KEY=VALUE`.
    pub label: Option<String>,
}

/// The labels of one container, with the names that they mention in vain.
pub(super) struct LabelReport<'a> {
    verdict: &'a Verdict,
    inputs: ContainerNamingInputs<'a>,
    config: &'a DockerConfig,
    misses: Vec<NearMiss>,
}

/// The words in the key of a label that suggest that it was meant to name its container.
const NAMING_WORDS: [&str; 5] = ["dns", "domain", "fqdn", "host", "hostname"];

/// The number of names that are listed for each reason for which sites are left out.
const MAX_LEFT_OUT: usize = 8;

impl<'a> LabelReport<'a> {
    pub(super) fn new(
        verdict: &'a Verdict,
        inputs: ContainerNamingInputs<'a>,
        config: &'a DockerConfig,
    ) -> Self {
        // Other programs have such labels too, so they count only for a container without any name.
        let is_searched = |key: &str| {
            let is_naming = |word: &str| {
                NAMING_WORDS
                    .iter()
                    .any(|known| word.eq_ignore_ascii_case(known))
            };
            config
                .settings
                .labels
                .iter()
                .any(|read| resembles(key, read))
                || verdict.requests_no_name() && key.split(['.', '-', '_', '/']).any(is_naming)
        };
        Self {
            verdict,
            inputs,
            config,
            misses: near_misses(verdict, inputs, config, is_searched),
        }
    }

    /// Explains why the container does not have names, if there is a reason. A suggested name is in
    /// `zone`, unless that is the root.
    pub(super) fn missing(&self, zone: &Name) -> Option<MissingName> {
        let reason = match self.verdict.reason {
            _ if self.verdict.origin.awaits_image() => {
                "The engine has not described its image yet. The status may say why."
            }
            Reason::Pending if self.verdict.awaits_proxy() => {
                "The engine has not described its reverse proxy yet."
            }
            Reason::Pending => {
                "The engine has not reported its labels, health or address. The status may say why."
            }
            _ if self.verdict.requests_no_name() => return Some(self.unnamed(zone)),
            Reason::NotRunning => "It gets its name when it runs.",
            Reason::Unhealthy => {
                "It gets its name when its health check passes, because of healthy_only."
            }
            Reason::NoHostAddress => {
                "The address of its host is unknown. Set host_ip to that address. If it is this \
                 host, HOSTIP does the same."
            }
            Reason::Running | Reason::Unnamed => return None,
        };
        Some(MissingName {
            reason: reason.to_owned(),
            label: None,
        })
    }

    /// Describes the labels that are ignored as the image's, and the first fault in the others.
    pub(super) fn fault(&self) -> Option<String> {
        if self.verdict.origin.awaits_image() {
            return None;
        }
        let inherited = inherited::describe(self.verdict)
            .map(|clause| format!("{clause}. {}", inherited::REMEDY));
        match (self.own_fault(), inherited) {
            // The first near miss may be a name of the image, which both describe alike.
            (Some(own), Some(inherited)) if own != inherited => Some(format!("{own} {inherited}")),
            (own, inherited) => own.or(inherited),
        }
    }

    /// Describes the first fault in the labels that are read, or in the key of one that should be.
    fn own_fault(&self) -> Option<String> {
        let first_miss = self.misses.first().map(|miss| &miss.reason);
        if let Some(ContainerMatchReason::NotAllowed { why, remedy }) = first_miss {
            return Some(format!("{why}. {remedy}"));
        }
        if let Some(problem) = self
            .verdict
            .diagnostics
            .as_ref()
            .and_then(|faults| faults.ignored.first_of_labels())
        {
            return Some(format!("A label is invalid: {problem}."));
        }
        let name_label = self
            .config
            .settings
            .labels
            .iter()
            .find(|key| self.inputs.labels.contains_key(key));
        match (name_label, first_miss) {
            (Some(key), _) => {
                let has_no_written_name = self.verdict.records.as_ref()?.written().next().is_none();
                has_no_written_name.then(|| format!("Its label {key} is empty."))
            }
            (None, Some(ContainerMatchReason::WrongLabel(key, read))) => {
                Some(format!("Its label {key} is not read, but {read} would be."))
            }
            (None, _) => None,
        }
    }

    /// Returns the names that a reverse proxy serves for the container and that are not read, each with
    /// the word for that proxy in `names_of`.
    pub(super) fn proxy_names(&self) -> impl Iterator<Item = (String, String)> {
        self.misses.iter().filter_map(|miss| {
            let proxy = match miss.reason {
                ContainerMatchReason::RuleNotRead => "traefik",
                ContainerMatchReason::SiteNotRead => "caddy",
                _ => return None,
            };
            Some((miss.name.to_string(), proxy.to_owned()))
        })
    }

    /// Describes the sites that a rule leaves out, in a sentence for each reason.
    pub(super) fn left_out(&self) -> Option<String> {
        let mut by_reason: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (name, reason) in self.verdict.left_out_sites() {
            by_reason.entry(*reason).or_default().push(name);
        }
        let sentences: Vec<_> = by_reason
            .into_iter()
            .map(|(reason, names)| describe_left_out(&names, reason))
            .collect();
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }

    /// Returns the first site that is left out only because the LAN seems not to reach it. An idle wildcard is
    /// not worth suggesting, since it would take the public names below it.
    fn unreachable_site(&self) -> Option<Name> {
        let (name, _) = self
            .verdict
            .left_out_sites()
            .iter()
            .find(|(_, reason)| *reason != LeftOutReason::IdleWildcard)?;
        Some(name.clone())
    }

    fn unnamed(&self, zone: &Name) -> MissingName {
        let settings = &self.config.settings;
        let miss = self.misses.first();
        let known_reason = match (self.fault(), self.left_out()) {
            (Some(fault), Some(left_out)) => Some(format!("{fault} {left_out}")),
            (fault, left_out) => fault.or(left_out),
        };
        let reason = known_reason.unwrap_or_else(|| {
            let sentence = match miss.map(|miss| &miss.reason) {
                _ if is_opted_out(self.inputs.labels) => "It has the label portolan.names=off.",
                Some(ContainerMatchReason::NotSelected(_)) => {
                    "It does not match \"only\" in docker-cluster."
                }
                Some(ContainerMatchReason::RuleNotRead | ContainerMatchReason::SiteNotRead) => {
                    "Its name is in the labels of a proxy, which are read only with \
                     \"names_of\" in docker-cluster."
                }
                _ if is_task(self.inputs.labels) => {
                    "It is a Swarm task. Labels of services are read only on a manager, with \
                     \"swarm\" in docker-cluster."
                }
                _ => "It has no label with a name.",
            };
            sentence.to_owned()
        });
        let is_allowed = |miss: &&NearMiss| {
            !matches!(miss.reason, ContainerMatchReason::NotAllowed { .. })
                && !screening::is_outside(&miss.name, &settings.allowed_zones)
        };
        let suggested_name = self
            .unreachable_site()
            .or_else(|| miss.filter(is_allowed).map(|miss| miss.name.clone()))
            .or_else(|| self.name_after_container(zone));
        let key = match miss.map(|miss| &miss.reason) {
            Some(ContainerMatchReason::WrongLabel(_, read)) => Some(read),
            _ => settings.labels.first(),
        };
        let label = key
            .zip(suggested_name)
            .map(|(key, name)| format!("{key}={}", name.to_string().trim_end_matches('.')));
        MissingName { reason, label }
    }

    /// Makes up a DNS name from the container's name and the first allowed zone, or else `block_zone`.
    fn name_after_container(&self, block_zone: &Name) -> Option<Name> {
        let zone = self
            .config
            .settings
            .allowed_zones
            .iter()
            .chain([block_zone])
            .find(|zone| !zone.is_root())
            .map_or_else(|| "home.arpa".to_owned(), Name::to_string);
        let host = self.inputs.name.replace(['.', '_'], "-");
        Name::from_host(&format!("{:.63}.{zone}", host.trim_matches('-'))).ok()
    }
}

fn describe_left_out(names: &[&Name], reason: LeftOutReason) -> String {
    let mut listed: Vec<_> = names
        .iter()
        .take(MAX_LEFT_OUT)
        .map(|name| name.to_string().trim_end_matches('.').to_owned())
        .collect();
    if names.len() > MAX_LEFT_OUT {
        listed.push(format!("and {} more", names.len() - MAX_LEFT_OUT));
    }
    let listed = listed.join(", ");
    match names {
        [_] => format!("Its site {listed} is left out, because {reason}."),
        _ => format!("Each of its sites {listed} is left out, because {reason}."),
    }
}
