//! The active configuration, in the form in which it is inspected.

pub mod block;
pub mod directive;
pub(crate) mod inspector;
mod problems;
mod rewrites;
pub(crate) mod states;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::{ArcSwap, Guard};
use portolan_custom_records::CustomRecordSource;
use portolan_docker::Linger;
use portolan_docker_cluster::ContainerEngineHandle;
use portolan_forward::{Resolver, is_private_local_name};
use portolan_problems::ProblemReporter;
use portolan_proto::{Name, Qname, Rtype};
use portolan_runtime::clock::{now, wall_time};
use portolan_server::RuntimeServerBlock;
use portolan_table::{LayerLookupResult, SourceGroupKind, TableLayerId, TableSnapshot};
use tokio::sync::Notify;
use tokio::time::timeout;

use self::block::ActiveServerBlock;
use self::directive::DirectiveKind;
use self::inspector::RecordSourceInfo;
use crate::containers::is_site_kind;

/// A shared handle to the active configuration, which each reload replaces.
#[derive(Clone, Default)]
pub struct ActiveConfig {
    layout: Arc<ArcSwap<ActiveConfigSnapshot>>,
    reporter: Arc<ProblemReporter>,
    replaced: Arc<Notify>,
}

/// A snapshot of the active configuration's server blocks and sources.
#[derive(Default)]
pub struct ActiveConfigSnapshot {
    /// The server blocks, in configuration order.
    pub blocks: Vec<ActiveServerBlock>,
    /// The sources that supply records, such as Docker engines and hosts files.
    pub sources: Vec<RecordSourceInfo>,
    /// The time at which the configuration was loaded.
    pub(crate) loaded: Option<SystemTime>,
    /// The name under which the host is displayed.
    pub(crate) host: String,
}

impl ActiveConfig {
    /// Records a newly applied configuration, and raises or clears the problem reports about its
    /// parts that no query can reach.
    pub fn replace(&self, blocks: Vec<ActiveServerBlock>, sources: Vec<RecordSourceInfo>) {
        let address = blocks.iter().find_map(|block| block.address.clone());
        let name = portolan_server::host_name();
        // In a container the host name is the container's ID, which means nothing to users.
        let is_id = name.len() == 12 && name.bytes().all(|octet| octet.is_ascii_hexdigit());
        let host = match address {
            Some(address) if is_id => address,
            _ => name,
        };
        let problems = blocks.iter().flat_map(|block| &block.problems);
        problems::replace(&self.reporter, &problems);
        self.layout.store(Arc::new(ActiveConfigSnapshot {
            blocks,
            sources,
            loaded: Some(wall_time()),
            host,
        }));
        self.replaced.notify_one();
    }

    /// Returns the signal that wakes one task after each [`replace`](Self::replace).
    pub(crate) fn replaced(&self) -> Arc<Notify> {
        Arc::clone(&self.replaced)
    }

    /// Returns a snapshot of the active configuration.
    pub fn load(&self) -> Guard<Arc<ActiveConfigSnapshot>> {
        self.layout.load()
    }
}

impl ActiveConfigSnapshot {
    /// Iterates over the sources that read the files of a reverse proxy.
    pub(crate) fn proxy_file_sources(&self) -> impl Iterator<Item = &RecordSourceInfo> {
        self.sources.iter().filter(|source| {
            source
                .definition
                .kinds
                .iter()
                .any(|kind| is_site_kind(kind))
        })
    }

    /// Returns whether any source has items for the list of services.
    pub fn has_services(&self) -> bool {
        self.sources
            .iter()
            .flat_map(|source| source.definition.kinds)
            .any(|kind| kind.is_service)
    }

    /// Returns whether `name` is a site in the files of a reverse proxy, on this member or on another.
    pub fn has_site(&self, name: &Name, table: &TableSnapshot) -> bool {
        self.blocks
            .iter()
            .flat_map(|block| &block.layers)
            .filter(|layer| layer.origin.is_shared())
            .any(|layer| layer_has_name(table, layer.layer, name))
    }

    /// Returns whether a layer that some server block searches has `name`, or a wildcard for it.
    pub(crate) fn has_local_records(&self, name: &Name, table: &TableSnapshot) -> bool {
        self.blocks
            .iter()
            .flat_map(|block| &block.layers)
            .any(|layer| layer_has_name(table, layer.layer, name))
    }

    /// Returns whether any server block keeps the addresses of a local name from strangers.
    pub fn is_private_name(&self, name: &Name) -> bool {
        is_private_local_name(self.resolvers(), &Qname::from(name), Rtype::A)
    }

    /// Returns the first configured address of the host.
    pub(crate) fn host_ip(&self) -> Option<String> {
        self.blocks.iter().find_map(|block| block.address.clone())
    }

    /// Returns the configured block that the running `instance` belongs to.
    pub(crate) fn block(&self, instance: &Arc<RuntimeServerBlock>) -> Option<&ActiveServerBlock> {
        self.blocks.get(self.block_index(instance)?)
    }

    /// Returns the position in the configuration of the block that `instance` belongs to.
    pub fn block_index(&self, instance: &Arc<RuntimeServerBlock>) -> Option<usize> {
        self.blocks
            .iter()
            .position(|block| block.instances.iter().any(|own| Arc::ptr_eq(own, instance)))
    }

    /// Returns the kind of the directive with this name, in whichever block it is.
    pub fn directive_kind(&self, name: &str) -> DirectiveKind {
        self.blocks
            .iter()
            .find_map(|block| block.source_kind(name))
            .map_or_else(|| DirectiveKind::from_name(name), DirectiveKind::Source)
    }

    /// Returns the source that owns a layer of the record table.
    pub(crate) fn source(&self, layer: TableLayerId) -> Option<&RecordSourceInfo> {
        self.sources.iter().find(|source| source.owns_layer(layer))
    }

    /// Returns the name of the directive that owns a record table layer, or an empty string if the
    /// layer is unknown.
    pub(crate) fn plugin(&self, layer: TableLayerId) -> &'static str {
        self.source(layer)
            .map_or("", |source| source.definition.syntax.name())
    }

    /// Returns the situation of the container or service `id`, if its linger time is running.
    pub(crate) async fn linger(&self, id: &Arc<str>) -> Option<Linger> {
        for engine in self.engines() {
            if let Ok(Some(snapshot)) =
                timeout(ENGINE_REPLY_TIMEOUT, engine.watcher.snapshot()).await
                && let Some(linger) = snapshot.linger(id, now())
            {
                return Some(linger);
            }
        }
        None
    }

    /// Iterates over the running sources of `custom-records`.
    pub fn custom_records(&self) -> impl Iterator<Item = &CustomRecordSource> {
        self.sources
            .iter()
            .filter_map(|source| source.inspector.get())
    }

    /// Returns whether the other members of a cluster get the names of groups of this kind.
    pub fn shares(&self, group: &SourceGroupKind) -> bool {
        self.sources
            .iter()
            .filter(|source| source.is_shared)
            .flat_map(|source| source.definition.kinds)
            .any(|kind| kind.group == group)
    }

    /// Returns whether any server block has a `blocklist` directive.
    pub fn has_block_lists(&self) -> bool {
        self.blocks
            .iter()
            .any(|block| block.directive_location("blocklist").is_some())
    }

    /// Iterates over the upstreams and the cache of each block that forwards.
    pub fn resolvers(&self) -> impl Iterator<Item = &Resolver> {
        self.blocks
            .iter()
            .filter_map(|block| block.resolver.as_ref())
    }

    /// Returns the configured servers that get public names while they work, without repetitions.
    pub fn public_upstreams(&self) -> BTreeSet<String> {
        self.resolvers()
            .flat_map(Resolver::public_upstreams)
            .map(ToString::to_string)
            .collect()
    }

    /// Returns whether any Docker engine is unreachable.
    pub fn is_docker_unreachable(&self) -> bool {
        self.blocks
            .iter()
            .any(|block| self.docker_unreachable_since(block).is_some())
    }

    /// Returns whether any names come from a Docker engine.
    pub fn has_docker(&self) -> bool {
        self.engines().next().is_some()
    }

    /// Returns the key of the Docker label that gives a container a DNS name, or `None` if no
    /// Docker engine is configured.
    pub fn label(&self) -> Option<String> {
        self.engines()
            .next()?
            .watcher
            .config
            .settings
            .labels
            .first()
            .cloned()
    }

    /// Iterates over the Docker engines of all sources.
    pub fn engines(&self) -> impl Iterator<Item = &ContainerEngineHandle> {
        self.sources.iter().flat_map(RecordSourceInfo::engines)
    }

    /// Returns the time at which a Docker engine of `block` became unreachable, or `None` if all
    /// are reachable.
    pub(crate) fn docker_unreachable_since(&self, block: &ActiveServerBlock) -> Option<SystemTime> {
        self.sources
            .iter()
            .filter(|source| block.has_layer(source.layer))
            .flat_map(RecordSourceInfo::engines)
            .find_map(|engine| *engine.unreachable_since.borrow())
    }
}

/// The maximum time to wait for a reply from the task that watches a Docker engine.
const ENGINE_REPLY_TIMEOUT: Duration = Duration::from_millis(200);

fn layer_has_name(table: &TableSnapshot, layer: TableLayerId, name: &Name) -> bool {
    !matches!(
        table.lookup(layer, name.as_wire(), Rtype::A),
        LayerLookupResult::Unknown | LayerLookupResult::EmptyNonTerminal
    )
}
