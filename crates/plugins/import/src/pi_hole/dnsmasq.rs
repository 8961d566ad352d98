//! Imports the dnsmasq options that people commonly add to Pi-hole.

use std::net::IpAddr;

use anyhow::{bail, ensure};
use portolan_household::Audience;
use portolan_household::rule::NamePattern;
use portolan_proto::Name;

use crate::draft::SetupDraft;
use crate::notes::Importance;
use crate::records::domain_name;
use crate::rules::{SourceEntry, SourceRank};

const UNSUPPORTED: &str = "translate it by hand, with the manual's page on migrating from dnsmasq";

const MAX_LINE_BYTES: usize = 1_024;

/// The options without which the server is more open or less protective.
const PROTECTIVE_OPTIONS: [&str; 7] = [
    "bogus-nxdomain",
    "dnssec",
    "except-interface",
    "ignore-address",
    "interface",
    "listen-address",
    "local-service",
];

pub(super) fn import_lines(lines: &[String], draft: &mut SetupDraft) {
    for line in lines {
        let line = line.split(" #").next().unwrap_or_default().trim();
        if let Err(advice) = import_option(line, draft) {
            let option = line.split('=').next().unwrap_or_default().trim();
            let importance = if PROTECTIVE_OPTIONS.contains(&option) {
                Importance::Exposure
            } else {
                Importance::Answer
            };
            draft.notes.skipped(importance, line, advice);
        }
    }
}

fn import_option(line: &str, draft: &mut SetupDraft) -> anyhow::Result<()> {
    ensure!(line.len() <= MAX_LINE_BYTES, UNSUPPORTED);
    let (option, value) = line.split_once('=').unwrap_or((line, ""));
    let option = option.trim();
    let value = value.trim();
    if option == "rebind-domain-ok" {
        for domain in value.split('/').filter(|domain| !domain.is_empty()) {
            let domain = domain_name(domain.trim_start_matches('.'))?;
            draft.corefile.blocking.rebinding_exceptions.insert(domain);
        }
        return Ok(());
    }
    if let Some((domains, target)) = value.strip_prefix('/').and_then(|it| it.rsplit_once('/')) {
        return domains
            .split('/')
            .map(|domain| domain.trim_start_matches('.'))
            .try_for_each(|domain| import_domain(option, domain, target, draft));
    }
    let mut parts: Vec<_> = value
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .collect();
    let ttl = parts.last().and_then(|last| last.parse().ok());
    parts.pop_if(|_| ttl.is_some());
    match (option, parts.as_slice()) {
        ("strict-order", []) => draft.corefile.forward.is_sequential = true,
        ("all-servers", []) => draft
            .corefile
            .forward
            .race_upstreams(line, &mut draft.notes),
        ("stop-dns-rebind", []) => draft.corefile.blocking.prevents_rebinding = true,
        ("domain-needed", []) => draft.corefile.forward.keep_local("")?,
        ("filter-AAAA", []) => drop(draft.corefile.access.without_ipv6.insert(Name::root())),
        ("localise-queries", []) => draft.corefile.localises_queries = true,
        ("min-cache-ttl", []) if ttl.is_some() => draft.corefile.cache.min_ttl = ttl,
        ("max-cache-ttl", []) if ttl > Some(0) => draft.corefile.cache.max_ttl = ttl,
        // Portolan reads no resolv.conf, and chooses the size of its datagrams itself.
        ("no-resolv" | "edns-packet-max", []) => {}
        ("server", [server]) => draft.corefile.forward.add(None, server, &mut draft.notes),
        ("rev-server", [range, server]) => {
            draft
                .corefile
                .forward
                .add(Some(range), server, &mut draft.notes);
        }
        ("cname", [names @ .., target]) if !names.is_empty() => {
            names
                .iter()
                .try_for_each(|name| draft.records.add(name, target, ttl))?;
        }
        ("host-record", _) => {
            let (addresses, names): (Vec<&str>, _) = parts
                .iter()
                .partition(|part| part.parse::<IpAddr>().is_ok());
            ensure!(!addresses.is_empty() && !names.is_empty(), UNSUPPORTED);
            for name in names {
                addresses
                    .iter()
                    .try_for_each(|address| draft.records.add(name, address, ttl))?;
            }
        }
        _ => bail!(UNSUPPORTED),
    }
    Ok(())
}

/// Imports `OPTION=/DOMAIN/TARGET`.
fn import_domain(
    option: &str,
    domain: &str,
    target: &str,
    draft: &mut SetupDraft,
) -> anyhow::Result<()> {
    match (option, target) {
        ("server" | "local", "") => draft.corefile.forward.keep_local(domain)?,
        ("server" | "local", _) => {
            draft
                .corefile
                .forward
                .add(Some(domain), target, &mut draft.notes);
        }
        // This is how people keep a site from IPv6. Its A queries are forwarded.
        ("address", "::") => drop(
            draft
                .corefile
                .access
                .without_ipv6
                .insert(domain_name(domain)?),
        ),
        ("address", "" | "#" | "0.0.0.0") => {
            let entry = format!("address=/{domain}/{target}");
            let source = SourceEntry::new(&entry, SourceRank::Refuse, "");
            draft.rules.add(
                source,
                &NamePattern::Subdomains(domain_name(domain)?),
                &[Audience::All],
            )?;
        }
        ("address", _) if target.parse::<IpAddr>().is_ok() => {
            if domain.starts_with("*.") {
                draft.records.add(domain, target, None)?;
            } else {
                draft.records.add_domain(domain, target)?;
            }
        }
        _ => bail!(UNSUPPORTED),
    }
    Ok(())
}
