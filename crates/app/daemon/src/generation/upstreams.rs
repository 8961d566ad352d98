//! Builds the upstreams of a server block and the cache in front of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use portolan_config::ServerBlock;
use portolan_corefile::location::ConfigLocation;
use portolan_forward as forward;
use portolan_proto::Name;
use portolan_runtime::Tasks;

use crate::services::SharedServices;

/// The response caches of one configuration, by the zones of their server blocks, kept for reuse
/// after a reload.
#[derive(Default)]
pub(super) struct RetainedCaches(BTreeMap<Arc<[Name]>, Vec<RetainedCache>>);

struct RetainedCache {
    key: CacheIdentity,
    cache: Arc<forward::ResponseCache>,
}

/// The configuration that a cache depends on. A cache survives a reload if its key is unchanged.
#[derive(Clone, Debug, PartialEq)]
struct CacheIdentity {
    /// The zones of the server block.
    zones: Arc<[Name]>,
    /// The view of the server block, or an empty string.
    view: String,
    directive: forward::CacheConfig,
    /// The `forward` directives that fill the cache.
    forwards: Vec<forward::ForwardConfig>,
}

impl RetainedCaches {
    pub(super) fn all(&self) -> Vec<Arc<forward::ResponseCache>> {
        self.0
            .values()
            .flatten()
            .map(|kept| Arc::clone(&kept.cache))
            .collect()
    }

    fn get(&self, key: &CacheIdentity) -> Option<&Arc<forward::ResponseCache>> {
        let kept = self.0.get(&key.zones)?.iter().find(|it| it.key == *key)?;
        Some(&kept.cache)
    }

    fn insert(&mut self, key: CacheIdentity, cache: Arc<forward::ResponseCache>) {
        let same_zones = self.0.entry(Arc::clone(&key.zones)).or_default();
        same_zones.push(RetainedCache { key, cache });
    }
}

/// Returns the running `forward` directives of the active configuration, whose upstream state the
/// new configuration may inherit.
pub(super) fn predecessors(services: &SharedServices) -> Arc<forward::PreviousForwardStanzas> {
    let layout = services.active_config.load();
    let stanzas = layout
        .blocks
        .iter()
        .flat_map(|block| &block.resolver)
        .flat_map(|resolver| resolver.stanzas())
        .cloned()
        .collect();
    Arc::new(stanzas)
}

/// Builds the cache and upstreams of a block, which run until `tasks` are cancelled. The cache is
/// reused from `before` if possible, and is added to `next`. Returns `None` if the block has no
/// `forward` directive.
pub(super) async fn resolver(
    block: &ServerBlock,
    previous: Arc<forward::PreviousForwardStanzas>,
    before: &RetainedCaches,
    next: &mut RetainedCaches,
    services: &SharedServices,
    tasks: &Tasks,
) -> anyhow::Result<Option<forward::Resolver>> {
    if block.forward.is_empty() {
        return Ok(None);
    }
    let zones: Arc<[Name]> = block.zones().cloned().collect();
    let context = {
        // The background tasks of the forwarder must run on the query runtime.
        let _queries = services.queries.enter();
        forward::ForwardContext::new(tasks, services.forward_families.clone())
            .with_shutdown(services.tasks.token().clone())
            .with_max_in_flight(services.pending)
            .with_socket_budget(services.socket_budget.clone())
            .with_neighbors(services.sources.network.neighbors())
    };
    let mut stanzas = Vec::new();
    for directive in &block.forward {
        let location = ConfigLocation::directive("forward", directive);
        let config = directive.value.clone();
        let zones = Arc::clone(&zones);
        let forward_context = context.clone();
        let building = services.queries.spawn(async move {
            forward::ForwardStanza::prepare(zones, config, &forward_context).await
        });
        stanzas.push(building.await?.with_context(|| location.to_string())?);
    }
    let starting = async move { forward::UnstartedForwardStanza::start(stanzas, &previous).await };
    let stanzas = services.queries.spawn(starting).await?;
    let cache = block.cache.as_ref().map(|directive| {
        let key = CacheIdentity {
            zones,
            view: block.view_name().to_owned(),
            directive: directive.value.clone(),
            forwards: block
                .forward
                .iter()
                .map(|forward| forward.value.clone())
                .collect(),
        };
        let cache = cache(&key, block, before, &context);
        next.insert(key, Arc::clone(&cache));
        cache
    });
    Ok(Some(forward::Resolver::new(cache, stanzas, &context)))
}

/// Returns the cache from before the reload if its configuration is unchanged and `flush_on_reload`
/// is off, otherwise a new cache.
fn cache(
    key: &CacheIdentity,
    block: &ServerBlock,
    before: &RetainedCaches,
    context: &forward::ForwardContext,
) -> Arc<forward::ResponseCache> {
    if !key.directive.flush_on_reload
        && let Some(kept) = before.get(key)
    {
        return Arc::clone(kept);
    }
    let port = block.keys.first().map_or(0, |key| key.value.port);
    let zones: Vec<String> = key.directive.zones.iter().map(Name::to_string).collect();
    let labels = forward::CacheMetricLabels {
        server: format!("dns://:{port}"),
        zones: zones.join(","),
        view: key.view.clone(),
    };
    forward::ResponseCache::new(key.directive.clone(), &labels, context)
}
