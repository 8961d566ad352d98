//! Finds the containers that have a name or nearly have it, for `explain`.

use std::iter::repeat;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_text::words;

use super::container_match::{ContainerMatchReason, ContainerNameMatch};
use super::inherited;
use super::near_miss::{MAX_SEARCHED_LEN, near_misses};
use crate::facts::{ContainerNamingInputs, WorkloadKind};
use crate::naming::labels::{self, TARGET_LABEL};
use crate::naming::names::covers;
use crate::naming::pattern::is_task;
use crate::snapshot::EngineSnapshot;
use crate::verdict::{Reason, Verdict};

/// Maximum number of containers that are reported for one name.
const MAX_MATCHES: usize = 16;

impl EngineSnapshot {
    /// Returns the containers and services that have the DNS name `name`, or would have it but for
    /// a problem such as a wrong label. Without any, returns a hint where else it may be.
    pub fn find_matches(&self, name: &Name) -> Vec<ContainerNameMatch> {
        let workloads = self
            .verdicts
            .iter()
            .filter_map(|verdict| Some((verdict, verdict.naming_inputs()?)));
        let mut matches: Vec<_> = workloads
            .clone()
            .filter_map(|(verdict, inputs)| {
                let reason = self.match_reason(verdict, inputs, name)?;
                let networks = verdict.facts.as_ref()?.networks.as_ref();
                let has_default_target = matches!(reason, ContainerMatchReason::Served(_))
                    && !inputs.labels.contains_key(TARGET_LABEL);
                let unpublished = if verdict.is_alive() {
                    self.unpublished(inputs, name)
                } else {
                    None
                };
                let lan_address = match networks {
                    Some(networks) if has_default_target => {
                        networks.lan_address(&self.lan_networks)
                    }
                    _ => None,
                };
                Some(ContainerNameMatch {
                    unpublished,
                    inherited: inherited::describe(verdict),
                    lan_address,
                    ..new_match(verdict, reason)
                })
            })
            .take(MAX_MATCHES)
            .collect();

        let is_served = matches
            .iter()
            .any(|found| matches!(found.reason, ContainerMatchReason::Served(_)));
        if matches.is_empty() {
            let has_services = self.has_services();
            let hint = workloads
                .filter(|(verdict, _)| {
                    verdict.kind == WorkloadKind::Container && verdict.is_alive()
                })
                .filter_map(|(verdict, inputs)| {
                    Some(new_match(verdict, self.hint(inputs, name, has_services)?))
                })
                // A container of the same name is the best hint.
                .min_by_key(|hint| hint.reason != ContainerMatchReason::SameContainerName);
            matches.extend(hint);
        }
        if !is_served {
            matches.extend(self.left_out_match(name));
        }
        matches
    }

    /// Returns the closest site that a rule keeps from giving `name`. One is enough, although many containers may
    /// join a wildcard for its certificate.
    fn left_out_match(&self, name: &Name) -> Option<ContainerNameMatch> {
        let (verdict, (site, reason)) = self
            .verdicts
            .iter()
            .flat_map(|verdict| repeat(verdict).zip(verdict.left_out_sites()))
            .filter(|(_, (site, _))| covers(site, name))
            .max_by_key(|(verdict, (site, _))| {
                (site == name, site.labels().count(), verdict.is_alive())
            })?;
        let reason = ContainerMatchReason::LeftOut {
            site: site.clone(),
            reason: *reason,
            label: self.config.settings.labels.first().cloned(),
        };
        Some(new_match(verdict, reason))
    }

    /// Returns why a container or service does or does not serve `name`, or `None` if it is unrelated.
    fn match_reason(
        &self,
        verdict: &Verdict,
        inputs: ContainerNamingInputs<'_>,
        name: &Name,
    ) -> Option<ContainerMatchReason> {
        let wildcard = name.parent().and_then(|parent| parent.wildcard_child());
        let answers_name = |own: &Name| own == name || Some(own) == wildcard.as_ref();
        if let Some(claimed) = verdict.origin.claimed()
            && verdict.served.is_none()
        {
            let is_claimed = claimed.names().iter().any(|own| covers(&own, name));
            return is_claimed.then_some(ContainerMatchReason::AwaitsImage);
        }
        let requested_names = verdict.records.as_ref()?.names();
        if !requested_names.iter().any(|own| answers_name(&own)) {
            return near_misses(verdict, inputs, &self.config, |_| true)
                .into_iter()
                .find(|miss| covers(&miss.name, name))
                .map(|miss| miss.reason);
        }
        let label_has_name = |key: &&String| {
            let text = inputs.labels.get(key).unwrap_or_default();
            words(text).any(|word| Name::from_host(word).is_ok_and(|own| answers_name(&own)))
        };
        Some(match verdict.reason {
            Reason::NoHostAddress => ContainerMatchReason::NoAddress,
            Reason::NotRunning if verdict.served.is_none() => ContainerMatchReason::Stopped,
            Reason::Unhealthy if verdict.served.is_none() => ContainerMatchReason::Unhealthy,
            Reason::Pending if verdict.served.is_none() => ContainerMatchReason::Pending,
            _ => ContainerMatchReason::Served(
                self.config
                    .settings
                    .labels
                    .iter()
                    .find(label_has_name)
                    .cloned(),
            ),
        })
    }

    /// Returns a hint if a container is called like `name`, or shows a source of names that is not read.
    fn hint(
        &self,
        inputs: ContainerNamingInputs<'_>,
        name: &Name,
        has_services: bool,
    ) -> Option<ContainerMatchReason> {
        let is_nginx_proxy = inputs
            .image
            .split(['/', ':', '@'])
            .any(|part| part == "nginx-proxy");
        let is_namesake = name
            .labels()
            .next()?
            .eq_ignore_ascii_case(inputs.name.as_bytes());
        // With patterns, the container's real name is suggested as a similar one.
        if is_namesake && self.config.derived.is_none() {
            Some(ContainerMatchReason::SameContainerName)
        } else if is_nginx_proxy && !self.config.settings.nginx_proxy {
            Some(ContainerMatchReason::VariablesNotRead)
        } else {
            (is_task(inputs.labels) && !has_services)
                .then_some(ContainerMatchReason::ServicesNotRead)
        }
    }

    /// Describes the errors in external-dns labels that keep `name` from being published.
    fn unpublished(&self, inputs: ContainerNamingInputs<'_>, name: &Name) -> Option<String> {
        let is_in_hostname_label = inputs.labels.iter().any(|(key, text)| {
            key.starts_with("external-dns.io/hostname")
                && text.len() <= MAX_SEARCHED_LEN
                && words(text).any(|word| Name::from_host(word).is_ok_and(|own| own == *name))
        });
        if !is_in_hostname_label {
            return None;
        }

        let request = labels::read(inputs, self.config.label_options());
        let is_published = request
            .published
            .iter()
            .flat_map(|published| &published.records)
            .any(|record| record.name == *name);
        if is_published {
            return None;
        }

        let mut problems = request.problems.descriptions;
        problems.retain(|problem| problem.starts_with("external-dns.io/"));
        (!problems.is_empty()).then(|| problems.join("; "))
    }
}

fn new_match(verdict: &Verdict, reason: ContainerMatchReason) -> ContainerNameMatch {
    ContainerNameMatch {
        kind: verdict.kind,
        id: Arc::clone(&verdict.id),
        container: verdict.name.to_string(),
        reason,
        unpublished: None,
        inherited: None,
        lan_address: None,
    }
}
