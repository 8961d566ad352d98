use std::time::Duration;

use portolan_memory::NotEnoughMemory;
use portolan_problems::Problem;
use portolan_state::StateDirectory;
use tempfile::TempDir;

use super::*;
use crate::fixture::{LAYER, item, settings, summary};

const AWAY: ProblemKind = ProblemKind::warning("lab_away");

const INTERVAL: Duration = Duration::from_secs(10);

type Listed = Result<Vec<Item>, Problem>;

#[tokio::test(start_paused = true)]
async fn the_progress_follows_the_rows() {
    let mut server = TestServer::new(LAYER);
    let load = server.inventory.load_state();
    {
        let mut edit = server.inventory.edit();
        edit.replace([item("a", 1)]);
        edit.advance(LoadState::Complete);
    }
    let batch = server.batches.recv().await.unwrap();
    assert_eq!(*load.borrow(), LoadState::Starting);
    batch.published.unwrap()();
    assert_eq!(*load.borrow(), LoadState::Complete);
}

#[tokio::test(start_paused = true)]
async fn a_hold_ends_without_an_edit() {
    let mut server = TestServer::new(LAYER);
    server.inventory.edit().put(item("a", 1));
    assert_eq!(server.next().await, "a=1");
    server.inventory.edit().remove(LAYER, item("a", 1).source);
    assert_eq!(server.next().await, "a=1:Removed");
    let start = clock::now();
    assert_eq!(server.next().await, "a");
    assert_eq!((clock::now() - start).as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn an_outage_holds_the_items_and_is_a_problem_until_it_ends() {
    let mut server = TestServer::new(LAYER);
    let lists = server.poll();
    lists.send(Ok(vec![item("a", 1)])).await.unwrap();
    assert_eq!(server.next().await, "a=1");

    lists.send(Err(away())).await.unwrap();
    assert_eq!(server.next().await, "a=1:SourceAway");
    assert_eq!(server.problem_count(), 1);
    assert!(server.inventory.groups()[0].is_away);

    lists.send(Ok(vec![item("a", 1)])).await.unwrap();
    assert_eq!(server.next().await, "a=1");
    assert_eq!(server.problem_count(), 0);
    assert!(!server.inventory.groups()[0].is_away);
}

#[tokio::test(start_paused = true)]
async fn stored_items_are_served_only_if_the_first_list_is_late() {
    for is_late in [false, true] {
        let mut server = TestServer::new(LAYER);
        server.inventory.recall(vec![item("old", 1)], 0);
        let lists = server.poll();
        if is_late {
            assert_eq!(server.next().await, "old=1:SourceAway");
            assert_eq!(*server.inventory.load_state().borrow(), LoadState::Unlisted);
        }
        lists.send(Ok(vec![item("new", 2)])).await.unwrap();
        let expected = if is_late { "new=2 old" } else { "new=2" };
        assert_eq!(server.next().await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_successor_serves_the_items_in_its_own_layer() {
    let predecessor = TestServer::new(LAYER);
    predecessor.inventory.edit().put(item("a", 1));
    let mut successor = TestServer::new(TableLayerId(8));
    successor.inventory.inherit(&predecessor.inventory).unwrap();
    let batch = successor.batches.recv().await.unwrap();
    assert_eq!(summary(&batch.changes), "a=1");
    assert_eq!(batch.changes[0].layer, TableLayerId(8));
}

#[tokio::test(start_paused = true)]
async fn the_delay_grows_while_the_memory_stays_short() {
    let server = TestServer::new(LAYER);
    let mut delays = Vec::new();
    for _ in 0..3 {
        server.inventory.edit().note_lack_of_memory();
        let due = server.inventory.retry_at();
        delays.push((due.unwrap() - clock::now()).as_secs());
        clock::sleep_until(due).await;
    }
    assert_eq!(delays, [5, 10, 20]);
    server.inventory.edit().replace([]);
    assert_eq!(server.inventory.retry_at(), None);
}

#[tokio::test(start_paused = true)]
async fn the_problems_end_with_the_tasks() {
    let server = TestServer::new(LAYER);
    server.inventory.edit().unreachable(&"lab".into(), away());
    server.inventory.served().await;
    server.tasks.cancel();
    server.tasks.wait().await;
    assert_eq!(server.problem_count(), 0);
}

#[tokio::test]
async fn a_copy_that_did_not_fit_is_kept_until_the_source_forgets_its_items() {
    let directory = TempDir::new().unwrap();
    let mut server = TestServer::new(LAYER);
    let state = StateDirectory::new(Some(directory.path().to_owned()));
    let mut stores = server.inventory.stores(&state);
    let shortage = NotEnoughMemory {
        limit_mib: 64,
        free_mib: 0,
    };
    server.inventory.note_unread(None, shortage);
    {
        let mut edit = server.inventory.edit();
        edit.put(item("a", 1));
        edit.advance(LoadState::Partial);
    }
    assert_eq!(server.next().await, "a=1");
    assert!(!server.inventory.store(&mut stores[0]).await.unwrap());

    server.inventory.edit().forget_earlier(|_| true);
    assert!(server.inventory.store(&mut stores[0]).await.unwrap());
}

/// An inventory, and the end of the channel that the record table would have.
struct TestServer {
    inventory: Inventory,
    batches: mpsc::Receiver<RecordChangeBatch>,
    tasks: Tasks,
}

impl TestServer {
    fn new(layer: TableLayerId) -> Self {
        let (sender, batches) = mpsc::channel(1);
        let tasks = Tasks::default();
        Self {
            inventory: Inventory::spawn(settings(), &[layer], sender, &tasks),
            batches,
            tasks,
        }
    }

    /// Starts to poll, and returns the channel that supplies the result of each list.
    fn poll(&self) -> mpsc::Sender<Listed> {
        let (sender, lists) = mpsc::channel(1);
        let lists = Arc::new(tokio::sync::Mutex::new(lists));
        let list = move || {
            let lists = Arc::clone(&lists);
            async move {
                let listed: Listed = lists.lock().await.recv().await.unwrap();
                Ok(ItemList {
                    items: listed?,
                    reached: LoadState::Complete,
                })
            }
        };
        let polling = self.inventory.clone().poll("lab".into(), INTERVAL, list);
        self.tasks.spawn(polling);
        sender
    }

    /// Publishes the next batch, and returns its summary.
    async fn next(&mut self) -> String {
        let batch = self.batches.recv().await.unwrap();
        batch.published.unwrap()();
        summary(&batch.changes)
    }

    fn problem_count(&self) -> usize {
        self.inventory.0.state.lock().reporter.active().len()
    }
}

fn away() -> Problem {
    Problem::new(AWAY, "lab", "The lab is away.").with_remedy("Start it.")
}
