//! Connects the `dnstap` directive to the server's query log hook.

use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use portolan_client::{HostPort, ServerEndpoint, client_config, system_authorities};
use portolan_corefile::address::ListenAddress;
use portolan_corefile::location::ConfigLocation;
use portolan_corefile::position::Located;
use portolan_runtime::clock::wall_time;
use portolan_server::{QueryEvent, QueryLog};

use crate::directive::{DnstapEndpoint, DnstapSettings};
use crate::message::{ClientExchange, DnstapEncoder};
use crate::output::{DnstapDestination, DnstapOutput, DnstapOutputs};

const VERSION: &str = concat!("Portolan-", env!("CARGO_PKG_VERSION"));

/// The query logger of one `dnstap` directive.
#[derive(Debug)]
pub(crate) struct DnstapLogger {
    format: DnstapEncoder,
    output: Arc<DnstapOutput>,
    /// The maximum number of octets queued in the output.
    capacity: usize,
}

impl DnstapLogger {
    /// Opens the directive's output, or shares it if it is already open.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be opened, or if there are no CA certificates for TLS.
    pub(crate) fn open(
        directive: &Located<DnstapSettings>,
        outputs: &DnstapOutputs,
    ) -> anyhow::Result<Self> {
        let DnstapSettings {
            endpoint,
            full,
            buffer,
            identity,
            version,
            extra,
        } = directive.value.clone();
        let output =
            destination(&endpoint).and_then(|to| Ok(outputs.open(endpoint.to_string(), to)?));
        Ok(Self {
            format: DnstapEncoder {
                identity: identity.unwrap_or_else(portolan_server::host_name),
                version: version.unwrap_or_else(|| VERSION.to_owned()),
                extra,
                full,
            },
            output: output.with_context(|| {
                format!(
                    "{}: {endpoint}",
                    ConfigLocation::directive("dnstap", directive)
                )
            })?,
            capacity: buffer,
        })
    }
}

impl QueryLog for DnstapLogger {
    fn log(&self, event: &QueryEvent<'_>) {
        let response_time = wall_time();
        let frames = self.format.encode(&ClientExchange {
            client: event.client,
            local: event.local,
            transport: event.transport,
            query: event.message,
            query_time: response_time - event.duration,
            response: event.response,
            response_time,
        });
        self.output.send(&frames, self.capacity);
    }
}

/// Checks that the directive's endpoint is usable, without creating a file.
///
/// # Errors
///
/// Fails if the directory of the file is missing, or if there are no CA certificates for TLS.
pub(crate) fn check(directive: &DnstapSettings) -> anyhow::Result<()> {
    if let DnstapDestination::File(path) = destination(&directive.endpoint)? {
        let has_directory = std::path::absolute(&path)?
            .parent()
            .is_some_and(Path::is_dir);
        anyhow::ensure!(
            has_directory,
            "{}: its directory is missing",
            path.display()
        );
    }
    Ok(())
}

/// Converts a configured endpoint to an output destination, loading the system's CA certificates
/// for TLS.
fn destination(endpoint: &DnstapEndpoint) -> anyhow::Result<DnstapDestination> {
    let server = |ListenAddress { host, port }| HostPort { host, port };
    Ok(match endpoint.clone() {
        DnstapEndpoint::File(path) => DnstapDestination::File(path),
        DnstapEndpoint::Unix(path) => DnstapDestination::Socket(ServerEndpoint::Unix(path)),
        DnstapEndpoint::Tcp(address) => {
            DnstapDestination::Socket(ServerEndpoint::Tcp(server(address)))
        }
        DnstapEndpoint::Tls(address) => {
            let authorities = system_authorities()?
                .context("no trusted CA certificates were found: set SSL_CERT_FILE")?;
            let tls = Arc::new(client_config(authorities, None)?);
            DnstapDestination::Socket(ServerEndpoint::Tls(server(address), tls))
        }
    })
}
