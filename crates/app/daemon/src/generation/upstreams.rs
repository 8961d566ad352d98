//! Builds the upstreams of a server block and the cache in front of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use portolan_config::ServerBlock;
use portolan_corefile::location::ConfigLocation;
use portolan_forward as forward;
use portolan_proto::Name;
use portolan_runtime::Tasks;
use tokio::runtime::Handle;

use crate::services::SharedServices;

/// The response caches of one configuration, by the zones of their server blocks, kept for reuse
/// after a reload.
#[derive(Default)]
pub(super) struct RetainedCaches(BTreeMap<Arc<[Name]>, Vec<RetainedCache>>);

struct RetainedCache {
    key: CacheIdentity,
    cache: Arc<forward::ResponseCache>,
    resolver: forward::Resolver,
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

impl CacheIdentity {
    fn new(block: &ServerBlock, zones: Arc<[Name]>, directive: &forward::CacheConfig) -> Self {
        Self {
            zones,
            view: block.view_name().to_owned(),
            directive: directive.clone(),
            forwards: block
                .forward
                .iter()
                .map(|forward| forward.value.clone())
                .collect(),
        }
    }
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
        let kept = self
            .0
            .get(&key.zones)?
            .iter()
            .find(|kept| kept.key == *key)?;
        Some(&kept.cache)
    }

    /// Returns the resolver whose cache differs from that for `key` only in its `forward` directives.
    fn predecessor(&self, key: &CacheIdentity) -> Option<&forward::Resolver> {
        // Its answers came from equal directives, so it does not matter if it is that of a similar block.
        self.0
            .get(&key.zones)?
            .iter()
            .find(|kept| kept.key.view == key.view && kept.key.directive == key.directive)
            .map(|kept| &kept.resolver)
    }

    fn insert(&mut self, kept: RetainedCache) {
        let same_zones = self
            .0
            .entry(Arc::clone(&kept.key.zones))
            .or_insert_with(|| Vec::with_capacity(1));
        same_zones.push(kept);
    }
}

/// Returns the running `forward` directives of the active configuration, whose upstream state the
/// new configuration may inherit.
pub(super) fn active_stanzas(services: &SharedServices) -> Arc<forward::PreviousForwardStanzas> {
    let config = services.active_config.load();
    let stanzas = config
        .blocks
        .iter()
        .flat_map(|block| &block.resolver)
        .flat_map(|resolver| resolver.stanzas())
        .cloned()
        .collect();
    Arc::new(stanzas)
}

/// Builds the cache and upstreams of a block, which run until `tasks` are cancelled. The cache is
/// reused from `before` as far as possible, and is added to `next`. Returns `None` if the block has no
/// `forward` directive.
pub(super) async fn build_resolver(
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
    let mut context = services
        .forwarding
        .context_for_clients(tasks)
        .with_shutdown(services.tasks.token().clone())
        .with_neighbors(services.sources.network.neighbors())
        .with_own_domains(Arc::clone(services.table.top_level_domains()));
    if block.forward_with_settings().is_some() {
        context = context.with_loop_watch(Arc::clone(&services.upstreams.loop_watch));
    }

    let queries = &services.forwarding.queries;
    let prepared = prepare_stanzas(block, &zones, &context, queries).await?;
    let starting = async move { forward::UnstartedForwardStanza::start(prepared, &previous).await };
    let stanzas = queries.spawn(starting).await?;

    let Some(directive) = &block.cache else {
        return Ok(Some(forward::Resolver::new(None, stanzas, &context)));
    };
    let key = CacheIdentity::new(block, zones, &directive.value);
    let before = (!directive.flush_on_reload).then_some(before);
    let reused = before.and_then(|before| before.get(&key));
    let cache = reused.map_or_else(|| create_cache(&key, block, &context), Arc::clone);
    let resolver = forward::Resolver::new(Some(Arc::clone(&cache)), stanzas, &context);
    if reused.is_none()
        && let Some(predecessor) = before.and_then(|before| before.predecessor(&key))
    {
        resolver.inherit_answers(predecessor);
    }
    next.insert(RetainedCache {
        key,
        cache,
        resolver: resolver.clone(),
    });
    Ok(Some(resolver))
}

/// Prepares each `forward` directive of a block on the runtime `queries`, without starting it.
async fn prepare_stanzas(
    block: &ServerBlock,
    zones: &Arc<[Name]>,
    context: &forward::ForwardContext,
    queries: &Handle,
) -> anyhow::Result<Vec<forward::UnstartedForwardStanza>> {
    let mut stanzas = Vec::new();
    for directive in &block.forward {
        let location = ConfigLocation::directive("forward", directive);
        let config = forward::ForwardConfig {
            has_dns64: block.basic.dns64.is_some(),
            ..directive.value.clone()
        };
        let zones = Arc::clone(zones);
        let context = context.clone();
        let preparing = queries
            .spawn(async move { forward::ForwardStanza::prepare(zones, config, &context).await });
        stanzas.push(preparing.await?.with_context(|| location.to_string())?);
    }
    Ok(stanzas)
}

fn create_cache(
    key: &CacheIdentity,
    block: &ServerBlock,
    context: &forward::ForwardContext,
) -> Arc<forward::ResponseCache> {
    let port = block.keys.first().map_or(0, |key| key.value.port);
    let zones: Vec<String> = key.directive.zones.iter().map(Name::to_string).collect();
    let labels = forward::CacheMetricLabels {
        server: format!("dns://:{port}"),
        zones: zones.join(","),
        view: key.view.clone(),
    };
    forward::ResponseCache::new(key.directive.clone(), &labels, context)
}
