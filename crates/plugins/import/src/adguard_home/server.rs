//! Imports the settings that belong into the Corefile.

use portolan_clients::ClientId;

use super::setting;
use crate::draft::SetupDraft;
use crate::node::ConfigNode;
use crate::notes::without_secrets;

/// The networks whose reverse names go to `local_ptr_upstreams`, unless the file names others.
const PRIVATE_NETWORKS: [&str; 4] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fd00::/8"];

/// The number of upstreams that are read for one zone. `forward` reports that it takes fewer.
const MAX_SERVERS: usize = 32;

const MAX_SERVER_BYTES: usize = 1_024;

pub(super) fn import(config: ConfigNode<'_>, draft: &mut SetupDraft) {
    let dns = config.get("dns");
    import_upstreams(dns, draft);
    import_access(dns, draft);
    match setting(config, "blocking_mode").text().as_str() {
        "" | "default" | "null_ip" => draft.corefile.block_response = Some("null"),
        "refused" => draft.corefile.block_response = Some("refused"),
        "nxdomain" => {}
        mode => draft.notes.differs(format_args!("blocking mode {mode}"), "blocked names get NXDOMAIN; block_response in the Corefile can also be null or refused"),
    }
    if config
        .get("querylog.enabled")
        .or(dns.get("querylog_enabled"))
        .is_off()
    {
        draft.corefile.removed_lines.push("querylog");
    } else if dns.get("anonymize_client_ip").is_set() {
        draft.corefile.removed_lines.push("querylog");
        draft.notes.differs(
            "dns.anonymize_client_ip",
            "the Corefile has no query log, because that shows clients; add querylog to get one",
        );
    }
}

fn import_upstreams(dns: ConfigNode<'_>, draft: &mut SetupDraft) {
    for line in dns.get("upstream_dns").lines() {
        match line
            .strip_prefix("[/")
            .and_then(|rest| rest.split_once("/]"))
        {
            Some((zones, servers)) => forward_zones(zones.split('/'), servers, draft),
            None => draft.corefile.forward(None, &line, &mut draft.notes),
        }
    }
    let uses_private_servers = dns.get("use_private_ptr_resolvers");
    let servers = dns.get("local_ptr_upstreams").lines().join(" ");
    if servers.is_empty() && uses_private_servers.is_set() {
        draft.notes.skipped("dns.use_private_ptr_resolvers", "the file names no server; to get the names of devices, add a forward line for the router to the Corefile");
    } else if !servers.is_empty() && !uses_private_servers.is_off() {
        match dns.get("private_networks").lines().as_slice() {
            [] => forward_zones(PRIVATE_NETWORKS.into_iter(), &servers, draft),
            networks => forward_zones(networks.iter().map(String::as_str), &servers, draft),
        }
    }
    for server in dns.get("bootstrap_dns").lines() {
        let result = draft.corefile.add_bootstrap_server(&server);
        draft.notes.check(
            format_args!("bootstrap server {}", without_secrets(&server)),
            result,
        );
    }
    if matches!(
        &*dns.get("upstream_mode").text(),
        "parallel" | "fastest_addr"
    ) || dns.get("all_servers").is_set()
        || dns.get("fastest_addr").is_set()
    {
        draft.corefile.prefers_fastest = true;
        draft.notes.differs("upstream mode", "the fastest upstream is queried first, and the next one if it is slow; policy in forward changes the order");
    }
}

fn forward_zones<'a>(zones: impl Iterator<Item = &'a str>, servers: &str, draft: &mut SetupDraft) {
    let is_readable = servers.len() <= MAX_SERVER_BYTES
        && (1..=MAX_SERVERS).contains(&servers.split_whitespace().count());
    for zone in zones {
        if !is_readable || draft.corefile.is_full() {
            draft.notes.skipped(format_args!("upstreams for {zone}"), "there are none, or too many upstreams or zones; add a forward line to the Corefile");
            continue;
        }
        for server in servers.split_whitespace() {
            draft.corefile.forward(Some(zone), server, &mut draft.notes);
        }
    }
}

fn import_access(dns: ConfigNode<'_>, draft: &mut SetupDraft) {
    let rules = &mut draft.corefile.access_rules;
    if dns.get("aaaa_disabled").is_set() {
        rules.push("filter type AAAA".to_owned());
    }
    // The disallowed clients count only if there are no allowed ones.
    let is_restricted = !dns.get("allowed_clients").lines().is_empty();
    let (key, action) = if is_restricted {
        ("allowed_clients", "allow")
    } else {
        ("disallowed_clients", "block")
    };
    for client in dns.get(key).lines() {
        match ClientId::parse(&client) {
            Some(ClientId::Network(range)) => rules.push(format!("{action} net {range}")),
            _ => draft.notes.skipped(
                format_args!("{client} in dns.{key}"),
                "add the client's address to acl in the Corefile",
            ),
        }
    }
    if is_restricted {
        rules.push("block".to_owned());
        draft.notes.differs(
            "dns.allowed_clients",
            "clients with public addresses also need allow_from in forward",
        );
    }
}
