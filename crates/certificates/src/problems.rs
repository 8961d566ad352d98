//! The problems of certificates.

use std::io::ErrorKind;

use portolan_problems::{Kind, Problem};

use crate::{Flaw, LoadError, Origin};

pub(crate) const NO_CERTIFICATE: Kind = Kind::warning("no_certificate");
pub(crate) const BAD_CERTIFICATE_FILE: Kind = Kind::warning("bad_certificate_file");
pub(crate) const CERTIFICATE_EXPIRED: Kind = Kind::warning("certificate_expired");
pub(crate) const CERTIFICATE_NOT_YET_VALID: Kind = Kind::warning("certificate_not_yet_valid");
pub(crate) const CERTIFICATE_EXPIRING: Kind = Kind::info("certificate_expiring");
pub(crate) const CERTIFICATE_UNTRUSTED: Kind = Kind::info("certificate_untrusted");

/// An origin cannot be loaded. `is_empty` says that it has not supplied any certificate.
pub(crate) fn unloadable(origin: &Origin, is_empty: bool, error: &LoadError) -> Problem {
    let place = match origin {
        Origin::SelfSigned => "self".to_owned(),
        Origin::Files { chain: path, .. } | Origin::Traefik(path) | Origin::Caddy(path) => {
            path.display().to_string()
        }
    };
    let (kind, title, consequence) = match is_empty {
        true => (
            NO_CERTIFICATE,
            format!("No certificate could be loaded from {place}."),
            "Clients that need the certificate cannot connect over TLS",
        ),
        false => (
            BAD_CERTIFICATE_FILE,
            format!("A certificate in {place} cannot be loaded."),
            "The previously loaded certificates are still used",
        ),
    };
    Problem::new(kind, place, title)
        .with_detail(format!("{consequence}: {error}."))
        .with_remedy(remedy(origin, error))
        .with_plugin("tls")
}

/// A certificate is outside its validity period, or near its end.
pub(crate) fn untimely(name: &str, flaw: Flaw) -> Problem {
    let (kind, predicate, remedy) = match flaw {
        Flaw::Early(_) => (
            CERTIFICATE_NOT_YET_VALID,
            "is not valid yet",
            "Check this host's clock with `date`. If it is right, use a certificate that is valid now.",
        ),
        Flaw::Expiring(_) => (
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
    .with_detail(format!("It {flaw}."))
    .with_remedy(remedy)
    .with_plugin("tls")
}

/// A certificate has no chain, and no authority of the system has signed it. That is correct for
/// a private authority without intermediates, which cannot be told from a missing chain.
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

fn remedy(origin: &Origin, error: &LoadError) -> &'static str {
    const WAIT: &str = "Check that the path is right and mounted, and that the proxy has obtained \
                        a certificate. The certificate is loaded as soon as it exists.";
    match error {
        LoadError::Unreadable(_, error) => match error.kind() {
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
        LoadError::TraefikClosed(_) => {
            "Start the server as root once the file exists, or start it with --user root. Traefik \
             rejects the file if you change its mode."
        }
        LoadError::Empty(_) => WAIT,
        LoadError::NotTraefik(..) => {
            "Specify the acme.json that Traefik writes, or restore it if it is damaged."
        }
        LoadError::Refused(_) | LoadError::Malformed(..) => {
            "Finish the renewal, or replace both files with a certificate and its own key in PEM \
             form. They are loaded without a restart."
        }
        LoadError::Unmade(_) => {
            "Check that the system supplies random numbers, then restart the server."
        }
    }
}
