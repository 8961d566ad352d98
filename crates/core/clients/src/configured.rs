//! The `clients` directive and the clients of the shared settings, as lookup tables.

use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, Ipv6Addr};

use foldhash::HashMap;
use ipnet::IpNet;
use portolan_server::NetworkMap;

use crate::directive::{ClientNameRule, ClientSettings};
use crate::identity::{ClientIdentity, ClientNameSource};
use crate::mac::MacAddress;
use crate::name::ClientName;
use crate::pattern::ClientId;

/// The configured names and forwarders, indexed for lookups.
#[derive(Debug, Default)]
pub(crate) struct ConfiguredClients {
    rules: Vec<(ClientNameRule, ClientNameSource)>,
    by_mac: HashMap<MacAddress, (ClientName, ClientNameSource)>,
    by_network: NetworkMap<(ClientName, ClientNameSource)>,
    /// The entries of `by_network` that are single addresses.
    by_address: HashMap<IpAddr, (ClientName, ClientNameSource)>,
    forwarders: NetworkMap<()>,
    /// An address for each configured MAC address, with which `explain` simulates a device whose
    /// real address is unknown. The addresses are link-local, so that `forward` admits them, and
    /// random, so that no device can take one to get the name.
    placeholders: HashMap<IpAddr, MacAddress>,
}

/// The prefix of link-local addresses, `fe80::/64`.
const LINK_LOCAL_PREFIX: u128 = 0xfe80 << 112;

/// The number of addresses of a range that are searched for one that no narrower range has named.
const MAX_SAMPLE_ADDRESSES: usize = 1024;

impl ConfiguredClients {
    /// Indexes the names of the directive and the `shared` ones. If both have an ID, the directive
    /// wins.
    pub(crate) fn new(settings: &ClientSettings, shared: &[ClientNameRule]) -> Self {
        let mut clients = Self::default();
        let secret = RandomState::new();
        let own = settings
            .names
            .iter()
            .map(|rule| (rule, ClientNameSource::Configuration));
        for (rule, source) in own.chain(shared.iter().map(|it| (it, ClientNameSource::Settings))) {
            clients.rules.push((rule.clone(), source));
            let name = (rule.name, source);
            for id in &rule.ids {
                match *id {
                    ClientId::Network(network) => {
                        clients.by_network.get_or_insert_with(network, || name);
                        if network == IpNet::from(network.addr()) {
                            clients.by_address.entry(network.addr()).or_insert(name);
                        }
                    }
                    ClientId::Mac(mac) => {
                        clients.by_mac.entry(mac).or_insert(name);
                        let bits = LINK_LOCAL_PREFIX | u128::from(secret.hash_one(mac));
                        let address = Ipv6Addr::from_bits(bits);
                        clients.placeholders.insert(address.into(), mac);
                    }
                }
            }
        }
        for network in &settings.forwarders {
            clients.forwarders.get_or_insert_with(*network, || ());
        }
        clients
    }

    /// Identifies a client by its MAC address, or else by the narrowest range.
    #[inline]
    pub(crate) fn identify(&self, address: IpAddr, mac: Option<MacAddress>) -> ClientIdentity {
        let mac = mac.or_else(|| self.placeholders.get(&address).copied());
        let client = ClientIdentity {
            mac,
            ..ClientIdentity::unnamed(address)
        };
        let name = mac.and_then(|mac| self.by_mac.get(&mac));
        match name.or_else(|| self.by_network.containing(address).next()) {
            Some(&(name, source)) => client.with_name(name, source),
            None => client,
        }
    }

    /// Returns the name that was given to this address alone.
    pub(crate) fn name_of_address(
        &self,
        address: IpAddr,
    ) -> Option<(ClientName, ClientNameSource)> {
        self.by_address.get(&address).copied()
    }

    #[inline]
    pub(crate) fn is_forwarder(&self, address: IpAddr) -> bool {
        self.forwarders.containing(address).next().is_some()
    }

    pub(crate) fn has_mac(&self, mac: MacAddress) -> bool {
        self.by_mac.contains_key(&mac)
    }

    pub(crate) fn is_placeholder(&self, address: IpAddr) -> bool {
        self.placeholders.contains_key(&address)
    }

    pub(crate) fn rules(&self) -> &[(ClientNameRule, ClientNameSource)] {
        &self.rules
    }

    /// Returns an address for each ID. For a range, it is the first that no narrower range has named.
    pub(crate) fn sample_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.rules
            .iter()
            .flat_map(|(rule, _)| rule.ids.iter().map(|id| (rule.name, id)))
            .filter_map(|(name, id)| match id {
                ClientId::Network(network) => network
                    .hosts()
                    .take(MAX_SAMPLE_ADDRESSES)
                    .find(|address| self.identify(*address, None).name == Some(name)),
                ClientId::Mac(_) => None,
            })
            .chain(self.placeholders.keys().copied())
    }

    /// Returns an address that gets `name` from the configuration: a configured address if there is
    /// one, otherwise a placeholder.
    pub(crate) fn sample_address(&self, name: ClientName) -> Option<IpAddr> {
        let networks = self
            .rules
            .iter()
            .filter(|(rule, _)| rule.name == name)
            .flat_map(|(rule, _)| &rule.ids)
            .filter_map(|id| match id {
                ClientId::Network(network) => Some(network),
                ClientId::Mac(_) => None,
            });
        networks
            .flat_map(|network| network.hosts().take(MAX_SAMPLE_ADDRESSES))
            .chain(self.placeholders.keys().copied())
            .find(|address| self.identify(*address, None).name == Some(name))
    }
}
