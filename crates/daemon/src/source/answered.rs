//! What sources have for the publishers of all names of their block.

use portolan_config::ServerBlock;
use portolan_feed::{Feed, Wishes};
use tokio::sync::watch;

/// What a source has for publishers of all names.
#[derive(Clone, Default)]
pub(crate) struct Answered {
    /// Its rows, if it has no wishes.
    pub(crate) feed: Feed,
    /// Whether all its files have been read, or all its kinds listed, if it has such.
    pub(crate) is_whole: Option<watch::Receiver<bool>>,
    /// Its own wishes.
    pub(crate) own: Wishes,
    /// Those of the whole block, if this source leads it. They outlast a reload with the source.
    pub(crate) gathered: Wishes,
    /// Whether those have been gathered for the configuration in effect.
    pub(crate) is_gathered: watch::Sender<bool>,
}

/// The publishers for which all names of a block are gathered: those with `names all`, and any
/// beside `publish_only`. They are a part of what its sources are made from, so that no other
/// block shares those.
pub(crate) fn of_all_names(block: &ServerBlock) -> Vec<String> {
    block
        .publish
        .iter()
        .filter(|it| it.all_names || block.has_publish_only())
        .map(|it| it.name.clone())
        .collect()
}
