//! Collects the upstreams, and the zones that have their own or none.

mod directives;
mod zone;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use ipnet::IpNet;
use portolan_forward::MAX_UPSTREAMS;
use portolan_proto::{Name, is_private};

use self::zone::ForwardedZone;
use super::upstream::{Difference, Upstream, UpstreamTransport};
use crate::notes::{ImportNotes, Importance, without_secrets};

/// The upstreams, and the zones that have their own or none.
#[derive(Default)]
pub(crate) struct ForwardDraft {
    upstreams: Vec<Upstream>,
    /// The upstreams that are tried after those.
    fallbacks: Vec<Upstream>,
    /// The upstreams of single zones. A zone without any uses the default ones.
    zones: BTreeMap<ForwardedZone, Vec<Upstream>>,
    /// The number of upstreams that were given for zones, including invalid and repeated ones.
    zone_upstream_count: usize,
    bootstrap_servers: Vec<String>,
    /// The zones that are not forwarded, unless they have upstreams of their own.
    local_zones: BTreeSet<ForwardedZone>,
    /// The clients that may use the upstreams although their addresses are public.
    public_clients: BTreeSet<IpNet>,
    /// Whether the upstreams are tried in their order, instead of the fastest first.
    pub(crate) is_sequential: bool,
}

/// The upstream that stands for the default ones in both programs.
const DEFAULT_UPSTREAMS: &str = "#";

const MAX_ZONE_UPSTREAMS: usize = 2_000;

/// The limits of a line with the upstreams of a zone. `forward` takes fewer, which gets a note.
const MAX_LINE_UPSTREAMS: usize = 32;
const MAX_LINE_BYTES: usize = 1_024;

const WITHOUT_ZONE_UPSTREAM: &str = "a zone that has no upstream left is sent to the default ones";

/// The networks whose reverse names only a server in them can know.
pub(crate) const PRIVATE_NETWORKS: [&str; 4] =
    ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fd00::/8"];

impl ForwardDraft {
    /// Adds an upstream for a zone, or else for all names. A zone is a domain, a range for its reverse
    /// zones, or empty for the names without a dot.
    pub(crate) fn add(&mut self, zone: Option<&str>, upstream: &str, notes: &mut ImportNotes) {
        self.zone_upstream_count += usize::from(zone.is_some());
        let scope = match zone {
            None => String::new(),
            Some("") => " for names without a dot".to_owned(),
            Some(zone) => format!(" for {zone}"),
        };
        let subject = format!("upstream {}{scope}", shown(upstream));
        match self.try_add(zone, upstream) {
            Err(advice) if zone.is_some() => {
                let advice = format_args!("{advice}; {WITHOUT_ZONE_UPSTREAM}");
                notes.skipped(Importance::Exposure, subject, advice);
            }
            result => report(&subject, result, notes),
        }
    }

    /// Adds the upstreams in a text, which has spaces between them, for each of some zones.
    pub(crate) fn add_all<'a>(
        &mut self,
        zones: impl Iterator<Item = &'a str>,
        upstreams: &str,
        notes: &mut ImportNotes,
    ) {
        let is_readable = upstreams.len() <= MAX_LINE_BYTES
            && (1..=MAX_LINE_UPSTREAMS).contains(&upstreams.split_whitespace().count());
        for zone in zones {
            if is_readable && !self.is_full() {
                for upstream in upstreams.split_whitespace() {
                    self.add(Some(zone), upstream, notes);
                }
            } else {
                let subject = format_args!("upstreams for {zone}");
                let advice = format_args!(
                    "there are none, or too many upstreams or zones; add a forward line to the Corefile; {WITHOUT_ZONE_UPSTREAM}"
                );
                notes.skipped(Importance::Exposure, subject, advice);
            }
        }
    }

    fn try_add(&mut self, zone: Option<&str>, text: &str) -> anyhow::Result<Option<Difference>> {
        let parsed = (text != DEFAULT_UPSTREAMS)
            .then(|| Upstream::parse(text))
            .transpose()?;
        let upstreams = match zone {
            None => &mut self.upstreams,
            Some(zone) => {
                ensure!(
                    !self.is_full(),
                    "at most {MAX_ZONE_UPSTREAMS} upstreams of zones are imported; add forward lines to the Corefile"
                );
                self.zones
                    .entry(ForwardedZone::parse(zone.trim_start_matches("*."))?)
                    .or_default()
            }
        };
        let (upstream, difference) = parsed.unzip();
        if let Some(upstream) = upstream.filter(|upstream| !upstreams.contains(upstream)) {
            ensure!(
                upstreams.len() < MAX_UPSTREAMS,
                "forward takes {MAX_UPSTREAMS} upstreams; choose them in the Corefile"
            );
            upstreams.push(upstream);
        }
        let is_wildcard = zone.is_some_and(|zone| zone.starts_with("*."));
        let wildcard = (
            Importance::Answer,
            "it also gets the domain itself; give that a record if it needs another answer",
        );
        Ok(difference
            .flatten()
            .or_else(|| is_wildcard.then_some(wildcard)))
    }

    /// Adds an upstream that is tried after the default ones, which must have been added.
    pub(crate) fn add_fallback(&mut self, text: &str, notes: &mut ImportNotes) {
        let result = self.try_add_fallback(text);
        report(&format!("fallback {}", shown(text)), result, notes);
    }

    fn try_add_fallback(&mut self, text: &str) -> anyhow::Result<Option<Difference>> {
        let (upstream, difference) = Upstream::parse(text)?;
        ensure!(
            !self.upstreams.is_empty(),
            "no upstream could be imported for it to follow; add it to UPSTREAMS"
        );
        if self.upstreams.contains(&upstream) || self.fallbacks.contains(&upstream) {
            return Ok(None);
        }
        ensure!(
            self.has_room(),
            "forward takes {MAX_UPSTREAMS} upstreams; choose them in the Corefile"
        );
        self.fallbacks.push(upstream);
        Ok(difference)
    }

    /// Takes over the setting `key`, with which the old server queried all upstreams at once.
    pub(crate) fn race_upstreams(&mut self, key: &str, notes: &mut ImportNotes) {
        self.is_sequential = false;
        let advice = "the upstreams are not queried all at once; policy in forward sets the order";
        notes.differs(Importance::Minor, key, advice);
    }

    /// Adds a server that resolves the host names of upstreams.
    pub(crate) fn add_bootstrap_server(&mut self, text: &str, notes: &mut ImportNotes) {
        let server = Upstream::parse(text)
            .ok()
            .map(|(server, _)| server)
            .filter(|server| {
                server.address.is_some() && server.transport != UpstreamTransport::Encrypted
            })
            // `resolver` takes no interface.
            .filter(|server| !server.is_scoped());
        let advice = "only plain addresses are possible; write the upstreams as tls://ADDRESS%NAME, which needs none";
        let result = server.context(advice).and_then(|server| {
            ensure!(
                self.bootstrap_servers.len() < MAX_UPSTREAMS,
                "the first {MAX_UPSTREAMS} are used"
            );
            self.bootstrap_servers.push(server.text);
            Ok(())
        });
        notes.check(format_args!("bootstrap server {}", shown(text)), result);
    }

    /// Keeps a zone from the upstreams. It is written as for [`Self::add`].
    pub(crate) fn keep_local(&mut self, zone: &str) -> anyhow::Result<()> {
        self.local_zones.insert(ForwardedZone::parse(zone)?);
        Ok(())
    }

    /// Keeps the reverse names of private networks from the default upstreams, which must have been added.
    /// `forward` does that by itself if they are public.
    pub(crate) fn keep_private_addresses_local(&mut self) {
        if self
            .upstreams
            .iter()
            .chain(&self.fallbacks)
            .any(Upstream::may_be_private)
        {
            self.local_zones.extend(
                PRIVATE_NETWORKS
                    .iter()
                    .filter_map(|range| ForwardedZone::parse(range).ok()),
            );
        }
    }

    /// Gives a domain a directive of its own with its present upstreams, so that it wins over a wildcard.
    pub(crate) fn single_out(&mut self, domain: &Name) -> anyhow::Result<()> {
        self.zone_upstream_count += 1;
        ensure!(
            !self.is_full(),
            "there are too many zones; add a forward line for the name to the Corefile"
        );
        let upstreams = self
            .enclosing(domain)
            .map(|(_, upstreams)| upstreams.clone());
        self.zones.insert(
            ForwardedZone::Domain(domain.clone()),
            upstreams.unwrap_or_default(),
        );
        Ok(())
    }

    /// Lets a network use the upstreams.
    pub(crate) fn admit(&mut self, network: IpNet) {
        if !is_private(network.network()) || !is_private(network.broadcast()) {
            self.public_clients.insert(network);
        }
    }

    /// Returns whether `forward .` can take another upstream.
    fn has_room(&self) -> bool {
        self.upstreams.len() + self.fallbacks.len() < MAX_UPSTREAMS
    }

    /// Returns whether no more zones can be forwarded.
    fn is_full(&self) -> bool {
        self.zone_upstream_count > MAX_ZONE_UPSTREAMS
    }

    /// Returns whether a domain has upstreams of its own, or none.
    pub(crate) fn names(&self, domain: &Name) -> bool {
        let zone = ForwardedZone::Domain(domain.clone());
        self.zones.contains_key(&zone) || self.local_zones.contains(&zone)
    }

    /// Iterates over the domains that have upstreams of their own.
    pub(crate) fn domains(&self) -> impl Iterator<Item = &Name> {
        self.zones.keys().filter_map(ForwardedZone::domain)
    }

    /// Reports what the directives cannot express.
    pub(crate) fn report(&self, notes: &mut ImportNotes) {
        if self.upstreams.is_empty() {
            let advice = "none could be imported, so the Corefile forwards to Quad9, with Cloudflare as the backup; set UPSTREAMS to change that";
            notes.differs(Importance::Exposure, "upstreams", advice);
        } else if self.plain_server().is_none() && self.has_room() {
            let advice = "Quad9 is asked, unencrypted, for time servers if the upstreams fail, and for the upstreams' names if this host cannot resolve them; the last forward line sets that address";
            notes.differs(Importance::Exposure, "upstreams", advice);
        }
        let default = [&self.upstreams[..], &self.fallbacks].concat();
        for upstreams in self
            .zones
            .values()
            .chain([&default])
            .filter(|upstreams| !needs_tcp(upstreams))
        {
            for upstream in upstreams
                .iter()
                .filter(|upstream| upstream.transport == UpstreamTransport::Tcp)
            {
                let advice = "it is also queried over UDP; force_tcp in forward prevents that for all upstreams of the line";
                notes.differs(
                    Importance::Minor,
                    format_args!("upstream tcp://{}", upstream.text),
                    advice,
                );
            }
        }
    }

    /// Returns the closest zone with upstreams of its own that contains a domain.
    fn enclosing(&self, domain: &Name) -> Option<(&ForwardedZone, &Vec<Upstream>)> {
        domain
            .ancestors()
            .find_map(|zone| self.zones.get_key_value(&ForwardedZone::Domain(zone)))
    }
}

/// Returns whether some upstreams are only for TCP, and none is for UDP.
fn needs_tcp(upstreams: &[Upstream]) -> bool {
    let has = |transport| {
        upstreams
            .iter()
            .any(|upstream| upstream.transport == transport)
    };
    has(UpstreamTransport::Tcp) && !has(UpstreamTransport::Udp)
}

/// Returns an upstream for a note, without its path, which may identify an account.
fn shown(upstream: &str) -> String {
    let text = without_secrets(upstream);
    let after_scheme = text.find("://").map_or(text.len(), |scheme| scheme + 3);
    let path = text.get(after_scheme..).and_then(|rest| rest.find('/'));
    path.and_then(|path| text.get(..after_scheme + path))
        .unwrap_or(&text)
        .to_owned()
}

fn report(subject: &str, result: anyhow::Result<Option<Difference>>, notes: &mut ImportNotes) {
    match result {
        Ok(None) => {}
        Ok(Some((importance, advice))) => notes.differs(importance, subject, advice),
        Err(advice) => notes.skipped(Importance::Answer, subject, advice),
    }
}
