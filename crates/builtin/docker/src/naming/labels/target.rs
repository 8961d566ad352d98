//! Parses the target label, `portolan.target`.

use std::net::IpAddr;

use portolan_proto::Name;
use portolan_targets::AddressTarget;
use portolan_text::words;

use super::misspelled::{self, TargetKeyword};
use super::problems::{IgnoredLabelValues, bounded};
use crate::facts::network::ContainerNetworks;

/// The destination of a container's names, as set by its target label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ContainerDnsTarget {
    /// Addresses of either family.
    Addresses(Vec<IpAddr>),
    /// This host's public (WAN) address, possibly together with fixed addresses.
    Public(Vec<AddressTarget>),
    /// Another name, served as a CNAME.
    Alias(Name),
    /// This host.
    Host,
    /// The container's own address in the first of these networks that it is in. An empty list
    /// selects the network of its default route.
    Own(Vec<String>),
}

/// The label that sets what a container's names point to: a list of addresses, one CNAME target,
/// `host`, `container` or `container:NETWORK`.
pub const TARGET_LABEL: &str = "portolan.target";

/// Maximum number of addresses in a target.
pub(crate) const MAX_TARGETS: usize = 64;

/// Parses a target label. Returns `None`, meaning the default target, if it is empty or invalid.
pub(super) fn read_target(
    key: &str,
    text: &str,
    problems: &mut IgnoredLabelValues,
) -> Option<ContainerDnsTarget> {
    let text = bounded(key, text, problems);
    let mut addresses: Vec<IpAddr> = Vec::new();
    let mut names = Vec::new();
    let mut words = words(text);
    for word in words.by_ref().take(MAX_TARGETS) {
        match word.parse() {
            Ok(address) if addresses.contains(&address) => {}
            Ok(address) => addresses.push(address),
            Err(_) => names.push(word),
        }
    }
    let excess = words.count();
    if excess > 0 {
        let reason =
            format!("the container exceeds its limit of {MAX_TARGETS} targets by {excess}");
        problems.add_many(key, excess, reason);
    }

    if addresses.is_empty() && names.is_empty() {
        return None;
    }
    target_of(addresses, &names)
        .map_err(|reason| problems.add(key, text, reason))
        .ok()
}

/// Returns the target that the words of a label stand for, or the reason why they are invalid.
fn target_of(addresses: Vec<IpAddr>, names: &[&str]) -> Result<ContainerDnsTarget, String> {
    if addresses.iter().any(IpAddr::is_unspecified) {
        return Err("0.0.0.0 and :: are not valid targets".to_owned());
    }
    if names.is_empty() {
        return Ok(ContainerDnsTarget::Addresses(addresses));
    }

    // Keywords such as `wan` are the only names that may be mixed with addresses.
    let keywords: Result<Vec<AddressTarget>, _> = names.iter().map(|name| name.parse()).collect();
    if let Ok(mut targets) = keywords {
        targets.extend(addresses.into_iter().map(AddressTarget::Fixed));
        return Ok(ContainerDnsTarget::Public(targets));
    }
    if !addresses.is_empty() {
        return Err("addresses and names cannot be mixed".to_owned());
    }

    match names {
        [name] => target_of_name(name),
        _ => Err("only one name is allowed as a target".to_owned()),
    }
}

/// Parses a target that is `host`, `container`, `container:NETWORK` or an alias.
fn target_of_name(name: &str) -> Result<ContainerDnsTarget, String> {
    match name {
        "host" => Ok(ContainerDnsTarget::Host),
        "container" => Ok(ContainerDnsTarget::Own(Vec::new())),
        _ if name.starts_with("container:") => {
            let network = name.trim_start_matches("container:");
            Ok(ContainerDnsTarget::Own(vec![network.to_owned()]))
        }
        _ => read_alias(name)
            .map(ContainerDnsTarget::Alias)
            .map_err(|mut reason| {
                let prefix = name.split_once(':').map(|(prefix, _)| prefix);
                if prefix.and_then(misspelled::closest_keyword) == Some(TargetKeyword::Container) {
                    reason.push_str(": write container:NETWORK");
                }
                reason
            }),
    }
}

/// Parses an alias target. Rejects wildcards and words that look like a malformed address.
fn read_alias(word: &str) -> Result<Name, String> {
    let name = Name::from_host(word).map_err(|error| error.to_string())?;
    if name.is_wildcard() {
        return Err("a wildcard cannot be a target".to_owned());
    }
    let is_numeric = |label: &[u8]| label.iter().all(u8::is_ascii_digit);
    if name.labels().last().is_some_and(is_numeric) {
        return Err("neither an address nor a name".to_owned());
    }
    Ok(name)
}

/// Describes the problem that a container is not in the network that its label names.
pub(crate) fn missing_network_problem(
    network: &str,
    networks: &ContainerNetworks,
) -> IgnoredLabelValues {
    let mut problems = IgnoredLabelValues::default();
    let text = format!("container:{network}");
    let reason = format!("its networks are {}", networks.names_for_log());
    problems.add(TARGET_LABEL, &text, reason);
    problems
}
