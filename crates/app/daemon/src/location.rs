//! Configuration locations for errors that show only at run time, such as a port that cannot be
//! opened.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::net::SocketAddr;

use portolan_admin::AdminBindError;
use portolan_corefile::key::ServerBlockScheme;
use portolan_corefile::location::ConfigLocation;
use portolan_problems::CorefileAdvice;
use portolan_proto::Name;
use portolan_server::ListenAddr;

/// The configuration location that requested each listen address, used to explain bind errors.
#[derive(Debug, Default)]
pub(crate) struct ListenerConfigLocations {
    /// The `bind` directive or server block key of each DNS listener.
    listeners: BTreeMap<ListenAddr, ConfigLocation>,
    /// The directive of each admin endpoint, by its address as written.
    endpoints: BTreeMap<String, ConfigLocation>,
}

impl ListenerConfigLocations {
    /// Records the location that requests a DNS listener. Only the first is kept.
    pub(crate) fn add_listener(&mut self, addr: ListenAddr, location: ConfigLocation) {
        self.listeners.entry(addr).or_insert(location);
    }

    /// Records the location that requests an admin endpoint. Only the first is kept.
    pub(crate) fn add_endpoint(&mut self, addr: &str, location: ConfigLocation) {
        self.endpoints.entry(addr.to_owned()).or_insert(location);
    }

    /// Builds the error for a DNS listener that cannot be opened, with its location and a remedy.
    pub(crate) fn dns_error(&self, error: &portolan_server::BindError) -> anyhow::Error {
        let port = error.addr.port;
        let example = if port == 5354 { 5356 } else { 5354 };
        let remedy = remedy(
            error.source.kind(),
            &port.to_string(),
            &format!(
                "by changing the server block in the Corefile (for example .:{example}), or with \
                 -dns.port {example} if there is no Corefile or the block has no port"
            ),
        );
        located_error(
            self.listeners.get(&error.addr),
            format_args!("Listen: {error}"),
            &remedy,
        )
    }

    /// Builds the error for a DNS listener whose port systemd-resolved has at the address `stub`.
    pub(crate) fn resolved_error(
        &self,
        error: &portolan_server::BindError,
        stub: impl fmt::Display,
    ) -> anyhow::Error {
        let remedy = format!(
            "\nThe port is used by systemd-resolved, which listens only on {stub}. To run both, listen \
             only where clients query this host (see `ip -brief address`). With deploy/home, set the \
             variable BIND, as in BIND=eth0 127.0.0.1. With another Corefile, add `bind ADDRESS` to the \
             server block{CorefileAdvice}"
        );
        located_error(
            self.listeners.get(&error.addr),
            format_args!("Listen: {error}"),
            &remedy,
        )
    }

    /// Builds the error for a listener with `bind`, whose port is held by the inherited socket for all
    /// addresses at `bound`.
    pub(crate) fn inherited_socket_error(
        &self,
        error: &portolan_server::BindError,
        bound: SocketAddr,
    ) -> anyhow::Error {
        let remedy = format!(
            "\nThe inherited socket {bound} has the port on all addresses. Remove `bind`, or list the \
             same addresses in the socket unit, as in ListenDatagram={0} and ListenStream={0}",
            error.addr
        );
        located_error(
            self.listeners.get(&error.addr),
            format_args!("Listen: {error}"),
            &remedy,
        )
    }

    /// Builds the error for an admin endpoint that cannot be opened, with its location and a
    /// remedy.
    pub(crate) fn admin_error(&self, error: AdminBindError) -> anyhow::Error {
        let addr = error.addr().unwrap_or_default();
        let location = self.endpoints.get(addr).cloned();
        let remedy = match &error {
            AdminBindError::Listen { addr, source } => {
                let port = addr.rsplit(':').next().unwrap_or_default();
                remedy(source.kind(), port, &another_admin_port(addr))
            }
            _ => String::new(),
        };
        let error = anyhow::Error::from(error);
        located_error(location.as_ref(), format_args!("{error:#}"), &remedy)
    }

    /// Describes an admin address that is left to a container.
    pub(crate) fn reserved_error(&self, addr: &str, container: &str) -> anyhow::Error {
        let remedy = format!(
            "\nUse another port {}. If the container no longer has the port, run portolan reload",
            another_admin_port(addr)
        );
        let error = format_args!(
            "cannot listen on {addr}: address in use by the container {container:?}, now or lately"
        );
        located_error(self.endpoints.get(addr), error, &remedy)
    }
}

/// Returns a phrase that says how to move the admin endpoint at `addr`.
fn another_admin_port(addr: &str) -> String {
    match addr {
        ":8080" => "with CONSOLE_PORT, or in the Corefile".to_owned(),
        _ => format!("by changing the argument of the directive{CorefileAdvice}"),
    }
}

/// Formats an error with its location before it and its remedy after it.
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

/// Returns advice, on separate lines, for a port that cannot be opened.
fn remedy(kind: ErrorKind, port: &str, how_to_change_port: &str) -> String {
    match kind {
        ErrorKind::PermissionDenied => format!(
            "\nPorts below 1024 are privileged. Do one of the following:\n  - start as root;\n  - \
             grant CAP_NET_BIND_SERVICE (in a container: cap_add NET_BIND_SERVICE; in a systemd \
             unit: AmbientCapabilities=CAP_NET_BIND_SERVICE);\n  - use another port \
             {how_to_change_port}"
        ),
        ErrorKind::AddrInUse => format!(
            "\nAnother program is using the port (ss -lntup 'sport = :{port}' shows which). Stop \
             it, or use another port {how_to_change_port}"
        ),
        ErrorKind::AddrNotAvailable => {
            "\nThis host does not have that address. List its addresses with: ip -brief address"
                .to_owned()
        }
        _ => String::new(),
    }
}

/// Formats a zone and port as the key of a server block.
pub fn block_key(scheme: ServerBlockScheme, zone: &Name, port: u16) -> String {
    match scheme {
        ServerBlockScheme::Dns => format!("{zone}:{port}"),
        _ => format!("{}://{zone}:{port}", scheme.as_str()),
    }
}
