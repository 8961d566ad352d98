//! Imports the local records, and the domains that Pi-hole does not forward.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_household::rule::dotted;
use portolan_proto::Name;

use super::dnsmasq;
use crate::draft::SetupDraft;
use crate::node::{ConfigNode, content_lines};
use crate::notes::Importance;
use crate::records::{domain_name, hosts_line};

/// The domains that FTL keeps local, apart from those that `forward` keeps from every upstream.
const LOCAL_DOMAINS: [&str; 5] = ["bind", "home.arpa", "internal", OWN_NAME, "test"];

const OWN_NAME: &str = "pi.hole";

pub(super) fn import(dns: ConfigNode<'_>, hosts_file: &str, draft: &mut SetupDraft) {
    let domain = domain_name(&dns.get("domain.name").or(dns.get("domain")).text()).ok();
    let suffix = match &domain {
        Some(domain) if dns.get("expandHosts").is_set() => Some(dotted(domain)),
        _ => None,
    };
    let own_lines = dns.get("hosts").lines();
    // Every hosts file has lines for localhost and for the multicast groups of IPv6.
    let is_standard = |(address, names): (IpAddr, Vec<&str>)| {
        address.is_loopback() || names.iter().all(|name| name.starts_with("ip6-"))
    };
    let system =
        content_lines(hosts_file).filter(|line| !hosts_line(line).is_some_and(is_standard));
    import_hosts(
        own_lines.iter().map(String::as_str).chain(system),
        suffix.as_deref(),
        draft,
    );
    for (key, option) in [("hostRecord", "host-record"), ("cnameRecords", "cname")] {
        let lines: Vec<_> = dns
            .get(key)
            .lines()
            .iter()
            .map(|value| format!("{option}={value}"))
            .collect();
        dnsmasq::import_lines(&lines, draft);
    }
    for (switch, key) in [("force4", "IPv4"), ("force6", "IPv6")] {
        let reply = dns.get("reply.host");
        if reply.get(switch).is_set() && reply.get(key).is_set() {
            let result = draft.records.add(OWN_NAME, &reply.get(key).text(), None);
            draft
                .notes
                .check(format_args!("dns.reply.host.{key}"), result);
        }
    }
    draft.corefile.localises_queries = !dns.get("localise").is_off();
    keep_domains_local(dns, domain.as_ref(), draft);
}

/// Keeps Pi-hole's own `domain` and the fixed ones from the upstreams. Conditional forwarding must
/// have been imported.
fn keep_domains_local(dns: ConfigNode<'_>, domain: Option<&Name>, draft: &mut SetupDraft) {
    let switch = dns.get("domain.local");
    let needs_domain = dns.get("domainNeeded").is_set();
    let mut zones = BTreeSet::from(LOCAL_DOMAINS.map(str::to_owned));
    zones.extend(needs_domain.then(String::new));
    if let Some(domain) = domain {
        let zone = dotted(domain);
        // Early releases of Pi-hole 6 have no switch, and a domain with a dot may be a public one.
        if switch.is_off() {
            zones.remove(&zone);
        } else if switch.is_set() || needs_domain || domain.label_count() == 1 {
            zones.insert(zone);
        } else if !zones.contains(&zone) && !draft.corefile.forward.names(domain) {
            let subject = format_args!("local domain {zone}");
            let advice = "its unknown names go to the upstreams; if it has no public records, add it to local_zones in forward in the Corefile";
            draft.notes.differs(Importance::Exposure, subject, advice);
        }
    }
    for zone in zones {
        let result = draft.corefile.forward.keep_local(&zone);
        draft
            .notes
            .check(format_args!("local domain {zone}"), result);
    }
}

/// Imports the lines of a hosts file. A name without a dot is also put into the domain `suffix`.
fn import_hosts<'a>(
    lines: impl Iterator<Item = &'a str>,
    suffix: Option<&str>,
    draft: &mut SetupDraft,
) {
    let mut first_names = BTreeMap::new();
    for line in lines {
        let Some((address, names)) = hosts_line(line) else {
            let advice = "this is not an address with names; add it with portolan record set";
            draft
                .notes
                .skipped(Importance::Answer, format_args!("record {line}"), advice);
            continue;
        };
        for name in names {
            let expanded = match suffix {
                Some(suffix) if !name.contains('.') => Some(format!("{name}.{suffix}")),
                _ => None,
            };
            for name in expanded.as_deref().into_iter().chain([name]) {
                let result = draft.records.add(name, &address.to_string(), None);
                draft
                    .notes
                    .check(format_args!("record {address} {name}"), result);
                let has_pointer = name.contains('.') && !address.is_unspecified();
                if has_pointer
                    && first_names
                        .entry(address)
                        .or_insert_with(|| name.to_owned())
                        != name
                {
                    let advice = "it returns all names of the address, not only the first; an alias has no such record";
                    draft.notes.differs(
                        Importance::Minor,
                        format_args!("reverse lookup of {address}"),
                        advice,
                    );
                }
            }
        }
    }
}
