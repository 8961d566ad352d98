//! Explains the effect of dynamic records, their deletion and refused updates on an answer.

use portolan_console::editor::{describe_change, domain_name};
use portolan_inspection::active::block::format_location;
use portolan_inspection::explain::facts::BlockingZoneName;
use portolan_inspection::items::{AnswerCause, ExplanationStepResult, UnservedRecordReason};
use portolan_inspection::text::{count, display_name};
use portolan_inspection::{ExplainContext, QueryExplanation, RecordItem, SecondaryAnswerCause};
use portolan_proto::{Name, Rcode, Rtype};
use portolan_text::shell_word;
use portolan_zone::{Zone, type_name, value_text};

use super::zones::{ListedDynamicZone, dynamic_zone};
use crate::{DynamicRrset, PLUGIN, RefusalKind, RefusedUpdate};

/// A query that a dynamic zone answers.
struct DynamicQuery<'a> {
    zone: ListedDynamicZone<'a>,
    /// The zone with the records of all sources.
    served: &'a Zone,
    name: &'a Name,
    rtype: Rtype,
    /// Whether the reader may learn the addresses of clients.
    is_authorized: bool,
}

/// The maximum number of records that the step of `dynupdate` lists.
const MAX_LINES: usize = 8;

/// Extends an explanation if the queried name is in a dynamic zone. Returns `None`, and
/// changes nothing, if it is not.
pub(crate) fn explain(
    explanation: &mut QueryExplanation,
    context: &ExplainContext<'_>,
) -> Option<()> {
    let ExplainContext {
        collected,
        trace,
        is_authorized,
        ..
    } = *context;
    let host = &context.view.host();
    collected.facts.zone.as_ref()?;
    let block = context.block()?;
    let served = block.zones.enclosing(&trace.effective_name)?.content.ok()?;
    let query = DynamicQuery {
        zone: ListedDynamicZone {
            handle: dynamic_zone(block, served.apex())?,
            blocks: vec![block],
        },
        served: &served,
        name: &trace.effective_name,
        rtype: trace.effective_type,
        is_authorized,
    };
    let mut rows = query.explain_records(explanation, query.name, host);
    if !explanation.records.is_empty()
        && let Some(wildcard) = query.wildcard()
    {
        rows.extend(query.explain_records(explanation, &wildcard, host));
    }
    query.fill_step(explanation, rows);
    if let Some(deeper) = &collected.facts.missing.deeper_name
        && explanation.cause == AnswerCause::DeeperName
    {
        query.explain_deeper_name(explanation, deeper);
    }
    query.explain_history(explanation);
    if explanation.has_rcode(Rcode::SERVFAIL) && !query.zone.handle.status().is_loaded {
        let apex = display_name(served.apex());
        explanation.text = format!("The dynamic records of {apex} have not been loaded yet.");
        explanation.remedy = Some("Run portolan status to see the state of the store.".to_owned());
    }
    Some(())
}

impl DynamicQuery<'_> {
    /// Explains the dynamic RRsets of `owner` that match the query, and returns their rows.
    fn explain_records(
        &self,
        explanation: &mut QueryExplanation,
        owner: &Name,
        host: &str,
    ) -> Vec<RecordItem> {
        let mut rows = Vec::new();
        let sets = self.zone.handle.rrsets(owner);
        for set in sets.iter().filter(|set| self.is_asked(set.rtype())) {
            let reason = self.zone.hidden_reason(owner, set.rtype());
            rows.extend(self.zone.rows(owner, set, reason.as_ref(), host));
            let is_from_zone =
                matches!(explanation.cause, AnswerCause::Zone | AnswerCause::Wildcard);
            if reason == Some(UnservedRecordReason::EarlierStage) {
                let action = format!("set a dynamic {} record", type_name(set.rtype()));
                let change = self.describe(set, &action);
                explanation.near.push(SecondaryAnswerCause {
                    cause: AnswerCause::Dynamic,
                    text: format!("{change}. It is hidden while another source has the name."),
                    remedy: None,
                });
            } else if reason.is_none() && is_from_zone && !explanation.records.is_empty() {
                let action = if owner == self.name {
                    "set it".to_owned()
                } else {
                    format!("set the wildcard {}", display_name(owner))
                };
                explanation.cause = AnswerCause::Dynamic;
                explanation.text = format!("{}.", self.describe(set, &action));
                explanation.remedy = None;
                explanation
                    .near
                    .retain(|it| it.cause != AnswerCause::Misspelled);
            }
        }
        rows
    }

    /// Returns the closest wildcard with records for the query, unless the name has its own.
    fn wildcard(&self) -> Option<Name> {
        let has_answer = |owner: &Name| {
            [self.rtype, Rtype::CNAME]
                .into_iter()
                .any(|rtype| self.served.rrset(owner, rtype).is_some())
        };
        if has_answer(self.name) || self.rtype == Rtype::ANY {
            return None;
        }
        self.name
            .parent()?
            .ancestors()
            .take_while(|above| above.is_within(self.served.apex()))
            .filter_map(|above| above.wildcard_child())
            .find(has_answer)
    }

    /// Lists the dynamic records in the step of the zone's `dynupdate` directive.
    fn fill_step(&self, explanation: &mut QueryExplanation, rows: Vec<RecordItem>) {
        let written = format_location(self.zone.handle.position());
        let step = explanation
            .steps
            .iter_mut()
            .find(|it| it.step == PLUGIN && it.written.as_ref() == Some(&written));
        let Some(step) = step else {
            return;
        };
        let served = rows
            .iter()
            .filter(|row| row.reason.is_none())
            .take(MAX_LINES)
            .map(|row| {
                let RecordItem { rtype, value, .. } = row;
                format!("{rtype} {value:.80}, TTL {} s", row.ttl)
            })
            .collect::<Vec<_>>()
            .join("\n");
        let total = count(self.zone.handle.status().records, "dynamic record");
        let has_answered = step.result == ExplanationStepResult::Answers;
        let (result, text) = match (has_answered, served.is_empty()) {
            (true, true) => (ExplanationStepResult::Answers, step.text.clone()),
            (true, false) => (
                ExplanationStepResult::Answers,
                format!("{}\n{served}", step.text),
            ),
            (false, false) => (
                ExplanationStepResult::Passes,
                format!("adds to the zone: {served}"),
            ),
            (false, true) if rows.is_empty() => (
                ExplanationStepResult::Passes,
                format!("{total}, none used in this answer"),
            ),
            (false, true) => (
                ExplanationStepResult::NotReached,
                "has this name, but is shadowed".to_owned(),
            ),
        };
        step.result = result;
        step.text = text;
        step.rows = rows;
    }

    /// Names the author of a dynamic record that keeps a wildcard from matching (RFC 4592 §2.2.2).
    fn explain_deeper_name(
        &self,
        explanation: &mut QueryExplanation,
        deeper: &BlockingZoneName,
    ) -> Option<()> {
        let sets = self.zone.handle.rrsets(&domain_name(&deeper.name).ok()?);
        let set = sets.first()?;
        let action = format!("set its {} record", type_name(set.rtype()));
        let change = self.describe(set, &action);
        let text = &explanation.text;
        explanation.text = format!("{text} {} is dynamic: {change}.", deeper.name);
        let wildcard = domain_name(deeper.wildcard.as_ref()?).ok()?;
        let covering = [self.rtype, Rtype::CNAME]
            .into_iter()
            .find_map(|rtype| self.served.rrset(&wildcard, rtype))?;
        let values = covering
            .rdata()
            .take(MAX_LINES)
            .map(|rdata| shell_word(&value_text(covering.rtype(), rdata)))
            .collect::<Vec<_>>();
        explanation.remedy = Some(format!(
            "Delete {} if it is no longer needed, or give the name its own record: portolan \
             record add {} {} {}",
            deeper.name,
            shell_word(&display_name(self.name)),
            type_name(covering.rtype()),
            values.join(" ")
        ));
        Some(())
    }

    /// Reports the last refused update and the last deletion of the name. The later of them is the
    /// cause if the zone simply lacks the records.
    fn explain_history(&self, explanation: &mut QueryExplanation) {
        let handle = self.zone.handle;
        let sets = handle.rrsets(self.name);
        let mut deletions = handle.deletions();
        deletions.retain(|it| it.name == *self.name);
        let changed = sets
            .iter()
            .map(|it| it.origin.time)
            .chain(deletions.iter().map(|it| it.origin.time))
            .max();
        let refusals = handle.refusals();
        let last_refusal = refusals.iter().find(|it| it.name == *self.name);
        // Clients send a second update as soon as a prerequisite fails (RFC 4703 §5.3.1).
        let refused = last_refusal.filter(|last| match last.refusal.kind {
            RefusalKind::Prerequisite(_) => Some(last.origin.time) > changed,
            _ => Some(last.origin.time) >= changed,
        });

        let is_gone = |rtype| self.is_asked(rtype) && sets.iter().all(|it| it.rtype() != rtype);
        let deleted = deletions.iter().find(|it| is_gone(it.rtype)).map(|it| {
            let action = format!("deleted its {} records", type_name(it.rtype));
            let change = describe_change(&it.origin, &action, self.is_authorized);
            SecondaryAnswerCause {
                cause: AnswerCause::DynamicDeleted,
                text: format!("{change}."),
                remedy: None,
            }
        });

        let is_missing = explanation.has_rcode(Rcode::NXDOMAIN);
        if let Some(refused) = refused {
            let is_relevant = refused.rtype == Rtype::ANY || self.is_asked(refused.rtype);
            add_cause(
                explanation,
                self.refusal_cause(refused),
                is_missing || is_relevant,
            );
        }
        if let Some(deleted) = deleted {
            add_cause(explanation, deleted, true);
        }
    }

    fn refusal_cause(&self, refused: &RefusedUpdate) -> SecondaryAnswerCause {
        let RefusedUpdate {
            refusal, origin, ..
        } = refused;
        let change = describe_change(origin, "sent an update for it", self.is_authorized);
        let rcode = refusal.rcode();
        // The cause of a failure names the path or the address of the store.
        let reason = if refusal.kind == RefusalKind::StoreFailed && !self.is_authorized {
            "the store has failed"
        } else {
            &refusal.reason
        };
        SecondaryAnswerCause {
            cause: AnswerCause::UpdateRefused,
            text: format!("{change}, and got {rcode}: {reason}."),
            remedy: refusal.hint.clone(),
        }
    }

    /// Returns whether records of this type answer the query.
    fn is_asked(&self, rtype: Rtype) -> bool {
        rtype == self.rtype || rtype == Rtype::CNAME || self.rtype == Rtype::ANY
    }

    fn describe(&self, set: &DynamicRrset, action: &str) -> String {
        describe_change(&set.origin, action, self.is_authorized)
    }
}

/// Makes `found` the main cause if `may_lead` is set and no better reason for a negative answer
/// is known. Otherwise, adds it as a note.
fn add_cause(explanation: &mut QueryExplanation, found: SecondaryAnswerCause, may_lead: bool) {
    let is_vague = matches!(
        explanation.cause,
        AnswerCause::Zone | AnswerCause::NotInZone | AnswerCause::Misspelled
    );
    if may_lead && is_vague && explanation.records.is_empty() {
        let name = explanation.question.name.trim_end_matches('.');
        if explanation.has_rcode(Rcode::NXDOMAIN) {
            explanation.title = format!("{name} does not exist.");
        }
        explanation.cause = found.cause;
        explanation.text = found.text;
        explanation.remedy = found.remedy;
    } else {
        explanation.near.push(found);
    }
}
