//! Lists how the import treats each key of `AdGuardHome.yaml`.

use crate::keys::{EMPTY, KeyTable, OFF, ON, noted};
use crate::notes::Importance::{Answer, Exposure, Minor, Outage};

const ENCRYPTED_DNS: &str = "follow the manual's page on encrypted DNS";
const IPSET: &str = "forward those domains to a dnsmasq that fills the sets";
const CLIENT_SUBNET: &str = "Portolan sends no client subnet; choose an upstream nearby";
const LOGIN_LIMIT: &str = "a client may try ten wrong passwords in a minute";
const LOGIN_DURATION: &str = "a login lasts 30 days, or until you log out";
const LOG_DIRECTORY: &str =
    "the query log and the statistics are in the state directory; store in querylog changes that";
const CLIENT_NAMES: &str = "the names of clients are looked up, at private upstreams only";

pub(crate) const KEYS: KeyTable = KeyTable {
    imported: &[
        "dns.upstream_dns dns.bootstrap_dns dns.fallback_dns dns.upstream_mode dns.all_servers dns.fastest_addr",
        "dns.private_networks dns.use_private_ptr_resolvers dns.local_ptr_upstreams dhcp.local_domain_name dns.local_domain_name",
        "dns.port dns.bind_hosts dns.bind_host dns.allowed_clients dns.disallowed_clients dns.blocked_hosts http.address bind_host",
        "dns.aaaa_disabled dns.refuse_any dns.use_dns64 dns.dns64_prefixes dns.hostsfile_enabled",
        "dns.cache_enabled dns.cache_size dns.cache_ttl_min dns.cache_ttl_max",
        "dns.cache_optimistic dns.cache_optimistic_answer_ttl dns.cache_optimistic_max_age",
        "querylog.enabled querylog.file_enabled querylog.interval querylog.ignored querylog.ignored_enabled",
        "statistics.enabled statistics.ignored statistics.ignored_enabled dns.anonymize_client_ip",
        "filters filters[].enabled filters[].url filters[].name user_rules",
        "whitelist_filters whitelist_filters[].enabled whitelist_filters[].url whitelist_filters[].name",
        "filtering.filtering_enabled filtering.blocking_mode filtering.filters_update_interval",
        "filtering.rewrites_enabled filtering.rewrites[].domain filtering.rewrites[].answer filtering.rewrites[].enabled",
        "filtering.safe_search.* filtering.safesearch_enabled filtering.parental_enabled filtering.safebrowsing_enabled",
        "filtering.blocked_services filtering.blocked_services.ids filtering.blocked_services.schedule.*",
        "clients.persistent[].name clients.persistent[].ids clients.persistent[].ip clients.persistent[].mac",
        "clients.persistent[].tags clients.persistent[].upstreams clients.persistent[].use_global_settings",
        "clients.persistent[].filtering_enabled clients.persistent[].parental_enabled clients.persistent[].safebrowsing_enabled",
        "clients.persistent[].safe_search.* clients.persistent[].safesearch_enabled",
        "clients.persistent[].use_global_blocked_services clients.persistent[].blocked_services clients.persistent[].blocked_services.ids",
        "clients.persistent[].blocked_services.schedule.* clients.persistent[].ignore_querylog clients.persistent[].ignore_statistics",
    ],
    noted: &[
        noted(
            "dhcp.enabled",
            OFF,
            Outage,
            "Portolan has no DHCP server; before you stop AdGuard Home, turn on the router's, or follow the manual's page on DHCP",
        ),
        noted(
            "dns.upstream_dns_file",
            EMPTY,
            Outage,
            "AdGuard Home used the upstreams in that file instead of those in upstream_dns; in a copy of the configuration, move its lines there, empty this key, and import again",
        ),
        noted("tls.enabled", OFF, Outage, ENCRYPTED_DNS),
        noted("http.doh.insecure_enabled", OFF, Outage, ENCRYPTED_DNS),
        noted("tls.allow_unencrypted_doh", OFF, Outage, ENCRYPTED_DNS),
        noted(
            "dns.serve_plain_dns",
            ON,
            Exposure,
            "the Corefile serves plain DNS; change its port to a scheme such as tls://",
        ),
        noted(
            "dns.ratelimit",
            &["20", "0"],
            Exposure,
            "local clients have no rate limit; rrl limits remote ones",
        ),
        noted(
            "dns.bogus_nxdomain",
            EMPTY,
            Answer,
            "put the addresses into a file, and name that after 'blocklist' in the Corefile",
        ),
        noted("dns.edns_client_subnet", OFF, Answer, CLIENT_SUBNET),
        noted("dns.edns_client_subnet.enabled", OFF, Answer, CLIENT_SUBNET),
        noted("dns.ipset", EMPTY, Answer, IPSET),
        noted("dns.ipset_file", EMPTY, Answer, IPSET),
        noted(
            "dns.upstream_timeout",
            &["10s"],
            Minor,
            "a client gets SERVFAIL after 2.9 seconds without an answer",
        ),
        noted(
            "filtering.protection_enabled",
            ON,
            Answer,
            "blocking was off, and is now on; run portolan block pause to lift it",
        ),
        noted(
            "filtering.blocked_response_ttl",
            &["10"],
            Minor,
            "blocked names have a TTL of 10 seconds",
        ),
        noted("querylog.dir_path", EMPTY, Exposure, LOG_DIRECTORY),
        noted("statistics.dir_path", EMPTY, Exposure, LOG_DIRECTORY),
        noted(
            "statistics.interval",
            &["1", "1d", "24h", "24h0m0s"],
            Minor,
            "hourly counts are kept for 90 days, and rankings for the max_age of querylog",
        ),
        noted("clients.runtime_sources.rdns", ON, Exposure, CLIENT_NAMES),
        noted("dns.resolve_clients", ON, Exposure, CLIENT_NAMES),
        noted(
            "users[].name",
            EMPTY,
            Exposure,
            "the console has no users, and shows the local names without a login; set its one password with portolan password",
        ),
        noted("auth_attempts", &["5", "0"], Exposure, LOGIN_LIMIT),
        noted("block_auth_min", &["15", "0"], Exposure, LOGIN_LIMIT),
        noted(
            "http.session_ttl",
            &["30d", "720h", "720h0m0s"],
            Exposure,
            LOGIN_DURATION,
        ),
        noted("web_session_ttl", &["720"], Exposure, LOGIN_DURATION),
        noted(
            "http_proxy",
            EMPTY,
            Exposure,
            "lists are downloaded without the proxy; add HTTPS_PROXY to the environment of the server, which for Compose is in compose.override.yml",
        ),
    ],
    irrelevant: &[
        // These only detail a feature that has a note.
        "tls.server_name tls.force_https tls.port_https tls.port_dns_over_tls tls.port_dns_over_quic tls.port_dnscrypt",
        "tls.dnscrypt_config_file tls.certificate_chain tls.private_key tls.certificate_path tls.private_key_path",
        "tls.override_tls_ciphers tls.strict_sni_check http.doh.routes dns.trusted_proxies dns.serve_http3 dns.handle_ddr",
        "dhcp.* dns.autohost_tld dns.edns_client_subnet.custom_ip dns.edns_client_subnet.use_custom users[].password auth_name auth_pass",
        "dns.ratelimit_subnet_len_ipv4 dns.ratelimit_subnet_len_ipv6 dns.ratelimit_whitelist dns.fastest_timeout",
        "filtering.blocking_ipv4 filtering.blocking_ipv6 filtering.protection_disabled_until filtering.parental_sensitivity",
        "filtering.parental_block_host filtering.safebrowsing_block_host filtering.cache_time",
        "filtering.safebrowsing_cache_size filtering.safesearch_cache_size filtering.parental_cache_size",
        "clients.persistent[].upstreams_cache_size clients.persistent[].upstreams_cache_enabled",
        // These change no answer. `enable_dnssec` requests signatures, but validates nothing.
        "dns.enable_dnssec dns.max_goroutines dns.pending_requests.enabled dns.bootstrap_prefer_ipv6 dns.use_http3_upstreams",
        // These are about the inner workings of AdGuard Home, and the look of its pages.
        "schema_version language theme os.* log.* http.pprof.* unsafe_use_custom_update_index_url",
        "bind_port beta_bind_port rlimit_nofile debug_pprof verbose",
        "log_file log_max_backups log_max_size log_max_age log_compress log_localtime",
        "querylog.size_memory querylog.memsize filtering.safe_fs_patterns filtering.max_http_size",
        "filters[].id filters[].last_updated filters[].rules_count whitelist_filters[].id clients.persistent[].uid",
        "clients.runtime_sources.whois clients.runtime_sources.arp clients.runtime_sources.dhcp clients.runtime_sources.hosts",
    ],
    moved: &[
        ("dns.", "filtering."),
        ("dns.querylog_", "querylog."),
        ("dns.statistics_", "statistics."),
        ("clients[].", "clients.persistent[]."),
    ],
};
