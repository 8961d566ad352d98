//! How zones are signed, as people are told.

use portolan_console::{SigningError, SigningFacts};
use portolan_proto::Rtype;
use portolan_zone::dnssec::SignError;

use crate::active_zones::ActiveZone;

/// How a zone is signed, if it is signed here.
pub(super) fn facts(zone: &ActiveZone) -> Option<SigningFacts> {
    let signer = zone.content.as_ref().ok()?.signer()?;
    let mut keys = signer.tags(Rtype::DNSKEY);
    for tag in signer.tags(Rtype::SOA) {
        if !keys.contains(&tag) {
            keys.push(tag);
        }
    }
    let fault = signer.error().and_then(|error| match error {
        SignError::NoActiveKey => signer.inactive_key().map(|key| SigningError::NoActiveKey {
            cause: key.cause.clone(),
            remedy: key.remedy.clone(),
        }),
        SignError::Clock => Some(SigningError::Clock),
        // It fails single signatures, not a zone.
        SignError::Random => None,
    });
    Some(SigningFacts {
        keys,
        is_compact: signer.is_compact(),
        error: fault,
    })
}
