//! Tests the servers of a change from one host.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use portolan_forward::{Provider, ServerVerdict, TrialOutcome, UpstreamConfig, UpstreamZone};
use portolan_inspection::text::join_abridged;
use portolan_inspection::upstreams::{ChosenUpstreams, override_reason};
use serde::{Deserialize, Serialize};

use super::candidate::{Candidate, MarkedCandidate, prepare};

/// The result of testing a change on one host. A member returns it to the host that asked for the test.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct HostFindings {
    /// Whether the host would get no answers.
    pub(super) is_cut_off: bool,
    /// The servers that do not work, by their symptom.
    pub(super) failures: BTreeMap<String, BTreeSet<String>>,
    /// The names that have come back to the host, as in "names in lan".
    pub(super) looping: BTreeSet<String>,
    /// The clauses that say why the change, or a part of it, has no effect on the host.
    pub(super) overrides: BTreeSet<String>,
    /// Whether any part of the change has an effect on the host.
    pub(super) is_affected: bool,
}

/// The number of servers, zones or reasons that one sentence lists.
const MAX_LISTED: usize = 4;

/// Asks the candidates from this host.
pub(super) async fn test_here(
    upstreams: &ChosenUpstreams,
    candidates: &[MarkedCandidate],
) -> HostFindings {
    let tests = candidates.iter().map(async |marked| {
        upstreams.loop_watch.watch(&marked.markers);
        match prepare(upstreams, &marked.candidate).await? {
            Ok(trial) => Some(Ok(trial.run(&marked.markers).await)),
            Err(error) => Some(Err(error)),
        }
    });
    let results = join_all(tests).await;

    let mut findings = HostFindings {
        looping: finish_watching(upstreams, candidates),
        ..HostFindings::default()
    };
    let mut results_work = Vec::new();
    for (MarkedCandidate { candidate, .. }, result) in candidates.iter().zip(results) {
        let zone = candidate.zone();
        let cause = upstreams.override_of(zone);
        findings.is_affected |= cause.is_none();
        findings
            .overrides
            .extend(cause.map(|cause| override_reason(&cause, zone)));
        match result {
            // The servers for public names are in use already, so only a loop would be new.
            _ if candidate.is_removed_zone() => {}
            Some(Ok(verdicts)) => {
                findings.record_failures(&verdicts);
                results_work.push(gives_answers(candidate, &verdicts));
            }
            Some(Err(error)) => {
                let symptom = format!("cannot be set up ({error})");
                findings
                    .failures
                    .insert(symptom, ["a server".to_owned()].into());
                results_work.push(false);
            }
            None => {}
        }
    }

    // Several candidates are the zones of one router, which need not know names in each.
    findings.is_cut_off = !results_work.is_empty() && !results_work.contains(&true);
    if !findings.is_cut_off && candidates.iter().all(|marked| marked.candidate.is_router()) {
        findings.failures.clear();
    }
    findings
}

/// Returns the words for the zones whose markers have reached this host, and would go round.
pub(super) fn finish_watching(
    upstreams: &ChosenUpstreams,
    candidates: &[MarkedCandidate],
) -> BTreeSet<String> {
    candidates
        .iter()
        .filter(|marked| upstreams.loop_watch.finish(&marked.markers))
        .map(|marked| marked.candidate.zone())
        .filter(|zone| upstreams.override_of(zone).is_none())
        .map(UpstreamZone::phrase)
        .collect()
}

impl HostFindings {
    fn record_failures(&mut self, verdicts: &[ServerVerdict]) {
        for verdict in verdicts {
            if verdict.outcome != TrialOutcome::Answers {
                let servers = self.failures.entry(symptom(verdict)).or_default();
                servers.insert(verdict.server.to_string());
            }
        }
    }

    pub(super) fn describe_failures(&self) -> String {
        let clauses: Vec<_> = self
            .failures
            .iter()
            .take(MAX_LISTED)
            .map(|(symptom, servers)| match servers.len() {
                1 => format!("{} {symptom}", listed(servers)),
                _ => format!("each of {} {symptom}", listed(servers)),
            })
            .collect();
        clauses.join("; ")
    }

    pub(super) fn describe_loop(&self, host: &str) -> Option<String> {
        (!self.looping.is_empty()).then(|| {
            format!(
                "there is a loop: a server sends queries for {} back to {host}",
                listed(&self.looping)
            )
        })
    }

    pub(super) fn describe_overrides(&self, host: &str) -> impl Iterator<Item = String> {
        self.overrides
            .iter()
            .take(MAX_LISTED)
            .map(move |reason| format!("That has no effect on {host}, because {reason}."))
    }
}

/// Returns whether a host would get answers from a candidate whose servers have these `verdicts`.
fn gives_answers(candidate: &Candidate, verdicts: &[ServerVerdict]) -> bool {
    // Such a word was probably not meant as a server, and the rest of the list then means something else too.
    let is_stray_word = |verdict: &ServerVerdict| {
        matches!(verdict.server, UpstreamConfig::Hostname { .. })
            && verdict.outcome != TrialOutcome::Answers
    };
    if matches!(candidate, Candidate::Chosen(_)) && verdicts.iter().any(is_stray_word) {
        return false;
    }

    let mut outcomes = verdicts
        .iter()
        .filter(|verdict| !verdict.is_backup)
        .map(|verdict| &verdict.outcome);
    // Clients take such denials as final, whatever the other servers know.
    if outcomes
        .clone()
        .any(|outcome| *outcome == TrialOutcome::DeniesAll)
    {
        return false;
    }
    outcomes.any(|outcome| match outcome {
        TrialOutcome::Answers => true,
        // A router without an upstream refuses the names that it does not know.
        TrialOutcome::Declines(_) => candidate.is_router(),
        TrialOutcome::DeniesAll | TrialOutcome::Fails(_) => false,
    })
}

/// Returns the predicate for a server that does not work. A single word may be a misspelled provider.
fn symptom(verdict: &ServerVerdict) -> String {
    match (&verdict.server, &verdict.outcome) {
        (UpstreamConfig::Hostname { host, .. }, TrialOutcome::Fails(failure))
            if !host.contains('.') =>
        {
            format!(
                "{failure}, and is none of the providers {}",
                Provider::names()
            )
        }
        (_, outcome) => outcome.to_string(),
    }
}

fn listed(parts: &BTreeSet<String>) -> String {
    join_abridged(&parts.iter().cloned().collect::<Vec<_>>(), MAX_LISTED)
}

#[cfg(test)]
mod tests {
    use portolan_forward::{ServerList, UpstreamChoice};
    use portolan_proto::Rcode;

    use super::*;

    /// Returns whether servers with these outcomes work. Those after the first `main_count` are backups.
    fn work(outcomes: &[TrialOutcome], main_count: usize) -> bool {
        let verdicts: Vec<_> = outcomes
            .iter()
            .enumerate()
            .map(|(index, outcome)| ServerVerdict {
                server: UpstreamConfig::Addr("192.0.2.1:53".parse().unwrap()),
                is_backup: index >= main_count,
                outcome: outcome.clone(),
            })
            .collect();
        gives_answers(&Candidate::Reset(UpstreamZone::Public), &verdicts)
    }

    #[test]
    fn one_main_server_must_answer_and_none_may_deny_all_names() {
        let refuses = TrialOutcome::Declines(Rcode::REFUSED);
        assert!(work(&[refuses.clone(), TrialOutcome::Answers], 2));
        assert!(!work(&[refuses, TrialOutcome::Answers], 1));
        assert!(!work(&[TrialOutcome::Answers, TrialOutcome::DeniesAll], 2));
        assert!(work(&[TrialOutcome::Answers, TrialOutcome::DeniesAll], 1));
    }

    #[test]
    fn a_word_that_is_no_working_server_fails_the_whole_list() {
        let servers: ServerList = "192.0.2.1 family".parse().unwrap();
        let verdicts: Vec<_> = servers
            .upstreams()
            .into_iter()
            .zip([
                TrialOutcome::Answers,
                TrialOutcome::Fails("does not resolve".to_owned()),
            ])
            .map(|(server, outcome)| ServerVerdict {
                server,
                is_backup: false,
                outcome,
            })
            .collect();
        let candidate = Candidate::Chosen(UpstreamChoice {
            zone: UpstreamZone::Public,
            servers,
            is_router: false,
        });
        assert!(!gives_answers(&candidate, &verdicts));
        assert!(symptom(&verdicts[1]).contains("cloudflare-family"));
    }
}
