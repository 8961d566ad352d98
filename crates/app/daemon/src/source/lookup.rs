//! The lookup settings that several directives share.

use ipnet::IpNet;
use portolan_server::{ClientNetworks, HostNetworks};

/// Returns the client networks for the `localise_queries` option: the listed networks, or the
/// host's if the list is empty. Returns `None` if the option is absent.
pub(super) fn client_networks(
    listed: Option<&Vec<IpNet>>,
    host: HostNetworks,
) -> Option<ClientNetworks> {
    Some(match &listed?[..] {
        [] => ClientNetworks::Detected(host),
        networks => ClientNetworks::Configured(networks.to_vec()),
    })
}
