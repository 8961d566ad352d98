//! A transfer on its way to a client.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Query;
use portolan_zone::Outgoing;

use crate::transfer::Grant;
use crate::transfer::Transfers;
use crate::transfer::places::Place;
use crate::tsig::Signing;

/// The messages of a transfer that are still to be sent.
#[derive(Debug)]
pub(crate) struct Sending {
    /// What counts it.
    transfers: Arc<Transfers>,
    /// Apex and kind, for that.
    labels: (portolan_proto::Name, &'static str),
    /// Who gets it.
    client: IpAddr,
    /// The messages.
    messages: Outgoing,
    /// Signs them.
    signing: Option<Signing>,
}

/// The messages of a transfer that has a place. It is counted when it is dropped.
pub(crate) struct Messages {
    /// Writes them.
    sending: Box<Sending>,
    /// The first, until it is taken.
    first: Option<Vec<u8>>,
    /// Whether all were taken.
    is_whole: bool,
    /// Its place.
    _place: Place,
}

// === impl Sending ===

impl Sending {
    /// Begins to answer a query.
    pub(crate) fn new(
        transfers: &Arc<Transfers>,
        query: &Query<'_>,
        grant: Grant,
        client: IpAddr,
        signing: Option<Signing>,
    ) -> Self {
        Self {
            transfers: Arc::clone(transfers),
            labels: (grant.apex, grant.kind),
            client,
            messages: Outgoing::new(query, grant.content),
            signing,
        }
    }

    /// Writes the next message; `false` if there is none.
    pub(crate) fn next(&mut self, out: &mut Vec<u8>) -> bool {
        let room = self.signing.as_ref().map_or(0, Signing::room);
        let Some(mut message) = self.messages.message(room) else {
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
    pub(crate) async fn begin(self: Box<Self>, first: Vec<u8>) -> Option<Messages> {
        Some(Messages {
            _place: self.transfers.places.enter(self.client).await?,
            sending: self,
            first: Some(first),
            is_whole: false,
        })
    }
}

// === impl Messages ===

impl Iterator for Messages {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.first.take().or_else(|| {
            let mut message = Vec::new();
            self.is_whole = !self.sending.next(&mut message);
            (!self.is_whole).then_some(message)
        })
    }
}

impl Drop for Messages {
    fn drop(&mut self) {
        let result = if self.is_whole { "ok" } else { "aborted" };
        let ((zone, kind), client) = (&self.sending.labels, self.sending.client);
        self.sending.transfers.count(zone, kind, result);
        tracing::debug!(%zone, %client, kind, result, "zone transfer sent");
    }
}
