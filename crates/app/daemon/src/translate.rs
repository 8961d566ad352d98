//! Translates configuration types into the types of the other crates.

use ipnet::IpNet;
use portolan_config as config;
use portolan_proto::Name;
use portolan_server::ClientNetworks;
use portolan_server::Fallthrough;
use portolan_server::HostNetworks;
use portolan_server::UnknownNameAction;

/// Translates `localise_queries`: the listed networks, or the host's if the list is empty. Returns
/// `None` if the option is absent.
pub(crate) fn networks(from: Option<&Vec<IpNet>>, host: HostNetworks) -> Option<ClientNetworks> {
    Some(match &from?[..] {
        [] => ClientNetworks::Detected(host),
        written => ClientNetworks::Configured(written.to_vec()),
    })
}

/// Translates an optional `fallthrough` property.
pub(crate) fn fallthrough(from: Option<&config::Fallthrough>) -> Fallthrough {
    match from {
        None => Fallthrough::Never,
        Some(from) => Fallthrough::Within(from.zones.clone()),
    }
}

/// Translates the `unknown_action` property.
pub(crate) fn unknown_action(from: config::UnknownAction) -> UnknownNameAction {
    match from {
        config::UnknownAction::Drop => UnknownNameAction::Drop,
        config::UnknownAction::NxDomain => UnknownNameAction::NxDomain,
        config::UnknownAction::Refused => UnknownNameAction::Refused,
        config::UnknownAction::NoData => UnknownNameAction::NoData,
        config::UnknownAction::ServFail => UnknownNameAction::ServFail,
    }
}

/// Returns the zone with the most labels, which is the `zone` label of a block's metrics.
pub(crate) fn longest_zone(zones: &[Name]) -> Name {
    zones
        .iter()
        .max_by_key(|zone| zone.label_count())
        .cloned()
        .unwrap_or_else(Name::root)
}
