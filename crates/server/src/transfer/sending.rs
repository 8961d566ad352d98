//! A transfer on its way to a client.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Query;
use portolan_zone::TransferEncoder;

use crate::transfer::TransferGrant;
use crate::transfer::TransferHandler;
use crate::transfer::limiter::TransferPermit;
use crate::tsig::ResponseSigner;

/// The messages of a transfer that are still to be sent.
#[derive(Debug)]
pub(crate) struct OutgoingTransfer {
    /// What counts it.
    transfers: Arc<TransferHandler>,
    /// Apex and kind, for that.
    labels: (portolan_proto::Name, &'static str),
    /// Who gets it.
    client: IpAddr,
    /// The messages.
    messages: TransferEncoder,
    /// Signs them.
    signing: Option<ResponseSigner>,
}

/// The messages of a transfer that has a place. It is counted when it is dropped.
pub(crate) struct TransferMessages {
    /// Writes them.
    transfer: Box<OutgoingTransfer>,
    /// The first, until it is taken.
    first: Option<Vec<u8>>,
    /// Whether all were taken.
    is_complete: bool,
    /// Its place.
    _permit: TransferPermit,
}

// === impl Sending ===

impl OutgoingTransfer {
    /// Begins to answer a query.
    pub(crate) fn new(
        transfers: &Arc<TransferHandler>,
        query: &Query<'_>,
        grant: TransferGrant,
        client: IpAddr,
        signing: Option<ResponseSigner>,
    ) -> Self {
        Self {
            transfers: Arc::clone(transfers),
            labels: (grant.apex, grant.kind),
            client,
            messages: TransferEncoder::new(query, grant.content),
            signing,
        }
    }

    /// Writes the next message; `false` if there is none.
    pub(crate) fn next(&mut self, out: &mut Vec<u8>) -> bool {
        let room = self.signing.as_ref().map_or(0, ResponseSigner::room);
        let Some(mut message) = self.messages.next_message(room) else {
            return false;
        };
        if let Some(signing) = &mut self.signing {
            signing.sign(&mut message);
        }
        *out = message;
        true
    }

    /// All messages, the first of which is at hand, as soon as there is a place; `None` if
    /// there will be none.
    pub(crate) async fn begin(self: Box<Self>, first: Vec<u8>) -> Option<TransferMessages> {
        Some(TransferMessages {
            _permit: self.transfers.limiter.acquire(self.client).await?,
            transfer: self,
            first: Some(first),
            is_complete: false,
        })
    }
}

// === impl Messages ===

impl Iterator for TransferMessages {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.first.take().or_else(|| {
            let mut message = Vec::new();
            self.is_complete = !self.transfer.next(&mut message);
            (!self.is_complete).then_some(message)
        })
    }
}

impl Drop for TransferMessages {
    fn drop(&mut self) {
        let result = if self.is_complete { "ok" } else { "aborted" };
        let ((zone, kind), client) = (&self.transfer.labels, self.transfer.client);
        self.transfer.transfers.count(zone, kind, result);
        tracing::debug!(%zone, %client, kind, result, "zone transfer sent");
    }
}
