//! The secondaries of a block, and the queries for their serials. After a restart, only they know
//! a serial that was ahead of the file or the clock.

use std::net::SocketAddr;
use std::sync::Arc;

use portolan_corefile::position::Located;
use portolan_proto::{Name, Rcode};

use super::setup::{TransferClients, TransferSettings};
use crate::coverage::ZoneApexSet;
use crate::primary::{PrimaryError, PrimaryServer};

/// The clients that may transfer the zones of a block.
#[derive(Clone, Debug, Default)]
pub(crate) struct AllowedSecondaries {
    /// The servers that the `transfer` directive's `to` lists by address, each with the zones that
    /// it may transfer.
    pub(crate) servers: Vec<(Arc<ZoneApexSet>, SocketAddr)>,
    /// The zones that `transfer` allows to `*` or to a network, so that their secondaries have no
    /// known address to query.
    pub(crate) unlisted: ZoneApexSet,
}

impl AllowedSecondaries {
    /// Collects the secondaries of all `transfer` directives of a block.
    pub(crate) fn new(directives: &[Located<TransferSettings>]) -> Self {
        let mut servers = Vec::new();
        let mut unlisted = Vec::new();
        for transfer in directives {
            let zones = Arc::new(ZoneApexSet::from_iter(&transfer.zones));
            let mut has_unlisted = false;
            for to in &transfer.to {
                match to.clients {
                    TransferClients::Server(server) => servers.push((Arc::clone(&zones), server)),
                    TransferClients::Any | TransferClients::Network(_) => has_unlisted = true,
                }
            }
            if has_unlisted {
                unlisted.extend(&transfer.zones);
            }
        }
        let unlisted = unlisted.into_iter().collect();
        Self { servers, unlisted }
    }

    /// Returns whether the server block allows no zone transfers.
    pub(crate) fn is_empty(&self) -> bool {
        self.servers.is_empty() && self.unlisted.is_empty()
    }

    /// Returns whether a zone may have secondaries.
    pub(crate) fn any_for(&self, apex: &Name) -> bool {
        self.servers.iter().any(|(zones, _)| zones.covers(apex)) || self.any_unlisted_for(apex)
    }

    /// Returns whether a zone may have secondaries that cannot be queried.
    pub(crate) fn any_unlisted_for(&self, apex: &Name) -> bool {
        self.unlisted.covers(apex)
    }
}

/// Queries a secondary for the serials of `zones`. Calls `answered` for each final answer, with
/// `None` if it contains no authoritative serial. Returns whether every zone got a final answer.
pub(crate) async fn query_serials(
    server: SocketAddr,
    zones: Vec<Name>,
    mut answered: impl FnMut(Name, Option<u32>),
) -> bool {
    let peer = PrimaryServer { server, key: None };
    let mut is_complete = true;
    for apex in zones {
        match peer.serial(&apex).await {
            Err(PrimaryError::Io(_) | PrimaryError::Timeout(_)) => return false,
            // The secondary may still be loading the zone.
            Err(PrimaryError::NoZone(Rcode::SERVFAIL)) => is_complete = false,
            answer => answered(apex, answer.ok()),
        }
    }
    is_complete
}

#[cfg(test)]
mod tests {
    use portolan_proto::Flags;
    use tokio::net::UdpSocket;

    use super::*;

    #[tokio::test]
    async fn only_an_authoritative_serial_is_accepted() {
        let zones: [Name; 1] = ["example.org".parse().unwrap()];
        for (bits, expected) in [
            (Flags::AUTHORITATIVE, Some(7)),
            (0, None),
            (Flags::AUTHORITATIVE | Rcode::REFUSED.0, None),
        ] {
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let server = socket.local_addr().unwrap();
            let mut found = None;

            let query = query_serials(server, zones.to_vec(), |_, serial| found = serial);
            tokio::select! {
                _ = query => {}
                () = async { loop { answer(&socket, bits).await; } } => {}
            }

            assert_eq!(found, expected, "{bits:#06x}");
        }
    }

    /// Answers one query with an SOA record of serial 7, and with `bits` in the header flags.
    async fn answer(socket: &UdpSocket, bits: u16) {
        let mut message = vec![0; 512];
        let (length, client) = socket.recv_from(&mut message).await.unwrap();
        message.truncate(length);
        let [high, low] = (Flags::RESPONSE | bits).to_be_bytes();
        message[2..8].copy_from_slice(&[high, low, 0, 1, 0, 1]);
        // A pointer to the question name, SOA, IN, a TTL, the RDATA length, and the root name
        // twice.
        message.extend([0xc0, 12, 0, 6, 0, 1, 0, 0, 0, 60, 0, 22, 0, 0]);
        message.extend([7, 2, 3, 4, 5].map(u32::to_be_bytes).as_flattened());
        socket.send_to(&message, client).await.unwrap();
    }
}
