//! Where the configuration asks for what only the running system can refuse.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;

use portolan_config::{Located, SourcePosition};
use portolan_server::ListenAddr;
use portolan_telemetry::admin;

/// A directive, or the key of a server block, and where it stands.
#[derive(Clone, Debug)]
pub(crate) struct ConfigLocation {
    /// The directive; none for a key.
    directive: Option<&'static str>,
    /// Where it stands.
    position: SourcePosition,
}

/// Who asks for each address that is listened on.
#[derive(Debug, Default)]
pub(crate) struct ListenerLocations {
    /// Of the DNS listeners: a `bind`, or a key.
    listeners: BTreeMap<ListenAddr, ConfigLocation>,
    /// Of the admin endpoints, by address as typed.
    endpoints: BTreeMap<String, ConfigLocation>,
}

// === impl Place ===

impl ConfigLocation {
    /// A directive.
    pub(crate) fn directive<T>(directive: &'static str, written: &Located<T>) -> Self {
        Self::at(directive, &written.position)
    }

    /// A directive that stands there.
    pub(crate) fn at(directive: &'static str, position: &SourcePosition) -> Self {
        Self {
            directive: Some(directive),
            position: position.clone(),
        }
    }

    /// The key of a server block.
    pub(crate) fn block_key<T>(key: &Located<T>) -> Self {
        Self {
            directive: None,
            position: key.position.clone(),
        }
    }
}

impl fmt::Display for ConfigLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(directive) = self.directive {
            write!(f, "plugin/{directive}: ")?;
        }
        self.position.fmt(f)
    }
}

// === impl Askers ===

impl ListenerLocations {
    /// Notes who asks for a DNS listener; the first is the one that is told.
    pub(crate) fn add_listener(&mut self, addr: ListenAddr, location: ConfigLocation) {
        self.listeners.entry(addr).or_insert(location);
    }

    /// Notes who asks for an admin endpoint; the first is the one that is told.
    pub(crate) fn add_endpoint(&mut self, addr: &str, location: ConfigLocation) {
        self.endpoints.entry(addr.to_owned()).or_insert(location);
    }

    /// A DNS listener that cannot be opened: who asks for it, and the remedy.
    pub(crate) fn dns_error(&self, error: &portolan_server::BindError) -> anyhow::Error {
        let port = error.addr.port;
        let remedy = remedy(
            error.source.kind(),
            &port.to_string(),
            "by changing the server block in the Corefile (for example .:5354), or with -dns.port \
             5354 if the block has no port",
        );
        located_error(
            self.listeners.get(&error.addr),
            format_args!("Listen: {error}"),
            &remedy,
        )
    }

    /// An admin endpoint that cannot be opened: who asks for it, and the
    /// remedy.
    pub(crate) fn admin_error(&self, error: admin::AdminBindError) -> anyhow::Error {
        let addr = error.addr().unwrap_or_default();
        let location = self.endpoints.get(addr).cloned();
        let remedy = match &error {
            admin::AdminBindError::Listen { addr, source } => {
                let port = addr.rsplit(':').next().unwrap_or_default();
                remedy(
                    source.kind(),
                    port,
                    "by changing the argument of the directive",
                )
            }
            _ => String::new(),
        };
        let error = anyhow::Error::from(error);
        located_error(location.as_ref(), format_args!("{error:#}"), &remedy)
    }
}

/// An error with its place before it and its remedy after it.
fn located_error(
    location: Option<&ConfigLocation>,
    error: fmt::Arguments<'_>,
    remedy: &str,
) -> anyhow::Error {
    match location {
        Some(location) => anyhow::anyhow!("{location}: {error}{remedy}"),
        None => anyhow::anyhow!("{error}{remedy}"),
    }
}

/// What to do about a port that cannot be had, in lines of its own. `another`
/// is how to take another port.
fn remedy(kind: ErrorKind, port: &str, another: &str) -> String {
    match kind {
        ErrorKind::PermissionDenied => format!(
            "\nPorts below 1024 are privileged. Do one of the following:\n  - start as root;\n  - \
             grant CAP_NET_BIND_SERVICE (in a container: cap_add NET_BIND_SERVICE; in a systemd \
             unit: AmbientCapabilities=CAP_NET_BIND_SERVICE);\n  - use another port {another}"
        ),
        ErrorKind::AddrInUse => format!(
            "\nAnother program is using the port (ss -lntup 'sport = :{port}' shows which). Stop \
             it, or use another port {another}"
        ),
        ErrorKind::AddrNotAvailable => {
            "\nThis host does not have that address. List its addresses with: ip -brief address"
                .to_owned()
        }
        _ => String::new(),
    }
}
