//! The upstreams of a server block, and the cache before them.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use portolan_config as config;
use portolan_config::ServerBlock;
use portolan_forward as forward;
use portolan_proto::Name;
use tokio_util::sync::CancellationToken;

use crate::parts::Parts;
use crate::place::Place;
use crate::translate;

/// The caches of a generation, by the zones of their server blocks.
#[derive(Default)]
pub(super) struct Caches(BTreeMap<Arc<[Name]>, Vec<KeptCache>>);

struct KeptCache {
    key: CacheKey,
    cache: Arc<forward::Cache>,
}

/// What a cache is made from.
#[derive(Clone, Debug, PartialEq)]
struct CacheKey {
    /// Zones of the server block.
    zones: Arc<[Name]>,
    /// The view of the server block, or nothing.
    view: String,
    /// The directive.
    directive: config::Cache,
    /// Where it gets its answers.
    forwards: Vec<config::Forward>,
}

impl Caches {
    pub(super) fn all(&self) -> Vec<Arc<forward::Cache>> {
        let kept = self.0.values().flatten();
        kept.map(|it| Arc::clone(&it.cache)).collect()
    }

    fn get(&self, key: &CacheKey) -> Option<&Arc<forward::Cache>> {
        let kept = self.0.get(&key.zones)?.iter().find(|it| it.key == *key)?;
        Some(&kept.cache)
    }

    fn insert(&mut self, key: CacheKey, cache: Arc<forward::Cache>) {
        let same_zones = self.0.entry(Arc::clone(&key.zones)).or_default();
        same_zones.push(KeptCache { key, cache });
    }
}

/// Returns the `forward` stanzas that are in service.
pub(super) fn predecessors(parts: &Parts) -> Arc<forward::Predecessors> {
    let layout = parts.at_work.load();
    let resolvers = layout.blocks.iter().flat_map(|block| &block.resolver);
    Arc::new(resolvers.flat_map(|it| it.stanzas()).cloned().collect())
}

/// The cache and the upstreams of a block, until `stop`. The cache is one of `before` if it
/// can be kept, and is added to `next`.
pub(super) async fn resolver(
    block: &ServerBlock,
    previous: Arc<forward::Predecessors>,
    before: &Caches,
    next: &mut Caches,
    parts: &Parts,
    stop: &CancellationToken,
) -> anyhow::Result<Option<forward::Resolver>> {
    if block.forward.is_empty() {
        return Ok(None);
    }
    let zones: Arc<[Name]> = block.zones().cloned().collect();
    let context = {
        // What it starts in the background belongs to the query runtime.
        let _queries = parts.queries.enter();
        forward::Context::new(
            parts.tasks.clone(),
            stop.clone(),
            parts.forward_families.clone(),
        )
        .with_max_in_flight(parts.pending)
        .with_socket_room(parts.socket_room.clone())
    };
    let mut stanzas = Vec::new();
    for directive in &block.forward {
        let place = Place::of("forward", directive);
        let config = translate::forward(&directive.value, parts.sources.network.neighbors())
            .with_context(|| place.to_string())?;
        let (zones, surroundings) = (Arc::clone(&zones), context.clone());
        let building = parts
            .queries
            .spawn(async move { forward::Forward::prepare(zones, config, &surroundings).await });
        stanzas.push(building.await?.with_context(|| place.to_string())?);
    }
    let starting = async move { forward::Unstarted::start(stanzas, &previous).await };
    let stanzas = parts.queries.spawn(starting).await?;
    let cache = block.cache.as_ref().map(|directive| {
        let forwards = block.forward.iter();
        let key = CacheKey {
            zones,
            view: block.view_name().to_owned(),
            directive: directive.value.clone(),
            forwards: forwards.map(|forward| forward.value.clone()).collect(),
        };
        let cache = cache(&key, block, before, &context);
        next.insert(key, Arc::clone(&cache));
        cache
    });
    Ok(Some(forward::Resolver::new(cache, stanzas, &context)))
}

/// A cache: the one of the generation before if nothing about it changed
/// and it is not to begin anew.
fn cache(
    key: &CacheKey,
    block: &ServerBlock,
    before: &Caches,
    context: &forward::Context,
) -> Arc<forward::Cache> {
    if let Some(kept) = before.get(key).filter(|_| !key.directive.flush_on_reload) {
        return Arc::clone(kept);
    }
    let port = block.keys.first().map_or(0, |key| key.value.port);
    let zones: Vec<String> = key.directive.zones.iter().map(Name::to_string).collect();
    let labels = forward::CacheLabels {
        server: format!("dns://:{port}"),
        zones: zones.join(","),
        view: key.view.clone(),
    };
    forward::Cache::new(translate::cache(&key.directive), &labels, context)
}
