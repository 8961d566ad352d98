//! The task that discovers the public address, and its shared state.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_runtime::clock::wall_time;
use portolan_runtime::{Backoff, Tasks};
use portolan_targets::{
    InterfaceAddress, PublicAddressRecord, PublicAddresses, WanDiscoverySettings,
};
use prometheus::Registry;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::DropGuard;

use crate::family::{PublicAddressState, WanLookupResult};
use crate::metrics::{WanMetrics, timestamp};
use crate::records::RecordSyncTracker;
use crate::{problems, round};

/// A handle to the process-wide discovery of the public address, which persists across reloads.
/// Clones share their state.
#[derive(Clone)]
pub struct WanMonitor(Arc<WanMonitorInner>);

/// The state shared by all handles of the public address monitor.
struct WanMonitorInner {
    state: Mutex<WanDiscoveryState>,
    /// Publishes the current addresses to subscribers.
    public: watch::Sender<PublicAddresses>,
    /// The function that lists the addresses of this host's network interfaces.
    host: fn() -> Vec<InterfaceAddress>,
    registry: Registry,
    /// The metrics, registered when discovery is first configured.
    metrics: OnceLock<WanMetrics>,
}

/// The mutable state of public address discovery.
#[derive(Default)]
struct WanDiscoveryState {
    /// The settings of the running discovery task and a guard that cancels it when dropped, or
    /// `None` if discovery is off.
    task: Option<(WanDiscoverySettings, DropGuard)>,
    /// The discovery state of the public IPv4 and IPv6 address, in that order.
    families: [PublicAddressState; 2],
    /// The records that point to the public addresses.
    records: RecordSyncTracker,
    /// The reporter that raises a problem when too few servers agree on the public IPv4 or IPv6
    /// address.
    reporter: ProblemReporter,
}

/// The names of the address families in logs and metrics.
const FAMILY_NAMES: [&str; 2] = ["wan4", "wan6"];

/// The first retry delay after a round of lookups in which too few servers agreed. It doubles up to
/// the regular lookup interval.
const RETRY_DELAY: Duration = Duration::from_secs(5);

impl WanMonitor {
    /// Creates an idle monitor. `host` lists the addresses of this host's interfaces.
    pub fn new(host: fn() -> Vec<InterfaceAddress>, registry: &Registry) -> Self {
        Self(Arc::new(WanMonitorInner {
            state: Mutex::default(),
            public: watch::Sender::default(),
            host,
            registry: registry.clone(),
            metrics: OnceLock::new(),
        }))
    }

    /// Restarts discovery if the settings have changed, keeping the known address meanwhile. `None`
    /// stops discovery and forgets the address.
    pub fn configure(&self, settings: Option<&WanDiscoverySettings>, tasks: &Tasks) {
        let mut state = self.0.state.lock();
        if state.task.as_ref().map(|(settings, _)| settings) == settings {
            return;
        }
        let metrics = self.metrics();
        metrics.health.reset();
        metrics.success.reset();
        state.task = settings.map(|settings| {
            let tasks = tasks.child();
            tasks.spawn(self.clone().run(settings.clone()));
            (settings.clone(), tasks.cancel_on_drop())
        });
        if settings.is_none() {
            state.families = Default::default();
            state.report();
            self.announce(&mut state, 0);
        }
    }

    /// Subscribes to changes of the public addresses.
    pub fn public(&self) -> watch::Receiver<PublicAddresses> {
        self.0.public.subscribe()
    }

    /// Returns the discovery state of IPv4 and IPv6, in that order.
    pub fn families(&self) -> [PublicAddressState; 2] {
        self.0.state.lock().families.clone()
    }

    /// Replaces the tracked records of `holder` (this server or a publisher) that point to the
    /// public address.
    pub fn update_records(&self, holder: &str, records: &[PublicAddressRecord]) {
        if let Some(metrics) = self.0.metrics.get() {
            let mut state = self.0.state.lock();
            let now = Instant::now();
            state.records.replace(holder, records, metrics, now);
            state.records.compare(&self.0.public.borrow(), metrics, now);
        }
    }

    /// Sets the names, with final dots, that `first_record` prefers.
    pub fn prefer(&self, names: Vec<String>) {
        self.0.state.lock().records.preferred = names;
    }

    /// Returns the primary A record that points to the public IPv4 address, and whether it is in
    /// sync on this server and at all publishers. Returns `None` if there is no such record, apart
    /// from those whose name `is_private`.
    pub fn first_record(
        &self,
        is_private: impl Fn(&Name) -> bool,
    ) -> Option<(PublicAddressRecord, bool)> {
        self.0.state.lock().records.first(is_private)
    }

    /// Looks up the public addresses periodically until the task is cancelled.
    async fn run(self, settings: WanDiscoverySettings) {
        // Start early enough that a round ends within the interval even if a server times out.
        let usual = settings
            .interval
            .saturating_sub(settings.timeout)
            .max(settings.interval / 2);
        let mut backoff = Backoff::new(RETRY_DELAY.min(usual), usual);
        loop {
            let began = Instant::now();
            let host = (self.0.host)();
            let answers = tokio::join!(
                round::query_all(&settings, &host, false),
                round::query_all(&settings, &host, true)
            );
            self.record_round(answers.into(), &settings, began);
            let families = self.families();
            let pause = if missing_quorums(&families).contains(&true) {
                backoff.next(rand::random()).min(usual)
            } else {
                backoff.reset();
                usual
            };
            let next = families
                .iter()
                .filter_map(|family| Some(family.candidate?.1))
                .fold(began + pause, Instant::min);
            sleep_until(next).await;
        }
    }

    /// Records the results of a round of address lookups, unless the settings have changed since it
    /// began.
    fn record_round(
        &self,
        answers: [Vec<WanLookupResult>; 2],
        settings: &WanDiscoverySettings,
        began: Instant,
    ) {
        let mut state = self.0.state.lock();
        let metrics = self.metrics();
        if state
            .task
            .as_ref()
            .is_none_or(|(current, _)| current != settings)
        {
            return;
        }
        for ((known, answers), family) in state.families.iter_mut().zip(answers).zip(FAMILY_NAMES) {
            let before = known.address.map(tracing::field::display);
            known.last_round = Some(wall_time());
            if known.record_round(answers, settings.quorum, began) {
                known.since = known.last_round;
                metrics.changes.inc_by(before.is_some().into());
                let address = known.address.map(tracing::field::display);
                tracing::info!(
                    plugin = "wan-address",
                    family,
                    address,
                    before,
                    "public address changed"
                );
            }
            if known.address.is_some() || !known.answers.is_empty() {
                metrics
                    .health
                    .with_label_values(&[family])
                    .set(known.has_quorum.into());
            }
            if known.has_quorum {
                metrics
                    .success
                    .with_label_values(&[family])
                    .set(timestamp());
            }
        }
        state.report();
        self.announce(&mut state, settings.prefix);
    }

    /// Publishes the addresses to subscribers and metrics if they have changed.
    fn announce(&self, state: &mut WanDiscoveryState, prefix: u8) {
        let addresses = state.families.iter().filter_map(|it| it.address);
        let mut public = PublicAddresses {
            prefix,
            ..PublicAddresses::default()
        };
        for address in addresses.clone() {
            match address {
                IpAddr::V4(v4) => public.v4 = Some(v4),
                IpAddr::V6(v6) => public.v6 = Some(v6),
            }
        }
        if self
            .0
            .public
            .send_if_modified(|known| std::mem::replace(known, public) != public)
        {
            let metrics = self.metrics();
            metrics.address.reset();
            for address in addresses {
                metrics
                    .address
                    .with_label_values(&[&*address.to_string()])
                    .set(1);
            }
            state.records.compare(&public, metrics, Instant::now());
        }
    }

    /// Returns the metrics, registering them on first use.
    fn metrics(&self) -> &WanMetrics {
        self.0.metrics.get_or_init(|| {
            WanMetrics::register(&self.0.registry).expect("a process has one public address")
        })
    }
}

impl WanDiscoveryState {
    /// Raises or clears, for IPv4 and IPv6, the problem that too few servers agree on the public
    /// address.
    fn report(&self) {
        let families = self.families.iter().zip(FAMILY_NAMES);
        for ((known, family), lacks_quorum) in families.zip(missing_quorums(&self.families)) {
            if !lacks_quorum {
                self.reporter.clear(problems::NO_PUBLIC_ADDRESS, family);
                continue;
            }
            let problem = problems::no_quorum(family, known);
            self.reporter.raise_with(problem, |problem| {
                tracing::warn!(
                    plugin = "wan-address",
                    family,
                    answers = problems::summary(&known.answers),
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "no quorum for the public address"
                );
            });
        }
    }
}

/// Returns, for IPv4 and IPv6, whether too few servers agreed on the public address although one
/// was expected.
fn missing_quorums([v4, v6]: &[PublicAddressState; 2]) -> [bool; 2] {
    [v4.lacks_quorum(v6), v6.lacks_quorum(v4)]
}
