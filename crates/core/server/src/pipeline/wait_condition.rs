//! Conditions that a query waits for before it runs through its server block again.

use tokio_util::sync::CancellationToken;

use crate::SourceStartupProgress;

/// A condition, other than an upstream response, that a query waits for before it is processed
/// again.
#[derive(Clone, Debug)]
pub(crate) enum QueryWaitCondition {
    /// Record sources, such as Docker, that are still loading and may soon provide the queried
    /// name.
    Sources(SourceStartupProgress),
    /// DNSSEC signatures that are being computed. The token is cancelled when they are ready.
    Signatures(CancellationToken),
}

impl QueryWaitCondition {
    /// Waits until the record sources have made progress or the signatures are ready, so that the
    /// query should be tried again.
    pub(crate) async fn progress(&self) {
        match self {
            Self::Sources(startup) => startup.progress().await,
            Self::Signatures(ready) => ready.cancelled().await,
        }
    }
}
