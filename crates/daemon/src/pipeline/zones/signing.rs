//! The `dnssec` directive: what signs the zones of a block, as time passes and keys change.

mod metrics;
mod signers;
mod versions;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use anyhow::{Context as _, bail};
use portolan_config::{Dnssec, ServerBlock};
use portolan_problems::Reporter;
use portolan_server::{ServedZones, SigningQueue, ZoneSigning};
use portolan_zone::Zones;
use portolan_zone::dnssec::{Policy, RENEWAL_PERIOD, SignatureCache, ZoneKey};
use prometheus::Registry;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::warn;

use self::metrics::{Entries, Families};
use self::versions::Versions;
use super::{Given, LocalNames, Numbering, problems};
use crate::dnssec::{KeyFiles, PRESIGNED, earliest, now};
use crate::place::Place;

pub(super) use self::signers::Signers;

/// What signing has in common, whatever the configuration in effect.
pub(super) struct Signing {
    /// The queue of the signing thread, once a block has needed it.
    queue: Mutex<Option<SigningQueue>>,
    /// What a reload keeps of each block.
    kept: Mutex<BTreeMap<String, Weak<Kept>>>,
    /// What is counted.
    families: Families,
}

/// What a reload keeps of a block.
struct Kept {
    /// The keys as they were read last.
    keys: Mutex<Vec<KeyFiles>>,
    /// The signatures.
    cache: Arc<SignatureCache>,
    /// How many they are.
    entries: Entries,
    /// What secondaries get.
    versions: Arc<Versions>,
}

/// The parts of a block that signs.
pub(super) struct BlockSigning {
    /// For whoever puts its zones together.
    pub(super) signers: Signers,
    /// For whoever answers from them.
    pub(super) stage: ZoneSigning,
    /// The versions for secondaries.
    pub(super) transferred: ServedZones,
}

/// Looks after the keys and the cache of a block.
struct Upkeep {
    /// The directive.
    dnssec: Dnssec,
    /// Its keys.
    keys: Vec<KeyFiles>,
    /// How far time had come when they were last told.
    told_at: Option<(usize, u32, bool)>,
    /// Tells them.
    teller: watch::Sender<Vec<Arc<ZoneKey>>>,
    /// The zones.
    served: ServedZones,
    /// What a reload keeps.
    kept: Arc<Kept>,
    reporter: Reporter,
}

// === impl Signing ===

impl Signing {
    /// Signs nothing yet.
    pub(super) fn new(metrics: &Registry) -> prometheus::Result<Self> {
        Ok(Self {
            queue: Mutex::default(),
            kept: Mutex::default(),
            families: Families::register(metrics)?,
        })
    }

    /// Reads the keys of a block, if it has some, and follows them until `stop`. `server` is
    /// what its metrics are labeled with.
    pub(super) async fn start(
        &self,
        block: &ServerBlock,
        local: &LocalNames<'_>,
        served: &ServedZones,
        server: &str,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> anyhow::Result<Option<BlockSigning>> {
        let Some(dnssec) = &block.dnssec else {
            return Ok(None);
        };
        let (directive, before) = (dnssec.value.clone(), self.known_keys());
        let keys = spawn_blocking(move || KeyFiles::load(&directive, &before)).await?;
        let keys = keys.context("plugin/dnssec")?;
        let kept = self.kept_of(block, server);
        let policy = Policy {
            is_compact: dnssec.is_compact,
            has_cds: dnssec.has_cds,
            is_shared: !block.transfer.is_empty() || local.versions.is_some(),
            max_negative_ttl: if block.docker_cluster.is_some()
                || !block.pool.is_empty()
                || block.answering_gateways().next().is_some()
            {
                NEGATIVE_TTL
            } else {
                u32::MAX
            },
            earliest: earliest(),
            cache: Arc::clone(&kept.cache),
        };
        let transferred = ServedZones::default();
        if !block.transfer.is_empty() {
            let within = block
                .transfer
                .iter()
                .flat_map(|it| it.zones.clone())
                .collect();
            let (cache, capacity) = (Arc::clone(&kept.cache), dnssec.cache_capacity);
            let follow = Arc::clone(&kept.versions).follow(
                within,
                move |zones| make_room(&cache, zones, capacity),
                served.versions(),
                transferred.clone(),
                stop.clone(),
            );
            tasks.spawn(stop.clone().run_until_cancelled_owned(follow));
        }
        let (teller, told) = watch::channel(Vec::new());
        let mut upkeep = Upkeep {
            dnssec: dnssec.value.clone(),
            keys,
            told_at: None,
            teller,
            served: served.clone(),
            kept,
            reporter: Reporter::new(),
        };
        upkeep.report();
        upkeep.tell();
        tasks.spawn(stop.clone().run_until_cancelled_owned(upkeep.run()));
        Ok(Some(BlockSigning {
            signers: Signers::new(
                dnssec.value.clone(),
                policy,
                told,
                self.families.made.clone(),
            ),
            stage: ZoneSigning {
                queue: self.queue()?,
                networks: local.layers.iter().find_map(|layer| layer.networks.clone()),
                hits: self.families.hits.with_label_values(&[server]),
                misses: self.families.misses.with_label_values(&[server]),
            },
            transferred,
        }))
    }

    /// The keys that any block has.
    fn known_keys(&self) -> Vec<KeyFiles> {
        let all = lock(&self.kept);
        all.values()
            .filter_map(Weak::upgrade)
            .flat_map(|kept| lock(&kept.keys).clone())
            .collect()
    }

    /// What a block had before the reload; nothing if it is new.
    fn kept_of(&self, block: &ServerBlock, server: &str) -> Arc<Kept> {
        let mut all = lock(&self.kept);
        all.retain(|_, kept| kept.strong_count() > 0);
        let identity = format!("{:?} {:?} {}", block.keys, block.bind, block.view_name());
        let known = all.entry(identity).or_default();
        let kept = known.upgrade().unwrap_or_else(|| {
            Arc::new(Kept {
                keys: Mutex::default(),
                cache: Arc::default(),
                entries: self.families.entries(server),
                versions: Arc::new(Versions::new(self.families.expiries.clone())),
            })
        });
        *known = Arc::downgrade(&kept);
        kept
    }

    /// The queue of the signing thread, which is started if need be.
    fn queue(&self) -> anyhow::Result<SigningQueue> {
        let mut known = lock(&self.queue);
        let queue = known.take().map_or_else(SigningQueue::start, Ok);
        Ok(known
            .insert(queue.context("cannot start the signing thread")?)
            .clone())
    }
}

// === impl Upkeep ===

impl Upkeep {
    /// Looks again and again. No timer would do: the clock may be set.
    async fn run(mut self) {
        loop {
            tokio::time::sleep(LOOK).await;
            match spawn_blocking(move || self.look()).await {
                Ok(upkeep) => self = upkeep,
                // The process is ending.
                Err(_) => return,
            }
        }
    }

    /// Takes up what has changed on disk, and gives the cache room for the zones as they are.
    fn look(mut self) -> Self {
        for files in &mut self.keys {
            if files.refresh(&self.dnssec) {
                self.told_at = None;
            }
        }
        self.report();
        self.tell();
        make_room(
            &self.kept.cache,
            &self.served.now(),
            self.dnssec.cache_capacity,
        );
        self.kept.entries.set(self.kept.cache.entries());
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
                    let (problem, hint) = (problem.kind.code, &*problem.remedy);
                    warn!(%error, problem, hint, "key not loaded, keeping the last");
                });
        }
        let exposed = self.keys.iter().filter_map(KeyFiles::exposed);
        let exposed = exposed.map(|path| problems::exposed_key(&path.to_string_lossy()));
        self.reporter
            .replace_with(problems::DNSSEC_KEY_EXPOSED, exposed, |problem| {
                let (path, problem, hint) =
                    (&*problem.subject, problem.kind.code, &*problem.remedy);
                warn!(path, problem, hint, "private key can be read by all users");
            });
    }

    /// Tells the keys, if zones are signed differently by now.
    fn tell(&mut self) {
        let now = now();
        let passed = self
            .keys
            .iter()
            .map(|files| files.key.times_passed(now))
            .sum();
        let progress = (passed, now / RENEWAL_PERIOD, now < earliest());
        if self.told_at.replace(progress) != Some(progress) {
            lock(&self.kept.keys).clone_from(&self.keys);
            self.teller.send_replace(
                self.keys
                    .iter()
                    .map(|files| Arc::clone(&files.key))
                    .collect(),
            );
        }
    }
}

/// Refuses a block that is to sign a zone file with signatures of its own.
pub(super) fn refuse_presigned(block: &ServerBlock, given: &[Given]) -> anyhow::Result<()> {
    let Some(dnssec) = &block.dnssec else {
        return Ok(());
    };
    // What a primary sends must not keep this server from starting.
    for given in given
        .iter()
        .filter(|given| given.numbering != Numbering::Copied)
    {
        for (apex, zone) in given.zones.borrow().iter() {
            if dnssec.covers(apex) && zone.is_ok_and(|zone| zone.is_presigned()) {
                bail!(
                    "{}: the zone {apex} {PRESIGNED}",
                    Place::of("dnssec", dnssec)
                );
            }
        }
    }
    Ok(())
}

/// Gives a cache room for all signatures of some zones, and for `capacity` more.
fn make_room(cache: &SignatureCache, zones: &Zones, capacity: u32) {
    let zones = zones.iter().filter_map(|(_, zone)| zone.ok());
    let signed = zones.filter(|zone| zone.signer().is_some());
    let records: usize = signed.map(|zone| zone.record_count()).sum();
    cache.set_capacity(records.saturating_add(capacity as usize));
}

/// Locks what no panic leaves half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How often the clock and the files of keys are looked at.
const LOOK: Duration = Duration::from_secs(1);

/// Most seconds that a denial is believed where names come and go: with an NSEC, resolvers
/// deny names that they never asked for (RFC 8198).
const NEGATIVE_TTL: u32 = 5;
