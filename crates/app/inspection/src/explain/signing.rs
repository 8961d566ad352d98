//! The signing state of zones, and explanations for those that this server signs.

use portolan_authority::active_zones::ActiveZone;
use portolan_proto::{Rcode, Rtype};
use portolan_zone::dnssec::SignError;

use super::facts::{ClientQueryOutcome, QueryFacts, SigningError, ZoneFacts, ZoneSigningFacts};
use crate::items::{AnswerCause, SecondaryAnswerCause};
use crate::sources::zones::ZoneState;
use crate::text::join_list;

/// Returns the signing state of a zone, or `None` if this server does not sign it.
pub(crate) fn facts(zone: &ActiveZone) -> Option<ZoneSigningFacts> {
    let signer = zone.content.as_ref().ok()?.signer()?;
    let mut keys = signer.tags(Rtype::DNSKEY);
    for tag in signer.tags(Rtype::SOA) {
        if !keys.contains(&tag) {
            keys.push(tag);
        }
    }
    let error = signer.error().and_then(|error| match error {
        SignError::NoActiveKey => signer.inactive_key().map(|key| SigningError::NoActiveKey {
            cause: key.cause.clone(),
            remedy: key.remedy.clone(),
        }),
        SignError::Clock => Some(SigningError::Clock),
        // This error affects individual signatures, not the whole zone.
        SignError::Random => None,
    });
    Some(ZoneSigningFacts {
        keys,
        is_compact: signer.is_compact(),
        error,
    })
}

impl QueryFacts {
    /// Describes what the `dnssec` directive does for the query.
    pub(crate) fn signing_step(&self) -> String {
        let Some(zone) = &self.zone else {
            return "no zone answers, so nothing is signed".to_owned();
        };
        let apex = &zone.apex;
        match &zone.signing {
            None if zone.state == ZoneState::Signed => format!("zone {apex} was signed elsewhere"),
            None => format!("does not sign zone {apex}"),
            Some(signing) if signing.error.is_some() => format!("cannot sign zone {apex}"),
            Some(signing) => {
                let keys: Vec<String> = signing
                    .keys
                    .iter()
                    .map(|tag| format!("key {tag}"))
                    .collect();
                format!("signs zone {apex} with {}", join_list(&keys))
            }
        }
    }

    /// Returns a note if clients that request signatures get a different result. The explained
    /// query itself requests none.
    pub(crate) fn dnssec_note(&self) -> Option<SecondaryAnswerCause> {
        let zone = self.zone.as_ref()?;
        if let Some((text, remedy)) = zone.describe_signing_error() {
            return Some(SecondaryAnswerCause {
                cause: AnswerCause::CannotSign,
                text,
                remedy: Some(remedy),
            });
        }
        let is_denied = matches!(
            self.result,
            ClientQueryOutcome::Response {
                code: Rcode::NXDOMAIN,
                ..
            }
        );
        (is_denied && zone.signing.as_ref()?.is_compact).then(|| SecondaryAnswerCause {
            cause: AnswerCause::CompactDenial,
            text: "The zone uses compact denial: most resolvers get NOERROR without records."
                .to_owned(),
            remedy: None,
        })
    }
}

impl ZoneFacts {
    /// Returns a sentence on why the zone cannot be signed, and a remedy. Returns `None` if signing
    /// works.
    pub(crate) fn describe_signing_error(&self) -> Option<(String, String)> {
        let (why, remedy) = match self.signing.as_ref()?.error.as_ref()? {
            SigningError::NoActiveKey { cause, remedy } => {
                (format!("no key is active; {cause}"), remedy.as_str())
            }
            SigningError::Clock => (
                "this host's clock is earlier than the build date of this program".to_owned(),
                "Set the clock of this host.",
            ),
        };
        let text = format!("Resolvers that request signatures get SERVFAIL, because {why}.");
        Some((text, remedy.to_owned()))
    }
}
