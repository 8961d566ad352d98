//! The data that sources provide to publishers with `names all` or `publish_only`.

use portolan_config::ServerBlock;
use portolan_table::PublishedRecordSource;

/// Returns the names of the `publish` directives that receive all of a server block's records:
/// those with `names all`, or all of them if the block has `publish_only`. They are part of the
/// sources' identity, so that no other block shares those sources.
pub(crate) fn collecting_publishers(block: &ServerBlock) -> Vec<String> {
    block
        .plugins
        .iter()
        .map(|directive| directive.effects)
        .filter(|effects| effects.publishes_all_names || block.has_publish_only())
        .filter_map(|effects| effects.publisher.map(str::to_owned))
        .collect()
}

/// Creates the input through which a source passes its records to `publishers`, or returns `None`
/// if there are none.
pub(super) fn new_publish_input(publishers: &[String]) -> Option<PublishedRecordSource> {
    (!publishers.is_empty()).then(PublishedRecordSource::default)
}
