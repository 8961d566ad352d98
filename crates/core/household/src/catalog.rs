//! The lists that can be added by name, and their mirrors.

use schemars::JsonSchema;
use serde::Serialize;

use crate::ListUrl;

/// A well-kept public list.
#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
pub struct CatalogEntry {
    /// The name with which the list is added.
    pub name: &'static str,
    /// The topic: `ads`, `malware`, `adult`, `gambling`, `social` or `bypass`.
    #[schemars(with = "String")]
    pub topic: ListTopic,
    /// The person or company that maintains it.
    pub publisher: &'static str,
    /// A sentence about its content.
    pub description: &'static str,
    /// The URL from which it is downloaded.
    pub url: &'static str,
}

/// What a list of the catalog blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ListTopic {
    /// Ads and trackers.
    Ads,
    /// Malware, phishing and fraud.
    Malware,
    /// Adult content.
    Adult,
    /// Casinos and betting sites.
    Gambling,
    /// Social networks.
    Social,
    /// The services with which a device avoids this server.
    Bypass,
}

/// The catalog. The first entry is the one for most households.
pub const CATALOG: &[CatalogEntry] = &[
    CatalogEntry {
        name: "hagezi-normal",
        topic: ListTopic::Ads,
        publisher: "HaGeZi",
        description: "Blocks ads, trackers and known malware, and rarely breaks a site.",
        url: "https://raw.githubusercontent.com/hagezi/dns-blocklists/main/adblock/multi.txt",
    },
    CatalogEntry {
        name: "hagezi-pro",
        topic: ListTopic::Ads,
        publisher: "HaGeZi",
        description: "Blocks more trackers than hagezi-normal, and sometimes breaks a site.",
        url: "https://raw.githubusercontent.com/hagezi/dns-blocklists/main/adblock/pro.txt",
    },
    CatalogEntry {
        name: "adguard-dns",
        topic: ListTopic::Ads,
        publisher: "AdGuard",
        description: "Blocks ads and trackers, as AdGuard Home does by default.",
        url: "https://adguardteam.github.io/AdGuardSDNSFilter/Filters/filter.txt",
    },
    CatalogEntry {
        name: "stevenblack",
        topic: ListTopic::Ads,
        publisher: "Steven Black",
        description: "Blocks ads and malware, as Pi-hole does by default.",
        url: "https://raw.githubusercontent.com/StevenBlack/hosts/master/hosts",
    },
    CatalogEntry {
        name: "hagezi-threats",
        topic: ListTopic::Malware,
        publisher: "HaGeZi",
        description: "Blocks sites that spread malware, phish or defraud.",
        url: "https://raw.githubusercontent.com/hagezi/dns-blocklists/main/adblock/tif.medium.txt",
    },
    CatalogEntry {
        name: "hagezi-adult",
        topic: ListTopic::Adult,
        publisher: "HaGeZi",
        description: "Blocks sites with adult content.",
        url: "https://raw.githubusercontent.com/hagezi/dns-blocklists/main/adblock/nsfw.txt",
    },
    CatalogEntry {
        name: "stevenblack-adult",
        topic: ListTopic::Adult,
        publisher: "Steven Black",
        description: "Blocks pornography, from other sources than hagezi-adult.",
        url: "https://raw.githubusercontent.com/StevenBlack/hosts/master/alternates/porn-only/hosts",
    },
    CatalogEntry {
        name: "hagezi-gambling",
        topic: ListTopic::Gambling,
        publisher: "HaGeZi",
        description: "Blocks casinos and betting sites.",
        url: "https://raw.githubusercontent.com/hagezi/dns-blocklists/main/adblock/gambling.medium.txt",
    },
    CatalogEntry {
        name: "hagezi-social",
        topic: ListTopic::Social,
        publisher: "HaGeZi",
        description: "Blocks social networks.",
        url: "https://raw.githubusercontent.com/hagezi/dns-blocklists/main/adblock/social.txt",
    },
    CatalogEntry {
        name: "hagezi-bypass",
        topic: ListTopic::Bypass,
        publisher: "HaGeZi",
        description: "Blocks the encrypted DNS servers, VPNs and proxies with which a device avoids this server. That includes Tailscale and VPNs for work, even during a pause.",
        url: "https://raw.githubusercontent.com/hagezi/dns-blocklists/main/adblock/doh-vpn-proxy-bypass.txt",
    },
];

/// The starts of the URLs of `hagezi` that depend on one GitHub account, which has been locked several times.
const HAGEZI_ORIGINS: [&str; 3] = [
    "https://raw.githubusercontent.com/hagezi/dns-blocklists/main/",
    "https://raw.githubusercontent.com/hagezi/dns-blocklists/refs/heads/main/",
    "https://cdn.jsdelivr.net/gh/hagezi/dns-blocklists@latest/",
];

/// The mirrors that this publisher names.
const HAGEZI_MIRRORS: [&str; 3] = [
    "https://gitlab.com/hagezi/mirror/-/raw/main/dns-blocklists/",
    "https://codeberg.org/hagezi/mirror2/raw/branch/main/dns-blocklists/",
    "https://hagezi-mirror.dnsbunker.org/",
];

impl CatalogEntry {
    /// Returns whether the list protects people, so that a pause does not lift it.
    pub(crate) fn is_protection(&self) -> bool {
        match self.topic {
            ListTopic::Adult | ListTopic::Gambling | ListTopic::Malware | ListTopic::Bypass => true,
            ListTopic::Ads | ListTopic::Social => false,
        }
    }
}

/// Returns the entry of the list at a URL.
pub(crate) fn entry(url: &ListUrl) -> Option<&'static CatalogEntry> {
    CATALOG.iter().find(|entry| entry.url == url.as_str())
}

/// Iterates over the other URLs at which the publisher offers a list.
pub fn mirrors(url: &ListUrl) -> impl Iterator<Item = ListUrl> {
    let path = HAGEZI_ORIGINS
        .iter()
        .find_map(|origin| url.as_str().strip_prefix(origin))
        // A query may be a token, which is not for other hosts.
        .filter(|path| !path.contains('?'));
    HAGEZI_MIRRORS
        .iter()
        .filter_map(move |mirror| ListUrl::parse(&format!("{mirror}{}", path?)).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_lists_of_hagezi_have_mirrors() {
        for entry in CATALOG {
            let count = mirrors(&ListUrl::parse(entry.url).unwrap()).count();
            assert_eq!(
                count,
                if entry.publisher == "HaGeZi" { 3 } else { 0 },
                "{}",
                entry.name
            );
        }
    }
}
