//! Imports `pihole.toml`, and the other text files that Pi-hole reads.

use std::net::IpAddr;

use anyhow::{Context as _, anyhow, bail, ensure};

use super::archive::EXPORT_ADVICE;
use super::dnsmasq;
use crate::draft::SetupDraft;
use crate::node::{ConfigNode, content_lines};
use crate::records::{domain_name, hosts_line};

/// The settings that have no counterpart, with what to do instead.
const LEFT_OUT: [(&str, &str); 6] = [
    (
        "dhcp.active",
        "Portolan has no DHCP server; turn on the router's before you stop Pi-hole",
    ),
    (
        "dhcp.hosts",
        "enter the static leases in the router, and name them with portolan record set",
    ),
    (
        "dns.dnssec",
        "Portolan does not validate; use an upstream that does, or the unbound profile",
    ),
    (
        "dns.domainNeeded",
        "names without a dot are forwarded; to prevent that, run portolan block deny '/^[^.]+$/'",
    ),
    (
        "ntp.ipv4.active",
        "Portolan has no time server; if devices use Pi-hole's, install chrony",
    ),
    (
        "webserver.api.pwhash",
        "set a new password with portolan password",
    ),
];

pub(crate) fn import(
    text: &str,
    hosts: &str,
    dnsmasq_files: &str,
    draft: &mut SetupDraft,
) -> anyhow::Result<()> {
    let value = parse(text)?;
    let config = ConfigNode(&value);
    let dns = config.get("dns");
    ensure!(
        dns.0.is_object(),
        "pihole.toml has no section [dns]: {EXPORT_ADVICE}"
    );
    for upstream in dns.get("upstreams").lines() {
        draft.corefile.forward(None, &upstream, &mut draft.notes);
    }
    for entry in dns.get("revServers").lines() {
        let result = import_reverse_server(&entry, draft);
        draft
            .notes
            .check(format_args!("conditional forwarding {entry}"), result);
    }
    import_local_names(dns, hosts, draft);
    for line in config.get("misc.dnsmasq_lines").lines() {
        dnsmasq::import_line(&line, draft);
    }
    if config.get("misc.etc_dnsmasq_d").is_set() {
        content_lines(dnsmasq_files).for_each(|line| dnsmasq::import_line(line, draft));
    } else if content_lines(dnsmasq_files).next().is_some() {
        draft.notes.skipped(
            "/etc/dnsmasq.d",
            "Pi-hole does not read it; to import it, turn on misc.etc_dnsmasq_d and export again",
        );
    }
    import_blocking(dns, draft);
    if config.get("misc.privacylevel").is_set() {
        draft.corefile.removed_lines.push("querylog");
        draft.notes.differs("misc.privacylevel", "the Corefile has no query log, because that shows names and clients; add querylog to get one");
    }
    if matches!(
        &*dns.get("listeningMode").text().to_ascii_uppercase(),
        "" | "LOCAL"
    ) {
        draft.notes.differs("dns.listeningMode", "Pi-hole answered only its own subnets, but now other subnets get local names, and private ones get all names; to limit that, add acl to the Corefile");
    } else {
        draft.notes.differs("dns.listeningMode", "private networks are served on all interfaces; change that with BIND, or with allow_from in forward");
    }
    if !matches!(&*dns.get("port").text(), "" | "53") {
        draft
            .notes
            .skipped("dns.port", "set DNS_PORT for a port other than 53");
    }
    for (key, advice) in LEFT_OUT
        .into_iter()
        .filter(|(key, _)| config.get(key).is_set())
    {
        draft.notes.skipped(key, advice);
    }
    Ok(())
}

fn parse(text: &str) -> anyhow::Result<serde_json::Value> {
    let version = text.strip_prefix("# Pi-hole configuration file (v");
    let major = version.and_then(|it| it.split('.').next()?.parse::<u32>().ok());
    if let Some(major @ 7..) = major {
        bail!(
            "the archive is from Pi-hole {major}, but this release reads those of Pi-hole 6: upgrade Portolan"
        );
    }
    portolan_text::toml::check_size(text).context("pihole.toml cannot be read")?;
    // The parser's own message quotes the line, which may have the hash of the password.
    toml::from_str(text).map_err(|error| {
        let before = text.bytes().take(error.span().unwrap_or_default().start);
        let line = before.filter(|byte| *byte == b'\n').count() + 1;
        anyhow!(
            "line {line} of pihole.toml is invalid ({}): {EXPORT_ADVICE}",
            error.message()
        )
    })
}

/// Imports `ENABLED,RANGE,SERVER[,DOMAIN]`.
fn import_reverse_server(entry: &str, draft: &mut SetupDraft) -> anyhow::Result<()> {
    let parts = Vec::from_iter(
        entry
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty()),
    );
    let ["true", range, server, domains @ ..] = parts.as_slice() else {
        bail!("it is disabled or incomplete; if you need it, add forward lines to the Corefile");
    };
    for zone in domains.iter().take(1).chain([range]) {
        draft.corefile.forward(Some(zone), server, &mut draft.notes);
    }
    Ok(())
}

fn import_local_names(dns: ConfigNode<'_>, hosts_file: &str, draft: &mut SetupDraft) {
    let domain = domain_name(&dns.get("domain.name").or(dns.get("domain")).text()).ok();
    let suffix = domain.as_ref().filter(|_| dns.get("expandHosts").is_set());
    let own = dns.get("hosts").lines();
    // Every hosts file has lines for localhost and for the multicast groups of IPv6.
    let is_standard = |(address, names): (IpAddr, Vec<&str>)| {
        address.is_loopback() || names.iter().all(|name| name.starts_with("ip6-"))
    };
    let system =
        content_lines(hosts_file).filter(|line| !hosts_line(line).is_some_and(is_standard));
    for line in own.iter().map(String::as_str).chain(system) {
        let Some((address, names)) = hosts_line(line) else {
            draft.notes.skipped(
                format_args!("record {line}"),
                "this is not an address with names; add it with portolan record set",
            );
            continue;
        };
        for name in names {
            let expanded = suffix
                .filter(|_| !name.contains('.'))
                .map(|suffix| format!("{name}.{suffix}"));
            for name in expanded.as_deref().into_iter().chain([name]) {
                let result = draft.records.add(name, &address.to_string(), None);
                draft
                    .notes
                    .check(format_args!("record {address} {name}"), result);
            }
        }
    }
    for (key, option) in [("hostRecord", "host-record"), ("cnameRecords", "cname")] {
        for value in dns.get(key).lines() {
            dnsmasq::import_line(&format!("{option}={value}"), draft);
        }
    }
    // Early releases of Pi-hole 6 have no such switch, and their domain may be a public one.
    let local = dns.get("domain.local");
    let domain = domain.filter(|name| local.is_set() || !local.is_off() && name.label_count() == 1);
    draft.corefile.local_domains.extend(domain);
}

fn import_blocking(dns: ConfigNode<'_>, draft: &mut SetupDraft) {
    let mode = dns.get("blocking.mode").text().to_ascii_uppercase();
    match mode.as_str() {
        "" | "NULL" => draft.corefile.block_response = Some("null"),
        "NX" | "NXDOMAIN" => {}
        _ => draft.notes.differs(format_args!("blocking mode {mode}"), "blocked names get NXDOMAIN; block_response in the Corefile can also be null or refused"),
    }
    if dns.get("blocking.active").is_off() {
        draft.notes.differs(
            "dns.blocking.active",
            "blocking was off, and is now on; run portolan block pause to lift it",
        );
    }
    if dns.get("CNAMEdeepInspect").is_off() {
        draft.notes.differs(
            "dns.CNAMEdeepInspect",
            "the targets of aliases are always checked; allow a name to skip that",
        );
    }
    for (key, line) in [
        ("mozillaCanary", "deny use-application-dns.net"),
        ("iCloudPrivateRelay", "deny mask.icloud.com"),
    ] {
        if dns.get("specialDomains").get(key).is_off() {
            draft.corefile.removed_lines.push(line);
        }
    }
}
