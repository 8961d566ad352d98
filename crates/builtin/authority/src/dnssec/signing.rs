//! Provides the signers for a block's zones, and updates them as time passes and keys change.

mod metrics;
mod signers;
mod versions;

use std::sync::{Arc, LazyLock};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context as _;
use parking_lot::Mutex;
use portolan_corefile::position::Located;
use portolan_memory::cgroup_limit;
use portolan_metrics::GaugeShare;
use portolan_problems::ProblemReporter;
use portolan_runtime::clock::unix_seconds;
use portolan_runtime::{Tasks, UsagePool};
use portolan_server::{
    ClientNetworks, LocalRecordLayer, ServedZones, ServerBlockId, SigningQueue, ZoneSigningContext,
};
use portolan_zone::ZoneMap;
use portolan_zone::dnssec::{RENEWAL_PERIOD, SignatureCache, SigningPolicy, ZoneKey};
use prometheus::Registry;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tracing::warn;

use self::metrics::SigningMetrics;
pub(crate) use self::signers::SignerFactory;
use self::versions::SignedZoneVersions;
use super::clock::now;
use super::keys::LoadedDnssecKey;
use super::problems;
use super::setup::DnssecSettings;
use crate::transfer::TransferSettings;

/// The signing thread, metrics and per-block state that `dnssec` directives share across reloads.
pub(crate) struct SigningServices {
    /// The queue of the signing thread, which is started on first use.
    queue: Mutex<Option<SigningQueue>>,
    /// The state of each block that survives a reload.
    retained: UsagePool<ServerBlockId, RetainedSigningState>,
    families: SigningMetrics,
    /// The earliest plausible current time, in Unix seconds. A clock that shows an earlier time is
    /// wrong.
    earliest: u32,
}

/// The keys, signatures and signed versions of a block, which survive a reload.
struct RetainedSigningState {
    /// The keys as last loaded.
    keys: Mutex<Vec<LoadedDnssecKey>>,
    cache: Arc<SignatureCache>,
    /// The gauge for the size of the signature cache.
    entries: GaugeShare,
    /// The fully signed zone versions for secondaries.
    versions: Arc<SignedZoneVersions>,
}

/// The properties of a server block that affect how its zones are signed.
pub(crate) struct SigningContext<'a> {
    /// The identity under which the block's keys and signatures survive a reload.
    pub(crate) id: ServerBlockId,
    /// The `server` label of the metrics.
    pub(crate) server: &'a str,
    pub(crate) transfer: &'a [Located<TransferSettings>],
    pub(crate) layers: &'a [LocalRecordLayer],
    pub(crate) is_clustered: bool,
    /// Whether names are added and removed at run time, which limits the TTL of negative answers.
    pub(crate) has_dynamic_names: bool,
}

/// The signing components of one server block.
pub(crate) struct ServerBlockSigning {
    /// The signer factory for the zone assembler.
    pub(crate) signers: SignerFactory,
    /// The signing support for the stage that answers queries.
    pub(crate) stage: ZoneSigningContext,
    /// The signed versions that are transferred to secondaries.
    pub(crate) transferred: ServedZones,
}

/// The task that reloads a block's DNSSEC keys and resizes its signature cache.
struct DnssecKeyReloader {
    dnssec: DnssecSettings,
    keys: Vec<LoadedDnssecKey>,
    /// The time-dependent state when the keys were last sent: the number of key events passed, the
    /// renewal period, and whether the clock was implausibly early.
    last_sent: Option<(usize, u32, bool)>,
    /// Sends the keys to the signers.
    keys_tx: watch::Sender<Vec<Arc<ZoneKey>>>,
    served: ServedZones,
    retained: Arc<RetainedSigningState>,
    reporter: ProblemReporter,
    /// The earliest plausible current time, in Unix seconds. A clock that shows an earlier time is
    /// wrong.
    earliest: u32,
}

impl SigningServices {
    pub(crate) fn new(metrics: &Registry, earliest_time: Duration) -> prometheus::Result<Self> {
        Ok(Self {
            queue: Mutex::default(),
            retained: UsagePool::default(),
            families: SigningMetrics::register(metrics)?,
            earliest: unix_seconds(UNIX_EPOCH + earliest_time),
        })
    }

    /// Loads a block's keys and watches them until `tasks` are cancelled.
    pub(crate) async fn start(
        &self,
        dnssec: &DnssecSettings,
        block: &SigningContext<'_>,
        served: &ServedZones,
        tasks: &Tasks,
    ) -> anyhow::Result<ServerBlockSigning> {
        let directive = dnssec.clone();
        let before = self.known_keys();
        let keys = spawn_blocking(move || LoadedDnssecKey::load(&directive, &before))
            .await?
            .context("plugin/dnssec")?;

        let retained = self.retained_for(block);
        let policy = SigningPolicy {
            is_compact: dnssec.is_compact,
            has_cds: dnssec.has_cds,
            is_shared: !block.transfer.is_empty() || block.is_clustered,
            max_negative_ttl: if block.has_dynamic_names {
                MAX_NEGATIVE_TTL
            } else {
                u32::MAX
            },
            earliest: self.earliest,
            cache: Arc::clone(&retained.cache),
        };

        let transferred = served.for_signed_versions();
        if !block.transfer.is_empty() {
            let within = block
                .transfer
                .iter()
                .flat_map(|it| it.zones.clone())
                .collect();
            let cache = Arc::clone(&retained.cache);
            let capacity = dnssec.cache_capacity;
            let follow = Arc::clone(&retained.versions).run(
                within,
                move |zones| resize_cache(&cache, zones, capacity),
                served.versions(),
                transferred.clone(),
                tasks.token().clone(),
            );
            tasks.spawn(follow);
        }

        let (keys_tx, keys_rx) = watch::channel(Vec::new());
        let mut maintenance = DnssecKeyReloader {
            dnssec: dnssec.clone(),
            keys,
            last_sent: None,
            keys_tx,
            served: served.clone(),
            retained,
            reporter: ProblemReporter::new(),
            earliest: self.earliest,
        };
        maintenance.report();
        maintenance.send_keys();
        tasks.spawn(maintenance.run());

        Ok(ServerBlockSigning {
            signers: SignerFactory::new(
                dnssec.clone(),
                policy,
                keys_rx,
                self.families.signatures.clone(),
            ),
            stage: ZoneSigningContext {
                queue: self.queue()?,
                networks: ClientNetworks::of_block(block.layers).cloned(),
                hits: self.families.hits.with_label_values(&[block.server]),
                misses: self.families.misses.with_label_values(&[block.server]),
            },
            transferred,
        })
    }

    /// Returns the keys currently loaded by any block.
    fn known_keys(&self) -> Vec<LoadedDnssecKey> {
        self.retained
            .values()
            .iter()
            .flat_map(|retained| retained.keys.lock().clone())
            .collect()
    }

    /// Returns a block's state from before the reload, or empty state if the block is new.
    fn retained_for(&self, block: &SigningContext<'_>) -> Arc<RetainedSigningState> {
        self.retained
            .get_or_start(block.id.clone(), || RetainedSigningState {
                keys: Mutex::default(),
                cache: Arc::default(),
                entries: self.families.entries(block.server),
                versions: Arc::new(SignedZoneVersions::new(self.families.expiries.clone())),
            })
    }

    /// Returns the queue of the signing thread, starting the thread if necessary.
    fn queue(&self) -> anyhow::Result<SigningQueue> {
        let mut known = self.queue.lock();
        let queue = known.take().map_or_else(SigningQueue::start, Ok);
        Ok(known
            .insert(queue.context("cannot start the signing thread")?)
            .clone())
    }
}

impl DnssecKeyReloader {
    /// Polls the keys periodically. A timer for the next key event would miss a change of the
    /// clock.
    async fn run(mut self) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            match spawn_blocking(move || self.poll()).await {
                Ok(maintenance) => self = maintenance,
                // The process is ending.
                Err(_) => return,
            }
        }
    }

    /// Reloads changed key files, and resizes the signature cache for the current zones.
    fn poll(mut self) -> Self {
        for files in &mut self.keys {
            if files.refresh(&self.dnssec) {
                self.last_sent = None;
            }
        }
        self.report();
        self.send_keys();
        resize_cache(
            &self.retained.cache,
            &self.served.current(),
            self.dnssec.cache_capacity,
        );
        self.retained.entries.set(self.retained.cache.entries());
        self
    }

    /// Raises or clears the problems of the key files.
    fn report(&self) {
        for files in &self.keys {
            let stem = files.stem().to_string_lossy();
            let Some(error) = &files.error else {
                self.reporter.clear(problems::BAD_DNSSEC_KEY, &stem);
                continue;
            };
            self.reporter
                .raise_with(problems::bad_key(&stem, error), |problem| {
                    warn!(
                        %error,
                        problem = problem.kind.code,
                        hint = problem.remedy,
                        "key not loaded, keeping the last"
                    );
                });
        }
        let exposed = self
            .keys
            .iter()
            .filter_map(LoadedDnssecKey::world_readable_path)
            .map(|path| problems::exposed_key(&path.to_string_lossy()));
        self.reporter
            .replace_with(problems::DNSSEC_KEY_EXPOSED, exposed, |problem| {
                warn!(
                    path = &*problem.subject,
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "private key can be read by all users"
                );
            });
    }

    /// Sends the keys to the signers if a reload or the passage of time affects signing.
    fn send_keys(&mut self) {
        let now = now();
        let passed = self
            .keys
            .iter()
            .map(|files| files.key.times_passed(now))
            .sum();
        let progress = (passed, now / RENEWAL_PERIOD, now < self.earliest);
        if self.last_sent.replace(progress) != Some(progress) {
            self.retained.keys.lock().clone_from(&self.keys);
            self.keys_tx.send_replace(
                self.keys
                    .iter()
                    .map(|files| Arc::clone(&files.key))
                    .collect(),
            );
        }
    }
}

/// Sizes the cache to hold all signatures of the signed zones, plus `capacity` more.
fn resize_cache(cache: &SignatureCache, zones: &ZoneMap, capacity: u32) {
    let records: usize = zones
        .iter()
        .filter_map(|(_, zone)| zone.ok())
        .filter(|zone| zone.signer().is_some())
        .map(|zone| zone.record_count())
        .sum();
    let added = records.min(*MAX_ADDED_SIGNATURES);
    cache.set_capacity(added.saturating_add(capacity as usize));
}

/// The number of signatures by which the zones may enlarge a cache. They take an eighth of a memory limit.
static MAX_ADDED_SIGNATURES: LazyLock<usize> = LazyLock::new(|| {
    cgroup_limit()
        .and_then(|limit| usize::try_from(limit / 8 / CACHED_SIGNATURE_BYTES).ok())
        .unwrap_or(usize::MAX)
});

/// The memory of the cached signature of a small RRset.
const CACHED_SIGNATURE_BYTES: u64 = 350;

/// The interval at which the clock and the key files are checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum negative TTL, in seconds, for zones with dynamic names. Resolvers use a cached NSEC
/// record to deny names that they never queried (RFC 8198).
const MAX_NEGATIVE_TTL: u32 = 5;
