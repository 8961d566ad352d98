//! Connects the `dnstap` directive to the server's query log hook.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::Context as _;
use portolan_client::HostPort;
use portolan_client::ServerEndpoint;
use portolan_client::client_config;
use portolan_client::system_authorities;
use portolan_config::Dnstap;
use portolan_config::DnstapEndpoint;
use portolan_config::ListenAddress;
use portolan_config::Located;
use portolan_dnstap::ClientExchange;
use portolan_dnstap::DnstapDestination;
use portolan_dnstap::DnstapEncoder;
use portolan_dnstap::DnstapOutput;
use portolan_dnstap::DnstapOutputs;
use portolan_dnstap::SocketProtocol;
use portolan_server::QueryEvent;
use portolan_server::QueryLog;
use portolan_server::Transport;

use crate::version::VERSION;
use portolan_corefile::location::ConfigLocation;

/// The query logger of one `dnstap` directive.
pub(crate) struct DnstapLogger {
    format: DnstapEncoder,
    output: Arc<DnstapOutput>,
    /// The maximum number of octets queued in the output.
    capacity: usize,
}

impl DnstapLogger {
    /// Opens the directive's output, or shares it if it is already open.
    pub(crate) fn open(
        directive: &Located<Dnstap>,
        outputs: &mut DnstapOutputs,
    ) -> anyhow::Result<Self> {
        let Dnstap {
            endpoint,
            full,
            buffer,
            identity,
            version,
            extra,
        } = directive.value.clone();
        let output =
            destination(&endpoint).and_then(|to| Ok(outputs.open(&endpoint.to_string(), to)?));
        Ok(Self {
            format: DnstapEncoder {
                identity: identity.unwrap_or_else(portolan_server::host_name),
                version: version.unwrap_or_else(|| format!("Portolan-{VERSION}")),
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
    #[expect(clippy::disallowed_methods, reason = "messages tell the time of day")]
    fn log(&self, event: &QueryEvent<'_>) {
        let response_time = SystemTime::now();
        let frames = self.format.encode(&ClientExchange {
            client: event.client,
            local: event.local,
            protocol: match event.transport {
                Transport::Udp => SocketProtocol::Udp,
                Transport::Tcp => SocketProtocol::Tcp,
                Transport::Tls => SocketProtocol::Tls,
                Transport::Https => SocketProtocol::Https,
                Transport::Quic => SocketProtocol::Quic,
            },
            query: event.message,
            query_time: response_time - event.duration,
            response: event.response,
            response_time,
        });
        self.output.send(&frames, self.capacity);
    }
}

/// Checks that the directive's endpoint is usable, without creating a file.
pub(crate) fn check(directive: &Dnstap) -> anyhow::Result<()> {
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
