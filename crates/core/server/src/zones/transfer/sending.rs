//! The sending of one outgoing zone transfer.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Query;
use portolan_zone::TransferEncoder;

use crate::block::tsig::TsigResponseSigner;
use crate::zones::transfer::limiter::TransferPermit;
use crate::zones::transfer::{TransferGrant, TransferHandler};

/// An outgoing zone transfer, with the messages that remain to be sent.
#[derive(Debug)]
pub(crate) struct OutgoingTransfer {
    /// The handler whose metrics count this transfer.
    transfers: Arc<TransferHandler>,
    /// The `zone` and `kind` metric labels.
    labels: (portolan_proto::Name, &'static str),
    client: IpAddr,
    messages: TransferEncoder,
    /// The TSIG signer, if the request was signed.
    signing: Option<TsigResponseSigner>,
}

/// An iterator over the messages of an outgoing zone transfer, which holds a concurrency permit.
/// Dropping it records the transfer's result in the metrics.
pub(crate) struct TransferMessages {
    transfer: Box<OutgoingTransfer>,
    /// The message that is returned next.
    ahead: Option<Vec<u8>>,
    /// Whether all messages have been returned.
    is_complete: bool,
    _permit: TransferPermit,
}

impl OutgoingTransfer {
    pub(crate) fn new(
        transfers: &Arc<TransferHandler>,
        query: &Query<'_>,
        grant: TransferGrant,
        client: IpAddr,
        signing: Option<TsigResponseSigner>,
    ) -> Self {
        Self {
            transfers: Arc::clone(transfers),
            labels: (grant.apex, grant.kind),
            client,
            messages: TransferEncoder::new(query, grant.content),
            signing,
        }
    }

    /// Writes the next message to `out`. Returns `false` if there are no more.
    pub(crate) fn next(&mut self, out: &mut Vec<u8>) -> bool {
        let room = self.signing.as_ref().map_or(0, TsigResponseSigner::room);
        let Some(mut message) = self.messages.next_message(room) else {
            return false;
        };
        if let Some(signing) = &mut self.signing {
            signing.sign(&mut message);
        }
        *out = message;
        true
    }

    /// Waits for a permit, then returns all messages, starting with the already written `first`.
    /// Returns `None` if too many transfers are waiting.
    pub(crate) async fn begin(self: Box<Self>, first: Vec<u8>) -> Option<TransferMessages> {
        Some(TransferMessages {
            _permit: self.transfers.limiter.acquire(self.client).await?,
            transfer: self,
            ahead: Some(first),
            is_complete: false,
        })
    }
}

impl Iterator for TransferMessages {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.is_complete = self.ahead.is_none();
        let message = self.ahead.take()?;
        let mut next = Vec::new();
        if self.transfer.next(&mut next) {
            self.ahead = Some(next);
        } else if let (zone, "axfr") = &self.transfer.labels {
            // The client may ask for changes as soon as it has this last message.
            let history = &self.transfer.transfers.history;
            history.add_receiver(zone, self.transfer.client);
        }
        Some(message)
    }
}

impl Drop for TransferMessages {
    fn drop(&mut self) {
        let result = if self.is_complete { "ok" } else { "aborted" };
        let (zone, kind) = &self.transfer.labels;
        let client = self.transfer.client;
        self.transfer.transfers.count(zone, kind, result);
        tracing::debug!(%zone, %client, kind, result, "zone transfer sent");
    }
}
