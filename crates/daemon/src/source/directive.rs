//! What a directive tells of its source.

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use portolan_config::{ServerBlock, SourcePosition};
use portolan_feed::{DesiredState, PublisherElection};
use portolan_server::{LocalLayer, LookupLog};
use portolan_table::LayerId;
use tokio::sync::watch;

use super::context::SourceContext;
use super::identity::SourceIdentity;
use super::inspector::SourceInspector;
use super::publish_input::PublishInput;
use crate::network::NetworkMonitor;

/// A directive that has a source of names.
pub(crate) trait SingleSourceDirective {
    /// What a server block says of the source; none without the directive.
    fn source(&self, block: &ServerBlock) -> Option<Box<dyn SourceConfig>>;
}

/// A directive that has any number of sources.
pub(crate) trait SourceDirective {
    /// What a server block says of each, in the order in which they are asked.
    fn sources(&self, block: &ServerBlock) -> Vec<Box<dyn SourceConfig>>;
}

/// What a server block says of one source.
pub(crate) trait SourceConfig {
    /// The directive.
    fn plugin(&self) -> &'static str;

    /// Where it stands.
    fn position(&self) -> &SourcePosition;

    /// What the source is made from: the same again is the same source, and is kept by a
    /// reload.
    fn identity(&self) -> SourceIdentity;

    /// Whether queries ask the source at all.
    fn answers(&self) -> bool {
        true
    }

    /// How queries ask the layer of the source.
    fn local_layer(&self, layer: LayerId, network: &NetworkMonitor) -> LocalLayer;

    /// How queries ask the layer of the names that the source derives, after all others.
    fn derived_layer(&self, _layer: LayerId, _network: &NetworkMonitor) -> Option<LocalLayer> {
        None
    }

    /// Starts the source, which adds its layer. One that fails leaves nothing behind.
    fn start<'a>(&'a self, context: &'a SourceContext<'_>) -> StartFuture<'a>;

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
pub(crate) type StartFuture<'a> = Pin<Box<dyn Future<Output = anyhow::Result<SourceHandles>> + 'a>>;

/// What a source that has started is followed by.
#[derive(Default)]
pub(crate) struct SourceHandles {
    /// What it loads from, each by itself.
    pub(crate) loads: Vec<LoadProgress>,
    /// What queries for unknown names wait for beside that, and the start does not.
    pub(crate) awaited: Vec<watch::Receiver<bool>>,
    /// Called once queries are routed to the source, and kept for as long as the source is.
    pub(crate) on_served: Option<Box<dyn Fn()>>,
    /// Who tells people more of its names.
    pub(crate) inspector: SourceInspector,
    /// What it wants other servers to be told, if they are told names.
    pub(crate) desired: Option<DesiredState>,
    /// What it answers, if they are told all names.
    pub(crate) publish_input: Option<PublishInput>,
    /// Where publishers take turns with those of other members, in a cluster.
    pub(crate) election: Option<PublisherElection>,
}

/// Something that a source loads from: an engine, the files of a directive.
#[derive(Clone, Debug)]
pub(crate) struct LoadProgress {
    /// Whether the first load is served, or has failed and was reported.
    pub(crate) is_finished: watch::Receiver<bool>,
    /// Whether all that is there is served.
    pub(crate) is_complete: watch::Receiver<bool>,
    /// Whether it is in reach, if `/ready` depends on it.
    pub(crate) reachable: Option<watch::Receiver<bool>>,
}

// === impl Sources ===

impl<D: SingleSourceDirective> SourceDirective for D {
    fn sources(&self, block: &ServerBlock) -> Vec<Box<dyn SourceConfig>> {
        self.source(block).into_iter().collect()
    }
}

// === impl Started ===

impl SourceHandles {
    /// A source that loads from files alone, followed by whether they are served.
    pub(crate) fn from_files(
        is_finished: watch::Receiver<bool>,
        inspector: SourceInspector,
    ) -> Self {
        let files = LoadProgress {
            is_complete: is_finished.clone(),
            is_finished,
            reachable: None,
        };
        Self {
            loads: vec![files],
            inspector,
            ..Self::default()
        }
    }
}
