//! Builds the TLS settings of listeners from the `tls` directive.

use std::sync::Arc;

use anyhow::Context as _;
use portolan_certificates::{CertificateWatcher, ClientAuth, ServerTls};
use portolan_client::{authorities, system_authorities};
use portolan_config::ValidatedConfig;
use portolan_server::tls;
use portolan_server::tls::TlsDirective;

/// Builds a listener's TLS settings from a `tls` directive, with certificates that reload on
/// change. Returns `None` if TLS is off.
///
/// If a certificate cannot be loaded yet, a new listener waits for it. For a listener that is
/// already running (`is_running`) this is an error, so that a reload with a wrong path does not
/// take its certificate away.
pub(crate) fn serve(
    directive: &TlsDirective,
    watcher: &Arc<CertificateWatcher>,
    is_running: bool,
) -> anyhow::Result<Option<Arc<ServerTls>>> {
    if directive.is_off() {
        return Ok(None);
    }
    let stores = directive
        .certificates
        .iter()
        .map(|files| watcher.watch(files.clone(), is_running))
        .collect::<Result<_, _>>()?;
    let mut tls = ServerTls::new(stores, client_auth(directive)?)?;
    if let Some(path) = &directive.keylog {
        let file = watcher.key_file(path);
        tls.log_keys(file.with_context(|| format!("keylog {}", path.display()))?);
    }
    Ok(Some(Arc::new(tls)))
}

/// Builds the console's TLS settings, or returns `None` unless the `console` directive has `tls`.
pub(crate) fn for_console(
    config: &ValidatedConfig,
    watcher: &Arc<CertificateWatcher>,
) -> anyhow::Result<Option<Arc<ServerTls>>> {
    match config.console_certificates() {
        Some(directive) => serve(directive, watcher, false),
        None => Ok(None),
    }
}

/// Builds the client certificate policy, or returns `None` if client certificates are not
/// requested.
pub(crate) fn client_auth(directive: &TlsDirective) -> anyhow::Result<Option<ClientAuth>> {
    if directive.client_auth == tls::ClientAuth::No {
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
        is_optional: directive.client_auth == tls::ClientAuth::IfGiven,
    }))
}
