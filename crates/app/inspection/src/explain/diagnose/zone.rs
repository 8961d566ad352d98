//! Diagnosis of answers from zones.

use portolan_proto::{Rcode, Rtype};

use super::QueryDiagnosis;
use crate::explain::facts::{
    BlockingZoneName, ClientQueryOutcome, LocalRecordPresence, QueryFacts, ZoneFacts,
};
use crate::items::{AnswerCause, RecordProvenance};
use crate::sources::zones::ZoneState;
use crate::text::capitalize;

impl QueryFacts {
    /// Diagnoses an answer from a zone. Returns `None` if no zone answers, or if the records come
    /// from another source, which is then the cause.
    pub(super) fn diagnose_zone(&self) -> Option<QueryDiagnosis> {
        let zone = self.zone.as_ref()?;
        let subject = capitalize(&zone.phrase());
        let effect = self.effect();
        if let Some(reason) = zone.state.unavailable_reason() {
            let text = format!("{subject} {reason}. {effect}");
            return Some(
                QueryDiagnosis::new(AnswerCause::ZoneMissing, self.answer_title(), text)
                    .with_remedy(zone.remedy()),
            );
        }
        if let Some(owner) = &self.local.hidden_by_zone {
            return Some(self.diagnose_hidden(zone, owner));
        }
        if let Some(cut) = self.cut(zone) {
            let effect = match &self.result {
                ClientQueryOutcome::Response {
                    code: Rcode::NOERROR,
                    values,
                } if values.is_empty() => "Clients are referred to them.",
                _ => &effect,
            };
            let text = format!("{subject} delegates {cut} to other servers. {effect}");
            return Some(QueryDiagnosis::new(
                AnswerCause::Delegated,
                self.zone_title(zone),
                text,
            ));
        }
        if self.local.known != LocalRecordPresence::Nothing {
            return None;
        }
        if self.main_near_miss().is_none()
            && let Some(deeper) = &self.missing.deeper_name
        {
            return Some(self.blocked_by(zone, deeper));
        }
        if self.local.aliases.is_empty() && self.code() == Some(Rcode::NXDOMAIN) {
            let text = format!("{subject} does not contain this name. {effect}");
            let denied = QueryDiagnosis::new(AnswerCause::NotInZone, self.answer_title(), text);
            if self.main_near_miss().is_none() && zone.file_error.is_some() {
                return Some(denied.with_file_error(zone));
            }
            if zone.has_doubled_name {
                let name = &self.name;
                let apex = &zone.apex;
                let remedy = format!(
                    "The zone file contains {name}.{apex}: write \"{name}.\" with a final dot."
                );
                return Some(denied.with_remedy(remedy));
            }
            return self.diagnose_near_miss().or(Some(denied));
        }
        let text = if self.local.aliases.is_empty() {
            format!("The answer comes from {}.", zone.phrase())
        } else {
            format!("The answer comes from {}. {effect}", zone.phrase())
        };
        Some(
            QueryDiagnosis::new(AnswerCause::Zone, self.zone_title(zone), text)
                .with_file_error(zone),
        )
    }

    /// Explains a negative answer that is caused by the existence of another name in the zone (RFC
    /// 4592 §2.2).
    fn blocked_by(&self, zone: &ZoneFacts, deeper: &BlockingZoneName) -> QueryDiagnosis {
        let name = &self.name;
        let other = &deeper.name;
        let subject = capitalize(&zone.phrase());
        let title = self.answer_title();
        let effect = self.effect();
        let Some(wildcard) = &deeper.wildcard else {
            let text = format!(
                "{subject} has no records for it. The name exists only because {other} is below \
                 it. {effect}"
            );
            return QueryDiagnosis::new(AnswerCause::DeeperName, title, text);
        };
        let text = format!(
            "{subject} contains {other}, so the wildcard {wildcard} does not cover {name} \
             (RFC 4592). {effect}"
        );
        QueryDiagnosis::new(AnswerCause::DeeperName, title, text).with_remedy(format!(
            "Add {name} to the label or the file that has {wildcard}."
        ))
    }

    /// Explains why a zone ignores the records of `owner`.
    fn diagnose_hidden(&self, zone: &ZoneFacts, owner: &RecordProvenance) -> QueryDiagnosis {
        let (why, remedy) = match &zone.state {
            ZoneState::Delegated(cut) => (
                format!("delegates {cut} to other servers"),
                format!("Choose a name outside of {cut}."),
            ),
            ZoneState::Signed => (
                "was signed elsewhere".to_owned(),
                "Add the name where the zone is signed.".to_owned(),
            ),
            _ => (
                "has records of its own for the name".to_owned(),
                format!(
                    "Remove those records if the {} should answer, or choose another name.",
                    owner.source_kind().noun
                ),
            ),
        };
        let owner = capitalize(&owner.phrase());
        let zone_phrase = zone.phrase();
        let text = format!("{owner} is ignored, because {zone_phrase} {why}.");
        QueryDiagnosis::new(AnswerCause::HiddenByZone, self.zone_title(zone), text)
            .with_remedy(remedy)
    }

    /// Returns the zone cut that delegates the queried name. DS records at the cut itself are not
    /// delegated (RFC 4035 §3.1.4.1).
    fn cut<'z>(&self, zone: &'z ZoneFacts) -> Option<&'z str> {
        match &zone.state {
            ZoneState::Delegated(cut) if self.rtype != Rtype::DS || *cut != self.name => Some(cut),
            _ => None,
        }
    }

    /// Returns a title that describes the zone's answer.
    fn zone_title(&self, zone: &ZoneFacts) -> String {
        match self.local.aliases.first() {
            _ if self.cut(zone).is_some() => format!("{} is delegated.", self.name),
            Some(alias) => format!("{} is an alias of {alias}.", self.name),
            None => self.answer_title(),
        }
    }
}

impl QueryDiagnosis {
    /// Adds a note that the zone file's last change is not in effect, if the file has an error.
    fn with_file_error(mut self, zone: &ZoneFacts) -> Self {
        let Some(error) = &zone.file_error else {
            return self;
        };
        self.text += " The last change of its file is not in effect.";
        self.with_remedy(format!("Fix {error}"))
    }
}
