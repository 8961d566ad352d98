//! The signing state of zones, for the console.

use portolan_console::SigningError;
use portolan_console::SigningFacts;
use portolan_proto::Rtype;
use portolan_zone::dnssec::SignError;

use crate::active_zones::ActiveZone;

/// Returns the signing state of a zone, or `None` if this server does not sign it.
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
        // This error affects individual signatures, not the whole zone.
        SignError::Random => None,
    });
    Some(SigningFacts {
        keys,
        is_compact: signer.is_compact(),
        error: fault,
    })
}
