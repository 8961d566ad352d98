//! Estimates the memory that running the server blocks takes, apart from their zones and names.

use std::collections::HashSet;

use portolan_config::{ServerBlock, SourcePosition, ValidatedConfig};
use portolan_inspection::ActiveConfigSnapshot;
use portolan_memory::{GrowthBudget, NotEnoughMemory};

/// The memory of a block, and of each kind of directive in it.
const BLOCK_BYTES: usize = 12_000;
const DIRECTIVE_BYTES: usize = 1_500;

/// The additional memory of an empty cache, and of the metrics of `prometheus`.
const CACHE_BYTES: usize = 15_000;
const METRICS_BYTES: usize = 10_000;

/// The memory of a `forward` directive without its upstreams, and of an upstream.
const STANZA_BYTES: usize = 7_000;
const UPSTREAM_BYTES: usize = 4_000;

/// The memory of a source of names without its names.
const SOURCE_BYTES: usize = 12_000;

/// Checks that the blocks of `config` fit beside the `active` ones. Otherwise returns the position of
/// the first block that does not.
pub(crate) fn ensure_room<'c>(
    config: &'c ValidatedConfig,
    active: &ActiveConfigSnapshot,
) -> Result<(), (&'c SourcePosition, NotEnoughMemory)> {
    let active_zones: HashSet<_> = active.blocks.iter().map(|block| &block.zone).collect();
    let mut budget = GrowthBudget::default();
    for block in &config.blocks {
        let mut bytes = rebuilt_bytes(block);
        if !block.zones().any(|zone| active_zones.contains(zone)) {
            bytes += retained_bytes(block);
        }
        if let Err(error) = budget.spend(bytes) {
            budget.give_up();
            return Err((&block.position, error));
        }
    }
    Ok(())
}

/// Like [`ensure_room`], for a server that starts with the whole memory limit. One that runs now does not count.
pub(crate) fn ensure_room_at_start(
    config: &ValidatedConfig,
) -> Result<(), (&SourcePosition, NotEnoughMemory)> {
    let mut budget = GrowthBudget::of_new_process();
    config.blocks.iter().try_for_each(|block| {
        budget
            .spend(rebuilt_bytes(block) + retained_bytes(block))
            .map_err(|error| (&block.position, error))
    })
}

/// Estimates the parts of a block that each reload builds again.
fn rebuilt_bytes(block: &ServerBlock) -> usize {
    let of_stanzas: usize = block
        .forward
        .iter()
        .map(|forward| STANZA_BYTES + UPSTREAM_BYTES * forward.upstreams.len())
        .sum();
    BLOCK_BYTES + DIRECTIVE_BYTES * block.handlers().len() + of_stanzas
}

/// Estimates the parts that a reload takes over if the block is unchanged.
fn retained_bytes(block: &ServerBlock) -> usize {
    CACHE_BYTES * usize::from(block.cache.is_some())
        + METRICS_BYTES * usize::from(block.prometheus.is_some())
        + SOURCE_BYTES * block.enabled_sources().count()
}
