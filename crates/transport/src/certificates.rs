//! Certificates: whom a client trusts, and who it is.
//!
//! Files are in PEM form. An error names the file, and what to do about it where
//! that is not plain.

use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use tokio_rustls::rustls;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::ConfigBuilder;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::WantsVerifier;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::pki_types::pem;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::sign::SingleCertAndKey;

/// Where systems keep the authorities they trust, in one file each.
const SYSTEM_AUTHORITIES: &[&str] = &[
    // Debian, Alpine.
    "/etc/ssl/certs/ca-certificates.crt",
    // Fedora.
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
    // SUSE.
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Variable that names another file of authorities.
const AUTHORITIES_VARIABLE: &str = "SSL_CERT_FILE";

/// Files that say who somebody is.
#[derive(Clone, Copy, Debug)]
pub struct IdentityPaths<'a> {
    /// Its certificate, and those between it and an authority.
    pub certificate: &'a Path,
    /// The key of its certificate.
    pub key: &'a Path,
}

/// A file that is of no use, and why.
#[derive(Debug, thiserror::Error)]
#[error("{}: {fault}", path.display())]
pub struct CertificateError {
    /// The file.
    path: PathBuf,
    /// Why.
    fault: PemError,
}

/// Why a file of certificates, or of a key, is of no use.
#[derive(Debug, thiserror::Error)]
enum PemError {
    /// It cannot be read.
    #[error("{0}")]
    Unreadable(io::Error),
    /// It is a directory.
    #[error(
        "the path is a directory, not a file: Docker creates a directory when the source of a \
         mount does not exist"
    )]
    Directory,
    /// It is not in PEM form.
    #[error(transparent)]
    Malformed(#[from] pem::Error),
    /// It has no certificate.
    #[error(
        "the file contains no certificate: a PEM certificate begins with -----BEGIN \
         CERTIFICATE-----"
    )]
    NoCertificate,
    /// It has no key.
    #[error(
        "the file contains no private key: the key must be in PEM format, without a passphrase"
    )]
    NoKey,
    /// An authority in it is refused.
    #[error("{0}")]
    Refused(rustls::Error),
    /// The key in it is of a kind that cannot sign here.
    #[error("its key cannot be used: use P-256, P-384, or RSA of 2,048 to 4,096 bits")]
    UnsupportedKey,
    /// The certificate in it cannot be shown.
    #[error("its certificate must be X.509 version 3: reissue it with a subjectAltName ({0})")]
    InvalidCertificate(rustls::Error),
    /// The certificate in it is that of another key.
    #[error(
        "its certificate does not match the key in {}; in a chain, the key's certificate must \
         come first",
        .0.display()
    )]
    KeyMismatch(PathBuf),
}

// === impl Identity ===

impl IdentityPaths<'_> {
    /// The certificate with its key, of what has been read from the two files.
    ///
    /// # Errors
    ///
    /// If either cannot be used, or they do not belong together.
    pub fn parse(self, certificate: &[u8], key: &[u8]) -> Result<CertifiedKey, CertificateError> {
        let chain = chain(certificate).map_err(|cause| cause.in_file(self.certificate))?;
        let private = private_key(key).map_err(|cause| cause.in_file(self.key))?;
        let key = CertifiedKey::from_der(chain, private, &ring::default_provider());
        key.map_err(|error| self.attribute_error(error))
    }

    /// Says which file is of no use.
    fn attribute_error(self, error: rustls::Error) -> CertificateError {
        match error {
            rustls::Error::InconsistentKeys(_) => {
                PemError::KeyMismatch(self.key.to_owned()).in_file(self.certificate)
            }
            rustls::Error::InvalidCertificate(_) => {
                PemError::InvalidCertificate(error).in_file(self.certificate)
            }
            _ => PemError::UnsupportedKey.in_file(self.key),
        }
    }
}

// === impl Fault ===

impl PemError {
    /// Names the file.
    fn in_file(self, path: &Path) -> CertificateError {
        CertificateError {
            path: path.to_owned(),
            fault: self,
        }
    }
}

/// TLS for a client that trusts these authorities and, if it has an identity,
/// shows it to servers that ask.
///
/// # Errors
///
/// If the identity cannot be used.
pub fn client_config(
    authorities: RootCertStore,
    identity: Option<IdentityPaths<'_>>,
) -> Result<ClientConfig, CertificateError> {
    let Some(identity) = identity else {
        return Ok(client_config_with(authorities, None));
    };
    let read = |path| read(path).map_err(|cause| cause.in_file(path));
    let key = identity.parse(&read(identity.certificate)?, &read(identity.key)?)?;
    Ok(client_config_with(authorities, Some(key)))
}

/// As [`client_config`], with an identity that has been read.
pub fn client_config_with(authorities: RootCertStore, key: Option<CertifiedKey>) -> ClientConfig {
    let builder = builder().with_root_certificates(authorities);
    match key {
        Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
        None => builder.with_no_client_auth(),
    }
}

/// The authorities of a file that somebody named: all have to be good.
///
/// # Errors
///
/// If the file cannot be used.
pub fn authorities(path: &Path) -> Result<RootCertStore, CertificateError> {
    parse_authorities(path, &read(path).map_err(|cause| cause.in_file(path))?)
}

/// As [`authorities`], of what has been read from the file.
///
/// # Errors
///
/// If the text cannot be used.
pub fn parse_authorities(path: &Path, text: &[u8]) -> Result<RootCertStore, CertificateError> {
    let mut authorities = RootCertStore::empty();
    for certificate in chain(text).map_err(|cause| cause.in_file(path))? {
        authorities
            .add(certificate)
            .map_err(|error| PemError::Refused(error).in_file(path))?;
    }
    Ok(authorities)
}

/// The authorities that this system trusts: those of the file that
/// `SSL_CERT_FILE` names, or of the usual one. A system may have none.
///
/// # Errors
///
/// If the file cannot be used.
pub fn system_authorities() -> Result<Option<RootCertStore>, CertificateError> {
    let named = std::env::var_os(AUTHORITIES_VARIABLE).map(PathBuf::from);
    let usual = || SYSTEM_AUTHORITIES.iter().map(PathBuf::from);
    let Some(path) = named.or_else(|| usual().find(|path| path.is_file())) else {
        return Ok(None);
    };
    let mut authorities = RootCertStore::empty();
    // Authorities of the system that cannot be read are left out.
    authorities
        .add_parsable_certificates(certificates(&path).map_err(|cause| cause.in_file(&path))?);
    Ok(Some(authorities))
}

/// What every client begins with.
fn builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    // The provider is named: a process-wide default may not exist, and is not
    // ours to choose.
    ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring has cipher suites for the versions that are safe")
}

/// The certificates of a file, one at least.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    chain(&read(path)?)
}

/// The certificates of a text, one at least.
fn chain(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let certificates: Vec<_> =
        CertificateDer::pem_slice_iter(without_bom(text)).collect::<Result<_, _>>()?;
    if certificates.is_empty() {
        return Err(PemError::NoCertificate);
    }
    Ok(certificates)
}

/// The first private key of a text.
fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, PemError> {
    PrivateKeyDer::from_pem_slice(without_bom(text)).map_err(|error| match error {
        // A key of PKCS #1 with a passphrase has headers where base64 is expected.
        pem::Error::NoItemsFound | pem::Error::Base64Decode(_) => PemError::NoKey,
        error => error.into(),
    })
}

/// A text without the byte order mark that editors on Windows begin it with.
fn without_bom(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

/// What is in a file.
fn read(path: &Path) -> Result<Vec<u8>, PemError> {
    portolan_text::file::read(path, MAX_FILE).map_err(|error| match error.kind() {
        io::ErrorKind::IsADirectory => PemError::Directory,
        _ => PemError::Unreadable(error),
    })
}

/// The size limit of a file of certificates or of a key, in bytes.
const MAX_FILE: u64 = 16 << 20;

#[cfg(test)]
mod tests {
    use std::fs;

    use portolan_testkit::tls::CertificateValidity;
    use portolan_testkit::tls::TestAuthority;

    use super::*;

    #[test]
    fn an_unusable_ca_file_is_reported_with_path_and_reason() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ca.pem");
        let refusal = || authorities(&path).unwrap_err().to_string();
        let expect = |reason: &str| {
            let refusal = refusal();
            let detail = refusal.strip_prefix(&format!("{}: ", path.display()));
            assert!(
                detail.is_some_and(|detail| detail.contains(reason)),
                "{reason}: {refusal}"
            );
        };
        expect("No such file");
        for (text, reason) in [
            ("", "contains no certificate"),
            ("nothing", "contains no certificate"),
            ("-----BEGIN CERTIFICATE-----\nAAAA\n", "section end"),
            (
                "-----BEGIN CERTIFICATE-----\n?\n-----END CERTIFICATE-----\n",
                "base64",
            ),
            (
                "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
                "certificate",
            ),
        ] {
            fs::write(&path, text).unwrap();
            expect(reason);
        }
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        expect("a directory, not a file");
    }

    #[test]
    fn an_identity_is_a_certificate_with_its_key() {
        let authority = TestAuthority::new().unwrap();
        let ours = authority
            .issue(&["a.example"], CertificateValidity::Current)
            .unwrap();
        let other = authority
            .issue(&["a.example"], CertificateValidity::Current)
            .unwrap();
        let bad_key = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";
        let from_windows = format!("\u{feff}{}", ours.certificate.replace('\n', "\r\n"));
        let locked = ours.key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
        let directory = tempfile::tempdir().unwrap();
        let (certificate, key) = (directory.path().join("cert"), directory.path().join("key"));
        for (certificate_text, key_text, expected) in [
            (&*ours.certificate, &*ours.key, None),
            (&from_windows, &ours.key, None),
            (&ours.certificate, &other.key, Some("cert: its certificate")),
            (
                &ours.certificate,
                "",
                Some("key: the file contains no private key"),
            ),
            (&ours.certificate, &locked, Some("without a passphrase")),
            (
                &ours.certificate,
                bad_key,
                Some("key: its key cannot be used"),
            ),
            (
                &ours.key,
                &ours.key,
                Some("cert: the file contains no certificate"),
            ),
        ] {
            fs::write(&certificate, certificate_text).unwrap();
            fs::write(&key, key_text).unwrap();
            let identity = IdentityPaths {
                certificate: &certificate,
                key: &key,
            };
            let refusal = client_config(RootCertStore::empty(), Some(identity)).err();
            let refusal = refusal.map(|error| error.to_string());
            match expected {
                None => assert_eq!(refusal, None),
                Some(reason) => {
                    let refusal = refusal.unwrap();
                    assert!(refusal.contains(reason), "{reason}: {refusal}");
                }
            }
        }
    }
}
