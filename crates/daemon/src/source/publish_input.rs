//! What sources have for the publishers of all names of their block.

use portolan_config::ServerBlock;
use portolan_feed::{DesiredState, SourceFeed};
use tokio::sync::watch;

/// What a source has for publishers of all names.
#[derive(Clone, Default)]
pub(crate) struct PublishInput {
    /// Its rows, if it has no wishes.
    pub(crate) feed: SourceFeed,
    /// Whether all its files have been read, or all its kinds listed, if it has such.
    pub(crate) is_complete: Option<watch::Receiver<bool>>,
    /// Its own wishes.
    pub(crate) own: DesiredState,
    /// Those of the whole block, if this source leads it. They outlast a reload with the source.
    pub(crate) collected: DesiredState,
    /// Whether those have been gathered for the configuration in effect.
    pub(crate) is_collected: watch::Sender<bool>,
}

/// The publishers for which all names of a block are gathered: those with `names all`, and any
/// beside `publish_only`. They are a part of what its sources are made from, so that no other
/// block shares those.
pub(crate) fn collecting_publishers(block: &ServerBlock) -> Vec<String> {
    block
        .publish
        .iter()
        .filter(|it| it.all_names || block.has_publish_only())
        .map(|it| it.name.clone())
        .collect()
}
