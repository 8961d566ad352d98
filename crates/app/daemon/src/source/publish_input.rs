//! The data that sources provide to publishers with `names all` or `publish_only`.

use portolan_config::ServerBlock;

/// Returns the names of the `publish` directives that receive all of a server block's records:
/// those with `names all`, or all of them if the block has `publish_only`. They are part of the
/// sources' identity, so that no other block shares those sources.
pub(crate) fn collecting_publishers(block: &ServerBlock) -> Vec<String> {
    let effects = block.plugins.iter().map(|directive| directive.effects);
    effects
        .filter(|effects| effects.publishes_all_names || block.has_publish_only())
        .filter_map(|effects| effects.publisher.map(str::to_owned))
        .collect()
}
