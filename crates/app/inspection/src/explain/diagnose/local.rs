//! Diagnosis of answers from local records.

use super::{MAX_VALUES, QueryDiagnosis, hold};
use crate::explain::facts::{LocalNameFacts, Precedence};
use crate::items::{AnswerCause, RecordProvenance};
use crate::text::age::age;
use crate::text::{capitalize, join_abridged};

impl LocalNameFacts {
    /// Diagnoses a query that is answered with local records. `title` describes the answer.
    pub(super) fn diagnose_records(&self, title: String) -> QueryDiagnosis {
        if let (Some(linger), [owner]) = (self.linger, &self.owners[..]) {
            return hold::diagnose_linger(linger, title, owner);
        }
        if let Some((owner, precedence)) = &self.shadowed {
            return self.diagnose_shadowed(title, owner, precedence);
        }
        let (mut cause, how) = match &self.wildcard {
            Some(wildcard) => (
                AnswerCause::Wildcard,
                format!(", through the wildcard {wildcard}"),
            ),
            None => (AnswerCause::Known, String::new()),
        };
        if self.generated.is_some() {
            cause = AnswerCause::Covered;
        }
        let found = QueryDiagnosis::new(cause, title, self.attribution(&how));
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

    /// Diagnoses an answer that hides the records which someone has written for `loser`.
    fn diagnose_shadowed(
        &self,
        title: String,
        loser: &RecordProvenance,
        precedence: &Precedence,
    ) -> QueryDiagnosis {
        let (fate, what) = match precedence {
            Precedence::Directive(directive) => {
                let what = match self.owners.first() {
                    Some(winner) if winner.line.is_some() => "line".to_owned(),
                    Some(winner) if winner.source_kind().is_workload => {
                        format!("name from {}", winner.phrase())
                    }
                    _ => "other record".to_owned(),
                };
                let fate = format!("is shadowed by {directive}, which runs first");
                (fate, what)
            }
            Precedence::Member(member) => (
                "has the name too, but ranks lower".to_owned(),
                format!("name on {member}"),
            ),
        };
        let who = capitalize(&loser.phrase());
        let text = format!("{} {who} {fate}.", self.attribution(""));
        let noun = loser.source_kind().noun;
        let remedy = if loser.source_kind().is_external {
            "If both need a name, rename one of them.".to_owned()
        } else {
            format!("Remove the {what} if the {noun} should answer.")
        };
        QueryDiagnosis::new(AnswerCause::Covered, title, text).with_remedy(remedy)
    }

    /// Returns sentences that name the sources of the answer, with `how` appended to the first.
    /// They also mention addresses that are only served for a while longer, and sources that yield by design.
    pub(super) fn attribution(&self, how: &str) -> String {
        let is_live = |owner: &&RecordProvenance| self.held.iter().all(|(held, _)| held != *owner);
        let mut live: Vec<&RecordProvenance> = Vec::new();
        for owner in self.owners.iter().filter(is_live) {
            match live.iter_mut().find(|known| owner.is_same_machine(known)) {
                Some(known) if owner.here => *known = owner,
                Some(_) => {}
                None => live.push(owner),
            }
        }
        let owners: Vec<String> = live.iter().map(|owner| owner.phrase()).collect();
        let mut sentences = match owners.len() {
            0 => Vec::new(),
            _ => vec![format!(
                "The answer comes from {}{how}.",
                join_abridged(&owners, MAX_VALUES)
            )],
        };
        if let [only] = live[..] {
            sentences.extend(only.address_sentence().map(str::to_owned));
        }
        sentences.extend(self.describe_generated());
        sentences.extend(self.without_tls.iter().take(MAX_VALUES).map(|site| {
            let site = capitalize(&site.phrase());
            format!("{site} has no TLS, so it yields to the site that has.")
        }));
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

    fn describe_generated(&self) -> Option<String> {
        let generated = self.generated.as_ref()?;
        let container = generated.owner.phrase();
        let rule = format!("It takes precedence over the name that is generated for {container}");
        Some(match &generated.other_name {
            Some(name) => format!("{rule}, which still has the name {name}."),
            None => format!("{rule}."),
        })
    }
}
