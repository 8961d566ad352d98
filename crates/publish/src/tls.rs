//! Whom a publisher trusts.

use std::path::Path;

use portolan_transport::authorities;
use portolan_transport::client_config;
use portolan_transport::system_authorities;
use tokio_rustls::rustls::ClientConfig;

use crate::failure::Failure;

/// TLS that trusts the authorities of a file, or those of the system.
pub(crate) fn trusting(file: Option<&Path>) -> Result<ClientConfig, Failure> {
    let trusted = file.map_or_else(system_authorities, |file| authorities(file).map(Some));
    let trusted = trusted.map_err(|error| Failure::Tls(error.to_string()))?;
    let none = || Failure::Tls("this system has no certificate authorities".to_owned());
    client_config(trusted.ok_or_else(none)?, None).map_err(|error| Failure::Tls(error.to_string()))
}
