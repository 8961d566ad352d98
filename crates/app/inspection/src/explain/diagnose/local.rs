//! Diagnosis of answers from local records.

use super::{MAX_VALUES, QueryDiagnosis, hold};
use crate::explain::facts::LocalNameFacts;
use crate::items::{AnswerCause, RecordProvenance};
use crate::text::age::age;
use crate::text::{capitalize, join_abridged};

impl LocalNameFacts {
    /// Diagnoses a query that is answered with local records. `title` describes the answer.
    pub(super) fn diagnose_records(&self, title: String) -> QueryDiagnosis {
        if let (Some(linger), [owner]) = (self.linger, &self.owners[..]) {
            return hold::diagnose_linger(linger, title, owner);
        }
        if let Some((owner, before)) = &self.shadowed {
            let text = format!(
                "{} {} is shadowed by {before}, which runs first.",
                self.attribution(""),
                capitalize(&owner.phrase()),
            );
            let is_line = self
                .owners
                .first()
                .is_some_and(|owner| owner.line.is_some());
            let what = if is_line { "line" } else { "other record" };
            let noun = owner.source_kind().noun;
            let remedy = format!("Remove the {what} if the {noun} should answer.");
            return QueryDiagnosis::new(AnswerCause::Covered, title, text).with_remedy(remedy);
        }
        let found = match &self.wildcard {
            Some(wildcard) => {
                let by = format!(", through the wildcard {wildcard}");
                QueryDiagnosis::new(AnswerCause::Wildcard, title, self.attribution(&by))
            }
            None => QueryDiagnosis::new(AnswerCause::Known, title, self.attribution("")),
        };
        match &self.hold {
            Some((reason, owner)) => {
                QueryDiagnosis::new(AnswerCause::Held, found.title, found.text)
                    .with_remedy(hold::remedy(*reason, owner))
            }
            None if let Some((network, address)) = &self.lan_address => found.with_remedy(format!(
                "The container has its own address, {address}. To point the name there, add the \
                 label portolan.target=container:{network}."
            )),
            None => found,
        }
    }

    /// Returns sentences that name the sources of the answer, with `how` appended to the first.
    /// They also mention addresses that are only served for a while longer.
    pub(super) fn attribution(&self, how: &str) -> String {
        let is_live = |owner: &&RecordProvenance| self.held.iter().all(|(held, _)| held != *owner);
        let owners: Vec<String> = self
            .owners
            .iter()
            .filter(is_live)
            .map(RecordProvenance::phrase)
            .collect();
        let mut sentences = match owners.len() {
            0 => Vec::new(),
            _ => vec![format!(
                "The answer comes from {}{how}.",
                join_abridged(&owners, MAX_VALUES)
            )],
        };
        sentences.extend(self.held.iter().take(MAX_VALUES).map(|(owner, left)| {
            format!(
                "{} has lost its addresses, and address_hold keeps the last ones for another {}.",
                capitalize(&owner.phrase()),
                age(*left)
            )
        }));
        sentences.extend(
            self.hold
                .iter()
                .map(|(reason, owner)| hold::describe(*reason, owner)),
        );
        sentences.join(" ")
    }
}
