//! What a directive tells of its source.

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use portolan_config::{Position, ServerBlock};
use portolan_feed::{Board, Wishes};
use portolan_server::{LocalLayer, LookupLog};
use portolan_table::LayerId;
use tokio::sync::watch;

use super::answered::Answered;
use super::context::Context;
use super::identity::Identity;
use super::tellers::Tellers;
use crate::network::Network;

/// A directive that has a source of names.
pub(crate) trait Directive {
    /// What a server block says of the source; none without the directive.
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn SourceConfig>>;
}

/// A directive that has any number of sources.
pub(crate) trait Sources {
    /// What a server block says of each, in the order in which they are asked.
    fn sources(&self, block: &ServerBlock) -> Vec<Box<dyn SourceConfig>>;
}

/// What a server block says of one source.
pub(crate) trait SourceConfig {
    /// The directive.
    fn plugin(&self) -> &'static str;

    /// Where it stands.
    fn position(&self) -> &Position;

    /// What the source is made from: the same again is the same source, and is kept by a
    /// reload.
    fn identity(&self) -> Identity;

    /// Whether queries ask the source at all.
    fn answers(&self) -> bool {
        true
    }

    /// How queries ask the layer of the source.
    fn local_layer(&self, layer: LayerId, network: &Network) -> LocalLayer;

    /// How queries ask the layer of the names that the source derives, after all others.
    fn derived_layer(&self, _layer: LayerId, _network: &Network) -> Option<LocalLayer> {
        None
    }

    /// Starts the source, which adds its layer. One that fails leaves nothing behind.
    fn start<'a>(&'a self, context: &'a Context<'_>) -> Starting<'a>;

    /// Finds out whether the source can start in this environment.
    fn check(&self) -> anyhow::Result<()> {
        Ok(())
    }

    /// The sockets of this machine that the source needs, whoever the process runs as.
    fn sockets(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    /// What counts the queries of the block that reach its layers. A block has room for one.
    fn lookups(&self) -> Option<Arc<dyn LookupLog>> {
        None
    }
}

/// A source that is starting.
pub(crate) type Starting<'a> = Pin<Box<dyn Future<Output = anyhow::Result<Started>> + 'a>>;

/// What a source that has started is followed by.
#[derive(Default)]
pub(crate) struct Started {
    /// What it loads from, each by itself.
    pub(crate) loads: Vec<Load>,
    /// What queries for unknown names wait for beside that, and the start does not.
    pub(crate) awaited: Vec<watch::Receiver<bool>>,
    /// Called once queries are routed to the source, and kept for as long as the source is.
    pub(crate) on_served: Option<Box<dyn Fn()>>,
    /// Who tells people more of its names.
    pub(crate) tellers: Tellers,
    /// What it wants other servers to be told, if they are told names.
    pub(crate) wishes: Option<Wishes>,
    /// What it answers, if they are told all names.
    pub(crate) answered: Option<Answered>,
    /// Where publishers take turns with those of other members, in a cluster.
    pub(crate) board: Option<Board>,
}

/// Something that a source loads from: an engine, the files of a directive.
#[derive(Clone, Debug)]
pub(crate) struct Load {
    /// Whether the first load is served, or has failed and was reported.
    pub(crate) is_over: watch::Receiver<bool>,
    /// Whether all that is there is served.
    pub(crate) is_complete: watch::Receiver<bool>,
    /// Whether it is in reach, if `/ready` depends on it.
    pub(crate) in_reach: Option<watch::Receiver<bool>>,
}

// === impl Sources ===

impl<D: Directive> Sources for D {
    fn sources(&self, block: &ServerBlock) -> Vec<Box<dyn SourceConfig>> {
        self.source(block).into_iter().collect()
    }
}

// === impl Started ===

impl Started {
    /// A source that loads from files alone, followed by whether they are served.
    pub(crate) fn from_files(is_over: watch::Receiver<bool>, tellers: Tellers) -> Self {
        let files = Load {
            is_complete: is_over.clone(),
            is_over,
            in_reach: None,
        };
        Self {
            loads: vec![files],
            tellers,
            ..Self::default()
        }
    }
}
