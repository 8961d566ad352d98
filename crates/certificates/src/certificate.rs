//! One certificate with its key.

use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::OnceLock;
use std::time::Duration;
use std::time::SystemTime;

use portolan_transport::IdentityPaths;
use tokio_rustls::rustls::sign::CertifiedKey;
use x509_cert::certificate::CertificateInner;
use x509_cert::certificate::Raw;
use x509_cert::der::Decode as _;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::CertificateLoadError;

/// A certificate with its key.
#[derive(Debug)]
pub struct ServerCertificate {
    /// As rustls takes it.
    pub(crate) key: Arc<CertifiedKey>,
    /// The names that it is for, in lower case.
    pub(crate) names: Vec<String>,
    /// The addresses that it is for.
    pub(crate) addresses: Vec<IpAddr>,
    /// When it is valid.
    pub(crate) validity: Range<SystemTime>,
    /// Whether its issuer is its subject.
    pub(crate) is_self_issued: bool,
    /// Whether the authorities of the system reject it, once that has been checked.
    pub(crate) is_untrusted: OnceLock<bool>,
}

/// A certificate as it was read, or why it was not, with what its origin calls it.
pub(crate) struct CertificateEntry {
    /// The same for a certificate and its renewals.
    pub(crate) id: String,
    /// The certificate.
    pub(crate) certificate: Result<ServerCertificate, CertificateLoadError>,
}

// === impl Certificate ===

impl ServerCertificate {
    /// Reads a chain and a key in PEM form. Errors name `files`.
    pub(crate) fn parse(
        files: IdentityPaths<'_>,
        chain: &[u8],
        key: &[u8],
    ) -> Result<Self, CertificateLoadError> {
        let key = files.parse(chain, key)?;
        let malformed =
            |error| CertificateLoadError::Malformed(files.certificate.to_owned(), error);
        let leaf = key.cert.first().map_or(&[][..], |leaf| leaf);
        let leaf = CertificateInner::<Raw>::from_der(leaf).map_err(malformed)?;
        let fields = leaf.tbs_certificate();
        let subjects = fields
            .get_extension::<SubjectAltName>()
            .map_err(malformed)?;
        let (mut names, mut addresses) = (Vec::new(), Vec::new());
        for subject in subjects.into_iter().flat_map(|(_, subjects)| subjects.0) {
            match subject {
                GeneralName::DnsName(name) => names.push(name.as_str().to_ascii_lowercase()),
                GeneralName::IpAddress(octets) => addresses.extend(address(octets.as_bytes())),
                _ => {}
            }
        }
        let validity = fields.validity();
        Ok(Self {
            key: Arc::new(key),
            names,
            addresses,
            validity: validity.not_before.to_system_time()..validity.not_after.to_system_time(),
            is_self_issued: fields.issuer() == fields.subject(),
            is_untrusted: OnceLock::new(),
        })
    }

    /// What logs and metrics call it: its first name, or else address.
    pub fn label(&self) -> String {
        let address = || self.addresses.first().map(IpAddr::to_string);
        let label = self.names.first().cloned().or_else(address);
        label.unwrap_or_else(|| "unnamed".to_owned())
    }

    /// The first of its names that is no wildcard.
    pub fn host_name(&self) -> Option<&str> {
        let mut names = self.names.iter().map(String::as_str);
        names.find(|name| !name.starts_with('*'))
    }

    /// Whether it is for a name.
    pub fn has_name(&self, name: &str) -> bool {
        let name = name.trim_end_matches('.');
        let parent = name.split_once('.').map(|(_, parent)| parent);
        self.names.iter().any(|own| match own.strip_prefix("*.") {
            // RFC 9525 §6.3: a wildcard stands for one label.
            Some(own) => parent.is_some_and(|parent| own.eq_ignore_ascii_case(parent)),
            None => own.eq_ignore_ascii_case(name),
        })
    }

    /// Whether it is for an address.
    pub fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.contains(&address)
    }

    /// For how long it was issued.
    pub(crate) fn lifetime(&self) -> Duration {
        self.time_left(self.validity.start)
    }

    /// How long it stays valid.
    pub(crate) fn time_left(&self, now: SystemTime) -> Duration {
        self.validity.end.duration_since(now).unwrap_or_default()
    }
}

/// The address of an `iPAddress` (RFC 5280 §4.2.1.6).
fn address(octets: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(octets).map(IpAddr::from))
        .ok()
}
