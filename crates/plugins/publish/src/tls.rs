//! The TLS client configuration of publishers.

use std::path::Path;

use portolan_client::{authorities, client_config, system_authorities};
use tokio_rustls::rustls::ClientConfig;

use crate::error::PublishError;

/// Builds a TLS client configuration that trusts the CAs in `file`, or those of the system.
pub(crate) fn tls_config(file: Option<&Path>) -> Result<ClientConfig, PublishError> {
    let trusted = file
        .map_or_else(system_authorities, |file| authorities(file).map(Some))
        .map_err(|error| PublishError::Tls(error.to_string()))?
        .ok_or_else(|| {
            PublishError::Tls("this system has no certificate authorities".to_owned())
        })?;
    client_config(trusted, None).map_err(|error| PublishError::Tls(error.to_string()))
}
