//! The public resolvers that can be chosen by name.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use crate::{EncryptedTransport, UpstreamConfig};

/// A public resolver that serves DNS over TLS, and plain DNS at the same addresses.
#[derive(Debug, PartialEq, Eq)]
pub struct Provider {
    /// The word that stands for it in a list of servers.
    pub name: &'static str,
    /// Its name on a page.
    pub label: &'static str,
    /// A short description of the sites that the provider blocks.
    pub filtering: &'static str,
    addresses: [Ipv4Addr; 2],
    /// The name in its certificate.
    server_name: &'static str,
}

/// The catalog. A name here cannot be used for a host, so it must not be a likely name of a container.
pub const PROVIDERS: [Provider; 5] = [
    Provider {
        name: "quad9",
        label: "Quad9",
        filtering: "blocks malware",
        addresses: [Ipv4Addr::new(9, 9, 9, 9), Ipv4Addr::new(149, 112, 112, 112)],
        server_name: "dns.quad9.net",
    },
    Provider {
        name: "cloudflare",
        label: "Cloudflare",
        filtering: "blocks nothing",
        addresses: [Ipv4Addr::new(1, 1, 1, 1), Ipv4Addr::new(1, 0, 0, 1)],
        server_name: "one.one.one.one",
    },
    Provider {
        name: "cloudflare-security",
        label: "Cloudflare Security",
        filtering: "blocks malware",
        addresses: [Ipv4Addr::new(1, 1, 1, 2), Ipv4Addr::new(1, 0, 0, 2)],
        server_name: "security.cloudflare-dns.com",
    },
    Provider {
        name: "cloudflare-family",
        label: "Cloudflare Family",
        filtering: "blocks malware and adult sites",
        addresses: [Ipv4Addr::new(1, 1, 1, 3), Ipv4Addr::new(1, 0, 0, 3)],
        server_name: "family.cloudflare-dns.com",
    },
    Provider {
        name: "google",
        label: "Google",
        filtering: "blocks nothing",
        addresses: [Ipv4Addr::new(8, 8, 8, 8), Ipv4Addr::new(8, 8, 4, 4)],
        server_name: "dns.google",
    },
];

impl Provider {
    /// Returns the provider with a name, in any letter case.
    pub fn named(name: &str) -> Option<&'static Self> {
        PROVIDERS
            .iter()
            .find(|provider| provider.name.eq_ignore_ascii_case(name))
    }

    /// Lists the names of all providers, for a message.
    pub fn names() -> String {
        PROVIDERS.map(|provider| provider.name).join(", ")
    }

    /// Returns the provider that has exactly these upstreams, given in their displayed form.
    pub fn with_upstreams(shown: &BTreeSet<String>) -> Option<&'static Self> {
        PROVIDERS.iter().find(|provider| {
            let own: BTreeSet<_> = provider
                .upstreams()
                .iter()
                .map(ToString::to_string)
                .collect();
            own == *shown
        })
    }

    /// Returns whether any provider has this address.
    pub(super) fn any_has(address: Ipv4Addr) -> bool {
        PROVIDERS
            .iter()
            .any(|provider| provider.addresses.contains(&address))
    }

    /// Returns its encrypted addresses.
    pub(crate) fn upstreams(&self) -> Vec<UpstreamConfig> {
        self.addresses
            .iter()
            .map(|address| UpstreamConfig::Encrypted {
                transport: EncryptedTransport::Tls,
                host: address.to_string(),
                port: EncryptedTransport::Tls.default_port(),
                server_name: Some(self.server_name.to_owned()),
            })
            .collect()
    }
}
