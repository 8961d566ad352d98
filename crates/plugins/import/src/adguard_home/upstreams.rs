//! Imports the upstreams, and the zones that have their own.

use crate::corefile::PRIVATE_NETWORKS;
use crate::draft::SetupDraft;
use crate::node::ConfigNode;
use crate::notes::Importance;

const DEFAULT_LOCAL_DOMAIN: &str = "lan";

pub(super) fn import(config: ConfigNode<'_>, draft: &mut SetupDraft) {
    let dns = config.get("dns");
    let forward = &mut draft.corefile.forward;
    let notes = &mut draft.notes;
    for line in dns.get("upstream_dns").lines() {
        match split_zones(&line) {
            Some((zones, servers)) => forward.add_all(zones, servers, notes),
            None => forward.add(None, &line, notes),
        }
    }
    for server in dns.get("fallback_dns").lines() {
        forward.add_fallback(&server, notes);
    }
    for server in dns.get("bootstrap_dns").lines() {
        forward.add_bootstrap_server(&server, notes);
    }
    if config.get("dhcp.enabled").is_set() {
        let key = "dhcp.local_domain_name";
        let text = config.get(key).or(dns.get("local_domain_name")).text();
        let domain = if text.is_empty() {
            DEFAULT_LOCAL_DOMAIN
        } else {
            &text
        };
        notes.check(key, forward.keep_local(domain));
    }
    let mode = dns.get("upstream_mode").text();
    let old_switches = ["all_servers", "fastest_addr"];
    if matches!(&*mode, "parallel" | "fastest_addr")
        || old_switches.iter().any(|key| dns.get(key).is_set())
    {
        forward.race_upstreams("upstream mode", notes);
    }
    import_private_servers(dns, draft);
}

/// Imports the servers for the reverse names of private networks, which never go to the others.
fn import_private_servers(dns: ConfigNode<'_>, draft: &mut SetupDraft) {
    let forward = &mut draft.corefile.forward;
    let notes = &mut draft.notes;
    let switch = dns.get("use_private_ptr_resolvers");
    let lines = dns.get("local_ptr_upstreams").lines();
    if switch.is_off() {
        return forward.keep_private_addresses_local();
    }
    if lines.is_empty() {
        if switch.is_set() {
            let advice = "the file names no server; to get the names of devices, add a forward line for the router to the Corefile";
            notes.skipped(Importance::Minor, "dns.use_private_ptr_resolvers", advice);
        }
        return;
    }
    let mut general = Vec::new();
    for line in &lines {
        match split_zones(line) {
            Some((zones, servers)) => forward.add_all(zones, servers, notes),
            None => general.push(line.as_str()),
        }
    }
    let servers = general.join(" ");
    match dns.get("private_networks").lines().as_slice() {
        _ if general.is_empty() => forward.keep_private_addresses_local(),
        [] => forward.add_all(PRIVATE_NETWORKS.into_iter(), &servers, notes),
        networks => forward.add_all(networks.iter().map(String::as_str), &servers, notes),
    }
}

/// Splits `[/ZONE/ZONE/]SERVER SERVER` into its zones and its servers.
fn split_zones(line: &str) -> Option<(impl Iterator<Item = &str>, &str)> {
    let (zones, servers) = line.strip_prefix("[/")?.split_once("/]")?;
    Some((zones.split('/'), servers))
}
