//! Chooses and checks the clients of rules and pauses.

use std::net::IpAddr;

use portolan_clients::{
    ClientDirectory, ClientId, ClientIdentity, ClientName, ClientNameSource, ClientPattern,
};

/// Returns the word that selects a client most durably: its name if the operator chose it, else its
/// MAC address, else its address.
pub fn durable_client(client: &ClientIdentity) -> String {
    let is_trusted = client.source.is_some_and(ClientNameSource::is_trusted);
    match (client.name.filter(|_| is_trusted), client.mac) {
        (Some(name), _) => name.to_string(),
        (None, Some(mac)) => mac.to_string(),
        (None, None) => client.address.to_string(),
    }
}

/// Returns the [durable](durable_client) form of `word` if it is an address or the name of a known
/// client, and otherwise `word` itself.
pub fn durable_selection(directory: &ClientDirectory, word: &str) -> String {
    let client = match word.parse::<IpAddr>() {
        Ok(address) => Some(directory.by_address(address)),
        Err(_) => client_named(directory, word),
    };
    client.map_or_else(|| word.to_owned(), |client| durable_client(&client))
}

/// Returns a warning if `word` is a valid selection that matches no known client.
pub fn unknown_client_warning(directory: &ClientDirectory, word: &str) -> Option<String> {
    let pattern: ClientPattern = word.parse().ok()?;
    // Containers and configured ranges are known before their first query.
    let mut known = Vec::from_iter(client_named(directory, word));
    if let ClientPattern::Id(ClientId::Network(network)) = &pattern {
        let first = directory.by_address(network.addr());
        known.extend(first.name.map(|_| first));
    }
    for summary in directory.list() {
        let addresses = summary.addresses.iter();
        known.extend(addresses.map(|address| directory.by_address(*address)));
        let unseen = summary.name.filter(|_| summary.addresses.is_empty());
        let unseen = unseen.and_then(|name| directory.by_name(name));
        known.extend(unseen.map(|client| client.identity));
    }
    let is_known = known.iter().any(|client| pattern.matches(client));
    (!is_known).then(|| {
        format!(
            "No client that is configured or that this server has seen matches {pattern}. Check \
             the spelling: portolan clients lists them."
        )
    })
}

fn client_named(directory: &ClientDirectory, word: &str) -> Option<ClientIdentity> {
    Some(directory.by_name(ClientName::parse(word)?)?.identity)
}

#[cfg(test)]
mod tests {
    use portolan_clients::MacAddress;

    use super::*;

    #[test]
    fn a_trusted_name_is_preferred_to_the_mac_address_and_that_to_the_address() {
        let unknown = ClientIdentity::unnamed(IpAddr::from([192, 0, 2, 7]));
        let local = ClientIdentity {
            mac: Some(MacAddress([2, 0, 0, 0, 0, 7])),
            ..unknown
        };
        let name = ClientName::parse("tablet").unwrap();
        for (client, expected) in [
            (
                local.with_name(name, ClientNameSource::Configuration),
                "tablet",
            ),
            (
                local.with_name(name, ClientNameSource::Upstream),
                "02:00:00:00:00:07",
            ),
            (
                unknown.with_name(name, ClientNameSource::Upstream),
                "192.0.2.7",
            ),
        ] {
            assert_eq!(durable_client(&client), expected);
        }
    }
}
