//! Copies of zones that other servers have, kept up to date (RFC 1034 §4.3.5).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;
use std::time::Duration;

use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_tsig::unix_seconds;
use portolan_zone::LoadedZone;
use portolan_zone::SoaTimes;
use portolan_zone::TransferError;
use portolan_zone::TransferProgress;
use portolan_zone::Unavailable;
use portolan_zone::Zone;
use portolan_zone::ZoneMap;
use portolan_zone::is_newer;
use prometheus::IntCounterVec;
use tokio::sync::Notify;
use tokio::sync::Semaphore;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio::time::sleep_until;
use tracing::error;
use tracing::info;
use tracing::warn;

use crate::PrimaryError;
use crate::PrimaryServer;
use crate::ZoneStore;
use crate::clock::now;
use crate::expiry::ExpiryGauge;
use crate::expiry::ExpiryMetrics;
use crate::problems;
use crate::problems::RefreshError;
use crate::schedule::RefreshSchedule;

/// Copies of some zones from the same primaries.
#[derive(Debug)]
pub struct SecondaryZoneSet {
    /// Where they come from.
    primaries: Vec<PrimaryServer>,
    /// Where the last ones are kept.
    store: Option<ZoneStore>,
    /// The zones, and what wakes the task of each.
    zones: Vec<(Name, Notify)>,
    /// What is served.
    zones_tx: watch::Sender<ZoneMap>,
    /// What the copies of a later configuration start with.
    snapshots: Mutex<BTreeMap<Name, SecondarySnapshot>>,
    /// How many zones have neither a copy yet nor primaries that have failed.
    untried: AtomicUsize,
    /// Whether there are none of these.
    settled: watch::Sender<bool>,
    /// What all copies share.
    shared: SecondaryShared,
}

/// What all copies of a process share.
#[derive(Clone, Debug)]
pub struct SecondaryShared {
    /// Transfers at a time.
    pub transfer_permits: Arc<Semaphore>,
    /// Questions for a SOA at a time.
    pub query_permits: Arc<Semaphore>,
    /// `portolan_transfers_total`: zone, direction, kind, result.
    pub transfers: IntCounterVec,
    /// `portolan_notifies_total`: direction, result.
    pub notifies: IntCounterVec,
    /// When copies expire.
    pub expires: ExpiryMetrics,
}

/// A copy as a reload passes it on to a changed directive.
#[derive(Clone, Debug)]
pub struct SecondarySnapshot {
    zone: Arc<Zone>,
    expires: Instant,
    /// The primaries of the directive under which it was last confirmed.
    primaries: Vec<PrimaryServer>,
}

/// One copy at work.
struct RefreshTask<'c> {
    /// The others, and what they share.
    set: &'c SecondaryZoneSet,
    /// The apex.
    apex: &'c Name,
    /// The zone, if it ever came.
    zone: Option<Arc<Zone>>,
    /// Whether the store lacks it, and has an older one or none.
    is_unsaved: bool,
    /// Whether it came from other primaries, whose serials say nothing about the current ones.
    is_foreign: bool,
    /// When to do what.
    schedule: RefreshSchedule,
    /// Shows when it expires.
    expiry_gauge: ExpiryGauge,
    /// Why the last refresh failed, if it did.
    error: Option<RefreshError>,
    reporter: ProblemReporter,
}

/// The serial of a primary, and its position in the directive.
type PrimarySerial<'p> = (u32, usize, &'p PrimaryServer);

/// The result of a refresh for which at least one primary worked.
struct RefreshOutcome {
    /// The new version; `None` if the copy is as new as any.
    zone: Option<Zone>,
    /// What the other primaries did wrong.
    others: Option<RefreshError>,
}

// === impl Copies ===

impl SecondaryZoneSet {
    /// Transfers at a time.
    pub const MAX_CONCURRENT_TRANSFERS: usize = 8;

    /// Questions for a SOA at a time: a primary of hundreds of zones is not asked for all at
    /// once.
    pub const MAX_CONCURRENT_QUERIES: usize = 16;

    /// Creates the copies of these zones, without any query yet. `previous` returns the copy that a
    /// zone had before a reload, which is served at once.
    pub fn new(
        zones: Vec<Name>,
        primaries: Vec<PrimaryServer>,
        store: Option<ZoneStore>,
        shared: SecondaryShared,
        previous: impl Fn(&Name) -> Option<SecondarySnapshot>,
    ) -> Self {
        let (zones_tx, mut snapshots) = (watch::Sender::default(), BTreeMap::new());
        zones_tx.send_modify(|served: &mut ZoneMap| {
            for apex in &zones {
                let snapshot = previous(apex);
                let zone = snapshot.as_ref().map(|it| Arc::clone(&it.zone));
                served.insert(apex.clone(), zone.ok_or(Unavailable::NotReady));
                snapshots.extend(snapshot.map(|it| (apex.clone(), it)));
            }
        });
        let (untried, settled) = (AtomicUsize::new(zones.len()), zones.is_empty());
        let zones = zones.into_iter().map(|apex| (apex, Notify::new()));
        Self {
            primaries,
            store,
            zones: zones.collect(),
            zones_tx,
            snapshots: Mutex::new(snapshots),
            untried,
            settled: watch::Sender::new(settled),
            shared,
        }
    }

    /// The zones as they are at any time.
    pub fn zones(&self) -> watch::Receiver<ZoneMap> {
        self.zones_tx.subscribe()
    }

    /// Whether there is a copy of each zone, or the first attempt to get one has failed.
    pub fn settled(&self) -> watch::Receiver<bool> {
        self.settled.subscribe()
    }

    /// How many zones there are.
    pub fn count(&self) -> usize {
        self.zones.len()
    }

    /// Returns the copy of a zone, unless it has expired.
    pub fn snapshot(&self, apex: &Name) -> Option<SecondarySnapshot> {
        let snapshot = self.snapshots().get(apex).cloned();
        snapshot.filter(|it| now() < it.expires)
    }

    /// Handles a NOTIFY, and returns whether it came from the address of one of the primaries.
    ///
    /// It need not be signed, because it only triggers a SOA query (RFC 1996 §3.11), and that query
    /// is signed.
    pub fn notified(&self, apex: &Name, from: IpAddr) -> bool {
        let is_primary = |primary: &PrimaryServer| primary.server.ip() == from;
        let zone = self.zones.iter().find(|(own, _)| own == apex);
        let zone = zone.filter(|_| self.primaries.iter().any(is_primary));
        if let Some((_, wake)) = zone {
            // One that comes while the primaries are asked is kept for afterwards.
            wake.notify_one();
        }
        let result = if zone.is_some() { "ok" } else { "refused" };
        let count = &self.shared.notifies;
        count.with_label_values(&["in", result]).inc();
        zone.is_some()
    }

    /// Keeps one of the zones up to date, for ever.
    pub async fn run_zone(self: Arc<Self>, index: usize) {
        let Some((apex, wake)) = self.zones.get(index) else {
            return;
        };
        let mut task = RefreshTask {
            set: &self,
            apex,
            zone: None,
            is_unsaved: false,
            is_foreign: false,
            schedule: RefreshSchedule::new(now()),
            expiry_gauge: self.shared.expires.series(apex, &self.primaries),
            error: None,
            reporter: ProblemReporter::new(),
        };
        let inherited = self.snapshots().get(apex).cloned();
        match inherited {
            Some(snapshot) => task.inherit(snapshot),
            None => task.load_stored().await,
        }
        if !task.is_served() {
            task.refresh(task.schedule.expires()).await;
        }
        if self.untried.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.settled.send_replace(true);
        }
        loop {
            let expires = task.schedule.expires();
            let next = task.schedule.next();
            tokio::select! {
                biased;
                () = sleep_until_or_forever(expires) => {
                    task.expire();
                    // A primary with a lower serial can replace the copy now. An unconditional query
                    // would never pause for a zone whose EXPIRE is zero.
                    if task.error.as_ref().is_some_and(|it| it.is_lower_serial) {
                        task.refresh(None).await;
                    }
                }
                () = wake.notified() => {
                    task.schedule.notified(now());
                    task.refresh(expires).await;
                }
                () = sleep_until(next) => task.refresh(expires).await,
            }
        }
    }

    fn snapshots(&self) -> MutexGuard<'_, BTreeMap<Name, SecondarySnapshot>> {
        self.snapshots
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl CopySnapshot ===

impl SecondarySnapshot {
    /// Returns whether one of `primaries`, with the same key, was a source of the copy.
    pub fn is_from(&self, primaries: &[PrimaryServer]) -> bool {
        self.primaries.iter().any(|it| primaries.contains(it))
    }
}

// === impl Upkeep ===

impl<'c> RefreshTask<'c> {
    /// Takes the copy of the previous configuration, which is already served.
    fn inherit(&mut self, snapshot: SecondarySnapshot) {
        let now = now();
        self.schedule = RefreshSchedule::until(snapshot.expires, now);
        self.set_expiry_gauge(snapshot.expires.saturating_duration_since(now).as_secs());
        self.is_foreign = !snapshot.is_from(&self.set.primaries);
        // The store may have changed, too.
        self.is_unsaved = true;
        self.zone = Some(snapshot.zone);
    }

    /// Takes the copy that was stored, if there is one.
    async fn load_stored(&mut self) {
        let Some(store) = self.set.store.clone() else {
            return;
        };
        let (apex, path) = (self.apex.clone(), store.path(self.apex));
        let loaded = tokio::task::spawn_blocking(move || store.load(&apex)).await;
        match loaded {
            Ok(Ok(Some(stored))) => {
                let times = stored.zone.soa();
                // A clock that was set back makes no copy younger than it is.
                let age = unix_seconds().saturating_sub(stored.confirmed);
                self.schedule = RefreshSchedule::resumed(&times, Duration::from_secs(age), now());
                self.set_expiry_gauge(u64::from(times.expire).saturating_sub(age));
                if age >= u64::from(times.expire) {
                    // What is new is asked for all the same.
                    self.zone = Some(Arc::new(stored.zone));
                    return self.expire();
                }
                let (zone, serial) = (self.apex, times.serial);
                info!(%zone, serial, age, "stored copy is served");
                self.serve(Arc::new(stored.zone));
                self.update_snapshot();
            }
            Ok(Ok(None)) | Err(_) => {}
            Ok(Err(error)) => {
                let (zone, file) = (self.apex, path.display());
                let problem = problems::store_unreadable(zone, &path, &error);
                self.reporter.raise_with(problem, |problem| {
                    let (problem, hint) = (problem.kind.code, &*problem.remedy);
                    warn!(%zone, %file, %error, problem, hint, "stored copy not taken");
                });
            }
        }
    }

    /// Asks the primaries, and takes what is new. The copy may expire meanwhile.
    async fn refresh(&mut self, expires: Option<Instant>) {
        let result = {
            let mut fetching = std::pin::pin!(self.fetch_newer());
            tokio::select! {
                result = &mut fetching => result,
                () = sleep_until_or_forever(expires) => {
                    self.withdraw();
                    fetching.await
                }
                () = tokio::time::sleep(FIRST_TRANSFER_GRACE), if self.zone.is_none() && self.error.is_none() => {
                    self.reporter.raise_with(problems::zone_loading(self.apex), |problem| {
                        info!(zone = %self.apex, problem = problem.kind.code, "still waiting for the first transfer");
                    });
                    fetching.await
                }
            }
        };
        if expires.is_some_and(|end| end <= now()) && result.is_err() {
            // The result may have arrived before the timer fired.
            if self.is_served() {
                self.withdraw();
            }
            self.schedule.expired();
        }
        match result {
            Ok(refresh) => self.refreshed(refresh).await,
            Err(error) => self.failed(error),
        }
    }

    async fn refreshed(&mut self, refresh: RefreshOutcome) {
        match refresh.zone {
            Some(zone) => {
                self.confirmed(&zone.soa());
                self.serve(Arc::new(zone));
                self.is_unsaved = true;
            }
            None => {
                self.confirmed(&self.times().unwrap_or_default());
                // It may have expired.
                if let Some(zone) = self.zone.clone().filter(|_| !self.is_served()) {
                    self.serve(zone);
                }
            }
        }
        (self.error, self.is_foreign) = (None, false);
        self.update_snapshot();
        let (apex, reporter) = (self.apex, &self.reporter);
        let failing = refresh
            .others
            .map(|error| problems::primary_fails(apex, &error));
        let has_failing_primary = failing.is_some();
        reporter.replace(problems::ZONE_MISSING, None);
        reporter.replace(problems::ZONE_STALE, None);
        reporter.replace(problems::PRIMARY_FAILS, failing);
        self.store().await;
        if has_failing_primary || self.is_unsaved && self.set.store.is_some() {
            self.schedule.check_again_soon(now());
        }
    }

    fn failed(&mut self, error: RefreshError) {
        self.schedule.failed(self.times().as_ref(), now());
        // The operator is waiting for a corrected serial or a new primary to take effect.
        if error.is_lower_serial || self.is_foreign {
            self.schedule.check_again_soon(now());
        }
        let problem = match &self.zone {
            None => problems::zone_not_loaded(self.apex, &error),
            Some(_) if self.is_served() => problems::zone_stale(self.apex, &error),
            Some(_) => problems::zone_expired(self.apex, Some(&error)),
        };
        self.reporter.replace(problems::PRIMARY_FAILS, None);
        self.reporter.raise_with(problem, |problem| {
            let (problem, hint) = (problem.kind.code, &*problem.remedy);
            warn!(zone = %self.apex, error = %error.cause, problem, hint, "cannot transfer zone");
        });
        self.error = Some(error);
    }

    fn update_snapshot(&self) {
        if let Some((zone, expires)) = self.zone.clone().zip(self.schedule.expires()) {
            let snapshot = SecondarySnapshot {
                zone,
                expires,
                primaries: self.set.primaries.clone(),
            };
            self.set.snapshots().insert(self.apex.clone(), snapshot);
        }
    }

    fn is_served(&self) -> bool {
        self.set.zones_tx.borrow().zone(self.apex).is_some()
    }

    /// A primary has confirmed a copy with these times.
    fn confirmed(&mut self, times: &SoaTimes) {
        self.schedule.confirmed(times, now());
        self.set_expiry_gauge(u64::from(times.expire));
    }

    /// Shows when the copy expires, in seconds from now.
    fn set_expiry_gauge(&self, left: u64) {
        self.expiry_gauge.set(unix_seconds() + left);
    }

    /// Queries all primaries. Returns their serials, the highest first, and why others failed.
    async fn query_serials(&self) -> (Vec<PrimarySerial<'c>>, Option<RefreshError>) {
        let mut queries = tokio::task::JoinSet::new();
        for (index, primary) in self.set.primaries.iter().enumerate() {
            let (primary, apex) = (primary.clone(), self.apex.clone());
            let query_permits = Arc::clone(&self.set.shared.query_permits);
            queries.spawn(async move {
                // It is never closed.
                let _permit = query_permits.acquire().await;
                (index, primary.serial(&apex).await)
            });
        }
        let (mut serials, mut failures) = (Vec::new(), Vec::new());
        while let Some(Ok((index, serial))) = queries.join_next().await {
            match (self.set.primaries.get(index), serial) {
                (Some(primary), Ok(serial)) => serials.push((serial, index, primary)),
                (Some(primary), Err(error)) => failures.push((primary.server, error)),
                (None, _) => {}
            }
        }
        // The order of the primaries decides which remedy is shown.
        let position = |server| self.set.primaries.iter().position(|it| it.server == server);
        failures.sort_by_key(|(server, _)| position(*server));
        serials.sort_by(
            |(a, first, _), (b, second, _)| match (is_newer(*a, *b), a == b) {
                (true, _) => std::cmp::Ordering::Less,
                (false, true) => first.cmp(second),
                (false, false) => std::cmp::Ordering::Greater,
            },
        );
        (serials, RefreshError::from_failures(&failures))
    }

    /// Looks whether a primary has something newer: of several the highest serial counts.
    async fn fetch_newer(&self) -> Result<RefreshOutcome, RefreshError> {
        let (mut serials, failures) = self.query_serials().await;
        if let Some(error) = failures.clone().filter(|_| serials.is_empty()) {
            return Err(error);
        }
        let mut base = self.zone.as_ref().filter(|_| !self.is_foreign);
        if let Some(own) = base.map(|zone| zone.soa().serial) {
            let is_confirmed = serials.iter().any(|(serial, ..)| *serial == own);
            let is_behind = serials.iter().any(|(serial, ..)| is_newer(*serial, own));
            if is_confirmed || is_behind {
                serials.retain(|(serial, ..)| is_newer(*serial, own));
            } else if let Some((serial, _, primary)) = serials.first().filter(|_| self.is_served())
            {
                let error = RefreshError::serial_went_back(primary.server, *serial, own);
                return Err(error.after(failures));
            } else {
                // RFC 1034 §4.3.5: an expired copy is discarded, so any serial replaces it.
                base = None;
            }
        }
        let (mut zone, mut failed_transfers) = (None, Vec::new());
        for (serial, _, primary) in &serials {
            match self.transfer(primary, *serial, base).await {
                Ok(transferred) => {
                    zone = Some(transferred);
                    break;
                }
                Err(error) => failed_transfers.push((primary.server, error)),
            }
        }
        match RefreshError::from_failures(&failed_transfers) {
            Some(error) if zone.is_none() => Err(error),
            others => Ok(RefreshOutcome {
                zone,
                others: failures.or(others),
            }),
        }
    }

    /// Has a primary send the zone: what is new, or if that is of no use all of it.
    async fn transfer(
        &self,
        primary: &PrimaryServer,
        serial: u32,
        base: Option<&Arc<Zone>>,
    ) -> Result<Zone, PrimaryError> {
        // It is never closed.
        let _permit = self.set.shared.transfer_permits.acquire().await;
        if let Some(base) = base {
            let changes = primary.transfer(self.apex, Some(Arc::clone(base))).await;
            if let Some(zone) = changes
                .ok()
                .and_then(|it| self.accept_transfer(it, primary))
            {
                return Ok(zone);
            }
            self.count_transfer("ixfr", "failed");
        }
        let progress = primary.transfer(self.apex, None).await;
        let progress = progress.inspect_err(|_| self.count_transfer("axfr", "failed"))?;
        let zone = self.accept_transfer(progress, primary);
        zone.filter(|zone| !is_newer(serial, zone.soa().serial))
            .ok_or(PrimaryError::Transfer(TransferError::BaseMismatch))
    }

    /// The zone that has come, if there is one.
    fn accept_transfer(&self, progress: TransferProgress, primary: &PrimaryServer) -> Option<Zone> {
        let (zone, kind) = match progress {
            TransferProgress::Full(loaded) => {
                let LoadedZone { zone, warnings, .. } = *loaded;
                for warning in warnings {
                    warn!(zone = %self.apex, "{warning}");
                }
                (zone, "axfr")
            }
            TransferProgress::Changed(zone) => (*zone, "ixfr"),
            TransferProgress::More | TransferProgress::Unchanged => return None,
        };
        self.count_transfer(kind, "ok");
        let (serial, records) = (zone.soa().serial, zone.record_count());
        let from = primary.server;
        info!(zone = %self.apex, serial, records, kind, %from, "zone transferred");
        Some(zone)
    }

    /// Counts a transfer.
    fn count_transfer(&self, kind: &str, result: &str) {
        let labels = [&self.apex.to_string(), "in", kind, result];
        self.set.shared.transfers.with_label_values(&labels).inc();
    }

    /// The times of the copy.
    fn times(&self) -> Option<SoaTimes> {
        self.zone.as_ref().map(|zone| zone.soa())
    }

    /// Serves a zone.
    fn serve(&mut self, zone: Arc<Zone>) {
        let served = Arc::clone(&zone);
        self.set
            .zones_tx
            .send_modify(|zones| zones.insert(self.apex.clone(), Ok(served)));
        self.zone = Some(zone);
    }

    /// No primary has confirmed the copy for too long.
    fn expire(&mut self) {
        self.withdraw();
        self.schedule.expired();
    }

    /// Serves the copy no more.
    fn withdraw(&self) {
        self.reporter.replace(problems::ZONE_STALE, None);
        let problem = problems::zone_expired(self.apex, self.error.as_ref());
        self.reporter.raise_with(problem, |problem| {
            let (problem, hint) = (problem.kind.code, &*problem.remedy);
            error!(zone = %self.apex, problem, hint, "zone has expired");
        });
        self.set
            .zones_tx
            .send_modify(|zones| zones.insert(self.apex.clone(), Err(Unavailable::Expired)));
    }

    /// Notes in the store, if there is one, that the copy is confirmed. It is saved first where
    /// the store lacks it: an older one must not pass for confirmed.
    async fn store(&mut self) {
        let (Some(store), Some(zone)) = (self.set.store.clone(), self.zone.clone()) else {
            return;
        };
        let (file, is_unsaved) = (store.path(self.apex), self.is_unsaved);
        let write = move || match is_unsaved {
            true => store.save(&zone, unix_seconds()),
            false => store.confirm(zone.apex(), unix_seconds()),
        };
        let written = tokio::task::spawn_blocking(write).await;
        self.is_unsaved = !matches!(written, Ok(Ok(())));
        let Ok(Err(error)) = written else {
            return self.reporter.replace(problems::STORE_FAILS, None);
        };
        let problem = problems::store_unwritable(self.apex, &file, &error);
        self.reporter.raise_with(problem, |problem| {
            let (problem, hint) = (problem.kind.code, &*problem.remedy);
            warn!(zone = %self.apex, file = %file.display(), %error, problem, hint, "copy not stored");
        });
    }
}

/// Waits until a time; for ever if there is none.
async fn sleep_until_or_forever(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}

/// How long the first transfer may take before the missing zone is a problem.
const FIRST_TRANSFER_GRACE: Duration = Duration::from_secs(2);
