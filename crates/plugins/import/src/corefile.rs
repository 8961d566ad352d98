//! The Corefile of the ready set-up, with the imported upstreams and blocking mode.
//!
//! Only parsed addresses and names are written, so no text of the input can become a directive.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::{Context as _, bail, ensure};
use ipnet::IpNet;
use portolan_clients::ClientId;
use portolan_proto::Name;

use super::notes::{ImportNotes, without_secrets};
use super::records::domain_name;

/// The differences from the ready set-up.
#[derive(Default)]
pub(super) struct CorefileDraft {
    pub(super) block_response: Option<&'static str>,
    /// The starts of the lines that are left out.
    pub(super) removed_lines: Vec<&'static str>,
    /// The lines of an `acl` directive.
    pub(super) access_rules: Vec<String>,
    /// The domains that are never sent to the default upstreams.
    pub(super) local_domains: BTreeSet<Name>,
    pub(super) prefers_fastest: bool,
    upstreams: Vec<Upstream>,
    /// The upstreams of single zones. A zone without any uses the default ones.
    zones: BTreeMap<ForwardedZone, Vec<Upstream>>,
    /// The number of upstreams that were given for zones, including invalid and repeated ones.
    zone_upstream_count: usize,
    bootstrap_servers: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ForwardedZone {
    Domain(Name),
    Reverse(IpNet),
}

#[derive(PartialEq, Eq)]
struct Upstream {
    /// The upstream as `forward` takes it.
    text: String,
    has_host_name: bool,
}

const TEMPLATE: &str = include_str!("../../../../deploy/home/Corefile");

/// The limit of one `forward` directive.
const MAX_UPSTREAMS: usize = 15;

const MAX_ZONE_UPSTREAMS: usize = 2_000;

const DOCKER_RESOLVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

impl CorefileDraft {
    /// Adds an upstream for a domain, for the reverse zones of a range, or else for all names. `#`
    /// stands for the default upstreams.
    pub(super) fn forward(&mut self, zone: Option<&str>, upstream: &str, notes: &mut ImportNotes) {
        self.zone_upstream_count += usize::from(zone.is_some());
        let scope = zone.map(|zone| format!(" for {zone}")).unwrap_or_default();
        let subject = format!("upstream {}{scope}", without_secrets(upstream));
        match self.try_forward(zone, upstream) {
            Ok(None) => {}
            Ok(Some(difference)) => notes.differs(subject, difference),
            Err(advice) => notes.skipped(subject, advice),
        }
    }

    fn try_forward(
        &mut self,
        zone: Option<&str>,
        text: &str,
    ) -> anyhow::Result<Option<&'static str>> {
        let parsed = (text != "#").then(|| Upstream::parse(text)).transpose()?;
        let upstreams = match zone {
            None => &mut self.upstreams,
            Some("") => bail!(
                "names without a dot cannot have an upstream of their own; forward the router's domain"
            ),
            Some(zone) => {
                ensure!(
                    !self.is_full(),
                    "at most {MAX_ZONE_UPSTREAMS} upstreams of zones are imported; add forward lines to the Corefile"
                );
                let zone = match ClientId::parse(zone) {
                    Some(ClientId::Network(range)) => ForwardedZone::Reverse(range),
                    _ => ForwardedZone::Domain(domain_name(zone.trim_start_matches("*."))?),
                };
                self.zones.entry(zone).or_default()
            }
        };
        let (upstream, difference) = parsed.unzip();
        if let Some(upstream) = upstream.filter(|it| !upstreams.contains(it)) {
            ensure!(
                upstreams.len() < MAX_UPSTREAMS,
                "forward takes {MAX_UPSTREAMS} upstreams; choose them in the Corefile"
            );
            upstreams.push(upstream);
        }
        let is_wildcard = zone.is_some_and(|zone| zone.starts_with("*."));
        let wildcard = is_wildcard.then_some(
            "it also gets the domain itself; give that a record if it needs another answer",
        );
        Ok(wildcard.or_else(|| difference.flatten()))
    }

    /// Returns whether no more zones can be forwarded.
    pub(super) fn is_full(&self) -> bool {
        self.zone_upstream_count > MAX_ZONE_UPSTREAMS
    }

    /// Adds a server that resolves the host names of upstreams.
    pub(super) fn add_bootstrap_server(&mut self, text: &str) -> anyhow::Result<()> {
        let server = Upstream::parse(text).ok().map(|(server, _)| server);
        let server = server.filter(|it| !it.has_host_name && !it.text.contains("://"));
        let server = server.context("only plain addresses are possible; write the upstreams as tls://ADDRESS%NAME, which needs none")?;
        ensure!(
            self.bootstrap_servers.len() < MAX_UPSTREAMS,
            "the first {MAX_UPSTREAMS} are used"
        );
        self.bootstrap_servers.push(server.text);
        Ok(())
    }

    pub(super) fn render(&self, notes: &mut ImportNotes) -> String {
        if self.upstreams.is_empty() {
            notes.differs("upstreams", "none could be imported, so the Corefile forwards to Quad9; set UPSTREAMS to change that");
        }
        let mut lines = Vec::new();
        let mut template = TEMPLATE.lines();
        while let Some(line) = template.next() {
            let content = line.trim_start();
            let is_example = content.starts_with("# forward ") && !self.zones.is_empty();
            if content == "querylog" {
                lines.extend(self.further_directives(notes));
            }
            if let Some(default) = content.strip_prefix("forward . ") {
                lines.extend(self.forward_directives(default.trim_end_matches(" {")));
                // The set-up's way to reach time servers would add an upstream that the old server lacks.
                lines.extend(
                    template
                        .find(|line| line.trim() == "cache")
                        .map(str::to_owned),
                );
            } else if let Some(response) = self
                .block_response
                .filter(|_| content.starts_with("block_response"))
            {
                lines.push(line.replace("nxdomain", response));
            } else if !is_example
                && !self
                    .removed_lines
                    .iter()
                    .any(|start| content.starts_with(start))
            {
                lines.push(line.to_owned());
            }
        }
        lines.join("\n")
    }

    fn further_directives(&self, notes: &mut ImportNotes) -> Vec<String> {
        let (mut directives, mut denials) = (Vec::new(), Vec::new());
        for domain in &self.local_domains {
            let is_inside = |zone: &ForwardedZone| matches!(zone, ForwardedZone::Domain(name) if name.is_within(domain));
            if !self.zones.keys().any(is_inside) {
                denials.push(format!("deny {domain}"));
                notes.differs(
                    format_args!("local domain {domain}"),
                    "its unknown names reach the upstreams during a pause, or if a client is exempt from blocking; to prevent that, replace its deny line in the Corefile with a forward line for the router",
                );
            } else if !self
                .zones
                .contains_key(&ForwardedZone::Domain(domain.clone()))
            {
                notes.differs(
                    format_args!("local domain {domain}"),
                    "its unknown names go to the upstreams; forward the whole domain to the router",
                );
            }
        }
        if !denials.is_empty() {
            directives.push(
                "    # Keep the unknown names of local domains from the upstreams.".to_owned(),
            );
            directives.push(directive("blocklist", &denials));
        }
        if !self.access_rules.is_empty() {
            directives.push(directive("acl", &self.access_rules));
        }
        directives
    }

    fn forward_directives(&self, default: &str) -> Vec<String> {
        let joined =
            |upstreams: &[Upstream]| Vec::from_iter(upstreams.iter().map(|it| &*it.text)).join(" ");
        let forward = |zone: &str, own: &[Upstream]| {
            let (upstreams, text) = match (own, self.upstreams.as_slice()) {
                ([], []) => (own, default.to_owned()),
                ([], common) => (common, format!("{{$UPSTREAMS:{}}}", joined(common))),
                _ => (own, joined(own)),
            };
            let mut properties = Vec::new();
            if !self.bootstrap_servers.is_empty() && upstreams.iter().any(|it| it.has_host_name) {
                properties.push(format!("resolver {}", self.bootstrap_servers.join(" ")));
            }
            if self.prefers_fastest && upstreams.len() > 1 {
                properties.push("policy fastest".to_owned());
            }
            directive(&format!("forward {zone} {text}"), &properties)
        };
        // The first directive that matches is used, so the longest zones come first.
        let mut zones = Vec::from_iter(&self.zones);
        zones.sort_by_key(|(zone, _)| Reverse(zone.specificity()));
        let zones = zones.into_iter().map(|(zone, upstreams)| match zone {
            ForwardedZone::Domain(name) => forward(&name.to_string(), upstreams),
            ForwardedZone::Reverse(range) => forward(&range.to_string(), upstreams),
        });
        zones.chain([forward(".", &[])]).collect()
    }
}

impl ForwardedZone {
    /// Returns eight times the number of labels, which a range may have a part of.
    fn specificity(&self) -> usize {
        match self {
            Self::Domain(name) => 8 * name.label_count(),
            Self::Reverse(IpNet::V4(range)) => 16 + usize::from(range.prefix_len()),
            Self::Reverse(IpNet::V6(range)) => 16 + 2 * usize::from(range.prefix_len()),
        }
    }
}

impl Upstream {
    /// Parses an upstream of either program, and also returns how it behaves differently.
    fn parse(text: &str) -> anyhow::Result<(Self, Option<&'static str>)> {
        const INVALID: &str = "this is not an address or a host name with an optional port; add it to the Corefile by hand";
        let (written_scheme, rest) = text.split_once("://").unwrap_or(("udp", text));
        let (scheme, mut difference) = match written_scheme {
            "udp" => ("", None),
            "tcp" => (
                "",
                Some("it is also queried over UDP; add force_tcp to forward to prevent that"),
            ),
            "tls" => ("tls://", None),
            "https" => ("https://", None),
            "h3" => (
                "https://",
                Some("it is queried over HTTP/2; check it with portolan status"),
            ),
            "quic" => (
                "tls://",
                Some("it is queried over TLS on port 853; check it with portolan status"),
            ),
            _ => bail!(
                "DNS stamps and this protocol are not supported; add the provider's tls:// address to the Corefile"
            ),
        };
        let (server, path) = rest.split_once('/').unwrap_or((rest, ""));
        ensure!(
            matches!(path, "" | "dns-query"),
            "the only possible path is /dns-query; add the provider's tls:// address to the Corefile"
        );
        let is_address = server.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        let (host, port) = match server.rsplit_once(['#', ':']).filter(|_| !is_address) {
            Some((host, _)) if written_scheme == "quic" => (host, None),
            Some((host, port)) => (
                host,
                Some(
                    port.parse()
                        .ok()
                        .filter(|port| *port > 0)
                        .context(INVALID)?,
                ),
            ),
            None => (server, None),
        };
        let address = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        if scheme.is_empty() && matches!(port, None | Some(53)) {
            difference = address.and_then(loopback_difference).or(difference);
        }
        let server = match (address, port) {
            (Some(address), Some(port)) => SocketAddr::new(address, port).to_string(),
            (Some(address), None) => address.to_string(),
            (None, _) => {
                let name = domain_name(host).ok().context(INVALID)?;
                let top_level = name.labels().last().and_then(|label| label.first());
                ensure!(top_level.is_some_and(u8::is_ascii_alphabetic), INVALID);
                if name.label_count() == 1 {
                    difference = Some(
                        "the name of a container does not resolve in the host network; set UPSTREAMS to its published port, or use the unbound profile",
                    );
                }
                let port = port.map(|port| format!(":{port}")).unwrap_or_default();
                format!("{}{port}", name.to_string().trim_end_matches('.'))
            }
        };
        let upstream = Self {
            text: format!("{scheme}{server}"),
            has_host_name: address.is_none(),
        };
        Ok((upstream, difference))
    }
}

/// Returns why port 53 of an address may no longer reach the server that it did.
fn loopback_difference(address: IpAddr) -> Option<&'static str> {
    match address {
        IpAddr::V4(DOCKER_RESOLVER) => Some(
            "Docker's resolver does not exist in the host network; name another server in the Corefile",
        ),
        IpAddr::V4(Ipv4Addr::LOCALHOST) | IpAddr::V6(Ipv6Addr::LOCALHOST) => Some(
            "in the host network, this is Portolan itself; name another port or server in the Corefile, or use the unbound profile",
        ),
        _ => None,
    }
}

fn directive(line: &str, properties: &[String]) -> String {
    match properties {
        [] => format!("    {line}"),
        _ => format!(
            "    {line} {{\n        {}\n    }}",
            properties.join("\n        ")
        ),
    }
}
