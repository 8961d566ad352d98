//! Conditions that a query waits for before it runs through its server block again.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;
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
    /// The lookup of the client's device, whose channel closes at its end.
    Client(watch::Receiver<()>),
}

/// The longest wait for the lookup of a client, which is the time for which Linux asks for a MAC
/// address (RFC 4861, section 10). An earlier response would not arrive earlier, because the kernel
/// needs that address to send it.
const MAX_CLIENT_WAIT: Duration = Duration::from_secs(3);

impl QueryWaitCondition {
    /// Waits until the query should be tried again.
    pub(crate) async fn progress(&self) {
        match self {
            Self::Sources(startup) => startup.progress().await,
            Self::Signatures(ready) => ready.cancelled().await,
            Self::Client(lookup) => {
                drop(timeout(MAX_CLIENT_WAIT, lookup.clone().changed()).await);
            }
        }
    }
}
