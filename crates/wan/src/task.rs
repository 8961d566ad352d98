//! The task that finds the public address, and what it knows.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime};

use portolan_problems::ProblemReporter;
use portolan_target::{InterfaceAddress, PublicAddresses, PublicRecord, WanSettings};
use portolan_transport::Backoff;
use prometheus::Registry;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::family::{WanFamilyState, WanLookupResult};
use crate::metrics::{WanMetrics, timestamp};
use crate::problems;
use crate::records::RecordSyncTracker;
use crate::round;

/// The public address of the process, whatever the configuration in effect. Clones are the same.
#[derive(Clone)]
pub struct WanMonitor(Arc<WanMonitorInner>);

/// What the clones share.
struct WanMonitorInner {
    /// What is known.
    state: Mutex<WanDiscoveryState>,
    /// The addresses alone.
    public: watch::Sender<PublicAddresses>,
    /// Reads the addresses of this host.
    host: fn() -> Vec<InterfaceAddress>,
    /// Takes the metrics.
    registry: Registry,
    /// The metrics, once the address has been looked for.
    metrics: OnceLock<WanMetrics>,
}

/// What is known.
#[derive(Default)]
struct WanDiscoveryState {
    /// What the task is told, and what ends it.
    task: Option<(WanSettings, DropGuard)>,
    /// IPv4 and IPv6.
    families: [WanFamilyState; 2],
    /// The records that follow them.
    records: RecordSyncTracker,
    /// Reports the families without a quorum.
    reporter: ProblemReporter,
}

/// What the families are called.
const FAMILY_NAMES: [&str; 2] = ["wan4", "wan6"];

/// The first pause after a round that lacks a quorum. It doubles up to the interval.
const RETRY_DELAY: Duration = Duration::from_secs(5);

// === impl Wan ===

impl WanMonitor {
    /// Asks nobody yet. `host` reads the addresses of this host.
    pub fn new(host: fn() -> Vec<InterfaceAddress>, registry: &Registry) -> Self {
        Self(Arc::new(WanMonitorInner {
            state: Mutex::default(),
            public: watch::Sender::default(),
            host,
            registry: registry.clone(),
            metrics: OnceLock::new(),
        }))
    }

    /// Looks for the address in this way from now on; the one that is known stays meanwhile.
    /// Without settings it is forgotten.
    pub fn configure(
        &self,
        settings: Option<&WanSettings>,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) {
        let mut state = self.lock();
        if state.task.as_ref().map(|(settings, _)| settings) == settings {
            return;
        }
        let metrics = self.metrics();
        metrics.health.reset();
        metrics.success.reset();
        state.task = settings.map(|settings| {
            let stop = stop.child_token();
            tasks.spawn(
                stop.clone()
                    .run_until_cancelled_owned(self.clone().run(settings.clone())),
            );
            (settings.clone(), stop.drop_guard())
        });
        if settings.is_none() {
            state.families = Default::default();
            state.report();
            self.announce(&mut state, 0);
        }
    }

    /// The addresses, as they change.
    pub fn public(&self) -> watch::Receiver<PublicAddresses> {
        self.0.public.subscribe()
    }

    /// What is known of IPv4 and of IPv6.
    pub fn families(&self) -> [WanFamilyState; 2] {
        self.lock().families.clone()
    }

    /// Takes all records with the public address that somebody keeps.
    pub fn update_records(&self, holder: &str, records: &[PublicRecord]) {
        if let Some(metrics) = self.0.metrics.get() {
            let mut state = self.lock();
            let now = Instant::now();
            state.records.replace(holder, records, metrics, now);
            state.records.compare(&self.0.public.borrow(), metrics, now);
        }
    }

    /// These names, with their final dots, come before others as the first record.
    pub fn prefer(&self, names: Vec<String>) {
        self.lock().records.preferred = names;
    }

    /// The first record that points to `wan4`, and whether it is in sync everywhere.
    pub fn first_record(&self) -> Option<(PublicRecord, bool)> {
        self.lock().records.first()
    }

    /// Asks round after round.
    async fn run(self, settings: WanSettings) {
        // A round ends within the interval, even if a server is silent.
        let usual = settings
            .interval
            .saturating_sub(settings.timeout)
            .max(settings.interval / 2);
        let mut backoff = Backoff::new(RETRY_DELAY.min(usual), usual);
        loop {
            let (began, host) = (Instant::now(), (self.0.host)());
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
            let confirmations = families.iter().filter_map(|it| Some(it.candidate?.1));
            let next = confirmations.fold(began + pause, Instant::min);
            sleep_until(next).await;
        }
    }

    /// Takes the answers of a round.
    #[expect(clippy::disallowed_methods, reason = "people want to know when")]
    fn record_round(
        &self,
        answers: [Vec<WanLookupResult>; 2],
        settings: &WanSettings,
        began: Instant,
    ) {
        let (mut state, metrics) = (self.lock(), self.metrics());
        if state
            .task
            .as_ref()
            .is_none_or(|(current, _)| current != settings)
        {
            return;
        }
        for ((known, answers), family) in state.families.iter_mut().zip(answers).zip(FAMILY_NAMES) {
            let before = known.address.map(tracing::field::display);
            known.last_round = Some(SystemTime::now());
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

    /// Tells the addresses, if they have changed.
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

    /// The metrics, which are registered by this.
    fn metrics(&self) -> &WanMetrics {
        self.0.metrics.get_or_init(|| {
            WanMetrics::register(&self.0.registry).expect("a process has one public address")
        })
    }

    /// What is known, locked.
    fn lock(&self) -> MutexGuard<'_, WanDiscoveryState> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl State ===

impl WanDiscoveryState {
    /// Raises or clears the problem of each family.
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

/// Whether each family lacks a quorum that it should have.
fn missing_quorums([v4, v6]: &[WanFamilyState; 2]) -> [bool; 2] {
    [v4.lacks_quorum(v6), v6.lacks_quorum(v4)]
}
