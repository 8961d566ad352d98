//! Decides which of the names that a container or service asks for are served.
//!
//! A container inherits the labels and variables of its image, so the operator may never have seen
//! them. Every name passes through [`read`], whichever label, variable or pattern it comes from.

use std::net::IpAddr;

use portolan_namespace::Sensitive;
use portolan_proto::Name;

use crate::config::Config;
use crate::flagged::{Flagged, Verdict};
use crate::labels::{self, Request, Target};
use crate::model::Facts;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Destination {
    Host,
    Container,
    Elsewhere,
}

/// Reads what a container or service asks for, without the names that are not allowed.
pub(crate) fn read(facts: Facts<'_>, config: &Config) -> Request {
    let mut request = labels::read(facts, config.wanted());
    let zones = &config.allowed_zones;
    let destination = destination(request.target.as_ref(), config);
    let mut flagged = Vec::new();
    let mut keeps = |name: &Name, verdict: Option<Verdict>| {
        flagged.extend(verdict.map(|verdict| Flagged {
            verdict,
            name: name.clone(),
        }));
        verdict.and_then(Verdict::refusal).is_none()
    };
    let written = std::mem::take(&mut request.written);
    for (index, name) in std::mem::take(&mut request.names).into_iter().enumerate() {
        if keeps(&name, judge(&name, destination, zones)) {
            request.written += usize::from(index < written);
            request.names.push(name);
        }
    }
    // These names are not served here, and a publisher changes only its own zones.
    if let Some(published) = &mut request.published {
        published.records.retain(|record| {
            let verdict = is_outside(&record.name, zones).then_some(Verdict::OutsideZones);
            keeps(&record.name, verdict)
        });
    }
    flagged.sort_unstable();
    flagged.dedup();
    request.flagged = flagged;
    request
}

fn judge(name: &Name, destination: Destination, zones: &[Name]) -> Option<Verdict> {
    if is_outside(name, zones) {
        return Some(Verdict::OutsideZones);
    }
    let sensitive = Sensitive::of(name)?;
    match (sensitive, destination) {
        // Allowing the zone of the LAN is not a decision about proxy settings.
        (Sensitive::Wpad, _) => (!zones.contains(name)).then_some(Verdict::Served(sensitive)),
        _ if !zones.is_empty() => None,
        // Names such as `app.localhost` are common on development machines.
        (Sensitive::BelowLocalhost, Destination::Host | Destination::Container) => None,
        (_, Destination::Host) => Some(Verdict::Served(sensitive)),
        _ => Some(Verdict::Redirected(sensitive)),
    }
}

fn is_outside(name: &Name, zones: &[Name]) -> bool {
    !zones.is_empty() && !zones.iter().any(|zone| name.is_within(zone))
}

fn destination(target: Option<&Target>, config: &Config) -> Destination {
    let is_host = |address: &IpAddr| {
        let address = address.to_canonical();
        address.is_loopback() || config.host_ips.borrow().contains(&address)
    };
    // An image cannot choose what `wan` stands for.
    let is_host_or_wan = |target: &portolan_target::Target| match target {
        portolan_target::Target::Fixed(address) => is_host(address),
        _ => true,
    };
    match target {
        Some(Target::Own(_)) => Destination::Container,
        None if config.own_networks.is_some() => Destination::Container,
        None | Some(Target::Host) => Destination::Host,
        Some(Target::Addresses(all)) if all.iter().all(is_host) => Destination::Host,
        Some(Target::Public(all)) if all.iter().all(is_host_or_wan) => Destination::Host,
        // The owner of an alias target can change its addresses at any time.
        Some(Target::Addresses(_) | Target::Public(_) | Target::Alias(_)) => Destination::Elsewhere,
    }
}

#[cfg(test)]
mod tests {
    use portolan_table::LayerId;

    use super::*;
    use crate::Endpoint;
    use crate::model::{Health, Labels, Observed, Process};

    const NAMES: &str = "*.org localhost a.localhost wpad.lan *.lan";

    #[test]
    fn sensitive_names_are_served_only_if_they_point_to_this_host() {
        let (away, own) = ("wpad.lan *.lan", "a.localhost wpad.lan *.lan");
        for (target, expected) in [
            ("", NAMES),
            ("host", NAMES),
            ("192.0.2.1 ::1 127.0.0.1", NAMES),
            ("wan", NAMES),
            ("container", own),
            ("container:lan", own),
            ("192.0.2.2", away),
            ("192.0.2.1 2001:db8::2", away),
            ("wan 192.0.2.2", away),
            ("proxy.example.org", away),
        ] {
            let labels = [("coredns.host.name", NAMES), ("portolan.target", target)];
            assert_eq!(served(&request(&labels, &config(""))), expected, "{target}");
        }
        let mut config = config("");
        config.own_networks = Some(Vec::new());
        let request = request(&[("coredns.host.name", NAMES)], &config);
        assert_eq!((served(&request).as_str(), request.written), (own, 3));
    }

    #[test]
    fn allowed_zones_limit_names_and_lift_the_refusal() {
        let labels = [("coredns.host.name", NAMES), ("portolan.target", "::2")];
        for (zones, expected, flagged) in [
            (".", NAMES, 1),
            (". wpad.lan", NAMES, 0),
            ("org", "*.org", 4),
            ("example.org lan", "wpad.lan *.lan", 4),
        ] {
            let request = request(&labels, &config(zones));
            assert_eq!(served(&request), expected, "{zones}");
            assert_eq!(request.flagged.len(), flagged, "{zones}");
        }
    }

    #[test]
    fn allowed_zones_limit_the_labels_of_external_dns() {
        let mut config = config("example.org");
        config.wishes = Some(portolan_feed::Wishes::default());
        let labels = [
            ("external-dns.io/hostname-0", "a.example.org"),
            ("external-dns.io/hostname-1", "a.example.net"),
        ];
        let request = request(&labels, &config);
        assert_eq!(request.published.unwrap().records.len(), 1);
        assert_eq!(request.flagged[0].text(), "a.example.net");
    }

    fn config(zones: &str) -> Config {
        let (endpoint, host) = (Endpoint::Unix("unused".into()), [192, 0, 2, 1].into());
        let zones = zones.split_whitespace();
        Config {
            allowed_zones: zones.map(|zone| zone.parse().unwrap()).collect(),
            ..Config::new(LayerId(1), "m".into(), endpoint, vec![host])
        }
    }

    fn request(labels: &[(&str, &str)], config: &Config) -> Request {
        let labels = labels.iter().map(|&(key, text)| (key.into(), text.into()));
        let observed = Observed {
            id: "c1".into(),
            name: "web".to_owned(),
            labels: labels.collect::<Labels>(),
            image: String::new(),
            details: None,
            checked_at: None,
            networks: None,
            process: Process::Running,
            health: Health::Unknown,
        };
        read(observed.facts(), config)
    }

    fn served(request: &Request) -> String {
        let names = request.names.iter().map(ToString::to_string);
        let names = names.map(|name| name.trim_end_matches('.').to_owned());
        names.collect::<Vec<_>>().join(" ")
    }
}
