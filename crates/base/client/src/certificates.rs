//! Loading of CA certificates and client certificates for TLS.
//!
//! Files are in PEM format. Each error names the file and, where it is not obvious, the fix.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portolan_text::{DecodeError, to_utf8};
use tokio_rustls::rustls;
use tokio_rustls::rustls::crypto::ring::kx_group;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::{Decode as _, Encode as _};

/// The environment variable that overrides the path of the CA bundle.
const AUTHORITIES_VARIABLE: &str = "SSL_CERT_FILE";

/// The paths of a certificate chain and its private key.
#[derive(Clone, Copy, Debug)]
pub struct CertificateKeyPaths<'a> {
    /// The file with the certificate and its intermediates.
    pub certificate: &'a Path,
    /// The file with the certificate's private key.
    pub key: &'a Path,
}

/// The error for a certificate or key file that cannot be used, with its path.
#[derive(Debug, thiserror::Error)]
#[error("{}: {fault}", path.display())]
pub struct CertificateError {
    path: PathBuf,
    fault: PemError,
}

/// The reason that a certificate or key file cannot be used.
#[derive(Debug, thiserror::Error)]
enum PemError {
    #[error("{0}")]
    Unreadable(io::Error),
    #[error(transparent)]
    Encoding(#[from] DecodeError),
    #[error(
        "the path is a directory, not a file: Docker creates a directory when the source of a \
         mount does not exist"
    )]
    Directory,
    /// The parser's own error is left out, because it quotes a line that may contain a key.
    #[error(
        "the file is not valid PEM: a section needs base64 between its start and the section end, \
         which must each be on a line of their own"
    )]
    Malformed,
    #[error(
        "the file contains no certificate: a PEM certificate begins with -----BEGIN \
         CERTIFICATE-----"
    )]
    NoCertificate,
    #[error(
        "the file contains no private key: the key must be in PEM format, without a passphrase"
    )]
    NoKey,
    #[error(
        "the file is a PFX (PKCS #12) archive: convert it with 'openssl pkcs12 -in FILE -nodes \
         -out FILE.pem', which writes the certificates and the key"
    )]
    Pkcs12,
    #[error(
        "the certificate is in DER format: convert it with 'openssl x509 -inform der -in FILE \
         -out FILE.pem'"
    )]
    DerCertificate,
    /// rustls rejects a CA certificate in the file.
    #[error("{0}")]
    Refused(rustls::Error),
    /// The key's algorithm or size is not supported.
    #[error("its key cannot be used: use P-256, P-384, or RSA of 2,048 to 4,096 bits")]
    UnsupportedKey,
    #[error("its certificate is not a valid X.509 certificate")]
    InvalidClientCertificate,
    /// A server's certificate is invalid or not X.509 version 3.
    #[error("its certificate must be X.509 version 3: reissue it with a subjectAltName ({0})")]
    InvalidCertificate(rustls::Error),
    /// The certificate does not match the key in the given file.
    #[error(
        "its certificate does not match the key in {}; in a chain, the key's certificate must \
         come first",
        .0.display()
    )]
    KeyMismatch(PathBuf),
}

impl CertificateKeyPaths<'_> {
    /// Parses the contents of a server's certificate and key files.
    ///
    /// # Errors
    ///
    /// Fails if either is invalid or the certificate does not match the key.
    pub fn parse(self, certificate: &[u8], key: &[u8]) -> Result<CertifiedKey, CertificateError> {
        let key = self.load(certificate, key)?;
        let fault = match key.keys_match() {
            Ok(()) => return Ok(key),
            Err(rustls::Error::InconsistentKeys(_)) => PemError::KeyMismatch(self.key.to_owned()),
            Err(error) => PemError::InvalidCertificate(error),
        };
        Err(fault.in_file(self.certificate))
    }

    /// Parses the contents of a client's certificate and key files.
    ///
    /// Only the server verifies a client certificate, so this also accepts those that rustls would
    /// not verify, such as X.509 version 1.
    ///
    /// # Errors
    ///
    /// Fails if either is malformed or the certificate does not match the key.
    pub fn parse_client(
        self,
        certificate: &[u8],
        key: &[u8],
    ) -> Result<CertifiedKey, CertificateError> {
        let key = self.load(certificate, key)?;
        let is_match = match key.keys_match() {
            Err(rustls::Error::InvalidCertificate(_)) => {
                let certified = key
                    .cert
                    .first()
                    .and_then(|leaf| public_key(leaf))
                    .ok_or_else(|| PemError::InvalidClientCertificate.in_file(self.certificate))?;
                key.key.public_key().is_some_and(|own| *own == *certified)
            }
            result => result.is_ok(),
        };
        if !is_match {
            return Err(PemError::KeyMismatch(self.key.to_owned()).in_file(self.certificate));
        }
        Ok(key)
    }

    /// Decodes a chain and a key, without checking that they belong together.
    fn load(self, certificate: &[u8], key: &[u8]) -> Result<CertifiedKey, CertificateError> {
        let chain = chain(certificate).map_err(|cause| cause.in_file(self.certificate))?;
        let key = private_key(key).map_err(|cause| cause.in_file(self.key))?;
        let key = ring::sign::any_supported_type(&key)
            .map_err(|_| PemError::UnsupportedKey.in_file(self.key))?;
        Ok(CertifiedKey::new(chain, key))
    }
}

impl PemError {
    /// Attaches the file's path to the error.
    fn in_file(self, path: &Path) -> CertificateError {
        CertificateError {
            path: path.to_owned(),
            fault: self,
        }
    }
}

/// Builds a TLS client configuration that trusts `authorities` and presents the client certificate
/// in `identity`, if any.
///
/// # Errors
///
/// Fails if the certificate or key cannot be loaded.
pub fn client_config(
    authorities: RootCertStore,
    identity: Option<CertificateKeyPaths<'_>>,
) -> Result<ClientConfig, CertificateError> {
    let Some(identity) = identity else {
        return Ok(client_config_with(authorities, None));
    };
    let read = |path| read(path).map_err(|cause| cause.in_file(path));
    let key = identity.parse_client(&read(identity.certificate)?, &read(identity.key)?)?;
    Ok(client_config_with(authorities, Some(key)))
}

/// Builds a TLS client configuration that trusts `authorities` and presents the already loaded
/// client certificate `key`, if any.
pub fn client_config_with(authorities: RootCertStore, key: Option<CertifiedKey>) -> ClientConfig {
    let builder = builder().with_root_certificates(authorities);
    match key {
        Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
        None => builder.with_no_client_auth(),
    }
}

/// Loads the CA certificates from a configured file.
///
/// # Errors
///
/// Fails if the file cannot be read, contains no certificate or contains an invalid one.
pub fn authorities(path: &Path) -> Result<RootCertStore, CertificateError> {
    parse_authorities(path, &read(path).map_err(|cause| cause.in_file(path))?)
}

/// Parses CA certificates from the contents of a file. `path` is used only in errors.
///
/// # Errors
///
/// Fails if the text contains no certificate or an invalid one.
pub fn parse_authorities(path: &Path, text: &[u8]) -> Result<RootCertStore, CertificateError> {
    let mut authorities = RootCertStore::empty();
    for certificate in chain(text).map_err(|cause| cause.in_file(path))? {
        authorities
            .add(certificate)
            .map_err(|error| PemError::Refused(error).in_file(path))?;
    }
    Ok(authorities)
}

/// Loads the system's CA certificates from `SSL_CERT_FILE` or the usual path. Returns `None` if the
/// system has no CA bundle.
///
/// # Errors
///
/// Fails if the bundle cannot be read or contains no certificate.
pub fn system_authorities() -> Result<Option<RootCertStore>, CertificateError> {
    // The library would pass over a named file that is missing, and trust the system instead.
    let named = std::env::var_os(AUTHORITIES_VARIABLE).map(PathBuf::from);
    let Some(path) = named.or_else(|| openssl_probe::probe().cert_file) else {
        return Ok(None);
    };
    let mut authorities = RootCertStore::empty();
    // Invalid certificates in the system bundle are skipped.
    authorities
        .add_parsable_certificates(certificates(&path).map_err(|cause| cause.in_file(&path))?);
    Ok(Some(authorities))
}

/// Returns the algorithms for TLS and QUIC, which are those of ring.
#[expect(
    deprecated,
    reason = "we offer no post-quantum key exchange; see internals/decisions.md"
)]
pub fn crypto_provider() -> CryptoProvider {
    CryptoProvider {
        // A client sends a key share only for the first group. rustls begins with P-384, which is slow,
        // and costs a round trip to a server that lacks it.
        kx_groups: vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1],
        ..ring::default_provider()
    }
}

/// Starts a client configuration with ring and the default protocol versions.
fn builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    // Pass the provider explicitly: a process-wide default may not exist, and a library should not
    // set one.
    ClientConfig::builder_with_provider(Arc::new(crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring has cipher suites for the versions that are safe")
}

/// Reads the certificates of a file. Fails if there are none.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, PemError> {
    chain(&read(path)?)
}

/// Parses the certificates of a PEM text. Fails if there are none.
fn chain(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    if is_pkcs12(text) {
        return Err(PemError::Pkcs12);
    }
    if CertificateInner::<Raw>::from_der(text).is_ok() {
        return Err(PemError::DerCertificate);
    }
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&to_utf8(text)?).collect();
    let certificates = certificates.map_err(|_| PemError::Malformed)?;
    if certificates.is_empty() {
        return Err(PemError::NoCertificate);
    }
    Ok(certificates)
}

/// Parses the first private key of a PEM text.
fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, PemError> {
    if is_pkcs12(text) {
        return Err(PemError::Pkcs12);
    }
    PrivateKeyDer::from_pem_slice(&to_utf8(text)?).map_err(|error| match error {
        // A key of PKCS #1 with a passphrase has headers where base64 is expected.
        pem::Error::NoItemsFound | pem::Error::Base64Decode(_) => PemError::NoKey,
        _ => PemError::Malformed,
    })
}

/// Returns whether a file starts as a PFX does: with a sequence whose first item is the version 3
/// (RFC 7292 §4).
fn is_pkcs12(file: &[u8]) -> bool {
    // The low bits count the octets of the length, which BER allows to be indefinite.
    let [0x30, length @ 0x80..=0x84, rest @ ..] = file else {
        return false;
    };
    rest.get(usize::from(length & 0x7f)..)
        .is_some_and(|content| content.starts_with(&[0x02, 0x01, 0x03]))
}

/// Returns the encoded `subjectPublicKeyInfo` of a certificate of any version (RFC 5280 §4.1).
fn public_key(certificate: &[u8]) -> Option<Vec<u8>> {
    let certificate = CertificateInner::<Raw>::from_der(certificate).ok()?;
    let key = certificate.tbs_certificate().subject_public_key_info();
    key.to_der().ok()
}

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

    use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority};
    use tokio_rustls::rustls::NamedGroup;

    use super::*;

    #[test]
    fn a_client_prefers_x25519_and_still_offers_the_nist_curves() {
        let groups: Vec<_> = builder()
            .crypto_provider()
            .kx_groups
            .iter()
            .map(|group| group.name())
            .collect();
        assert_eq!(
            groups,
            [
                NamedGroup::X25519,
                NamedGroup::secp256r1,
                NamedGroup::secp384r1
            ]
        );
    }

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
    fn a_binary_file_is_reported_with_the_command_that_converts_it() {
        let identity = PemIdentity::self_signed(&["a.example"]).unwrap();
        let pem = identity.certificate.as_bytes();
        let der = CertificateDer::from_pem_slice(pem).unwrap();
        let pfx = b"\x30\x82\x04\x16\x02\x01\x03\x30\x82".as_slice();
        let indefinite_pfx = b"\x30\x80\x02\x01\x03\x30\x80".as_slice();
        let paths = CertificateKeyPaths {
            certificate: Path::new("cert"),
            key: Path::new("key"),
        };
        for (certificate, key, start, command) in [
            (pfx, pfx, "cert: ", "openssl pkcs12"),
            (pem, indefinite_pfx, "key: ", "openssl pkcs12"),
            (&*der, pfx, "cert: ", "openssl x509"),
        ] {
            let refusal = paths.parse(certificate, key).unwrap_err().to_string();
            assert!(
                refusal.starts_with(start) && refusal.contains(command),
                "{refusal}"
            );
        }
    }

    #[test]
    #[ignore = "needs openssl"]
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
        let old = PemIdentity::version_1("a").unwrap();
        let garbage = bad_key.replace("PRIVATE KEY", "CERTIFICATE");
        let one_line = ours.key.replace('\n', "");
        let directory = tempfile::tempdir().unwrap();
        let certificate = directory.path().join("cert");
        let key = directory.path().join("key");
        for (certificate_text, key_text, expected) in [
            (&*ours.certificate, &*ours.key, None),
            (&from_windows, &ours.key, None),
            (&old.certificate, &old.key, None),
            (&old.certificate, &other.key, Some("does not match the key")),
            (&garbage, &ours.key, Some("not a valid X.509 certificate")),
            (
                &ours.certificate,
                &one_line,
                Some("key: the file is not valid PEM"),
            ),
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
            let identity = CertificateKeyPaths {
                certificate: &certificate,
                key: &key,
            };
            let refusal = client_config(RootCertStore::empty(), Some(identity))
                .err()
                .map(|error| error.to_string());
            match expected {
                None => assert_eq!(refusal, None),
                Some(reason) => {
                    let refusal = refusal.unwrap();
                    assert!(refusal.contains(reason), "{reason}: {refusal}");
                }
            }
        }
    }

    #[test]
    #[ignore = "needs openssl"]
    fn a_server_certificate_has_to_be_of_version_3() {
        let old = PemIdentity::version_1("a").unwrap();
        let path = Path::new("file");
        let paths = CertificateKeyPaths {
            certificate: path,
            key: path,
        };
        let refusal = paths.parse(old.certificate.as_bytes(), old.key.as_bytes());
        assert!(refusal.unwrap_err().to_string().contains("version 3"));
    }
}
