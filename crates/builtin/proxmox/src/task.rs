//! The task that sends the requests for which the [`Cluster`] asks, and gives its items to the inventory.

use std::sync::Arc;
use std::time::Duration;

use portolan_clients::{NeighborReader, NeighborView};
use portolan_problems::{Problem, ProblemReporter};
use portolan_runtime::clock;
use portolan_source::{Inventory, Item, ItemList};
use portolan_table::{LocalSource, RecordTable};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::cluster::{Cluster, NextAction, Queue};
use crate::items::ItemSettings;
use crate::problems;
use crate::replies::ListedGuest;
use crate::servers::Servers;

/// The task of one directive.
pub(crate) struct ProxmoxTask {
    pub(crate) servers: Servers,
    pub(crate) items: ItemSettings,
    pub(crate) inventory: Inventory,
    pub(crate) table: Arc<RecordTable>,
    pub(crate) cluster: watch::Sender<Cluster>,
    pub(crate) reporter: ProblemReporter,
}

const LIST_INTERVAL: Duration = Duration::from_secs(10);

/// The shortest time between two updates of the inventory, each of which compares all items.
const MIN_REPORT_PAUSE: Duration = Duration::from_millis(250);

/// The pause after an update as a multiple of the time that it took, so that a large cluster has time for requests.
const IDLE_FACTOR: u32 = 10;

impl ProxmoxTask {
    /// Runs until it is cancelled. Its parts share one task, so that a newer list of items cannot be overtaken.
    pub(crate) async fn run(self) {
        let group = Arc::clone(&self.items.group);
        tokio::join!(
            self.inventory
                .clone()
                .poll(group, LIST_INTERVAL, || self.list()),
            self.send_requests(Queue::Guests),
            self.send_requests(Queue::Agents),
            self.follow_neighbors(),
            self.report_changes(),
        );
    }

    #[expect(clippy::result_large_err, reason = "it is returned once for each poll")]
    async fn list(&self) -> Result<ItemList<Vec<Item>>, Problem> {
        match self.servers.list().await {
            Ok((list, status)) => {
                let last_known = |guest: &ListedGuest| {
                    // Another guest may have got the ID meanwhile.
                    self.last_known(&self.items.source_of(guest))
                        .filter(|item| item.source.name == guest.name)
                };
                self.cluster.send_modify(|cluster| {
                    cluster.take_list(list, status, last_known, clock::now());
                });
                Ok(self.report())
            }
            Err((api, error)) => {
                self.cluster
                    .send_modify(|cluster| cluster.is_connected = false);
                problems::clear_nodes(&self.reporter);
                Err(problems::outage(&self.items.group, &api.url, &error))
            }
        }
    }

    async fn send_requests(&self, queue: Queue) {
        let mut changes = self.cluster.subscribe();
        loop {
            let action = changes.borrow_and_update().next_action(queue, clock::now());
            match action {
                NextAction::Send(request) => {
                    let response = self.servers.current().get(&request.path).await;
                    self.cluster.send_modify(|cluster| {
                        cluster.take_response(&request, response, clock::now(), rand::random());
                    });
                }
                NextAction::Wait(until) => tokio::select! {
                    _ = changes.changed() => {}
                    () = clock::sleep_until(until) => {}
                },
            }
        }
    }

    async fn follow_neighbors(&self) {
        let hints = |guest: &ListedGuest| {
            let names = self.items.names_of(guest);
            names
                .first()
                .map_or_default(|name| self.table.load().addresses(name.as_wire()))
        };
        let mut reader = NeighborReader::default();
        loop {
            clock::tick(NeighborReader::INTERVAL).await;
            let now = clock::now();
            let locate = |view: &mut NeighborView| {
                self.cluster
                    .send_if_modified(|cluster| cluster.locate(hints, view, now))
            };
            reader.round(now, locate);
        }
    }

    async fn report_changes(&self) {
        let mut changes = self.cluster.subscribe();
        while changes.changed().await.is_ok() {
            let start = clock::now();
            if changes.borrow().is_connected {
                let list = self.report();
                self.inventory.edit().apply(list);
            }
            sleep(MIN_REPORT_PAUSE.max((clock::now() - start) * IDLE_FACTOR)).await;
        }
    }

    /// Updates the problems of the nodes, and returns all items.
    fn report(&self) -> ItemList<Vec<Item>> {
        let cluster = self.cluster.borrow();
        problems::report_nodes(&self.reporter, &self.items.group, &cluster);
        self.items
            .list(&cluster, &self.servers.current().url, |source| {
                self.last_known(source)
            })
    }

    fn last_known(&self, source: &LocalSource) -> Option<Item> {
        self.inventory.last_known(self.items.layer, source)
    }
}
