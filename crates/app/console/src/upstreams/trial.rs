//! Tests the servers of a change on every host, and decides whether the change may be made.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use portolan_config::ValidatedConfig;
use portolan_forward::{
    AllowedClients, ForwardConfig, NeighborNetworks, Provider, ServerVerdict, StanzaBuildError,
    TrialOutcome, UpstreamChoice, UpstreamConfig, UpstreamTrial, UpstreamZone, stanza_for_choice,
};
use portolan_inspection::text::join_abridged;
use portolan_inspection::upstreams::{ChosenUpstreams, override_reason};
use portolan_proto::Name;
use serde::{Deserialize, Serialize};

use super::members;
use crate::Console;

/// Servers that a change would give names to.
#[derive(Clone, Debug)]
pub(super) enum Candidate {
    Chosen(UpstreamChoice),
    /// The servers that get the names of this zone once it has no setting. Each host may have others.
    Reset(UpstreamZone),
}

/// A candidate, with the names that reveal a loop if they come back.
#[derive(Clone, Debug)]
pub(super) struct MarkedCandidate {
    pub(super) candidate: Candidate,
    pub(super) markers: Vec<Name>,
}

/// What one host has found. Members send it to each other.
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

/// The result of the tests on all hosts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TrialReport {
    /// The cause for which the change is refused unless it is forced.
    pub(super) objection: Option<String>,
    /// Sentences for the confirmation.
    pub(super) notes: Vec<String>,
}

/// The number of servers, zones or reasons that one sentence lists.
const MAX_LISTED: usize = 4;

const ROUTER_LOOP_ADVICE: &str = "Make the router answer these names itself, or give it only the zones that \
                                  it does not pass on (portolan upstreams set ADDRESS --zone ZONE)";

const CUT_OFF_ADVICE: &str = "Choose servers that all hosts can reach, or give that host its own with the variable UPSTREAMS.";

/// Tests `candidates` here, and on the other members unless that cannot change the outcome.
pub(super) async fn run(
    console: &Console,
    candidates: &[Candidate],
    is_forced: bool,
) -> TrialReport {
    if candidates.is_empty() {
        return TrialReport::default();
    }
    let marked = mark(candidates.iter().cloned());
    let requests = &console.members.requests;
    let (watchers, silent) = members::ask_to_watch(requests, &marked).await;
    let own = test_here(&console.view.upstreams, &marked).await;

    let mut others: Vec<_> = silent
        .into_iter()
        .map(|member| (member.name, None))
        .collect();
    let is_refused = !is_forced && own.is_affected && (own.is_cut_off || !own.looping.is_empty());
    if !is_refused {
        others.extend(members::ask_to_test(requests, &watchers, &marked).await);
    }
    let mut report = judge(&own, &others);
    let has_loop = !own.looping.is_empty()
        || others
            .iter()
            .flat_map(|(_, findings)| findings)
            .any(|other| !other.looping.is_empty());
    if has_loop && candidates.iter().all(Candidate::is_router) {
        report.objection = report
            .objection
            .map(|cause| format!("{cause}. {ROUTER_LOOP_ADVICE}"));
    }
    let is_any_cut_off = others
        .iter()
        .flat_map(|(_, findings)| findings)
        .any(|other| other.is_cut_off && other.is_affected);
    if is_any_cut_off
        && candidates
            .iter()
            .all(|candidate| *candidate.zone() == UpstreamZone::Public)
    {
        report.notes.push(CUT_OFF_ADVICE.to_owned());
    }
    report
}

/// Gives each candidate new markers.
pub(super) fn mark(candidates: impl Iterator<Item = Candidate>) -> Vec<MarkedCandidate> {
    candidates
        .map(|candidate| MarkedCandidate {
            markers: UpstreamTrial::markers(candidate.zone()),
            candidate,
        })
        .collect()
}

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

/// Gets ready to ask a candidate. Returns `None` if this host has nothing to test.
pub(super) async fn prepare(
    upstreams: &ChosenUpstreams,
    candidate: &Candidate,
) -> Option<Result<UpstreamTrial, StanzaBuildError>> {
    let config = upstreams.applied().config?;
    let is_overridden = config.choice_override(candidate.zone()).is_some();
    if is_overridden && matches!(candidate, Candidate::Reset(_)) {
        return None;
    }
    let (stanza, block) = directives_with(&config, upstreams, candidate)?;
    Some(UpstreamTrial::prepare(&stanza, &block, &upstreams.neighbors, &upstreams.loop_watch).await)
}

/// Returns the directive for a candidate, and all that its block would have beside the other choices.
fn directives_with(
    config: &ValidatedConfig,
    upstreams: &ChosenUpstreams,
    candidate: &Candidate,
) -> Option<(ForwardConfig, Vec<ForwardConfig>)> {
    let (block, template) = config.blocks_with_upstream_settings().next()?;
    let mut choices = upstreams.choices();
    choices.retain(|choice| choice.zone != *candidate.zone());
    if let Candidate::Chosen(choice) = candidate {
        choices.push(choice.clone());
    }
    let directives: Vec<_> = config
        .forward_with_choices(block, &choices)
        .into_iter()
        .map(|line| line.value)
        .collect();

    let stanza = match candidate {
        Candidate::Chosen(choice) => stanza_for_choice(template, choice),
        Candidate::Reset(UpstreamZone::Public) => template.value.clone(),
        Candidate::Reset(zone) => {
            let marker = UpstreamTrial::markers(zone).pop()?;
            let successor = directives.iter().find(|line| line.covers(&marker))?;
            with_local_servers(successor, &upstreams.neighbors)?
        }
    };
    Some((stanza, directives))
}

/// Returns a directive with only its servers in a local network. No other can send a query back, or may learn
/// of a private zone.
fn with_local_servers(
    stanza: &ForwardConfig,
    neighbors: &NeighborNetworks,
) -> Option<ForwardConfig> {
    let local = AllowedClients::local(neighbors.clone());
    let mut stanza = stanza.clone();
    stanza.backup_count = 0;
    stanza.upstreams.retain(|upstream| match upstream {
        UpstreamConfig::Addr(address) => local.contains(address.ip()),
        _ => false,
    });
    (!stanza.upstreams.is_empty()).then_some(stanza)
}

/// Decides on a change from this host's findings and those of the other members, with their names.
fn judge(own: &HostFindings, others: &[(String, Option<HostFindings>)]) -> TrialReport {
    let mut report = TrialReport {
        objection: own.describe_loop("this host"),
        notes: Vec::new(),
    };
    // A host that would not use the servers need not reach them, if another one does.
    let work_elsewhere = others
        .iter()
        .flat_map(|(_, findings)| findings)
        .any(|other| other.is_affected && !other.is_cut_off);
    if own.is_cut_off && (own.is_affected || !work_elsewhere) {
        let cause = format!("the test fails on this host: {}", own.describe_failures());
        report.objection.get_or_insert(cause);
    } else if own.is_affected && !own.failures.is_empty() {
        let failures = own.describe_failures();
        report
            .notes
            .push(format!("Not all servers work: {failures}."));
    }
    report.notes.extend(own.describe_overrides("this host"));

    for (name, findings) in others {
        let Some(findings) = findings else {
            report
                .notes
                .push(format!("The member {name} has not finished its test."));
            continue;
        };
        report.objection = report.objection.or_else(|| findings.describe_loop(name));
        report.notes.extend(findings.describe_overrides(name));
        if findings.is_cut_off && findings.is_affected {
            let failures = findings.describe_failures();
            report.notes.push(format!(
                "The member {name} cannot reach these servers, and gets no answers: {failures}."
            ));
        }
    }
    report
}

impl Candidate {
    pub(super) fn zone(&self) -> &UpstreamZone {
        match self {
            Self::Chosen(choice) => &choice.zone,
            Self::Reset(zone) => zone,
        }
    }

    fn is_removed_zone(&self) -> bool {
        matches!(self, Self::Reset(zone) if *zone != UpstreamZone::Public)
    }

    pub(super) fn is_router(&self) -> bool {
        matches!(self, Self::Chosen(choice) if choice.is_router)
    }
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

    fn describe_failures(&self) -> String {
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

    fn describe_loop(&self, host: &str) -> Option<String> {
        (!self.looping.is_empty()).then(|| {
            format!(
                "there is a loop: a server sends queries for {} back to {host}",
                listed(&self.looping)
            )
        })
    }

    fn describe_overrides(&self, host: &str) -> impl Iterator<Item = String> {
        self.overrides
            .iter()
            .take(MAX_LISTED)
            .map(move |reason| format!("That has no effect on {host}, because {reason}."))
    }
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
        let servers: portolan_forward::ServerList = "192.0.2.1 family".parse().unwrap();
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

    #[test]
    fn a_host_that_would_not_use_the_servers_need_not_reach_them() {
        let own = HostFindings {
            is_cut_off: true,
            ..HostFindings::default()
        };
        let other = HostFindings {
            is_affected: true,
            ..HostFindings::default()
        };
        assert!(judge(&own, &[]).objection.is_some());
        assert_eq!(
            judge(&own, &[("b".to_owned(), Some(other))]).objection,
            None
        );
    }

    #[test]
    fn another_member_refuses_a_change_only_for_a_loop() {
        let cut_off = HostFindings {
            is_cut_off: true,
            is_affected: true,
            failures: [("times out".to_owned(), ["192.0.2.1".to_owned()].into())].into(),
            ..HostFindings::default()
        };
        let mut others = vec![("b".to_owned(), Some(cut_off)), ("c".to_owned(), None)];
        let report = judge(&HostFindings::default(), &others);
        assert_eq!(report.objection, None);
        assert!(report.notes[0].contains("b cannot reach"), "{report:?}");
        assert!(report.notes[1].contains("c has not finished"), "{report:?}");

        others[1].1 = Some(HostFindings {
            looping: ["public names".to_owned()].into(),
            ..HostFindings::default()
        });
        let objection = judge(&HostFindings::default(), &others).objection.unwrap();
        assert!(objection.ends_with("public names back to c"), "{objection}");
    }
}
