//! What a query waits for before it goes through its block once more.

use tokio_util::sync::CancellationToken;

use crate::StartupProgress;

/// What a query waits for, other than upstreams.
#[derive(Clone, Debug)]
pub(crate) enum WaitCondition {
    /// Sources that may have its name in a moment.
    Sources(StartupProgress),
    /// Signatures that are being made; cancelled once they are.
    Signatures(CancellationToken),
}

// === impl Awaited ===

impl WaitCondition {
    /// Waits until it is worth another look.
    pub(crate) async fn progress(&self) {
        match self {
            Self::Sources(startup) => startup.progress().await,
            Self::Signatures(ready) => ready.cancelled().await,
        }
    }
}
