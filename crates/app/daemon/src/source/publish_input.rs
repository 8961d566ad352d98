//! The data that sources provide to publishers with `names all` or `publish_only`.

use portolan_config::ServerBlock;
use portolan_table::DesiredState;
use portolan_table::SourceFeed;
use tokio::sync::watch;

/// One source's input to the collector that merges a block's names for its publishers.
#[derive(Clone, Default)]
pub(crate) struct PublishInput {
    /// The feed of the source's rows, for sources that produce no desired records themselves.
    pub(crate) feed: SourceFeed,
    /// Whether all the source's files have been read or all its Kubernetes kinds listed. `None` for
    /// other sources.
    pub(crate) is_complete: Option<watch::Receiver<bool>>,
    /// The source's own desired records.
    pub(crate) own: DesiredState,
    /// The merged desired records of the whole block, if this is its primary source. They survive a
    /// reload with the source.
    pub(crate) collected: DesiredState,
    /// Whether `collected` has been filled for the active configuration.
    pub(crate) is_collected: watch::Sender<bool>,
}

/// Returns the publishers for which a block's names are collected: those with `names all`, or all
/// of them if the block has `publish_only`. They are part of the sources' identity, so that no
/// other block shares those sources.
pub(crate) fn collecting_publishers(block: &ServerBlock) -> Vec<String> {
    block
        .publish
        .iter()
        .filter(|it| it.all_names || block.has_publish_only())
        .map(|it| it.name.clone())
        .collect()
}
