//! The progress of a source's first load, on which queries, readiness, transfers and publishers wait.

use std::sync::Arc;

use portolan_proto::Name;
use tokio::sync::watch;

/// How much of a source the table has. It only ever advances, because a source that goes away later
/// keeps its rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoadState {
    /// The first attempt is in progress. Queries for unknown names wait.
    #[default]
    Starting,
    /// The engine or API server has not listed all that has names. Answers that its names may replace have a short TTL.
    Unlisted,
    /// Some names may be missing, because a file cannot be read. Publishers and transfers wait.
    Partial,
    /// Only what a working set-up may lack is missing: an optional path, or a forbidden kind of object.
    /// Publishers wait, because their provider may have such names from another program.
    Reduced,
    /// All names are known, but not all of their addresses. Publishers leave those names alone, and transfers wait.
    Named,
    /// Nothing is waited for.
    Complete,
}

/// One input of a source, such as an engine, a pool or the files of a directive.
#[derive(Clone, Debug)]
pub struct SourceLoad {
    /// A noun phrase for messages, such as "the pool www.example.org".
    pub subject: Arc<str>,
    /// The domains in which it may have names. Empty if its names are only published.
    pub zones: Vec<Name>,
    /// Its progress, which changes after queries see the rows.
    pub state: watch::Receiver<LoadState>,
}

impl LoadState {
    /// Returns whether a zone that is transferred now may lack records that the source will have.
    pub fn holds_transfers(self) -> bool {
        !matches!(self, Self::Reduced | Self::Complete)
    }

    /// Raises the state of a source to this one, unless it is further.
    pub fn announce(self, state: &watch::Sender<Self>) {
        state.send_if_modified(|known| std::mem::replace(known, self.max(*known)) < self);
    }
}

impl SourceLoad {
    /// Returns whether the input has come at least as far as `state`.
    pub fn has_reached(&self, state: LoadState) -> bool {
        *self.state.borrow() >= state
    }

    /// Waits until the input has reached `state`. Returns `false` if its task has ended before that.
    pub async fn reach(&self, state: LoadState) -> bool {
        self.state
            .clone()
            .wait_for(|known| *known >= state)
            .await
            .is_ok()
    }
}

/// Waits until the names of all `loads` are known, and have been merged if there is a collector. Returns
/// `false` if a task has ended before that.
pub async fn all_named(loads: &[SourceLoad], is_collected: Option<watch::Receiver<bool>>) -> bool {
    for load in loads {
        if !load.reach(LoadState::Named).await {
            return false;
        }
    }
    match is_collected {
        Some(mut flag) => flag.wait_for(|is_collected| *is_collected).await.is_ok(),
        None => true,
    }
}
