//! The configuration in effect, as people are told of it.

mod problems;
mod rewrites;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::{ArcSwap, Guard};
use portolan_config::{Located, ServerBlock, SourcePosition, TsigRequirement};
use portolan_forward::Resolver;
use portolan_problems::{Problem, ProblemReporter};
use portolan_proto::{Name, Opcode, Rtype};
use portolan_server::{LocalLayer, RuntimeBlock};
use portolan_table::LayerId;
use tokio::sync::Notify;
use tokio::time::timeout;

use self::rewrites::NameRewrites;
use crate::active_zones::{ActiveZone, ActiveZones};
use crate::change_log::now;
use crate::source::{EngineHandle, SourceInfo, SourceInspector};
use crate::translate;

/// The configuration in effect. Clones are the same.
#[derive(Clone, Default)]
pub(crate) struct ActiveConfig {
    layout: Arc<ArcSwap<ConfigLayout>>,
    reporter: Arc<ProblemReporter>,
    replaced: Arc<Notify>,
}

/// What is at work.
#[derive(Default)]
pub(crate) struct ConfigLayout {
    /// The server blocks.
    pub(crate) blocks: Vec<ActiveBlock>,
    /// The sources of names.
    pub(crate) sources: Vec<SourceInfo>,
    /// When it was loaded.
    pub(crate) loaded: Option<SystemTime>,
    /// What the host is called.
    pub(crate) host: String,
}

/// A server block.
pub(crate) struct ActiveBlock {
    /// What answers its queries, for each listener.
    instances: Vec<Arc<RuntimeBlock>>,
    /// Its rules that change the query name.
    rewrites: Option<NameRewrites>,
    /// Names in its configuration at or below which queries may take another path than above.
    boundaries: BTreeSet<Name>,
    /// Its parts that no query reaches.
    problems: Vec<Problem>,
    /// Its first zone.
    pub(crate) zone: Name,
    /// The zones of all its keys.
    key_zones: Vec<Name>,
    /// Whether it publishes names to other servers.
    pub(crate) publishes: bool,
    /// Whether it shares the names of containers with a cluster.
    pub(crate) shares: bool,
    /// Where it is written.
    pub(crate) written: String,
    /// Its directives that queries meet, in order, and where each is written.
    pub(crate) stages: Vec<(&'static str, String)>,
    /// Its layers, in the order in which they are asked.
    pub(crate) layers: Vec<LocalLayer>,
    /// Its zones.
    pub(crate) zones: ActiveZones,
    /// Directive, apex and place of the zones that the configuration names.
    zone_locations: Vec<(&'static str, Name, String)>,
    /// First name and place of its pools.
    pool_locations: Vec<(Name, String)>,
    /// Its upstreams.
    pub(crate) resolver: Option<Resolver>,
    /// Which questions have to be signed, and within which zones.
    signed: Option<(Vec<Name>, TsigRequirement<Rtype>)>,
    /// An address of the host, if the block has one.
    address: Option<String>,
}

// === impl AtWork ===

impl ActiveConfig {
    /// Another configuration is in effect.
    pub(crate) fn replace(&self, blocks: Vec<ActiveBlock>, sources: Vec<SourceInfo>) {
        let address = blocks.iter().find_map(|block| block.address.clone());
        let name = translate::host_name();
        // The name of a container is its id, which tells people nothing.
        let is_id = name.len() == 12 && name.bytes().all(|octet| octet.is_ascii_hexdigit());
        let host = address.filter(|_| is_id).unwrap_or(name);
        let problems = blocks.iter().flat_map(|block| &block.problems);
        problems::replace(&self.reporter, &problems);
        self.layout.store(Arc::new(ConfigLayout {
            blocks,
            sources,
            loaded: Some(now()),
            host,
        }));
        self.replaced.notify_one();
    }

    /// Returns the signal that wakes one task after each [`replace`](Self::replace).
    pub(crate) fn replaced(&self) -> Arc<Notify> {
        Arc::clone(&self.replaced)
    }

    /// What is at work.
    pub(crate) fn load(&self) -> Guard<Arc<ConfigLayout>> {
        self.layout.load()
    }
}

// === impl Layout ===

impl ConfigLayout {
    /// The server block that answers.
    pub(crate) fn block(&self, instance: &Arc<RuntimeBlock>) -> Option<&ActiveBlock> {
        let is_match =
            |block: &&ActiveBlock| block.instances.iter().any(|it| Arc::ptr_eq(it, instance));
        self.blocks.iter().find(is_match)
    }

    /// The directive that a layer is of.
    pub(crate) fn plugin(&self, layer: LayerId) -> &'static str {
        let source = self.sources.iter().find(|source| source.owns_layer(layer));
        source.map_or("", |source| source.plugin)
    }

    /// For how long a container is still heard that has lost its process.
    pub(crate) async fn lingers(&self, id: &Arc<str>) -> Option<Duration> {
        for engine in self.engines() {
            let left = timeout(ENGINE_REPLY_TIMEOUT, engine.explainer.lingers(id)).await;
            if let Ok(Some(left)) = left {
                return Some(left);
            }
        }
        None
    }

    /// The files of Traefik's that cannot be parsed.
    pub(crate) fn broken_files(&self) -> BTreeSet<Arc<str>> {
        let mut files = BTreeSet::new();
        for source in &self.sources {
            if let SourceInspector::Traefik(_, task) = &source.inspector {
                files.extend(task.broken.borrow().iter().cloned());
            }
        }
        files
    }

    /// Whether names come from an engine.
    pub(crate) fn has_docker(&self) -> bool {
        self.engines().next().is_some()
    }

    /// A label that gives a container a name.
    pub(crate) fn label(&self) -> Option<String> {
        self.engines().next()?.explainer.label().map(str::to_owned)
    }

    /// The engines that names come from.
    pub(crate) fn engines(&self) -> impl Iterator<Item = &EngineHandle> {
        let sources = self.sources.iter();
        sources.flat_map(|source| engines(&source.inspector))
    }

    /// Since when an engine has been away that names of a block come from.
    pub(crate) fn docker_unreachable_since(&self, block: &ActiveBlock) -> Option<SystemTime> {
        let sources = self.sources.iter().filter(|it| block.has_layer(it.layer));
        let mut engines = sources.flat_map(|source| engines(&source.inspector));
        engines.find_map(|engine| *engine.unreachable_since.borrow())
    }
}

/// The engines that are asked.
fn engines(inspector: &SourceInspector) -> &[EngineHandle] {
    match inspector {
        SourceInspector::Engines(engines) => engines,
        _ => &[],
    }
}

/// How long people wait for a word of the task that follows an engine.
const ENGINE_REPLY_TIMEOUT: Duration = Duration::from_millis(200);

/// A label in wire form that no source is expected to use.
const UNUSED_LABEL: &[u8] = b"\x0f_portolan-probe";

// === impl BlockAtWork ===

impl ActiveBlock {
    /// A server block with these layers.
    pub(crate) fn new(
        block: &ServerBlock,
        layers: &[LocalLayer],
        zones: ActiveZones,
        resolver: Option<Resolver>,
        instances: Vec<Arc<RuntimeBlock>>,
    ) -> Self {
        let stages = block.stages();
        let rewrites = NameRewrites::from_block(block);
        let pools = block.pool.iter().flat_map(|pool| &pool.names);
        let layer_zones = layers.iter().flat_map(|layer| &layer.zones);
        let names = block.zones().chain(pools).chain(layer_zones).cloned();
        let first = block.keys.first();
        let zone = first.and_then(|key| key.value.zones.first());
        let host = block.docker_cluster.as_ref().map(|it| &it.value.host);
        let address = host.and_then(|host| host.addresses.first());
        Self {
            instances,
            resolver,
            boundaries: names
                .chain(rewrites.iter().flat_map(NameRewrites::targets))
                .collect(),
            rewrites,
            problems: problems::for_block(block, &stages),
            zone: zone.cloned().unwrap_or_else(Name::root),
            key_zones: block.zones().cloned().collect(),
            publishes: !block.publish.is_empty(),
            shares: block.docker_cluster.iter().any(|it| it.cluster.enabled),
            written: first.map_or_else(String::new, |key: &Located<_>| {
                format_location(&key.position)
            }),
            stages: stages
                .iter()
                .map(|stage| (stage.name, format_location(&stage.position)))
                .collect(),
            layers: layers.to_vec(),
            zones,
            zone_locations: zone_locations(block),
            pool_locations: block
                .pool
                .iter()
                .filter_map(|it| {
                    Some((
                        it.value.names.first()?.clone(),
                        format_location(&it.position),
                    ))
                })
                .collect(),
            address: address.map(ToString::to_string),
            signed: block.tsig.as_ref().map(|tsig| {
                let types = match tsig.require_opcode.applies_to(&Opcode::QUERY) {
                    true => TsigRequirement::All,
                    false => tsig.require.clone(),
                };
                (tsig.zones.clone(), types)
            }),
        }
    }

    /// Returns the running block of one listener. Those of the others have the same stages.
    pub(crate) fn running(&self) -> Option<&RuntimeBlock> {
        self.instances.first().map(|block| &**block)
    }

    /// Returns whether one of the zones of the block contains a name.
    pub(crate) fn encloses(&self, name: &Name) -> bool {
        self.key_zones.iter().any(|zone| name.is_within(zone))
    }

    /// Returns whether some listener sends a query to the block.
    pub(crate) fn is_routed(&self, qname: &Name, qtype: Rtype) -> bool {
        self.instances.iter().any(|it| it.is_routed(qname, qtype))
    }

    /// Returns whether some query makes the stages of the block look up a name. If the rules of
    /// `rewrite` cannot be reversed, that is assumed.
    pub(crate) fn is_looked_up(&self, name: &Name, qtype: Rtype) -> bool {
        let routed = |qname: &Name| self.instances.iter().find(|it| it.is_routed(qname, qtype));
        let Some(rewrites) = &self.rewrites else {
            return routed(name).is_some();
        };
        let leads_here =
            |qname: &Name| routed(qname).is_some_and(|it| it.rewritten(qname, qtype) == *name);
        let sources = rewrites.sources(name);
        leads_here(name) || sources.is_none_or(|sources| sources.iter().any(leads_here))
    }

    /// Returns query names that together take every path on which an owner name can match: the
    /// name itself, and for a wildcard some of the names that it covers.
    pub(crate) fn samples(&self, owner: &Name) -> Vec<Name> {
        let mut samples = vec![owner.clone()];
        let Some(parent) = owner.parent().filter(|_| owner.is_wildcard()) else {
            return samples;
        };
        let child = |name: &Name| Name::from_wire(&[UNUSED_LABEL, name.as_wire()].concat()).ok();
        samples.extend(child(&parent).and_then(|name| child(&name)));
        let served = self.zones.served.current();
        let apexes = served.iter().map(|(apex, _)| apex);
        for name in self.boundaries.iter().chain(apexes) {
            if name.is_within(&parent) && *name != parent {
                samples.extend(child(name).into_iter().chain([name.clone()]));
            }
        }
        samples
    }

    /// Whether a question has to be signed.
    pub(crate) fn requires_signature(&self, qname: &Name, qtype: Rtype) -> bool {
        self.signed.as_ref().is_some_and(|(zones, types)| {
            zones.iter().any(|zone| qname.is_within(zone)) && types.applies_to(&qtype)
        })
    }

    /// Whether a layer is one of its own.
    pub(crate) fn has_layer(&self, layer: LayerId) -> bool {
        self.layers.iter().any(|it| it.layer == layer)
    }

    /// Where a `forward` directive is written, by its number.
    pub(crate) fn stanza_location(&self, number: usize) -> Option<String> {
        let stanzas = self.stages.iter().filter(|(name, _)| *name == "forward");
        stanzas.map(|(_, written)| written.clone()).nth(number)
    }

    /// Where the directive of a zone is written.
    pub(crate) fn zone_location(&self, zone: &ActiveZone) -> Option<String> {
        let mut locations = self.zone_locations.iter();
        match locations.find(|(plugin, apex, _)| *plugin == zone.plugin && *apex == zone.apex) {
            Some((.., written)) => Some(written.clone()),
            None => self.directive_location(zone.plugin),
        }
    }

    /// Where a pool is written, by its first name without the final dot.
    pub(crate) fn pool_location(&self, pool: &str) -> Option<String> {
        let mut locations = self.pool_locations.iter();
        let found = locations.find(|(name, _)| name.to_string().trim_end_matches('.') == pool);
        found.map(|(_, written)| written.clone())
    }

    /// Where a directive is written, the first of several.
    pub(crate) fn directive_location(&self, directive: &str) -> Option<String> {
        let found = self.stages.iter().find(|(name, _)| *name == directive);
        found.map(|(_, written)| written.clone())
    }
}

/// Directive, apex and place of the zones that a block names.
fn zone_locations(block: &ServerBlock) -> Vec<(&'static str, Name, String)> {
    let files = block
        .file
        .iter()
        .map(|it| ("file", &it.zones, &it.position));
    let secondaries = block
        .secondary
        .iter()
        .map(|it| ("secondary", &it.zones, &it.position));
    let synthesized = block
        .zone
        .iter()
        .map(|it| ("zone", &it.zones, &it.position));
    let gateways = block
        .answering_gateways()
        .map(|it| ("k8s_gateway", &it.zones, &it.position));
    let mut locations = Vec::new();
    for (plugin, zones, position) in files.chain(secondaries).chain(synthesized).chain(gateways) {
        locations.extend(
            zones
                .iter()
                .map(|apex| (plugin, apex.clone(), format_location(position))),
        );
    }
    locations
}

/// A place in the configuration as people say it: the name of the file, and the line.
fn format_location(position: &SourcePosition) -> String {
    let file = position.file.rsplit('/').next().unwrap_or(&position.file);
    format!("{file}:{}", position.line)
}
