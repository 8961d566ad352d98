//! Reports the features that are in use and have no counterpart.

use super::setting;
use crate::draft::SetupDraft;
use crate::node::ConfigNode;
use crate::notes::ImportNotes;

/// The settings of the server, with what to do instead.
const LEFT_OUT: [(&str, &str); 16] = [
    (
        "dhcp.enabled",
        "Portolan has no DHCP server; turn on the router's before you stop AdGuard Home",
    ),
    (
        "dns.bogus_nxdomain",
        "put the addresses into a file, and name that after 'blocklist' in the Corefile",
    ),
    (
        "dns.cache_optimistic",
        "add serve_stale to cache in the Corefile",
    ),
    ("dns.cache_ttl_max", "set the TTLs in cache in the Corefile"),
    ("dns.cache_ttl_min", "set the TTLs in cache in the Corefile"),
    (
        "dns.edns_client_subnet",
        "Portolan sends no client subnet; choose an upstream nearby",
    ),
    (
        "dns.enable_dnssec",
        "signatures are requested only for clients that ask for them; use an upstream that validates",
    ),
    (
        "dns.fallback_dns",
        "add the servers to the end of forward in the Corefile, with policy sequential",
    ),
    (
        "dns.ipset",
        "forward those domains to a dnsmasq that fills the sets",
    ),
    (
        "dns.ipset_file",
        "forward those domains to a dnsmasq that fills the sets",
    ),
    (
        "dns.upstream_dns_file",
        "copy the lines of that file into upstream_dns, and import again",
    ),
    ("dns.use_dns64", "add dns64 to the Corefile"),
    ("http_proxy", "set HTTPS_PROXY"),
    (
        "querylog.ignored",
        "add the names to except in querylog in the Corefile",
    ),
    ("tls.enabled", "follow the manual's page on encrypted DNS"),
    ("users", "set a new password with portolan password"),
];

const SERVICES_PER_NOTE: usize = 10;

pub(super) fn report(config: ConfigNode<'_>, draft: &mut SetupDraft) {
    let notes = &mut draft.notes;
    for (key, advice) in LEFT_OUT {
        // Some switches have become maps.
        if config.get(key).get("enabled").or(config.get(key)).is_set() {
            notes.skipped(key, advice);
        }
    }
    if !matches!(&*config.get("dns.port").text(), "" | "53") {
        notes.skipped("dns.port", "set DNS_PORT for a port other than 53");
    }
    let addresses = config
        .get("dns.bind_hosts")
        .or(config.get("dns.bind_host"))
        .lines();
    if addresses
        .iter()
        .any(|address| address != "0.0.0.0" && address != "::")
    {
        notes.skipped(
            "dns.bind_hosts",
            format_args!("to listen only there, set BIND={}", addresses.join(" ")),
        );
    }
    if setting(config, "protection_enabled").is_off() {
        notes.differs(
            "protection_enabled",
            "blocking was off, and is now on; run portolan block pause to lift it",
        );
    }
    report_protection(|key| setting(config, key), "all clients", notes);
    report_services(setting(config, "blocked_services"), "all clients", notes);
}

/// Reports the features of a client that has got the name `name`.
pub(super) fn report_client(client: ConfigNode<'_>, name: &str, notes: &mut ImportNotes) {
    if !client.get("use_global_settings").is_set() {
        report_protection(|key| client.get(key), name, notes);
    }
    if !client.get("use_global_blocked_services").is_set() {
        report_services(client.get("blocked_services"), name, notes);
    }
    if !client.get("upstreams").lines().is_empty() {
        notes.skipped(
            format_args!("upstreams for {name}"),
            "add a server block with a view to the Corefile",
        );
    }
    if client.get("ignore_querylog").is_set() || client.get("ignore_statistics").is_set() {
        notes.differs(format_args!("client {name}"), "its queries are logged and counted; add it to except_clients in querylog in the Corefile");
    }
}

fn report_protection<'a>(
    get: impl Fn(&str) -> ConfigNode<'a>,
    audience: &str,
    notes: &mut ImportNotes,
) {
    for (key, feature, list) in [
        ("parental_enabled", "parental control", "hagezi-adult"),
        (
            "safebrowsing_enabled",
            "browsing security",
            "hagezi-threats",
        ),
    ] {
        if get(key).is_set() {
            notes.skipped(format_args!("{feature} for {audience}"), format_args!("this is an online service of AdGuard; run portolan block list add {list}, with --group for some clients"));
        }
    }
    let search = get("safe_search");
    let is_same = ["bing", "duckduckgo", "google", "youtube"]
        .iter()
        .all(|it| search.get(it).is_set())
        && !["ecosia", "pixabay", "yandex"]
            .iter()
            .any(|it| search.get(it).is_set());
    if search.get("enabled").or(get("safesearch_enabled")).is_set() && !is_same {
        notes.differs(format_args!("safe search for {audience}"), "it covers exactly Google, Bing, DuckDuckGo and YouTube; deny other search engines with portolan block deny");
    }
}

fn report_services(services: ConfigNode<'_>, audience: &str, notes: &mut ImportNotes) {
    let ids = if services.0.is_object() {
        services.get("ids")
    } else {
        services
    };
    for ids in ids.lines().chunks(SERVICES_PER_NOTE) {
        notes.skipped(
            format_args!("blocked services {} for {audience}", ids.join(", ")),
            "deny their domains with portolan block deny, or add a list for them",
        );
    }
}
