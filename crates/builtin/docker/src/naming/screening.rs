//! Decides which of the names that a container or service requests are served.
//!
//! Every name passes through [`read`], whichever label, variable or pattern it comes from.

use std::net::IpAddr;

use portolan_namespace::SensitiveNameKind;
use portolan_proto::Name;

use crate::config::DockerConfig;
use crate::facts::ContainerNamingInputs;
use crate::naming::flagged::{FlaggedContainerName, NameScreeningVerdict};
use crate::naming::labels::{
    ContainerDnsTarget, ParsedContainerLabels, {self},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DnsTargetLocation {
    Host,
    Container,
    Elsewhere,
}

/// Parses what a container or service requests, and removes the names that are not allowed.
pub(crate) fn read(
    facts: ContainerNamingInputs<'_>,
    config: &DockerConfig,
) -> ParsedContainerLabels {
    let mut request = labels::read(facts, config.label_options());
    let zones = &config.settings.allowed_zones;
    let destination = destination(request.target.as_ref(), config);
    let mut flagged = Vec::new();
    let mut flag_and_allow = |name: &Name, verdict: Option<NameScreeningVerdict>| {
        flagged.extend(verdict.map(|verdict| FlaggedContainerName {
            verdict,
            name: name.clone(),
        }));
        verdict.and_then(NameScreeningVerdict::refusal).is_none()
    };

    // The explicit names come first, and those that pass are counted again.
    let unscreened_explicit_count = std::mem::take(&mut request.explicit_count);
    for (index, name) in std::mem::take(&mut request.names).into_iter().enumerate() {
        if flag_and_allow(&name, screen_name(&name, destination, zones)) {
            request.explicit_count += usize::from(index < unscreened_explicit_count);
            request.names.push(name);
        }
    }

    let is_allowed = |name: &Name| {
        let verdict = screen_name(name, destination, zones);
        verdict.and_then(NameScreeningVerdict::refusal).is_none()
    };
    request.sites.retain(|site| is_allowed(&site.name));

    // These names are not served here, and a publisher changes only its own zones.
    if let Some(published) = &mut request.published {
        published.records.retain(|record| {
            let verdict =
                is_outside(&record.name, zones).then_some(NameScreeningVerdict::OutsideZones);
            flag_and_allow(&record.name, verdict)
        });
    }
    flagged.sort_unstable();
    flagged.dedup();
    request.flagged = flagged;
    request
}

fn screen_name(
    name: &Name,
    destination: DnsTargetLocation,
    zones: &[Name],
) -> Option<NameScreeningVerdict> {
    if is_outside(name, zones) {
        return Some(NameScreeningVerdict::OutsideZones);
    }
    let sensitive = SensitiveNameKind::classify(name)?;
    match (sensitive, destination) {
        // Allowing the zone of the LAN is not a decision about proxy settings.
        (SensitiveNameKind::Wpad, _) => {
            (!zones.contains(name)).then_some(NameScreeningVerdict::Served(sensitive))
        }
        _ if !zones.is_empty() => None,
        // Names such as `app.localhost` are common on development machines.
        (
            SensitiveNameKind::BelowLocalhost,
            DnsTargetLocation::Host | DnsTargetLocation::Container,
        ) => None,
        (_, DnsTargetLocation::Host) => Some(NameScreeningVerdict::Served(sensitive)),
        _ => Some(NameScreeningVerdict::Redirected(sensitive)),
    }
}

/// Returns whether `label_allowed_zones` is set to `zones` that do not contain `name`.
pub(crate) fn is_outside(name: &Name, zones: &[Name]) -> bool {
    !zones.is_empty() && !zones.iter().any(|zone| name.is_within(zone))
}

fn destination(target: Option<&ContainerDnsTarget>, config: &DockerConfig) -> DnsTargetLocation {
    let is_host = |address: &IpAddr| {
        let address = address.to_canonical();
        address.is_loopback() || config.target_addresses().contains(&address)
    };
    // An image cannot choose the address that `wan` resolves to.
    let is_host_or_wan = |target: &portolan_targets::AddressTarget| match target {
        portolan_targets::AddressTarget::Fixed(address) => is_host(address),
        _ => true,
    };
    match target {
        Some(ContainerDnsTarget::Own(_)) => DnsTargetLocation::Container,
        None if config.settings.own_networks.is_some() => DnsTargetLocation::Container,
        None | Some(ContainerDnsTarget::Host) => DnsTargetLocation::Host,
        Some(ContainerDnsTarget::Addresses(all)) if all.iter().all(is_host) => {
            DnsTargetLocation::Host
        }
        Some(ContainerDnsTarget::Public(all)) if all.iter().all(is_host_or_wan) => {
            DnsTargetLocation::Host
        }
        // The owner of an alias target can change its addresses at any time.
        Some(
            ContainerDnsTarget::Addresses(_)
            | ContainerDnsTarget::Public(_)
            | ContainerDnsTarget::Alias(_),
        ) => DnsTargetLocation::Elsewhere,
    }
}

#[cfg(test)]
mod tests {
    use portolan_table::TableLayerId;

    use super::*;
    use crate::EngineEndpoint;

    const NAMES: &str = "*.org localhost a.localhost wpad.lan *.lan";

    #[test]
    fn sensitive_names_are_served_only_if_they_point_to_this_host() {
        let away = "wpad.lan *.lan";
        let own = "a.localhost wpad.lan *.lan";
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
        config.settings.own_networks = Some(Vec::new());
        let request = request(&[("coredns.host.name", NAMES)], &config);
        assert_eq!(
            (served(&request).as_str(), request.explicit_count),
            (own, 3)
        );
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
        config.desired = Some(portolan_table::DesiredRecordStore::default());
        let labels = [
            ("external-dns.io/hostname-0", "a.example.org"),
            ("external-dns.io/hostname-1", "a.example.net"),
        ];
        let request = request(&labels, &config);
        assert_eq!(request.published.unwrap().records.len(), 1);
        assert_eq!(request.flagged[0].text(), "a.example.net");
    }

    fn config(zones: &str) -> DockerConfig {
        let endpoint = EngineEndpoint::Unix("unused".into());
        let host = [192, 0, 2, 1].into();
        let mut config = DockerConfig::new(TableLayerId(1), "m".into(), endpoint, vec![host]);
        config.settings.allowed_zones = zones
            .split_whitespace()
            .map(|zone| zone.parse().unwrap())
            .collect();
        config
    }

    fn request(labels: &[(&str, &str)], config: &DockerConfig) -> ParsedContainerLabels {
        let labels = labels.iter().copied();
        let inputs = ContainerNamingInputs {
            labels: &labels.collect(),
            name: "web",
            image: "",
            details: None,
        };
        read(inputs, config)
    }

    fn served(request: &ParsedContainerLabels) -> String {
        request
            .names
            .iter()
            .map(ToString::to_string)
            .map(|name| name.trim_end_matches('.').to_owned())
            .collect::<Vec<_>>()
            .join(" ")
    }
}
