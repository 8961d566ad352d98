//! Parses the target label, `portolan.target`.

use std::net::IpAddr;

use portolan_proto::Name;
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
    Public(Vec<portolan_targets::AddressTarget>),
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
    let reason = match (addresses.as_slice(), names.as_slice()) {
        ([], []) => return None,
        (some, _) if some.iter().any(IpAddr::is_unspecified) => {
            "0.0.0.0 and :: are not valid targets"
        }
        (_, []) => return Some(ContainerDnsTarget::Addresses(addresses)),
        _ if let Ok(mut targets) = names
            .iter()
            .map(|it| it.parse())
            .collect::<Result<Vec<_>, _>>() =>
        {
            targets.extend(
                addresses
                    .into_iter()
                    .map(portolan_targets::AddressTarget::Fixed),
            );
            return Some(ContainerDnsTarget::Public(targets));
        }
        ([], ["host"]) => return Some(ContainerDnsTarget::Host),
        ([], ["container"]) => return Some(ContainerDnsTarget::Own(Vec::new())),
        ([], [name]) if name.starts_with("container:") => {
            let network = name.trim_start_matches("container:");
            return Some(ContainerDnsTarget::Own(vec![network.to_owned()]));
        }
        ([], [name]) => match read_alias(name) {
            Ok(alias) => return Some(ContainerDnsTarget::Alias(alias)),
            Err(mut reason) => {
                let word = name.split_once(':').map(|(word, _)| word);
                if word.and_then(misspelled::closest_keyword) == Some(TargetKeyword::Container) {
                    reason.push_str(": write container:NETWORK");
                }
                problems.add(key, text, reason);
                return None;
            }
        },
        ([], _) => "only one name is allowed as a target",
        _ => "addresses and names cannot be mixed",
    };
    problems.add(key, text, reason);
    None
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
