//! The zones of `k8s_gateway`: synthesized like those of `zone`, plus the delegations from
//! DNSEndpoints.

use std::sync::Arc;

use anyhow::Context as _;
use portolan_corefile::location::ConfigLocation;
use portolan_corefile::position::Located;
use portolan_kubernetes::directive::K8sGateway;
use portolan_kubernetes::{KubernetesHandle, PLUGIN, ZoneRecords};
use portolan_proto::{Class, ReplyRecord, Rtype, Section};
use portolan_runtime::Tasks;
use portolan_zone::{Zone, ZoneMap};
use tokio::sync::watch;

use crate::directive_zones::{DirectiveZones, SerialSource};
use crate::zone;
use crate::zone::{SoaTimerSettings, SynthesizedZone, ZoneNameServer};

/// Returns the zones of a block's `k8s_gateway` directives, and keeps them in sync with `sources`
/// until `tasks` are cancelled.
pub(crate) fn for_block(
    directives: &[&Located<K8sGateway>],
    sources: &[Arc<KubernetesHandle>],
    tasks: &Tasks,
) -> anyhow::Result<Vec<DirectiveZones>> {
    let mut directive_zones = Vec::new();
    for (&directive, source) in directives.iter().zip(sources) {
        let mut records = source.records();
        let mut cuts = delegations(&records.borrow_and_update());
        let first = build_zones(directive, &cuts)
            .with_context(|| ConfigLocation::directive(PLUGIN, directive).to_string())?;
        let (zones_tx, zones) = watch::channel(first);
        directive_zones.push(DirectiveZones {
            source: directive.describe(),
            zones,
            serial_source: SerialSource::Clock,
            _origin: Arc::new(zones_tx.clone()),
        });
        let directive = directive.value.clone();
        tasks.spawn(async move {
            while records.changed().await.is_ok() {
                let before =
                    std::mem::replace(&mut cuts, delegations(&records.borrow_and_update()));
                // Notify even if the delegations are unchanged, so that records of other types are
                // merged in.
                zones_tx.send_modify(|zones| {
                    if before != cuts
                        && let Ok(rebuilt) = build_zones(&directive, &cuts)
                    {
                        *zones = rebuilt;
                    }
                });
            }
        });
    }
    Ok(directive_zones)
}

/// Builds the zones of a directive. The root zone is skipped, because it would capture the targets
/// of all CNAMEs.
fn build_zones(directive: &K8sGateway, cuts: &[ReplyRecord]) -> anyhow::Result<ZoneMap> {
    let mut zones = ZoneMap::default();
    for apex in directive.zones.iter().filter(|zone| !zone.is_root()) {
        let servers = directive.servers_of(apex).into_iter();
        let settings = SynthesizedZone {
            zones: Vec::new(),
            servers: servers
                .map(|name| ZoneNameServer {
                    name,
                    addresses: Vec::new(),
                })
                .collect(),
            mailbox: None,
            times: SoaTimerSettings {
                minimum: directive.negative_ttl,
                ..SoaTimerSettings::default()
            },
            aliases: Vec::new(),
        };
        let mut records = zone::records(&settings, apex);
        records.extend(cuts.iter().filter(|it| it.owner.is_within(apex)).cloned());
        zones.insert(
            apex.clone(),
            Ok(Arc::new(Zone::from_records(apex, records)?.zone)),
        );
    }
    Ok(zones)
}

/// Returns the NS records among `records`.
fn delegations(records: &ZoneRecords) -> Vec<ReplyRecord> {
    let mut cuts = Vec::new();
    for (owner, sets) in records {
        for set in sets.iter().filter(|set| set.rtype() == Rtype::NS) {
            cuts.extend(set.borrowed().rdata().map(|rdata| ReplyRecord {
                section: Section::Answer,
                owner: owner.clone(),
                rtype: Rtype::NS,
                class: Class::IN,
                ttl: set.ttl(),
                rdata: rdata.to_vec(),
            }));
        }
    }
    cuts
}
