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

/// The length of a changed part of the `forward` directives above which no cached answer is kept.
const MAX_COMPARED_FORWARDS: usize = 100;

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

    /// Returns the `forward` directives that only one of two keys has, if they are few and all else is equal.
    fn changed_forwards<'k>(&'k self, other: &'k Self) -> Option<Vec<&'k forward::ForwardConfig>> {
        if self.directive != other.directive {
            return None;
        }
        let (own, others) = without_common_ends(&self.forwards, &other.forwards);
        if own.len().max(others.len()) > MAX_COMPARED_FORWARDS {
            return None;
        }

        let (own_kept, mut changed): (Vec<_>, Vec<_>) =
            own.iter().partition(|forward| others.contains(forward));
        let (others_kept, others_changed): (Vec<_>, Vec<_>) =
            others.iter().partition(|forward| own.contains(forward));
        changed.extend(others_changed);
        // In another order, the same directives could take other names.
        (own_kept == others_kept).then_some(changed)
    }
}

/// Returns what remains of two lists without the items that both start or end with.
fn without_common_ends<'l, T: PartialEq>(
    mut one: &'l [T],
    mut other: &'l [T],
) -> (&'l [T], &'l [T]) {
    while let ([first, rest @ ..], [other_first, other_rest @ ..]) = (one, other)
        && first == other_first
    {
        (one, other) = (rest, other_rest);
    }
    while let ([rest @ .., last], [other_rest @ .., other_last]) = (one, other)
        && last == other_last
    {
        (one, other) = (rest, other_rest);
    }
    (one, other)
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

    /// Fills the new `cache` for `key` with the answers that a change of `forward` directives has not outdated.
    fn pass_on(&self, key: &CacheIdentity, cache: &forward::ResponseCache) {
        // Of several blocks with the same zones and view, it is not known which one this succeeds.
        let same_zones = self.0.get(&key.zones).into_iter().flatten();
        let candidates: Vec<_> = same_zones
            .filter(|kept| kept.key.view == key.view)
            .collect();
        if let [kept] = candidates[..]
            && let Some(changed) = key.changed_forwards(&kept.key)
        {
            cache.inherit(&kept.cache, &changed);
        }
    }

    fn insert(&mut self, key: CacheIdentity, cache: Arc<forward::ResponseCache>) {
        let same_zones = self
            .0
            .entry(Arc::clone(&key.zones))
            .or_insert_with(|| Vec::with_capacity(1));
        same_zones.push(RetainedCache { key, cache });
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
/// reused from `before` if possible, and is added to `next`. Returns `None` if the block has no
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

    let cache = block.cache.as_ref().map(|directive| {
        let key = CacheIdentity::new(block, zones, &directive.value);
        let cache = reuse_or_create_cache(&key, block, before, &context);
        next.insert(key, Arc::clone(&cache));
        cache
    });
    Ok(Some(forward::Resolver::new(cache, stanzas, &context)))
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

/// Returns the cache from before the reload if its configuration is unchanged and `flush_on_reload`
/// is off, otherwise a new cache, which may start with some of its answers.
fn reuse_or_create_cache(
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
    let cache = forward::ResponseCache::new(key.directive.clone(), &labels, context);
    if !key.directive.flush_on_reload {
        before.pass_on(key, &cache);
    }
    cache
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the zones of the directives that differ between two lists, each of which is given by its zones.
    fn changed(before: &str, after: &str) -> Option<String> {
        let [before, after] = [before, after].map(|zones| CacheIdentity {
            zones: Arc::default(),
            view: String::new(),
            directive: forward::CacheConfig::default(),
            forwards: zones
                .split_whitespace()
                .map(|zone| forward::ForwardConfig {
                    from: zone.parse().unwrap(),
                    ..forward::ForwardConfig::default()
                })
                .collect(),
        });
        let changed = after.changed_forwards(&before)?;
        Some(
            changed
                .iter()
                .map(|forward| forward.from.to_string())
                .collect(),
        )
    }

    #[test]
    fn only_added_and_removed_directives_outdate_answers() {
        assert_eq!(changed("a b c .", "x a c y .").as_deref(), Some("x.y.b."));
    }

    #[test]
    fn directives_in_another_order_outdate_all_answers() {
        assert_eq!(changed("x.a a .", "a x.a ."), None);
    }

    #[test]
    fn a_long_list_is_compared_only_if_a_short_part_of_it_has_changed() {
        let list: String = (0..1_000).map(|number| format!("z{number} ")).collect();
        assert_eq!(changed(&list, &format!("{list} a")).as_deref(), Some("a."));
        assert_eq!(changed(&list, &format!("a {list} b")), None);
    }
}
