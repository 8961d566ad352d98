//! A server block of the active configuration, and the queries that can reach it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_authority::active_zones::{ActiveZone, ActiveZones};
use portolan_basic::template::Template;
use portolan_config::{Located, PluginDirectives, ServerBlock, SourcePosition};
use portolan_corefile::source::LocalDataKind;
use portolan_forward::{ForwardConfig, Resolver};
use portolan_problems::Problem;
use portolan_proto::{Class, Name, Opcode, Qname, Rtype};
use portolan_server::tsig::TsigRequirement;
use portolan_server::{LayerOrigin, LocalRecordLayer, QueryTrace, RuntimeServerBlock};
use portolan_table::TableLayerId;

use super::directive::DirectiveKind;
use super::problems;
use super::rewrites::NameRewrites;
use super::states::PluginStates;

/// A server block of the active configuration, with the details and configuration locations that
/// the console shows.
pub struct ActiveServerBlock {
    /// The running instance of the block for each listener.
    pub(super) instances: Vec<Arc<RuntimeServerBlock>>,
    /// The `rewrite` rules that change the query name.
    rewrites: Option<NameRewrites>,
    /// The domain names in the server block's configuration, such as its zones, at or below which
    /// queries may be handled differently.
    boundaries: BTreeSet<Name>,
    /// The problem reports about the directives and zones of the server block that no query can
    /// reach.
    pub(super) problems: Vec<Problem>,
    /// The block's first zone.
    pub zone: Name,
    /// The zones that the server block is declared for, from all keys in its header.
    key_zones: Vec<Name>,
    /// Whether the block publishes names to other servers.
    pub(crate) publishes: bool,
    /// Whether the block shares container names with a cluster.
    pub(crate) shares: bool,
    /// The file and line of the block.
    pub(crate) written: String,
    /// The directives that queries pass through, in order, each with its file and line.
    pub(crate) stages: Vec<(&'static str, String)>,
    /// The name and the kind of each directive that answers from local data.
    source_kinds: Vec<(&'static str, LocalDataKind)>,
    /// The record table layers that the server block answers from, in lookup order.
    pub layers: Vec<LocalRecordLayer>,
    /// The zones that it serves.
    pub zones: ActiveZones,
    /// The directives of plugins.
    pub(crate) plugins: PluginDirectives,
    /// The values that plugins keep with the block.
    pub states: PluginStates,
    /// The directive, apex and location of each zone that the configuration names.
    zone_locations: Vec<(&'static str, Name, String)>,
    /// The location of each `forward` directive.
    stanza_locations: Vec<String>,
    /// The first name and the location of each pool.
    pool_locations: Vec<(Name, String)>,
    /// The `template` directives, in the order in which they are tried.
    templates: Vec<Located<Template>>,
    /// The upstreams and the cache, or `None` if the block does not forward.
    pub resolver: Option<Resolver>,
    /// The `forward` directives into which other lines were merged, by their index.
    merged_forwards: BTreeMap<usize, ForwardConfig>,
    /// The zones and query types for which `tsig` requires a signature, or `None` without that
    /// directive.
    signed: Option<(Vec<Name>, TsigRequirement<Rtype>)>,
    /// A configured address of the host, if the block has one.
    pub(super) address: Option<String>,
    /// The domain in which the host has its generated name, if it has one.
    pub host_domain: Option<Name>,
}

/// A DNS label in wire form that no real name is expected to contain, used to build sample query
/// names.
const UNUSED_LABEL: &[u8] = b"\x0f_portolan-probe";

impl ActiveServerBlock {
    /// Collects the details of a configured server block and its running instances.
    pub fn new(
        block: &ServerBlock,
        layers: &[LocalRecordLayer],
        zones: ActiveZones,
        resolver: Option<Resolver>,
        instances: Vec<Arc<RuntimeServerBlock>>,
        states: PluginStates,
    ) -> Self {
        let stages = block.stages();
        let rewrites = NameRewrites::from_block(block);
        let pools = block.pools().iter().flat_map(|pool| &pool.names);
        let layer_zones = layers.iter().flat_map(|layer| &layer.source.zones);
        let names = block.zones().chain(pools).chain(layer_zones).cloned();
        let first = block.keys.first();
        let zone = first.and_then(|key| key.value.zones.first());
        let host = block
            .docker_cluster()
            .map(|directive| &directive.docker.host);
        let address = host.and_then(|host| host.addresses.first());
        let forwards = block.forward.iter().enumerate();
        Self {
            instances,
            plugins: block.plugins.clone(),
            states,
            resolver,
            merged_forwards: forwards
                .filter(|(_, it)| !it.value.merged.is_empty())
                .map(|(index, it)| (index, it.value.clone()))
                .collect(),
            boundaries: names
                .chain(rewrites.iter().flat_map(NameRewrites::targets))
                .collect(),
            rewrites,
            templates: block.basic.template.clone(),
            problems: problems::for_block(block, &stages),
            zone: zone.cloned().unwrap_or_else(Name::root),
            key_zones: block.zones().cloned().collect(),
            publishes: block.publishes(),
            shares: block.docker_cluster().is_some_and(|it| it.cluster.enabled),
            written: first.map_or_else(String::new, |key: &Located<_>| {
                format_location(&key.position)
            }),
            stages: stages
                .iter()
                .map(|stage| (stage.name, format_location(&stage.position)))
                .collect(),
            stanza_locations: stages
                .iter()
                .filter(|stage| DirectiveKind::from_name(stage.name) == DirectiveKind::Forward)
                .map(|stage| format_location(&stage.position))
                .collect(),
            source_kinds: block
                .sources()
                .iter()
                .map(|source| (source.name, source.kind))
                .chain(block.disabled_sources().map(|(source, _)| {
                    (
                        source.name(),
                        LocalDataKind::Table(source.definition().traits),
                    )
                }))
                .collect(),
            layers: layers.to_vec(),
            zones,

            zone_locations: zone_locations(block),
            pool_locations: block
                .pools()
                .iter()
                .filter_map(|it| {
                    Some((
                        it.value.names.first()?.clone(),
                        format_location(&it.position),
                    ))
                })
                .collect(),
            address: address.map(ToString::to_string),
            host_domain: host_domain(block),
            signed: block.tsig.as_ref().map(|tsig| {
                let types = if tsig.require_opcode.applies_to(&Opcode::QUERY) {
                    TsigRequirement::All
                } else {
                    tsig.require.clone()
                };
                (tsig.zones.clone(), types)
            }),
        }
    }

    /// Returns the server block's running instance on one listener, or `None` if it has none. The
    /// instances on other listeners run the same directives.
    pub fn running(&self) -> Option<&RuntimeServerBlock> {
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

    /// Returns whether any query, after `rewrite` rules are applied, makes the server block look up
    /// `name`. Returns `true` if the rules cannot be reversed to find out.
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

    /// Returns sample query names that cover every way in which the server block can match `owner`:
    /// the name itself, and for a wildcard some of the names that it covers.
    pub(crate) fn samples(&self, owner: &Name) -> Vec<Name> {
        let mut samples = vec![owner.clone()];
        let parent = match owner.parent() {
            Some(parent) if owner.is_wildcard() => parent,
            _ => return samples,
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

    /// Returns whether `tsig` requires a query for this name and type to be signed.
    pub(crate) fn requires_signature(&self, qname: &Name, qtype: Rtype) -> bool {
        self.signed.as_ref().is_some_and(|(zones, types)| {
            zones.iter().any(|zone| qname.is_within(zone)) && types.applies_to(&qtype)
        })
    }

    /// Returns whether the record table layer `layer` belongs to this server block.
    pub(crate) fn has_layer(&self, layer: TableLayerId) -> bool {
        self.layers.iter().any(|it| it.layer == layer)
    }

    /// Returns the origin of the names of a layer, if the block searches that layer.
    pub(crate) fn name_origin(&self, layer: TableLayerId) -> Option<LayerOrigin> {
        let found = self.layers.iter().find(|local| local.layer == layer)?;
        Some(found.origin)
    }

    /// Returns the kind of the block's source of names with this directive name, if it has one.
    pub(crate) fn source_kind(&self, directive: &str) -> Option<LocalDataKind> {
        self.source_kinds
            .iter()
            .find(|(name, _)| *name == directive)
            .map(|(_, kind)| *kind)
    }

    /// Returns whether the block has a directive of this name whose records are served as part of zones.
    pub(crate) fn has_zones(&self, directive: &str) -> bool {
        self.source_kind(directive)
            .is_some_and(LocalDataKind::has_zones)
    }

    /// Returns the location of the block's `forward` directive with this index.
    pub(crate) fn stanza_location(&self, number: usize) -> Option<String> {
        self.stanza_locations.get(number).cloned()
    }

    /// Returns the location of the line for `name` among those that were merged into the `forward`
    /// directive with this index, or else the location of that directive.
    pub(crate) fn forward_location(&self, number: usize, name: &Name) -> Option<String> {
        let forward = self
            .merged_forwards
            .get(&number)
            .filter(|it| !name.is_within(&it.from));
        match forward.and_then(|it| it.merged_zone_of(name)) {
            Some(zone) => Some(format_location(&zone.position)),
            None => self.stanza_location(number),
        }
    }

    /// Returns the location of the directive that defines a zone.
    pub(crate) fn zone_location(&self, zone: &ActiveZone) -> Option<String> {
        let location = self
            .zone_locations
            .iter()
            .find(|(plugin, apex, _)| *plugin == zone.plugin && *apex == zone.apex);
        match location {
            Some((.., written)) => Some(written.clone()),
            None => self.directive_location(zone.plugin),
        }
    }

    /// Returns the file and line of a `pool` directive, given its first domain name without the
    /// trailing dot.
    pub(crate) fn pool_location(&self, pool: &str) -> Option<String> {
        self.pool_locations
            .iter()
            .find(|(name, _)| name.to_string().trim_end_matches('.') == pool)
            .map(|(_, written)| written.clone())
    }

    /// Returns the location of the template that answers a query, or `None` if `directive` is not
    /// `template`. The trace does not show which one it is, because all templates of a block are one stage.
    pub(crate) fn answering_location(&self, directive: &str, trace: &QueryTrace) -> Option<String> {
        if DirectiveKind::from_name(directive) != DirectiveKind::Template {
            return None;
        }
        let qname = Qname::from(&trace.effective_name);
        self.templates
            .iter()
            .find(|template| template.handles(&qname, trace.effective_type, Class::IN))
            .map(|template| format_location(&template.position))
    }

    /// Returns the location of the first directive with this name.
    pub(crate) fn directive_location(&self, directive: &str) -> Option<String> {
        self.stages
            .iter()
            .find(|(name, _)| *name == directive)
            .map(|(_, written)| written.clone())
    }
}

fn host_domain(block: &ServerBlock) -> Option<Name> {
    let pattern = block.docker_cluster()?.docker.host_name.as_ref()?;
    Name::from_host(pattern.fixed_domain()?).ok()
}

/// Returns the directive, apex and location of each zone that a block names.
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
    let plugins = block
        .plugins
        .iter()
        .filter(|plugin| plugin.effects.provides_zones)
        .map(|plugin| (plugin.name, plugin.effects.zones, plugin.position));
    let all = files
        .chain(secondaries)
        .chain(synthesized)
        .chain(gateways)
        .map(|(name, zones, position)| (name, zones.as_slice(), position))
        .chain(plugins);
    let mut locations = Vec::new();
    for (plugin, zones, position) in all {
        locations.extend(
            zones
                .iter()
                .map(|apex| (plugin, apex.clone(), format_location(position))),
        );
    }
    locations
}

/// Formats a position in the configuration as `file:line`, without the directory.
pub fn format_location(position: &SourcePosition) -> String {
    let file = position.file.rsplit('/').next().unwrap_or(&position.file);
    format!("{file}:{}", position.line)
}
