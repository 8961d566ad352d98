//! Requests the list of networks when the description of a proxy needs their drivers.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;

use crate::engine::client::{EngineClient, NetworkDriver};
use crate::engine::error::EngineError;

/// The request for the list of networks. Only one is in flight at a time.
#[derive(Default)]
pub(crate) struct NetworkListRequest(Option<BoxFuture<'static, NetworkList>>);

/// The outcome of a request for the list of networks.
pub(crate) struct NetworkList {
    /// The networks for whose sake it was sent.
    pub(crate) asked: BTreeSet<String>,
    pub(crate) response: Result<Vec<NetworkDriver>, EngineError>,
}

impl NetworkListRequest {
    /// Starts a request, unless one is in flight.
    pub(crate) fn begin(&mut self, client: &EngineClient, asked: BTreeSet<String>) {
        let client = client.clone();
        self.0.get_or_insert_with(|| {
            Box::pin(async move {
                let response = client.network_drivers().await;
                NetworkList { asked, response }
            })
        });
    }

    /// Waits for the request in flight, or forever if there is none. Cancel safe.
    pub(crate) async fn next(&mut self) -> NetworkList {
        let Some(pending) = &mut self.0 else {
            return std::future::pending().await;
        };
        let list = pending.await;
        self.0 = None;
        list
    }
}
