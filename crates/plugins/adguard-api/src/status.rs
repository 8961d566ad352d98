//! The server's version and addresses, with the state of the pause.

use portolan_corefile::key::ServerBlockScheme;
use serde_json::{Value, json};

use crate::api::ApiClient;
use crate::protection::BlockState;

pub(crate) fn status(client: &ApiClient<'_>, state: &BlockState) -> Value {
    let console = client.console;
    let mut listeners = console.view.server.listeners();
    listeners.retain(|listener| listener.scheme == ServerBlockScheme::Dns);
    let ports = || listeners.iter().map(|listener| listener.port);
    let dns_port = ports().find(|port| *port == 53).or_else(|| ports().min());
    json!({
        // Clients compare a bare number with the versions of AdGuard Home, and call it outdated.
        "version": format!("portolan {}", console.status.version),
        "language": "en",
        "dns_addresses": Vec::from_iter(console.view.configured_address()),
        "dns_port": dns_port.unwrap_or(53),
        "http_port": client.request.identity.port().unwrap_or(80),
        "running": true,
        "dhcp_available": false,
        "protection_enabled": state.paused_s.is_none(),
        "protection_disabled_duration": state.paused_s.unwrap_or(0) * 1_000,
    })
}
