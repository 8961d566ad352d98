//! The queries that wait for the MAC address of their client.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

use crate::table::ClientTable;

/// The workers' end of the queue of held queries.
#[derive(Debug)]
pub(crate) struct HeldQuerySender {
    permits: Arc<Semaphore>,
    queue: mpsc::Sender<HeldQuery>,
}

/// The background task's end of the queue of held queries.
#[derive(Debug)]
pub(crate) struct HeldQueries {
    queue: mpsc::Receiver<HeldQuery>,
    /// The queries that the task has taken from the queue.
    waiting: Vec<HeldQuery>,
}

/// A query that waits until this value is dropped.
#[derive(Debug)]
pub(crate) struct HeldQuery {
    address: IpAddr,
    end: watch::Sender<()>,
    _permit: OwnedSemaphorePermit,
}

/// The number of queries that may be held at once. It leaves most of the server's room for waiting
/// queries to the known clients.
pub(crate) const MAX_HELD_QUERIES: usize = 128;

/// Creates both ends of the queue.
pub(crate) fn queue() -> (HeldQuerySender, HeldQueries) {
    let (sender, queue) = mpsc::channel(MAX_HELD_QUERIES);
    let sender = HeldQuerySender {
        permits: Arc::new(Semaphore::new(MAX_HELD_QUERIES)),
        queue: sender,
    };
    let waiting = Vec::new();
    (sender, HeldQueries { queue, waiting })
}

impl HeldQuerySender {
    /// Holds a query until the returned channel closes. Returns `None` if there is no room.
    pub(crate) fn hold(&self, address: IpAddr) -> Option<watch::Receiver<()>> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().ok()?;
        let (end, receiver) = watch::channel(());
        let query = HeldQuery {
            address,
            end,
            _permit: permit,
        };
        self.queue.try_send(query).ok().map(|()| receiver)
    }

    /// Returns whether no query is held.
    pub(crate) fn is_idle(&self) -> bool {
        self.permits.available_permits() == MAX_HELD_QUERIES
    }
}

impl HeldQueries {
    /// Takes the new queries from the queue, and returns their addresses.
    pub(crate) fn receive(&mut self) -> BTreeSet<IpAddr> {
        let mut addresses = BTreeSet::new();
        while let Ok(query) = self.queue.try_recv() {
            addresses.insert(query.address);
            self.waiting.push(query);
        }
        addresses
    }

    /// Removes and returns the queries that have nothing more to wait for, or have stopped waiting.
    pub(crate) fn take_finished(&mut self, table: &ClientTable) -> Vec<HeldQuery> {
        self.waiting
            .extract_if(.., |query| {
                !table.awaits_mac(query.address) || query.end.is_closed()
            })
            .collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use portolan_runtime::clock::now;

    use super::*;
    use crate::mac::MacAddress;
    use crate::neighbors::Neighbor;
    use crate::origin::ClientOrigin;

    #[test]
    fn a_limited_number_of_queries_is_held_until_they_stop_waiting() {
        let (sender, mut held) = queue();
        let address = IpAddr::from([192, 0, 2, 7]);
        let mut ends: Vec<_> = std::iter::from_fn(|| sender.hold(address)).collect();
        assert_eq!(ends.len(), MAX_HELD_QUERIES);
        assert_eq!(held.receive(), [address].into());
        assert!(sender.hold(address).is_none());

        let mut table = ClientTable::default();
        table.record_query(ClientOrigin { address, mac: None }, now());
        assert!(table.expect_mac(address));
        assert!(held.take_finished(&table).is_empty());
        ends.pop();
        assert_eq!(held.take_finished(&table).len(), 1);
        assert!(sender.hold(address).is_some());
    }

    #[test]
    fn a_link_local_address_needs_an_answer_on_one_link_only() {
        let (sender, mut held) = queue();
        let address = "fe80::7".parse().unwrap();
        let end = sender.hold(address).unwrap();
        held.receive();
        let mut table = ClientTable::default();
        table.record_query(ClientOrigin { address, mac: None }, now());
        let links = [Some(MacAddress([2, 0, 0, 0, 0, 7])), None];
        table.update_neighbors(&links.map(|mac| Neighbor { address, mac }), now());
        drop(held.take_finished(&table));
        assert!(end.has_changed().is_err());
    }
}
