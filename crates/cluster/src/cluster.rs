//! A member at work, as the rest of the server sees it.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;

use arc_swap::ArcSwap;
use portolan_feed::Board;
use portolan_problems::Reporter;
use portolan_table::Batch;
use portolan_target::Ballot;
use portolan_target::Count;
use tokio::runtime::Builder;
use tokio::runtime::Runtime;
use tokio::sync::Notify;
use tokio::sync::mpsc;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::attachment::Attachment;
use crate::attachment::LayerFeed;
use crate::config::Config;
use crate::config::Settings;
use crate::member::Member;
use crate::metrics::Families;
use crate::shared::Shared;
use crate::shared::report_not_started;
use crate::start_error::StartError;
use crate::task::ClusterTask;
use crate::versions::Versions;

/// A member at work.
///
/// It has a thread and a runtime of its own: whatever happens on the network,
/// or in the membership layer, no query waits for it.
#[derive(Debug)]
pub struct Cluster {
    /// What the task shares with this handle.
    shared: Arc<Shared>,
    /// What may change while it is at work.
    settings: watch::Sender<Settings>,
    /// Whether it knows what there is to know after the start.
    settled: watch::Receiver<bool>,
    /// Makes it leave.
    stop: CancellationToken,
    /// The task.
    task: Mutex<Option<JoinHandle<()>>>,
    /// Closed once the task has ended.
    ended: Mutex<std::sync::mpsc::Receiver<()>>,
    /// Its runtime. Last, so that it ends after the rest.
    _runtime: OwnRuntime,
}

/// A runtime that can be dropped within another: it ends without waiting.
#[derive(Debug)]
struct OwnRuntime(Option<Runtime>);

/// How long a member that is dropped may hold up whoever drops it.
const FAREWELL: Duration = Duration::from_millis(500);

/// How often a machine without a network is looked at.
const LOOK: Duration = Duration::from_secs(1);

/// How long leaving may take.
const LEAVE: Duration = Duration::from_secs(2);

// === impl Cluster ===

impl Cluster {
    /// Starts a member: once this returns it can be joined, and is joining
    /// others.
    ///
    /// # Errors
    ///
    /// If its port cannot be bound or its address cannot be found out.
    pub async fn start(config: Config, metrics: Families) -> Result<Self, StartError> {
        let runtime = OwnRuntime::new()?;
        let shared = Arc::new(Shared {
            layers: Mutex::default(),
            changed: Arc::new(Notify::new()),
            versions: Versions::default(),
            board: Board::default(),
            ballot: watch::Sender::default(),
            count: watch::Sender::default(),
            members: ArcSwap::default(),
        });
        let stop = CancellationToken::new();
        let (settings, settings_in) = watch::channel(config.settings.clone());
        let (settled_out, settled) = watch::channel(false);
        let build = {
            let (shared, stop) = (Arc::clone(&shared), stop.clone());
            let (config, settled) = (config.clone(), settled_out.clone());
            move || {
                ClusterTask::build(
                    config.clone(),
                    Arc::clone(&shared),
                    settings_in.clone(),
                    settled.clone(),
                    metrics.clone(),
                    stop.clone(),
                )
            }
        };
        let built = match runtime.run(build()).await? {
            Err(StartError::Advertise(error)) if error.may_pass => {
                // There is nobody to wait for.
                settled_out.send_replace(true);
                Err(error.into())
            }
            built => Ok(built?),
        };
        let (running, ended) = std::sync::mpsc::channel();
        let stopped = stop.clone();
        let task = runtime.spawn(async move {
            let task = match built {
                Ok(task) => Some(task),
                Err(error) => {
                    let later = once_there_is_a_network(&config, error, build);
                    stopped.run_until_cancelled(later).await
                }
            };
            if let Some(task) = task {
                task.run().await;
            }
            drop::<std::sync::mpsc::Sender<()>>(running);
        });
        Ok(Self {
            shared,
            settings,
            settled,
            stop,
            task: Mutex::new(task),
            ended: Mutex::new(ended),
            _runtime: runtime,
        })
    }

    /// Attaches the layer of names that somebody wrote out, and that of names which
    /// sources derived. Records of other members come to them at once, by `table`;
    /// what their sources say is told to the others once they are published.
    pub fn attach(
        &self,
        written: LayerFeed,
        derived: LayerFeed,
        table: mpsc::Sender<Batch>,
    ) -> Attachment {
        let changed = Arc::clone(&self.shared.changed);
        let attachment = Attachment::new(written, derived, table, changed);
        self.shared.layers().push(attachment.shared());
        self.shared.changed.notify_one();
        attachment
    }

    /// Follows whether the first attempt to join is over and the records of
    /// whoever was found have arrived.
    pub fn settled(&self) -> watch::Receiver<bool> {
        self.settled.clone()
    }

    /// Waits until the member has ended, which it does not do by itself: without
    /// [`leave`](Self::leave) it is a defect, and what it knew of others stays
    /// as it was.
    pub async fn ended(&self) {
        let mut settled = self.settled.clone();
        // The task has the other end.
        while settled.changed().await.is_ok() {}
    }

    /// Where versions of zones are told to other members.
    pub fn versions(&self) -> Versions {
        self.shared.versions.clone()
    }

    /// Where publishers take turns with those of other members.
    pub fn board(&self) -> Board {
        self.shared.board.clone()
    }

    /// Where this server votes on the targets of pools, and hears what the others say.
    pub fn votes(&self) -> (watch::Sender<Ballot>, watch::Receiver<Count>) {
        (self.shared.ballot.clone(), self.shared.count.subscribe())
    }

    /// Who there is, this member first.
    pub fn members(&self) -> Arc<Vec<Member>> {
        self.shared.members.load_full()
    }

    /// Changes what may change.
    pub fn reconfigure(&self, settings: Settings) {
        self.settings.send_replace(settings);
    }

    /// Says good-bye and ends. What was attached stays as it is.
    pub async fn leave(&self) {
        self.stop.cancel();
        let task = self
            .task
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        if let Some(task) = task {
            drop(tokio::time::timeout(LEAVE, task).await);
        }
    }
}

impl Drop for Cluster {
    /// Says good-bye all the same: others would serve its records on until
    /// they find out.
    fn drop(&mut self) {
        self.stop.cancel();
        let ended = self.ended.lock().unwrap_or_else(PoisonError::into_inner);
        // Over, or out of time.
        let _ = ended.recv_timeout(FAREWELL);
    }
}

/// Builds the task as soon as there is an address that others may reach it by: at
/// first there was an `error`.
async fn once_there_is_a_network<B>(
    config: &Config,
    mut error: StartError,
    build: impl Fn() -> B,
) -> ClusterTask
where
    B: Future<Output = Result<ClusterTask, StartError>>,
{
    let reporter = Reporter::new();
    loop {
        report_not_started(&reporter, config, &error);
        tokio::time::sleep(LOOK).await;
        match build().await {
            Ok(task) => return task,
            Err(next) => error = next,
        }
    }
}

// === impl OwnRuntime ===

impl OwnRuntime {
    /// Starts it.
    fn new() -> Result<Self, StartError> {
        Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("cluster")
            .enable_all()
            .build()
            .map(|runtime| Self(Some(runtime)))
            .map_err(StartError::Thread)
    }

    /// Spawns a task on it.
    fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<JoinHandle<T>> {
        self.0.as_ref().map(|runtime| runtime.spawn(task))
    }

    /// Runs a task on it to its end.
    async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, StartError> {
        let running = self.spawn(task).ok_or(StartError::Interrupted)?;
        running.await.map_err(|_| StartError::Interrupted)
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use prometheus::Registry;

    use super::*;
    use crate::config::Seed;

    #[tokio::test]
    async fn a_member_that_breaks_down_has_ended() {
        let cluster = start("127.44.21.1:0").await;
        let early = tokio::time::timeout(Duration::from_millis(300), cluster.ended()).await;
        assert!(early.is_err(), "it ended by itself");
        // What a panic comes to as well: the task is gone, and has told nobody.
        let task = cluster.task.lock().unwrap().take().unwrap();
        task.abort();
        assert!(task.await.unwrap_err().is_cancelled());
        cluster.ended().await;
    }

    #[tokio::test]
    async fn a_member_that_left_has_ended() {
        let cluster = start("127.44.21.2:0").await;
        cluster.leave().await;
        cluster.ended().await;
    }

    #[tokio::test]
    async fn a_member_joins_anew_after_a_panic_on_its_thread() {
        let (one, other) = (
            start("127.44.21.4:7946").await,
            start("127.44.21.5:7946").await,
        );
        other.reconfigure(Settings {
            seeds: vec![Seed {
                host: "127.44.21.4".to_owned(),
                port: 7946,
            }],
            ..Settings::default()
        });
        let before = next_id(&other, "").await;

        one._runtime
            .run(async { crate::note_panic() })
            .await
            .unwrap();

        assert_ne!(next_id(&other, &before).await, before);
    }

    /// Waits until a member knows the one at 127.44.21.4 by another id than `before`.
    async fn next_id(cluster: &Cluster, before: &str) -> String {
        let is_it =
            |it: &&Member| it.address.as_deref() == Some("127.44.21.4:7946") && it.id != before;
        for _ in 0..300 {
            if let Some(member) = cluster.members().iter().find(is_it) {
                return member.id.clone();
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("{:?}", cluster.members());
    }

    /// A member that has nobody to join.
    async fn start(bind: &str) -> Cluster {
        let config = Config {
            name: bind.replace(['.', ':'], "-"),
            bind: bind.parse().unwrap(),
            advertise: None,
            host_ips: Vec::new(),
            label: String::new(),
            networks: Vec::new(),
            discovery_port: 0,
            settings: Settings {
                seeds: vec![Seed {
                    host: "127.44.21.3".to_owned(),
                    port: 9,
                }],
                ..Settings::default()
            },
        };
        let families = Families::register(&Registry::new()).unwrap();
        Cluster::start(config, families).await.unwrap()
    }
}
