//! The `dnstap` directive at work.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::Context as _;
use portolan_config::{Dnstap, DnstapEndpoint, ListenAddress, Located};
use portolan_dnstap::{Destination, Exchange, Format, Output, Outputs, Protocol};
use portolan_server::{Event, QueryLog, Transport};
use portolan_transport::{Address, HostPort, client_config, system_authorities};

use crate::place::Place;
use crate::translate;
use crate::version::VERSION;

/// One `dnstap` directive.
pub(crate) struct Tap {
    /// What its messages say.
    format: Format,
    /// Where they go.
    output: Arc<Output>,
    /// Most octets that wait there.
    capacity: usize,
}

// === impl Tap ===

impl Tap {
    /// Opens the output of a directive, or shares the one that is open.
    pub(crate) fn open(directive: &Located<Dnstap>, outputs: &mut Outputs) -> anyhow::Result<Self> {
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
            format: Format {
                identity: identity.unwrap_or_else(translate::host_name),
                version: version.unwrap_or_else(|| format!("Portolan-{VERSION}")),
                extra,
                full,
            },
            output: output
                .with_context(|| format!("{}: {endpoint}", Place::of("dnstap", directive)))?,
            capacity: buffer,
        })
    }
}

impl QueryLog for Tap {
    #[expect(clippy::disallowed_methods, reason = "messages tell the time of day")]
    fn log(&self, event: &Event<'_>) {
        let answered = SystemTime::now();
        let frames = self.format.encode(&Exchange {
            client: event.client,
            local: event.local,
            protocol: match event.transport {
                Transport::Udp => Protocol::Udp,
                Transport::Tcp => Protocol::Tcp,
                Transport::Tls => Protocol::Tls,
                Transport::Https => Protocol::Https,
                Transport::Quic => Protocol::Quic,
            },
            query: event.message,
            asked: answered - event.duration,
            response: event.response,
            answered,
        });
        self.output.send(&frames, self.capacity);
    }
}

/// Whether the endpoint of a directive can be had. No file is made.
pub(crate) fn check(directive: &Dnstap) -> anyhow::Result<()> {
    if let Destination::File(path) = destination(&directive.endpoint)? {
        let is_there = std::path::absolute(&path)?
            .parent()
            .is_some_and(Path::is_dir);
        anyhow::ensure!(is_there, "{}: its directory is missing", path.display());
    }
    Ok(())
}

/// Where the messages for an endpoint go.
fn destination(endpoint: &DnstapEndpoint) -> anyhow::Result<Destination> {
    let server = |ListenAddress { host, port }| HostPort { host, port };
    Ok(match endpoint.clone() {
        DnstapEndpoint::File(path) => Destination::File(path),
        DnstapEndpoint::Unix(path) => Destination::Socket(Address::Unix(path)),
        DnstapEndpoint::Tcp(address) => Destination::Socket(Address::Tcp(server(address))),
        DnstapEndpoint::Tls(address) => {
            let authorities = system_authorities()?
                .context("no trusted CA certificates were found: set SSL_CERT_FILE")?;
            let tls = Arc::new(client_config(authorities, None)?);
            Destination::Socket(Address::Tls(server(address), tls))
        }
    })
}
