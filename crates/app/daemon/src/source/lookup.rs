//! The lookup settings that several directives share.

use ipnet::IpNet;
use portolan_server::{ClientNetworks, HostNetworks};

/// Returns the client networks for the `localise_queries` option: the listed networks, or the
/// host's if the list is empty. Returns `None` if the option is absent.
pub(super) fn networks(from: Option<&Vec<IpNet>>, host: HostNetworks) -> Option<ClientNetworks> {
    Some(match &from?[..] {
        [] => ClientNetworks::Detected(host),
        written => ClientNetworks::Configured(written.to_vec()),
    })
}
