//! Detection of properties that make clients reject a certificate.

use std::time::{Duration, SystemTime};

use humantime::format_rfc3339_seconds;
use portolan_client::system_authorities;
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{RootCertStore, SignatureAlgorithm};

use crate::ServerCertificate;

/// A reason that clients reject a certificate, or soon will. Its message is meant to follow the
/// certificate's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum CertificateWarning {
    /// The certificate expired at the given time.
    #[error("expired at {}: all clients that check certificates refuse it", format_rfc3339_seconds(*.0))]
    Expired(SystemTime),
    /// The certificate is not valid before the given time.
    #[error("is valid from {}: until then all clients that check certificates refuse it", format_rfc3339_seconds(*.0))]
    NotYetValid(SystemTime),
    /// Less than a tenth of the validity period is left.
    #[error("expires at {}: renew it before then", format_rfc3339_seconds(*.0))]
    Expiring(SystemTime),
    /// The certificate has no subjectAltName.
    #[error("has no subjectAltName: phones and browsers refuse it")]
    NoSubjectAltName,
    /// The validity period exceeds Apple's limit of 825 days.
    #[error("is issued for more than 825 days: iOS and macOS refuse it")]
    TooLong,
    /// The key is Ed25519, which few clients support.
    #[error("has an Ed25519 key: browsers refuse it; use a P-256 key")]
    Ed25519,
    /// The chain does not lead to a CA that the system trusts.
    #[error(
        "is not trusted by this system's certificate authorities: Android's Private DNS refuses \
         it when a host name is set, and other clients need its root certificate installed; if a \
         public authority issued it, use the file with the full chain"
    )]
    Untrusted,
}

impl CertificateWarning {
    /// Returns all warnings for a certificate. The chain is verified only if `authorities` is
    /// given.
    pub fn all(
        certificate: &ServerCertificate,
        authorities: Option<&RootCertStore>,
        now: SystemTime,
    ) -> Vec<Self> {
        let is_nameless = certificate.names.is_empty() && certificate.addresses.is_empty();
        let is_untrusted = certificate.validity.contains(&now)
            && authorities.is_some_and(|authorities| !is_trusted(certificate, authorities, now));
        let algorithm = certificate.key.key.algorithm();
        let warnings = [
            Self::check_validity(certificate, now),
            is_nameless.then_some(Self::NoSubjectAltName),
            (certificate.lifetime() > APPLE_LIFETIME).then_some(Self::TooLong),
            (algorithm == SignatureAlgorithm::ED25519).then_some(Self::Ed25519),
            is_untrusted.then_some(Self::Untrusted),
        ];
        warnings.into_iter().flatten().collect()
    }

    /// Returns the warning about the validity period at `now`, if any.
    pub(crate) fn check_validity(certificate: &ServerCertificate, now: SystemTime) -> Option<Self> {
        let validity = &certificate.validity;
        if now >= validity.end {
            Some(Self::Expired(validity.end))
        } else if now < validity.start {
            Some(Self::NotYetValid(validity.start))
        } else {
            let is_late = certificate.time_left(now) < certificate.lifetime() / 10;
            is_late.then_some(Self::Expiring(validity.end))
        }
    }
}

/// Returns whether a certificate is [untrusted](CertificateWarning::Untrusted) and has no chain,
/// although another certificate has signed it. The first call blocks to read the system's CAs.
pub(crate) fn may_lack_intermediate(certificate: &ServerCertificate, now: SystemTime) -> bool {
    let is_untrusted = || {
        let authorities = system_authorities().ok().flatten();
        authorities.is_some_and(|authorities| !is_trusted(certificate, &authorities, now))
    };
    certificate.key.cert.len() == 1
        && !certificate.is_self_issued
        && certificate.validity.contains(&now)
        && *certificate.is_untrusted.get_or_init(is_untrusted)
}

/// Whether the chain of a certificate leads to one of the authorities.
fn is_trusted(
    certificate: &ServerCertificate,
    authorities: &RootCertStore,
    now: SystemTime,
) -> bool {
    let Some((leaf, intermediates)) = certificate.key.cert.split_first() else {
        return false;
    };
    let now = now
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    let now = UnixTime::since_unix_epoch(now);
    let algorithms = portolan_client::crypto_provider()
        .signature_verification_algorithms
        .all;
    ParsedCertificate::try_from(leaf).is_ok_and(|leaf| {
        verify_server_cert_signed_by_trust_anchor(
            &leaf,
            authorities,
            intermediates,
            now,
            algorithms,
        )
        .is_ok()
    })
}

/// The longest validity period that Apple's systems accept from a private CA.
const APPLE_LIFETIME: Duration = Duration::from_hours(825 * 24);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CertificateSource, CertificateStore};

    #[test]
    fn the_last_tenth_of_the_validity_period_gives_a_warning() {
        let certificate = CertificateStore::load(CertificateSource::SelfSigned)
            .0
            .certificates()
            .remove(0);
        let start = certificate.validity.start;
        let end = certificate.validity.end;
        let tenth = certificate.lifetime() / 10;
        let second = Duration::from_secs(1);
        for (now, expected) in [
            (start - second, Some(CertificateWarning::NotYetValid(start))),
            (start, None),
            (end - tenth, None),
            (
                end - tenth + second,
                Some(CertificateWarning::Expiring(end)),
            ),
            (end, Some(CertificateWarning::Expired(end))),
        ] {
            assert_eq!(
                CertificateWarning::check_validity(&certificate, now),
                expected
            );
        }
    }
}
