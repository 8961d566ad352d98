//! TLS to a remote Docker Engine, configured like the Docker client: the engine's certificate is
//! verified against `ca.pem` only, and `cert.pem` and `key.pem` are our client identity.

use std::path::Path;

use portolan_client::{CertificateError, CertificateKeyPaths};
use tokio_rustls::rustls::ClientConfig;

/// Builds a TLS configuration from the certificates in `directory`.
///
/// # Errors
///
/// Fails, naming the file, if a file is missing or invalid.
pub(crate) fn client_config(directory: &Path) -> Result<ClientConfig, CertificateError> {
    let authorities = portolan_client::authorities(&directory.join("ca.pem"))?;
    let certificate = directory.join("cert.pem");
    let key = directory.join("key.pem");
    // The client certificate is optional, but having only one of its two files is an error.
    let identity = (certificate.exists() || key.exists()).then_some(CertificateKeyPaths {
        certificate: &certificate,
        key: &key,
    });
    portolan_client::client_config(authorities, identity)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use portolan_testkit::tls::{CertificateValidity, TestAuthority};

    use super::*;

    #[test]
    fn ca_is_required_and_client_identity_must_be_complete() {
        let authority = TestAuthority::new().unwrap();
        let ours = authority
            .issue(&["a.example"], CertificateValidity::Current)
            .unwrap();
        for (files, missing) in [
            (&[][..], Some("ca.pem")),
            (&["cert.pem", "key.pem"], Some("ca.pem")),
            (&["ca.pem"], None),
            (&["ca.pem", "cert.pem"], Some("key.pem")),
            (&["ca.pem", "key.pem"], Some("cert.pem")),
            (&["ca.pem", "cert.pem", "key.pem"], None),
        ] {
            let directory = tempfile::tempdir().unwrap();
            for file in files {
                let text = match *file {
                    "ca.pem" => authority.pem(),
                    "cert.pem" => &ours.certificate,
                    _ => &ours.key,
                };
                fs::write(directory.path().join(file), text).unwrap();
            }
            let refusal = client_config(directory.path())
                .err()
                .map(|error| error.to_string());
            match missing {
                None => assert_eq!(refusal, None, "{files:?}"),
                Some(missing) => {
                    let refusal = refusal.unwrap();
                    assert!(refusal.contains(missing), "{files:?}: {refusal}");
                }
            }
        }
    }
}
