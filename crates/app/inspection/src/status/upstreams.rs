//! The list of upstreams and their health.

use std::collections::{BTreeSet, HashMap, HashSet};

use portolan_forward::UpstreamStatus;
use portolan_proto::Name;

use super::StatusCollector;
use crate::active::ActiveConfigSnapshot;
use crate::items::UpstreamItem;
use crate::text::{display_name, is_forward_name};

const MAX_LISTED_ZONES: usize = 8;

impl StatusCollector {
    /// Returns the upstreams of all server blocks.
    pub fn upstreams(&self) -> Vec<UpstreamItem> {
        let [sent] = &self.series(&["coredns_forward_requests_total"]);
        // Of several series with one address, the first counts.
        let sent: HashMap<_, _> = sent.iter().rev().map(|(to, count)| (to, *count)).collect();
        let layout = self.view.active_config.load();
        let zones = zones_by_upstream(&layout);
        upstreams(&layout)
            .into_iter()
            .map(|(upstream, written)| UpstreamItem {
                queries: sent.get(&upstream.address).copied().unwrap_or(0),
                via: upstream.via.as_str().to_owned(),
                backup: upstream.is_backup,
                zones: zones
                    .get(&upstream.address)
                    .map_or_default(|zones| first_zones(zones)),
                written,
                state: upstream.state.to_owned(),
                round_trip_ms: upstream.round_trip.map(|time| {
                    let microseconds = (time.as_secs_f64() * 1_000_000.0).round();
                    microseconds / 1_000.0
                }),
                failures: upstream.failures,
                last_failure: upstream.last_failure.map(str::to_owned),
                address: upstream.address,
            })
            .collect()
    }
}

/// Returns the names of a few zones, of which the reverse ones come last.
fn first_zones(zones: &[&Name]) -> Vec<String> {
    let (forward, reverse): (Vec<&Name>, Vec<_>) =
        zones.iter().partition(|zone| is_forward_name(zone));
    forward
        .into_iter()
        .chain(reverse)
        .take(MAX_LISTED_ZONES)
        .map(display_name)
        .collect()
}

/// Returns the upstreams in configuration order, each with the location of its `forward` directive.
/// An upstream shared by several directives is listed once: as failing if it fails for any of them,
/// and otherwise with the most informative state.
pub(crate) fn upstreams(layout: &ActiveConfigSnapshot) -> Vec<(UpstreamStatus, Option<String>)> {
    let mut all: Vec<(UpstreamStatus, Option<String>)> = Vec::new();
    let mut positions = HashMap::new();
    for block in &layout.blocks {
        let stanzas = block.resolver.iter().flat_map(|it| it.stanzas());
        for (number, stanza) in stanzas.enumerate() {
            for upstream in stanza.states() {
                let position = *positions
                    .entry(upstream.address.clone())
                    .or_insert(all.len());
                match all.get_mut(position) {
                    None => all.push((upstream, block.stanza_location(number))),
                    Some(known) if rank(&upstream) > rank(&known.0) => {
                        *known = (upstream, block.stanza_location(number));
                    }
                    Some(_) => {}
                }
            }
        }
    }
    all
}

/// Returns the zones of each upstream that gets only the names of certain zones, by its address.
pub fn zones_by_upstream(config: &ActiveConfigSnapshot) -> HashMap<String, Vec<&Name>> {
    let mut zones_of = HashMap::<String, Vec<&Name>>::new();
    let mut for_any_name = HashSet::new();
    for resolver in config.resolvers() {
        // The zones that the earlier directives for all names leave to the later ones.
        let mut excepted: Option<&[Name]> = None;
        for stanza in resolver.stanzas() {
            let is_for_all = stanza.forwarded_zones().iter().any(Name::is_root);
            let zones = if is_for_all {
                excepted
            } else {
                Some(stanza.forwarded_zones())
            };
            let addresses: BTreeSet<_> = stanza
                .states()
                .into_iter()
                .map(|state| state.address)
                .collect();
            for address in addresses {
                match zones {
                    Some(zones) => zones_of.entry(address).or_default().extend(zones),
                    None => _ = for_any_name.insert(address),
                }
            }
            if is_for_all && excepted.is_none() {
                excepted = stanza.zones_passed_on();
            }
        }
    }
    zones_of.retain(|address, zones| !zones.is_empty() && !for_any_name.contains(address));
    zones_of
}

fn rank(upstream: &UpstreamStatus) -> (bool, bool, bool) {
    let has_answered = upstream.round_trip.is_some();
    let has_failed = upstream.last_failure.is_some();
    (upstream.fails(), has_answered, has_failed)
}

/// Describes an upstream's state: its round-trip time, or its failure.
pub fn describe_state(upstream: &UpstreamStatus) -> String {
    match (failure(upstream), upstream.round_trip) {
        (Some(failure), _) => failure,
        (None, Some(time)) => format!("{:.0} ms", 1_000.0 * time.as_secs_f64()),
        (None, None) => "not queried yet".to_owned(),
    }
}

/// Returns the description of an upstream's last failure, or `None` if it is healthy.
pub(crate) fn failure(upstream: &UpstreamStatus) -> Option<String> {
    let failure = upstream.last_failure.unwrap_or("does not answer");
    upstream.fails().then(|| failure.to_owned())
}
