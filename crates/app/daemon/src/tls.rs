//! Builds the TLS settings of listeners from the `tls` directive.

use std::sync::Arc;

use anyhow::Context as _;
use portolan_certificates::CertificateSource;
use portolan_certificates::CertificateWatcher;
use portolan_certificates::ClientAuth;
use portolan_certificates::ServerTls;
use portolan_client::authorities;
use portolan_client::system_authorities;
use portolan_config::DdrPolicy;
use portolan_config::Tls;
use portolan_config::TlsCertificateSource;
use portolan_config::{self as config};
use portolan_server::DesignatedResolver;
use portolan_server::ListenAddr;

/// Builds the TLS settings of a directive, with certificates that reload on change. Returns `None`
/// if TLS is off.
///
/// A new listener waits for a certificate that cannot be loaded yet. For one that `is_running` that
/// is an error, so that a reload with a wrong path does not take its certificate away.
pub(crate) fn serve(
    directive: &Tls,
    watcher: &Arc<CertificateWatcher>,
    is_running: bool,
) -> anyhow::Result<Option<Arc<ServerTls>>> {
    if directive.is_off() {
        return Ok(None);
    }
    let stores = directive
        .certificates
        .iter()
        .map(|it| watcher.watch(origin(it), is_running));
    let mut tls = ServerTls::new(stores.collect::<Result<_, _>>()?, client_auth(directive)?)?;
    if let Some(path) = &directive.keylog {
        let file = watcher.key_file(path);
        tls.log_keys(file.with_context(|| format!("keylog {}", path.display()))?);
    }
    Ok(Some(Arc::new(tls)))
}

/// Returns the description of an encrypted listener that is advertised to plain DNS clients, or
/// `None` if it is not advertised.
pub(crate) fn designated(
    directive: &Tls,
    addr: ListenAddr,
    tls: &Arc<ServerTls>,
) -> Option<DesignatedResolver> {
    let config::DdrSettings {
        policy,
        name,
        addresses,
    } = directive.designated.clone();
    let is_advertised = match policy {
        DdrPolicy::Off => false,
        // A client that has to discover the listener has no client certificate for it.
        DdrPolicy::Verifiable => directive.client_auth != config::ClientAuth::Required,
        DdrPolicy::Always => true,
    };
    is_advertised.then(|| DesignatedResolver {
        addr,
        tls: Arc::clone(tls),
        name,
        addresses,
        always: policy == DdrPolicy::Always,
    })
}

/// Translates the configured source of a certificate.
pub(crate) fn origin(certificate: &TlsCertificateSource) -> CertificateSource {
    match certificate.clone() {
        TlsCertificateSource::Files { chain, key } => CertificateSource::Files { chain, key },
        TlsCertificateSource::Traefik(file) => CertificateSource::Traefik(file),
        TlsCertificateSource::Caddy(directory) => CertificateSource::Caddy(directory),
        TlsCertificateSource::SelfSigned => CertificateSource::SelfSigned,
    }
}

/// Builds the client certificate policy, or returns `None` if client certificates are not
/// requested.
pub(crate) fn client_auth(directive: &Tls) -> anyhow::Result<Option<ClientAuth>> {
    if directive.client_auth == config::ClientAuth::No {
        return Ok(None);
    }
    let authorities = match &directive.authorities {
        Some(file) => authorities(file)?,
        None => system_authorities()?.context(
            "no trusted CA certificates were found to verify clients: specify a CA file",
        )?,
    };
    Ok(Some(ClientAuth {
        authorities,
        is_optional: directive.client_auth == config::ClientAuth::IfGiven,
    }))
}
