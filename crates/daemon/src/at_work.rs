//! The configuration in effect, as people are told of it.

mod problems;
mod rewrites;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::{ArcSwap, Guard};
use portolan_config::{Located, Position, Required, ServerBlock};
use portolan_forward::Resolver;
use portolan_problems::{Problem, Reporter};
use portolan_proto::{Name, Opcode, Rtype};
use portolan_server::{Block, LocalLayer};
use portolan_table::LayerId;
use tokio::sync::Notify;
use tokio::time::timeout;

use self::rewrites::NameRewrites;
use crate::source::{Engine, Shown, Tellers};
use crate::translate;
use crate::turnover::now;
use crate::zones_at_work::{ZoneAtWork, ZonesAtWork};

/// The configuration in effect. Clones are the same.
#[derive(Clone, Default)]
pub(crate) struct AtWork {
    layout: Arc<ArcSwap<Layout>>,
    reporter: Arc<Reporter>,
    replaced: Arc<Notify>,
}

/// What is at work.
#[derive(Default)]
pub(crate) struct Layout {
    /// The server blocks.
    pub(crate) blocks: Vec<BlockAtWork>,
    /// The sources of names.
    pub(crate) sources: Vec<Shown>,
    /// When it was loaded.
    pub(crate) loaded: Option<SystemTime>,
    /// What the host is called.
    pub(crate) host: String,
}

/// A server block.
pub(crate) struct BlockAtWork {
    /// What answers its queries, for each listener.
    at_work: Vec<Arc<Block>>,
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
    pub(crate) zones: ZonesAtWork,
    /// Directive, apex and place of the zones that the configuration names.
    zone_places: Vec<(&'static str, Name, String)>,
    /// First name and place of its pools.
    pool_places: Vec<(Name, String)>,
    /// Its upstreams.
    pub(crate) resolver: Option<Resolver>,
    /// Which questions have to be signed, and within which zones.
    signed: Option<(Vec<Name>, Required<Rtype>)>,
    /// An address of the host, if the block has one.
    address: Option<String>,
}

// === impl AtWork ===

impl AtWork {
    /// Another configuration is in effect.
    pub(crate) fn replace(&self, blocks: Vec<BlockAtWork>, sources: Vec<Shown>) {
        let address = blocks.iter().find_map(|block| block.address.clone());
        let name = translate::host_name();
        // The name of a container is its id, which tells people nothing.
        let is_id = name.len() == 12 && name.bytes().all(|octet| octet.is_ascii_hexdigit());
        let host = address.filter(|_| is_id).unwrap_or(name);
        let problems = blocks.iter().flat_map(|block| &block.problems);
        problems::replace(&self.reporter, &problems);
        self.layout.store(Arc::new(Layout {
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
    pub(crate) fn load(&self) -> Guard<Arc<Layout>> {
        self.layout.load()
    }
}

// === impl Layout ===

impl Layout {
    /// The server block that answers.
    pub(crate) fn block(&self, at_work: &Arc<Block>) -> Option<&BlockAtWork> {
        let is_it = |block: &&BlockAtWork| block.at_work.iter().any(|it| Arc::ptr_eq(it, at_work));
        self.blocks.iter().find(is_it)
    }

    /// The directive that a layer is of.
    pub(crate) fn plugin(&self, layer: LayerId) -> &'static str {
        let source = self.sources.iter().find(|source| source.has(layer));
        source.map_or("", |source| source.plugin)
    }

    /// For how long a container is still heard that has lost its process.
    pub(crate) async fn lingers(&self, id: &Arc<str>) -> Option<Duration> {
        for engine in self.engines() {
            let left = timeout(PATIENCE, engine.reasons.lingers(id)).await;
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
            if let Tellers::Traefik(_, task) = &source.tellers {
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
        self.engines().next()?.reasons.label().map(str::to_owned)
    }

    /// The engines that names come from.
    pub(crate) fn engines(&self) -> impl Iterator<Item = &Engine> {
        let sources = self.sources.iter();
        sources.flat_map(|source| engines(&source.tellers))
    }

    /// Since when an engine has been away that names of a block come from.
    pub(crate) fn docker_away(&self, block: &BlockAtWork) -> Option<SystemTime> {
        let sources = self.sources.iter().filter(|it| block.has(it.layer));
        let mut engines = sources.flat_map(|source| engines(&source.tellers));
        engines.find_map(|engine| *engine.away.borrow())
    }
}

/// The engines that are asked.
fn engines(tellers: &Tellers) -> &[Engine] {
    match tellers {
        Tellers::Engines(engines) => engines,
        _ => &[],
    }
}

/// How long people wait for a word of the task that follows an engine.
const PATIENCE: Duration = Duration::from_millis(200);

/// A label in wire form that no source is expected to use.
const UNUSED_LABEL: &[u8] = b"\x0f_portolan-probe";

// === impl BlockAtWork ===

impl BlockAtWork {
    /// A server block with these layers.
    pub(crate) fn new(
        block: &ServerBlock,
        layers: &[LocalLayer],
        zones: ZonesAtWork,
        resolver: Option<Resolver>,
        at_work: Vec<Arc<Block>>,
    ) -> Self {
        let stages = block.stages();
        let rewrites = NameRewrites::of(block);
        let pools = block.pool.iter().flat_map(|pool| &pool.names);
        let layer_zones = layers.iter().flat_map(|layer| &layer.zones);
        let names = block.zones().chain(pools).chain(layer_zones).cloned();
        let first = block.keys.first();
        let zone = first.and_then(|key| key.value.zones.first());
        let host = block.docker_cluster.as_ref().map(|it| &it.value.host);
        let address = host.and_then(|host| host.addresses.first());
        Self {
            at_work,
            resolver,
            boundaries: names
                .chain(rewrites.iter().flat_map(NameRewrites::targets))
                .collect(),
            rewrites,
            problems: problems::of_block(block, &stages),
            zone: zone.cloned().unwrap_or_else(Name::root),
            key_zones: block.zones().cloned().collect(),
            publishes: !block.publish.is_empty(),
            shares: block.docker_cluster.iter().any(|it| it.cluster.enabled),
            written: first.map_or_else(String::new, |key: &Located<_>| written(&key.position)),
            stages: stages
                .iter()
                .map(|stage| (stage.name, written(&stage.position)))
                .collect(),
            layers: layers.to_vec(),
            zones,
            zone_places: zone_places(block),
            pool_places: block
                .pool
                .iter()
                .filter_map(|it| Some((it.value.names.first()?.clone(), written(&it.position))))
                .collect(),
            address: address.map(ToString::to_string),
            signed: block.tsig.as_ref().map(|tsig| {
                let types = match tsig.require_opcode.has(&Opcode::QUERY) {
                    true => Required::All,
                    false => tsig.require.clone(),
                };
                (tsig.zones.clone(), types)
            }),
        }
    }

    /// Returns the running block of one listener. Those of the others have the same stages.
    pub(crate) fn running(&self) -> Option<&Block> {
        self.at_work.first().map(|block| &**block)
    }

    /// Returns whether one of the zones of the block contains a name.
    pub(crate) fn encloses(&self, name: &Name) -> bool {
        self.key_zones.iter().any(|zone| name.is_within(zone))
    }

    /// Returns whether some listener sends a query to the block.
    pub(crate) fn is_routed(&self, qname: &Name, qtype: Rtype) -> bool {
        self.at_work.iter().any(|it| it.is_routed(qname, qtype))
    }

    /// Returns whether some query makes the stages of the block look up a name. If the rules of
    /// `rewrite` cannot be reversed, that is assumed.
    pub(crate) fn is_asked(&self, name: &Name, qtype: Rtype) -> bool {
        let routed = |qname: &Name| self.at_work.iter().find(|it| it.is_routed(qname, qtype));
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
        let served = self.zones.served.now();
        let apexes = served.iter().map(|(apex, _)| apex);
        for name in self.boundaries.iter().chain(apexes) {
            if name.is_within(&parent) && *name != parent {
                samples.extend(child(name).into_iter().chain([name.clone()]));
            }
        }
        samples
    }

    /// Whether a question has to be signed.
    pub(crate) fn wants_signature(&self, qname: &Name, qtype: Rtype) -> bool {
        self.signed.as_ref().is_some_and(|(zones, types)| {
            zones.iter().any(|zone| qname.is_within(zone)) && types.has(&qtype)
        })
    }

    /// Whether a layer is one of its own.
    pub(crate) fn has(&self, layer: LayerId) -> bool {
        self.layers.iter().any(|it| it.layer == layer)
    }

    /// Where a `forward` directive is written, by its number.
    pub(crate) fn stanza(&self, number: usize) -> Option<String> {
        let stanzas = self.stages.iter().filter(|(name, _)| *name == "forward");
        stanzas.map(|(_, written)| written.clone()).nth(number)
    }

    /// Where the directive of a zone is written.
    pub(crate) fn zone_place(&self, zone: &ZoneAtWork) -> Option<String> {
        let mut places = self.zone_places.iter();
        match places.find(|(plugin, apex, _)| *plugin == zone.plugin && *apex == zone.apex) {
            Some((.., written)) => Some(written.clone()),
            None => self.place(zone.plugin),
        }
    }

    /// Where a pool is written, by its first name without the final dot.
    pub(crate) fn pool_place(&self, pool: &str) -> Option<String> {
        let mut places = self.pool_places.iter();
        let found = places.find(|(name, _)| name.to_string().trim_end_matches('.') == pool);
        found.map(|(_, written)| written.clone())
    }

    /// Where a directive is written, the first of several.
    pub(crate) fn place(&self, directive: &str) -> Option<String> {
        let found = self.stages.iter().find(|(name, _)| *name == directive);
        found.map(|(_, written)| written.clone())
    }
}

/// Directive, apex and place of the zones that a block names.
fn zone_places(block: &ServerBlock) -> Vec<(&'static str, Name, String)> {
    let files = block
        .file
        .iter()
        .map(|it| ("file", &it.zones, &it.position));
    let copies = block
        .secondary
        .iter()
        .map(|it| ("secondary", &it.zones, &it.position));
    let made = block
        .zone
        .iter()
        .map(|it| ("zone", &it.zones, &it.position));
    let gateways = block
        .answering_gateways()
        .map(|it| ("k8s_gateway", &it.zones, &it.position));
    let mut places = Vec::new();
    for (plugin, zones, position) in files.chain(copies).chain(made).chain(gateways) {
        places.extend(
            zones
                .iter()
                .map(|apex| (plugin, apex.clone(), written(position))),
        );
    }
    places
}

/// A place in the configuration as people say it: the name of the file, and the line.
fn written(position: &Position) -> String {
    let file = position.file.rsplit('/').next().unwrap_or(&position.file);
    format!("{file}:{}", position.line)
}
