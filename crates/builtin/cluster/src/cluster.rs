//! The handle through which the rest of the server uses its cluster member.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_problems::ProblemReporter;
use portolan_replication::MemberStatus;
use portolan_table::{PublisherElection, RecordChangeBatch};
use portolan_targets::{HealthBallot, PeerHealthVotes};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::attachment::{TableAttachment, TableLayerFeed};
use crate::config::{ClusterConfig, ClusterSettings};
use crate::messaging::MemberServices;
use crate::metrics::ClusterMetrics;
use crate::shared::{ForgetRequest, SharedClusterState, report_not_started};
use crate::start_error::ClusterStartError;
use crate::task::ClusterTask;
use crate::versions::ZoneVersionExchange;
use crate::{AbsentHost, ReceivingLayers, SharedLayers};

/// A handle to the running cluster member.
///
/// The member has its own thread and runtime, so no query ever waits for the network or the gossip
/// protocol.
#[derive(Debug)]
pub struct ClusterHandle {
    shared: Arc<SharedClusterState>,
    /// The settings that can change at run time.
    settings: watch::Sender<ClusterSettings>,
    /// Whether the first join attempt and the initial sync are over.
    settled: watch::Receiver<bool>,
    /// Makes the member leave the cluster when cancelled.
    stop: CancellationToken,
    task: Mutex<Option<JoinHandle<()>>>,
    /// A channel that is closed once the cluster task has ended.
    ended: Mutex<std::sync::mpsc::Receiver<()>>,
    /// The runtime of the cluster task. It is declared last, so that it is dropped after the other
    /// fields.
    _runtime: BackgroundRuntime,
}

/// A tokio runtime that shuts down without blocking, so that it can be dropped inside another
/// runtime.
#[derive(Debug)]
struct BackgroundRuntime(Option<Runtime>);

/// The maximum time that dropping the handle blocks while the member leaves.
const DROP_TIMEOUT: Duration = Duration::from_millis(500);

/// The interval between start attempts while the machine has no network.
const NETWORK_POLL_INTERVAL: Duration = Duration::from_secs(1);

const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

impl ClusterHandle {
    /// Starts a member. Once this returns, the member can be joined and is joining others.
    ///
    /// # Errors
    ///
    /// Fails if the port cannot be bound or the address to advertise cannot be determined.
    pub async fn start(
        config: ClusterConfig,
        metrics: ClusterMetrics,
        services: MemberServices,
    ) -> Result<Self, ClusterStartError> {
        let runtime = BackgroundRuntime::new()?;
        let shared = Arc::new(SharedClusterState::new(services));
        let stop = CancellationToken::new();
        let (settings, settings_in) = watch::channel(config.settings.clone());
        let (settled_out, settled) = watch::channel(false);
        let build = {
            let shared = Arc::clone(&shared);
            let stop = stop.clone();
            let config = config.clone();
            let settled = settled_out.clone();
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

        let first_attempt = match runtime.run(build()).await? {
            Err(ClusterStartError::Advertise(error)) if error.is_transient => {
                // Without a network there are no members to wait for.
                settled_out.send_replace(true);
                Err(error.into())
            }
            Err(error) => return Err(error),
            Ok(task) => Ok(task),
        };

        let (running, ended) = std::sync::mpsc::channel();
        let stopped = stop.clone();
        let task = runtime.spawn(async move {
            let task = match first_attempt {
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

    /// Connects the record table layers of explicit and of pattern-derived names to the cluster.
    /// Records of other members are sent to `table` immediately; local records are announced once
    /// `publish` is called on the returned handle.
    pub fn attach(
        &self,
        written: TableLayerFeed,
        derived: TableLayerFeed,
        received: ReceivingLayers,
        table: mpsc::Sender<RecordChangeBatch>,
    ) -> TableAttachment {
        let changed = Arc::clone(&self.shared.changed);
        let attachment = TableAttachment::new(written, derived, received, table, changed);
        self.shared.layers().push(attachment.shared());
        self.shared.changed.notify_one();
        attachment
    }

    /// Replaces the layers whose names are announced together with those of the attached ones.
    pub fn share(&self, layers: SharedLayers) {
        *self.shared.shared_layers.lock() = Arc::new(layers);
        self.shared.changed.notify_one();
    }

    /// Returns a receiver that turns `true` once the first join attempt is over and the records of
    /// all members found have arrived.
    pub fn settled(&self) -> watch::Receiver<bool> {
        self.settled.clone()
    }

    /// Waits until the member's task has ended. Without a call of [`leave`](Self::leave) that
    /// indicates a bug, and the records of other members stay as they were.
    pub async fn ended(&self) {
        let mut settled = self.settled.clone();
        // The task holds the sender.
        while settled.changed().await.is_ok() {}
    }

    /// Returns the handle for exchanging zone versions with other members.
    pub fn versions(&self) -> ZoneVersionExchange {
        self.shared.versions.clone()
    }

    /// Returns the channels through which `publish` directives elect the member that writes to each
    /// external DNS server.
    pub fn election(&self) -> PublisherElection {
        self.shared.election.clone()
    }

    /// Returns the channels for sending this server's health check results for `pool` targets to
    /// the cluster, and for receiving the tally of the other members' results.
    pub fn votes(
        &self,
    ) -> (
        watch::Sender<HealthBallot>,
        watch::Receiver<PeerHealthVotes>,
    ) {
        (self.shared.ballot.clone(), self.shared.count.subscribe())
    }

    /// Returns all known members, this one first.
    pub fn members(&self) -> Arc<Vec<MemberStatus>> {
        self.shared.members.load_full()
    }

    pub(crate) fn absent_hosts(&self) -> Arc<Vec<AbsentHost>> {
        self.shared.absent.load_full()
    }

    /// Forgets the absent hosts called `name`, and returns whether there were any.
    pub(crate) async fn forget(&self, name: &str) -> bool {
        let Some(requests) = self.shared.forget_requests.get() else {
            return false;
        };
        let (was_absent, reply) = oneshot::channel();
        let request = ForgetRequest {
            name: name.to_owned(),
            was_absent,
        };
        requests.send(request).await.is_ok() && reply.await == Ok(true)
    }

    /// Applies new run-time settings.
    pub fn reconfigure(&self, settings: ClusterSettings) {
        self.settings.send_replace(settings);
    }

    /// Leaves like [`leave`](Self::leave), but tells the other members not to hold our records,
    /// because no restart will follow.
    pub async fn leave_permanently(&self) {
        self.shared.leaves_for_good.store(true, Ordering::Release);
        self.leave().await;
    }

    /// Announces to the other members that this server stops, and leaves. Records received from
    /// them stay in the record table.
    pub async fn leave(&self) {
        self.stop.cancel();
        let task = self.task.lock().take();
        if let Some(task) = task {
            drop(tokio::time::timeout(LEAVE_TIMEOUT, task).await);
        }
    }
}

impl Drop for ClusterHandle {
    /// Leaves the cluster gracefully; otherwise other members would serve our records until they
    /// detect the failure.
    fn drop(&mut self) {
        self.stop.cancel();
        let ended = self.ended.lock();
        // Either the task has ended or the timeout has expired.
        let _ = ended.recv_timeout(DROP_TIMEOUT);
    }
}

/// Retries creating the cluster task until this machine has an address to advertise. `error` is the
/// failure of the first attempt.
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

impl BackgroundRuntime {
    fn new() -> Result<Self, ClusterStartError> {
        Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("cluster")
            .enable_all()
            .build()
            .map(|runtime| Self(Some(runtime)))
            .map_err(ClusterStartError::Thread)
    }

    fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<JoinHandle<T>> {
        self.0.as_ref().map(|runtime| runtime.spawn(task))
    }

    /// Runs a task on this runtime to completion.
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
    use portolan_state::{MemberRequests, SharedSettings, StateDirectory};
    use prometheus::Registry;

    use super::*;

    #[tokio::test]
    async fn ended_returns_after_the_task_is_aborted() {
        let cluster = start("127.44.21.1:0").await;
        let early = tokio::time::timeout(Duration::from_millis(300), cluster.ended()).await;
        assert!(early.is_err(), "it ended by itself");
        // This is equivalent to a panic: the task disappears without notice.
        let task = cluster.task.lock().take().unwrap();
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

    /// Starts a member whose only seed does not exist.
    async fn start(bind: &str) -> ClusterHandle {
        let mut config = crate::testing::config(bind, "127.44.21.3");
        config.settings.seeds[0].port = 9;
        let families = ClusterMetrics::new(&Registry::new()).unwrap();
        let services = MemberServices {
            settings: SharedSettings::new(StateDirectory::new(None)),
            requests: MemberRequests::default(),
        };
        ClusterHandle::start(config, families, services)
            .await
            .unwrap()
    }
}
