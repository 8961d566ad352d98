//! A member at work, as the rest of the server sees it.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;

use arc_swap::ArcSwap;
use portolan_feed::PublisherElection;
use portolan_problems::ProblemReporter;
use portolan_table::ChangeBatch;
use portolan_target::HealthBallot;
use portolan_target::PeerVotes;
use tokio::runtime::Builder;
use tokio::runtime::Runtime;
use tokio::sync::Notify;
use tokio::sync::mpsc;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::attachment::LayerAttachment;
use crate::attachment::LayerFeed;
use crate::config::ClusterConfig;
use crate::config::ClusterSettings;
use crate::member::MemberStatus;
use crate::metrics::ClusterMetrics;
use crate::shared::ClusterShared;
use crate::shared::report_not_started;
use crate::start_error::ClusterStartError;
use crate::task::ClusterTask;
use crate::versions::ZoneVersionExchange;

/// A member at work.
///
/// It has a thread and a runtime of its own: whatever happens on the network,
/// or in the membership layer, no query waits for it.
#[derive(Debug)]
pub struct ClusterHandle {
    /// What the task shares with this handle.
    shared: Arc<ClusterShared>,
    /// What may change while it is at work.
    settings: watch::Sender<ClusterSettings>,
    /// Whether it knows what there is to know after the start.
    settled: watch::Receiver<bool>,
    /// Makes it leave.
    stop: CancellationToken,
    /// The task.
    task: Mutex<Option<JoinHandle<()>>>,
    /// Closed once the task has ended.
    ended: Mutex<std::sync::mpsc::Receiver<()>>,
    /// Its runtime. Last, so that it ends after the rest.
    _runtime: BackgroundRuntime,
}

/// A runtime that can be dropped within another: it ends without waiting.
#[derive(Debug)]
struct BackgroundRuntime(Option<Runtime>);

/// How long a member that is dropped may hold up whoever drops it.
const DROP_TIMEOUT: Duration = Duration::from_millis(500);

/// How often a machine without a network is looked at.
const NETWORK_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long leaving may take.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

// === impl Cluster ===

impl ClusterHandle {
    /// Starts a member: once this returns it can be joined, and is joining
    /// others.
    ///
    /// # Errors
    ///
    /// If its port cannot be bound or its address cannot be found out.
    pub async fn start(
        config: ClusterConfig,
        metrics: ClusterMetrics,
    ) -> Result<Self, ClusterStartError> {
        let runtime = BackgroundRuntime::new()?;
        let shared = Arc::new(ClusterShared {
            layers: Mutex::default(),
            changed: Arc::new(Notify::new()),
            versions: ZoneVersionExchange::default(),
            election: PublisherElection::default(),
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
            Err(ClusterStartError::Advertise(error)) if error.is_transient => {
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
                    let later = build_when_network_is_up(&config, error, build);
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
        table: mpsc::Sender<ChangeBatch>,
    ) -> LayerAttachment {
        let changed = Arc::clone(&self.shared.changed);
        let attachment = LayerAttachment::new(written, derived, table, changed);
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
    pub fn versions(&self) -> ZoneVersionExchange {
        self.shared.versions.clone()
    }

    /// Where publishers take turns with those of other members.
    pub fn election(&self) -> PublisherElection {
        self.shared.election.clone()
    }

    /// Where this server votes on the targets of pools, and hears what the others say.
    pub fn votes(&self) -> (watch::Sender<HealthBallot>, watch::Receiver<PeerVotes>) {
        (self.shared.ballot.clone(), self.shared.count.subscribe())
    }

    /// Who there is, this member first.
    pub fn members(&self) -> Arc<Vec<MemberStatus>> {
        self.shared.members.load_full()
    }

    /// Changes what may change.
    pub fn reconfigure(&self, settings: ClusterSettings) {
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
            drop(tokio::time::timeout(LEAVE_TIMEOUT, task).await);
        }
    }
}

impl Drop for ClusterHandle {
    /// Says good-bye all the same: others would serve its records on until
    /// they find out.
    fn drop(&mut self) {
        self.stop.cancel();
        let ended = self.ended.lock().unwrap_or_else(PoisonError::into_inner);
        // Over, or out of time.
        let _ = ended.recv_timeout(DROP_TIMEOUT);
    }
}

/// Builds the task as soon as there is an address that others may reach it by: at
/// first there was an `error`.
async fn build_when_network_is_up<B>(
    config: &ClusterConfig,
    mut error: ClusterStartError,
    build: impl Fn() -> B,
) -> ClusterTask
where
    B: Future<Output = Result<ClusterTask, ClusterStartError>>,
{
    let reporter = ProblemReporter::new();
    loop {
        report_not_started(&reporter, config, &error);
        tokio::time::sleep(NETWORK_POLL_INTERVAL).await;
        match build().await {
            Ok(task) => return task,
            Err(next) => error = next,
        }
    }
}

// === impl OwnRuntime ===

impl BackgroundRuntime {
    /// Starts it.
    fn new() -> Result<Self, ClusterStartError> {
        Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("cluster")
            .enable_all()
            .build()
            .map(|runtime| Self(Some(runtime)))
            .map_err(ClusterStartError::Thread)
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
    ) -> Result<T, ClusterStartError> {
        let running = self.spawn(task).ok_or(ClusterStartError::Interrupted)?;
        running.await.map_err(|_| ClusterStartError::Interrupted)
    }
}

impl Drop for BackgroundRuntime {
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
    async fn ended_returns_after_the_task_is_aborted() {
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
        other.reconfigure(ClusterSettings {
            seeds: vec![Seed {
                host: "127.44.21.4".to_owned(),
                port: 7946,
            }],
            ..ClusterSettings::default()
        });
        let before = next_id(&other, "").await;

        one._runtime
            .run(async { crate::note_panic() })
            .await
            .unwrap();

        assert_ne!(next_id(&other, &before).await, before);
    }

    /// Waits until a member knows the one at 127.44.21.4 by another id than `before`.
    async fn next_id(cluster: &ClusterHandle, before: &str) -> String {
        let is_it = |it: &&MemberStatus| {
            it.address.as_deref() == Some("127.44.21.4:7946") && it.id != before
        };
        for _ in 0..300 {
            if let Some(member) = cluster.members().iter().find(is_it) {
                return member.id.clone();
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("{:?}", cluster.members());
    }

    /// A member that has nobody to join.
    async fn start(bind: &str) -> ClusterHandle {
        let config = ClusterConfig {
            name: bind.replace(['.', ':'], "-"),
            bind: bind.parse().unwrap(),
            advertise: None,
            host_ips: Vec::new(),
            label: String::new(),
            networks: Vec::new(),
            discovery_port: 0,
            settings: ClusterSettings {
                seeds: vec![Seed {
                    host: "127.44.21.3".to_owned(),
                    port: 9,
                }],
                ..ClusterSettings::default()
            },
        };
        let families = ClusterMetrics::register(&Registry::new()).unwrap();
        ClusterHandle::start(config, families).await.unwrap()
    }
}
