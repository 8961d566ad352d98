//! Causes that arise where local names and public names share a domain.

use portolan_problems::CorefileAdvice;
use portolan_proto::Rtype;
use portolan_server::PassReason;

use super::{MAX_VALUES, QueryDiagnosis};
use crate::explain::facts::{LocalRecordPresence, PublicAliasTarget, QueryFacts};
use crate::items::{AnswerCause, RecordProvenance};
use crate::text::{join_abridged, join_list};

impl QueryFacts {
    /// Diagnoses a forwarded answer whose CNAME chain contains a name that this server resolves
    /// differently. Returns `None` if there is no such name.
    pub(super) fn public_alias(&self) -> Option<QueryDiagnosis> {
        let text = match self.forwarding.alias_target.as_ref()? {
            PublicAliasTarget::Local {
                name,
                values,
                owner,
            } => {
                return Some(self.diagnose_bypassed(name, values, owner.as_deref()));
            }
            PublicAliasTarget::Forwarded(target) => format!(
                "Its public CNAME leads to {target}, which is in a forwarded zone. The public \
                 upstream does not deny that name, so its answer is used."
            ),
            PublicAliasTarget::Followed(target) => format!(
                "Its public CNAME leads to {target}. The public upstream denies that name, so it \
                 is looked up in its forwarded zone."
            ),
        };
        let text = match &self.forwarding.forward_failure {
            Some(failure) => format!("{text} No upstream answered: {failure}."),
            None => text,
        };
        Some(QueryDiagnosis::new(
            AnswerCause::PublicAlias,
            self.answer_title(),
            text,
        ))
    }

    /// Diagnoses an answer whose CNAME chain bypasses the local name `target`, which has `values` from `owner`.
    fn diagnose_bypassed(
        &self,
        target: &str,
        values: &[String],
        owner: Option<&RecordProvenance>,
    ) -> QueryDiagnosis {
        let name = &self.name;
        let local = if values.is_empty() {
            format!("no {} record", self.rtype)
        } else {
            join_abridged(values, MAX_VALUES)
        };
        let text = format!(
            "Its public CNAME leads to {target}, which is also a local name, with {local}. The \
             upstream has followed the CNAME, so the local name is not used."
        );
        let place = owner.map_or_else(String::new, |owner| format!("to {}, ", owner.phrase()));
        let remedy =
            format!("Make {name} a local name too: add it {place}where {target} is defined.");
        QueryDiagnosis::new(AnswerCause::PublicAlias, self.answer_title(), text).with_remedy(remedy)
    }

    /// Diagnoses a query that is left to the upstreams although a local name matches it.
    pub(super) fn diagnose_passed_on(&self) -> Option<QueryDiagnosis> {
        let reason = match self.local.passed_on? {
            PassReason::KeptPublic => "A custom record keeps this name public.",
            PassReason::ForwardedZone => {
                "A local wildcard matches this name, but forward names its zone."
            }
            PassReason::OtherType => "Only the addresses of this name are local.",
            PassReason::Attribute => {
                "A local wildcard matches this name, but stands only for hosts."
            }
        };
        let decider = self.routing.decider.as_ref();
        if decider.is_some_and(|decider| decider.kind.uses_record_table()) {
            let client = &self.forwarding.client;
            let text = format!(
                "{reason} Queries from {client} are not forwarded, so the answer is empty."
            );
            return Some(QueryDiagnosis::new(
                AnswerCause::OtherType,
                self.answer_title(),
                text,
            ));
        }
        let found = self.diagnose_unknown();
        Some(QueryDiagnosis {
            text: format!("{reason} {}", found.text),
            ..found
        })
    }

    /// Extends a diagnosis to say that the local name hides public records of other types, if that
    /// may be the case.
    pub(super) fn with_hidden_types(&self, found: QueryDiagnosis) -> QueryDiagnosis {
        let (Some(hidden), Some(decider)) = (&self.local.hidden_types, &self.routing.decider)
        else {
            return found;
        };
        let is_address = matches!(
            self.rtype,
            Rtype::A | Rtype::AAAA | Rtype::PTR | Rtype::HTTPS | Rtype::SVCB | Rtype::ANY
        );
        let text = match &self.local.known {
            LocalRecordPresence::OtherTypes(types) if !is_address && !types.is_empty() => format!(
                "The name has only {} records. Queries for a local name are not forwarded, so any {} record in the \
                 public zone is hidden.",
                join_list(types),
                self.rtype
            ),
            LocalRecordPresence::Records if self.is_bare_domain() && found.remedy.is_none() => {
                format!(
                    "{} Any MX and TXT records of the public domain are hidden.",
                    found.text
                )
            }
            _ => return found,
        };
        let own = hidden.lacks_fallthrough.then_some(&decider.directive);
        let mut changes: Vec<String> = own
            .into_iter()
            .chain(&self.routing.further_deciders)
            .map(|directive| format!("fallthrough to {}", directive.phrase()))
            .collect();
        changes.extend(
            self.routing
                .lacks_forward
                .then(|| "forward to the server block".to_owned()),
        );
        let remedy = format!(
            "Add {} to have other types forwarded{CorefileAdvice}.",
            changes.join(", and ")
        );
        QueryDiagnosis { text, ..found }.with_remedy(remedy)
    }

    /// Returns whether the name looks like a registered domain. Without the public suffix list, a
    /// domain such as example.co.uk is missed; a query for its MX record is still explained.
    fn is_bare_domain(&self) -> bool {
        self.name.split('.').count() == 2
    }
}
