//! The problems of certificates.

use std::io::ErrorKind;

use portolan_problems::{Problem, ProblemKind};

use crate::{CertificateLoadError, CertificateSource, CertificateWarning};

pub(crate) const NO_CERTIFICATE: ProblemKind = ProblemKind::warning("no_certificate");
pub(crate) const BAD_CERTIFICATE_FILE: ProblemKind = ProblemKind::warning("bad_certificate_file");
pub(crate) const CERTIFICATE_EXPIRED: ProblemKind = ProblemKind::warning("certificate_expired");
pub(crate) const CERTIFICATE_NOT_YET_VALID: ProblemKind =
    ProblemKind::warning("certificate_not_yet_valid");
pub(crate) const CERTIFICATE_EXPIRING: ProblemKind = ProblemKind::info("certificate_expiring");
pub(crate) const UNUSED_CERTIFICATE: ProblemKind = ProblemKind::info("unused_certificate_expired");

pub(crate) const CERTIFICATE_UNTRUSTED: ProblemKind = ProblemKind::info("certificate_untrusted");

/// Returns the problem report for a certificate source that cannot be loaded. `is_empty` means that
/// it has supplied no certificate so far.
pub(crate) fn unloadable(
    origin: &CertificateSource,
    is_empty: bool,
    error: &CertificateLoadError,
) -> Problem {
    let location = match origin {
        CertificateSource::SelfSigned => "self".to_owned(),
        CertificateSource::Files { chain: path, .. }
        | CertificateSource::Traefik(path)
        | CertificateSource::Caddy(path) => path.display().to_string(),
    };
    let (kind, title, consequence) = if is_empty {
        (
            NO_CERTIFICATE,
            format!("No certificate could be loaded from {location}."),
            "Clients that need the certificate cannot connect over TLS",
        )
    } else {
        (
            BAD_CERTIFICATE_FILE,
            format!("A certificate in {location} cannot be loaded."),
            "The previously loaded certificates are still used",
        )
    };
    Problem::new(kind, location, title)
        .with_detail(format!("{consequence}: {error}."))
        .with_remedy(remedy(origin, error))
        .with_plugin("tls")
}

/// Describes a certificate that is outside its validity period or near its end.
pub(crate) fn validity_problem(name: &str, warning: CertificateWarning) -> Problem {
    let (kind, predicate, remedy) = match warning {
        CertificateWarning::NotYetValid(_) => (
            CERTIFICATE_NOT_YET_VALID,
            "is not valid yet",
            "Check this host's clock with `date`. If it is right, use a certificate that is valid now.",
        ),
        CertificateWarning::Expiring(_) => (
            CERTIFICATE_EXPIRING,
            "expires soon",
            "Check why the certificate has not been renewed. A new one is loaded without a \
             restart.",
        ),
        _ => (
            CERTIFICATE_EXPIRED,
            "has expired",
            "Renew the certificate, unless this host's clock is wrong. A new one is loaded without \
             a restart.",
        ),
    };
    Problem::new(
        kind,
        name,
        format!("The certificate of {name} {predicate}."),
    )
    .with_detail(format!("It {warning}."))
    .with_remedy(remedy)
    .with_plugin("tls")
}

/// Describes an expired certificate of a proxy that no client has asked for.
pub(crate) fn unused(name: &str) -> Problem {
    let title = format!("The certificate of {name} has expired, but no client has needed it.");
    Problem::new(UNUSED_CERTIFICATE, name, title)
        .with_remedy("Nothing needs to be done, unless clients reach this server by that name.")
        .with_plugin("tls")
}

/// Describes a certificate without a chain that no CA of the system has signed. This is fine for a
/// private CA without intermediates, but indistinguishable from a missing chain.
pub(crate) fn untrusted(name: &str) -> Problem {
    let title = format!("The certificate of {name} may lack its intermediate certificate.");
    Problem::new(CERTIFICATE_UNTRUSTED, name, title)
        .with_detail(
            "The certificate is sent without a chain, and no authority that this system trusts has \
             signed it. Clients refuse it unless they know its issuer.",
        )
        .with_remedy(
            "Use the file with the full chain, such as fullchain.pem. Nothing needs to be done if \
             a private authority that your clients trust has signed it directly.",
        )
        .with_plugin("tls")
}

fn remedy(origin: &CertificateSource, error: &CertificateLoadError) -> &'static str {
    const WAIT: &str = "Check that the path is right and mounted, and that the proxy has obtained \
                        a certificate. The certificate is loaded as soon as it exists.";
    match error {
        CertificateLoadError::Unreadable(_, error) => match error.kind() {
            ErrorKind::NotFound if origin.is_proxy() => WAIT,
            ErrorKind::NotFound => {
                "Create the file, or correct its path. It is loaded as soon as it is there."
            }
            ErrorKind::PermissionDenied => {
                "Let the server's user read the file, or start the server with --user root."
            }
            ErrorKind::FileTooLarge => "Check that it is the right file: at most 16 MiB are read.",
            _ => "Check the path, and the source of its mount if it has one.",
        },
        CertificateLoadError::TraefikPermissionDenied(_) => {
            "Start the server as root once the file exists, or start it with --user root. Traefik \
             rejects the file if you change its mode."
        }
        CertificateLoadError::Empty(_) => WAIT,
        CertificateLoadError::NotTraefik(..) => {
            "Specify the acme.json that Traefik writes, or restore it if it is damaged."
        }
        CertificateLoadError::Invalid(_) | CertificateLoadError::Malformed(..) => {
            "Finish the renewal, or replace both files with a certificate and its own key in PEM \
             form. They are loaded without a restart."
        }
        CertificateLoadError::GenerationFailed(_) => {
            "Check that the system supplies random numbers, then restart the server."
        }
    }
}
