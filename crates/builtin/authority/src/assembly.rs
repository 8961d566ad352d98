//! Assembles a block's zones: merges the zones of its directives with its local names, and
//! publishes the result as numbered versions. The caller supplies the time.

mod admission;
mod assembled;
mod divergence;
mod draft;
mod feeds;
mod hidden;
pub(crate) mod metrics;
pub(crate) mod names;
pub(crate) mod serials;
pub(crate) mod served_serials;
mod shared;
pub(crate) mod updater;
pub(crate) mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_cluster::{ZoneVersion, ZoneVersionExchange};
use portolan_proto::Name;
use portolan_server::{ServedZones, SourceStartupProgress};
use portolan_zone::{MergedZone, OtherRrsets, Zone, ZoneMap, ZoneUnavailable};
use tokio::sync::watch;
use tokio::time::Instant;

use self::assembled::AssembledZone;
use self::draft::ZoneProvenance;
use self::feeds::FeedChanges;
use self::hidden::ShadowedLocalNames;
use self::metrics::ZoneMetrics;
use self::names::LocalNameTracker;
use self::serials::ZoneSerialAssigner;
use self::shared::SharedZoneVersions;
use self::waiting::AwaitedSources;
use crate::clock::ClockReading;
use crate::coverage::ZoneApexSet;
use crate::directive_zones::DirectiveZones;
use crate::dnssec::signing::SignerFactory;

/// The state machine that merges, signs and versions the zones of one server block.
pub(crate) struct ZoneAssembler {
    /// The zones of each directive. If several provide the same zone, the first one wins.
    directive_zones: Vec<DirectiveZones>,
    /// The tracker of the server block's local names, such as those of containers, that are merged
    /// into the zones.
    names: LocalNameTracker,
    /// The loaded zones, by apex.
    zones: BTreeMap<Name, AssembledZone>,
    /// The zones' serials, which survive a reload.
    serials: ZoneSerialAssigner,
    /// The zones whose serials a shared store issues, by apex.
    shared: BTreeMap<Name, SharedZoneVersions>,
    /// The loading progress of the block's name sources.
    startup: SourceStartupProgress,
    awaited: AwaitedSources,
    /// Whether the first version of the zones is held back until the secondaries have reported
    /// their serials.
    awaits_secondaries: bool,
    /// The exchange of zone versions with other cluster members, which keeps their serials in step.
    versions: Option<ZoneVersionExchange>,
    /// The handle through which the zones are served.
    served: ServedZones,
    families: ZoneMetrics,
    /// The factory for zone signers, if the block signs zones.
    signers: Option<SignerFactory>,
    /// The zones as queries currently see them.
    current: ZoneMap,
    /// The earliest time at which the next version of the zones may be published.
    next_version_at: Option<Instant>,
    /// The time at which the versions that did not fit into the memory are tried again.
    retry_at: Option<Instant>,
    /// The local names that are not answered because a zone overrides them.
    hidden: ShadowedLocalNames,
}

/// The result of `ZoneAssembler::update`.
struct ZoneUpdateResult {
    /// The time at which the next zone version should be published, or `None` if no change is
    /// pending.
    due: Option<Instant>,
    /// The replaced zones, to be freed once no query uses them.
    replaced: Vec<Arc<ZoneMap>>,
}

impl ZoneAssembler {
    pub(crate) fn new(
        mut directive_zones: Vec<DirectiveZones>,
        names: LocalNameTracker,
        (startup, awaited, versions): (
            SourceStartupProgress,
            AwaitedSources,
            Option<ZoneVersionExchange>,
        ),
        serials: ZoneSerialAssigner,
        served: ServedZones,
        families: ZoneMetrics,
        signers: Option<SignerFactory>,
    ) -> Self {
        for directive_zones in &mut directive_zones {
            directive_zones.zones.mark_changed();
        }
        Self {
            shared: SharedZoneVersions::for_block(&names, &serials),
            directive_zones,
            names,
            zones: BTreeMap::new(),
            serials,
            startup,
            awaited,
            awaits_secondaries: false,
            versions,
            served,
            families,
            signers,
            current: ZoneMap::default(),
            next_version_at: None,
            retry_at: None,
            hidden: ShadowedLocalNames::default(),
        }
    }

    /// On first start, holds back the first version of zones whose serials this server assigns,
    /// until `end_secondary_wait` is called.
    fn begin_secondary_wait(&mut self) {
        self.awaits_secondaries = self.serials.is_unused();
    }

    /// Ends the wait for the serials of the secondaries.
    fn end_secondary_wait(&mut self) {
        self.awaits_secondaries = false;
    }

    /// Returns the zones covered by `within` for which `server` has not reported its serial yet.
    fn unanswered(&self, within: &ZoneApexSet, server: SocketAddr) -> Vec<Name> {
        self.current
            .iter()
            .map(|(apex, _)| apex)
            .filter(|apex| within.covers(apex))
            .filter(|apex| !self.serials.has_answered(server, apex))
            .cloned()
            .collect()
    }

    /// Records the SOA serial that a secondary reported, and returns whether the zone needs a new
    /// version to get ahead of that serial.
    fn secondary_answered(&mut self, server: SocketAddr, apex: &Name, serial: Option<u32>) -> bool {
        let is_ahead = self.serials.secondary_answered(server, apex, serial);
        if let Some(zone) = self.zones.get_mut(apex) {
            zone.has_changed |= is_ahead;
        }
        is_ahead
    }

    /// Returns the serial of a transferred zone if it is far ahead of the one that follows from the clock.
    fn leading_serial(&self, apex: &Name, now: ClockReading) -> Option<u32> {
        self.serials.leading(&self.zones.get(apex)?.draft(), now)
    }

    /// Schedules a new version of a transferred zone, unless it would pass `serial` anyway.
    fn pass_serial(&mut self, apex: &Name, serial: u32, now: ClockReading) {
        if let Some(zone) = self.zones.get_mut(apex) {
            zone.has_changed |= self.serials.pass(&zone.draft(), serial, now);
        }
    }

    /// Schedules a new version for the zones whose time-based serial should be advanced to the
    /// current time.
    fn catch_up(&mut self) {
        for (apex, zone) in &mut self.zones {
            zone.has_changed |= self.serials.catch_up(apex);
        }
    }

    /// Returns the time at which the server block was first served, which may have been before a
    /// reload.
    fn started(&self) -> Instant {
        self.serials.started()
    }

    /// Returns a receiver for the zone versions that are published for transfers and NOTIFY.
    fn published(&self) -> watch::Receiver<Arc<ZoneMap>> {
        self.served.versions()
    }

    /// Returns the exchange of zone versions with other cluster members, if the block is clustered.
    fn versions(&self) -> Option<&ZoneVersionExchange> {
        self.versions.as_ref()
    }

    fn signers(&self) -> Option<&SignerFactory> {
        self.signers.as_ref()
    }

    /// Handles a zone version announced by another cluster member.
    fn on_member_version(&mut self, member: &Arc<str>, version: &ZoneVersion, now: Instant) {
        let zone = self.zones.get_mut(&version.zone);
        let plugin = zone.as_ref().map(|zone| zone.origin.plugin);
        if self.serials.on_member_version(member, version, plugin, now)
            && let Some(zone) = zone
        {
            zone.has_changed = true;
        }
    }

    /// Returns one receiver per directive that signals changes to its zones.
    fn changes(&self) -> Vec<watch::Receiver<ZoneMap>> {
        let changes = self.directive_zones.iter().map(|directive_zones| {
            let mut changes = directive_zones.zones.clone();
            changes.mark_unchanged();
            changes
        });
        changes.collect()
    }

    /// Applies the current zones and local names. Queries see the change immediately; a version
    /// with a new serial is published within `MIN_VERSION_INTERVAL`.
    fn update(&mut self, now: ClockReading) -> ZoneUpdateResult {
        self.reserve_first_serials(now);
        let fed = self.names.feeds.take_changes();
        let is_retry = self.retry_at.take_if(|time| *time <= now.instant).is_some();
        let replaced_zones =
            self.sync_zones(&self.names.with_aliases(fed.restructured.clone()), is_retry);
        self.sync_cuts(&fed.cuts);
        let mut touched = self.sync_names(&fed, &replaced_zones);
        touched.extend(self.sync_stored_serials());
        touched.extend(self.sync_signers(&replaced_zones, now.seconds));
        touched.extend(replaced_zones);

        let withheld = self.withheld_zones(!fed.names.is_empty(), now.instant);
        let has_changed = self
            .zones
            .iter()
            .any(|(apex, zone)| zone.has_changed && !withheld.contains(apex));
        if self.is_early(now) {
            self.next_version_at = self
                .next_version_at
                .max(Some(now.instant + RECHECK_INTERVAL));
        }
        let is_due = has_changed && self.next_version_at.is_none_or(|next| next <= now.instant);
        if is_due {
            touched.extend(self.assign_serials(&withheld, now));
            self.next_version_at = Some(now.instant + MIN_VERSION_INTERVAL);
        }

        let mut replaced = Vec::new();
        if !touched.is_empty() {
            for apex in touched {
                if let Some(zone) = self.zones.get_mut(&apex) {
                    if zone.has_changed {
                        let serial = self.serials.provisional(&zone.draft(), now);
                        zone.merged = zone.merged.with_serial(serial);
                    }
                    self.current
                        .insert(apex, Ok(Arc::new(zone.served().clone())));
                }
            }
            let zones = Arc::new(self.current.clone());
            replaced.push(self.served.set_current(Arc::clone(&zones)));
            // Removing a zone or marking it unavailable needs no new serial.
            if is_due || !has_changed {
                let zones = self.with_numbered_versions(zones);
                replaced.push(self.served.publish(self.without_loading(zones, &withheld)));
            } else if self.served.versions().borrow().iter().next().is_none() {
                // Until the first version exists, transfer clients get "not ready" and retry.
                replaced.push(self.served.publish(Arc::new(self.not_ready())));
            }
        }

        let awaits_serial = self.shared.values().any(|shared| shared.is_waiting);
        if (is_due || !has_changed) && !awaits_serial {
            self.served.release_transfers();
        } else if !fed.names.is_empty() {
            self.served.hold_transfers();
        }

        let next_version = if has_changed && !is_due {
            self.next_version_at
        } else {
            None
        };
        let next_check = (!withheld.is_empty()).then_some(now.instant + WAIT_CHECK_INTERVAL);
        ZoneUpdateResult {
            due: next_version
                .or(next_check)
                .into_iter()
                .chain(self.schedule_retry(now.instant))
                .min(),
            replaced,
        }
    }

    /// Returns whether the next version has to wait for the sources, the secondaries or the clock.
    fn is_early(&self, now: ClockReading) -> bool {
        if !self.startup.is_settled() {
            return true;
        }
        if self.awaits_secondaries && self.zones.values().any(|zone| !zone.has_own_serial()) {
            return true;
        }
        self.zones
            .values()
            .any(|zone| zone.has_changed && self.serials.must_wait(&zone.draft(), now))
    }

    /// Returns the RRsets that take precedence over the dynamic records of `name`, or `None` if the
    /// zone `apex` is unavailable.
    fn other_rrsets(&self, apex: &Name, name: &Name) -> Option<OtherRrsets> {
        let zone = self.zones.get(apex)?;
        let claims = self.names.claims_against_updates(apex, name);
        Some(zone.merged.other_rrsets(&zone.base, name, &claims))
    }

    /// Marks the `withheld` zones and those whose feeds have not loaded as not ready, because a transfer
    /// would remove records from the secondaries.
    fn without_loading(&self, mut zones: Arc<ZoneMap>, withheld: &BTreeSet<Name>) -> Arc<ZoneMap> {
        for apex in &self.names.loading() | withheld {
            Arc::make_mut(&mut zones).insert(apex, Err(ZoneUnavailable::NotReady));
        }
        zones
    }

    /// Returns the current zones, all marked as not ready.
    fn not_ready(&self) -> ZoneMap {
        let mut zones = ZoneMap::default();
        for (apex, _) in self.current.iter() {
            zones.insert(apex.clone(), Err(ZoneUnavailable::NotReady));
        }
        zones
    }

    /// Applies the directives' current zones, and returns the apexes of those that were added,
    /// replaced or removed. The zones in `restructured` count as replaced.
    fn sync_zones(&mut self, restructured: &BTreeSet<Name>, is_retry: bool) -> BTreeSet<Name> {
        let mut touched = BTreeSet::new();
        // A closed channel may still hold an unseen last value.
        let has_update =
            |directive_zones: &DirectiveZones| directive_zones.zones.has_changed().unwrap_or(true);
        if !is_retry && restructured.is_empty() && !self.directive_zones.iter().any(has_update) {
            return touched;
        }

        let mut directive_zones = ZoneMap::default();
        let mut origins = BTreeMap::new();
        for directive in &mut self.directive_zones {
            let zones = directive.zones.borrow_and_update();
            for (apex, _) in zones.iter() {
                origins
                    .entry(apex.clone())
                    .or_insert_with(|| ZoneProvenance {
                        serial_source: directive.serial_source,
                        plugin: directive.source.name,
                        file_serial: zones.file_serial(apex),
                        takes_local_names: self.names.overlap(apex),
                        feeds: self.names.feeds.count(apex),
                        is_seeded: self.names.feeds.is_seeded(apex),
                        is_transferred: self.serials.is_transferred(apex),
                        stored_serial: None,
                    });
            }
            directive_zones.join(&zones);
        }

        let gone: Vec<Name> = self
            .current
            .iter()
            .map(|(apex, _)| apex)
            .filter(|apex| !origins.contains_key(*apex))
            .cloned()
            .collect();
        for apex in gone {
            self.current.remove(&apex);
            self.zones.remove(&apex);
            self.serials.clear_problem(&apex);
            if let Some(signers) = &mut self.signers {
                signers.forget_refusal(&apex);
            }
            touched.insert(apex);
        }

        for (apex, zone) in directive_zones.iter() {
            self.names.record_zone(apex);
            let origin = origins.get(apex).copied().unwrap_or_default();
            let admitted = zone.and_then(|base| self.admit(base, restructured.contains(apex)));
            let known = if restructured.contains(apex) {
                None
            } else {
                self.zones.get(apex).filter(|known| known.origin == origin)
            };
            match admitted {
                Ok(ref base) if known.is_none_or(|known| !Arc::ptr_eq(&known.base, base)) => {
                    let assembled = self.assemble(apex, base, origin);
                    self.zones.insert(apex.clone(), assembled);
                    self.current.insert(apex.clone(), Ok(Arc::clone(base)));
                }
                Err(unavailable) if self.current.unavailable_reason(apex) != Some(unavailable) => {
                    self.zones.remove(apex);
                    self.current.insert(apex.clone(), Err(unavailable));
                }
                _ => continue,
            }
            touched.insert(apex.clone());
        }
        touched
    }

    /// Creates the assembly state for a new or replaced zone.
    fn assemble(&self, apex: &Name, base: &Arc<Zone>, origin: ZoneProvenance) -> AssembledZone {
        let structured = match self.names.feeds.dynamic_records(apex) {
            Some(records) => records.apply_structure(base),
            None => (**base).clone(),
        };
        AssembledZone {
            base: Arc::clone(base),
            merged: MergedZone::new(structured),
            stored_serial: None,
            signer: None,
            chained: self.zones.get(apex).and_then(|known| known.chained.clone()),
            origin,
            has_changed: true,
            gauges: self.families.zone(apex),
        }
    }

    /// Applies the changed delegations and DNAME records of `dynupdate`.
    fn sync_cuts(&mut self, cuts: &BTreeSet<Name>) {
        if cuts.is_empty() {
            return;
        }
        for (apex, zone) in &mut self.zones {
            if let Some(records) = self.names.feeds.dynamic_records(apex) {
                let names: Vec<&Name> = cuts.iter().filter(|name| *name != apex).collect();
                zone.merged = zone.merged.with_cuts(&zone.base, records, &names);
            }
        }
    }

    /// Merges the changed local names into the zones, or all names if any zone was replaced.
    /// Returns the apexes of the zones that changed.
    fn sync_names(&mut self, fed: &FeedChanges, replaced_zones: &BTreeSet<Name>) -> BTreeSet<Name> {
        let names = self.names.take_changes(fed, !replaced_zones.is_empty());
        names
            .chunks(MAX_MERGED_NAMES)
            .flat_map(|names| self.merge_names(names))
            .collect()
    }

    /// Merges names into the zones, and returns the apexes of the zones that changed.
    fn merge_names(&mut self, names: &[Name]) -> BTreeSet<Name> {
        let mut by_apex: BTreeMap<Name, BTreeMap<_, _>> = BTreeMap::new();
        for name in names.iter().cloned() {
            let apex = self.current.apex_of(&name);
            if let Some(apex) = apex.filter(|apex| self.zones.contains_key(*apex)) {
                let claims = self.names.claims(apex, &name);
                by_apex
                    .entry(apex.clone())
                    .or_default()
                    .insert(name, claims);
            } else {
                self.hidden.remove(&name);
            }
        }

        let mut touched = BTreeSet::new();
        let feeds = self.names.feeds.trees();
        for (apex, claims) in by_apex {
            let Some(zone) = self.zones.get_mut(&apex) else {
                continue;
            };
            let before = zone.merged.zone().digest();
            let (merged, hidden) = zone.merged.with_claims(&claims, &feeds);
            zone.merged = merged;
            if zone.merged.zone().digest() != before {
                zone.has_changed = true;
                touched.insert(apex.clone());
            }
            let hidden = BTreeSet::from_iter(hidden);
            for (name, claims) in &claims {
                if hidden.contains(name) {
                    self.hidden
                        .insert(name, claims, &zone.base, zone.origin.plugin);
                } else {
                    self.hidden.remove(name);
                }
            }
        }
        touched
    }

    /// Applies the serials that are stored with dynamic records, and returns the apexes of the
    /// zones whose stored serial changed.
    fn sync_stored_serials(&mut self) -> Vec<Name> {
        let mut touched = Vec::new();
        for apex in self.names.feeds.feeds().map(|feed| feed.apex()) {
            let content = self.names.feeds.dynamic_content(apex);
            let serial = content.and_then(|content| {
                if self.serials.is_transferred(apex) {
                    content.serial_base
                } else {
                    content.serial
                }
            });
            if let Some(zone) = self
                .zones
                .get_mut(apex)
                .filter(|it| it.stored_serial != serial)
            {
                zone.stored_serial = serial;
                zone.has_changed = true;
                touched.push(apex.clone());
            }
        }
        touched
    }

    /// Assigns signers to the replaced zones, or to all zones if the keys or their validity have
    /// changed. Returns the apexes whose signer changed.
    fn sync_signers(&mut self, replaced_zones: &BTreeSet<Name>, seconds: u32) -> Vec<Name> {
        let mut touched = Vec::new();
        let Some(signers) = &mut self.signers else {
            return touched;
        };
        for apex in replaced_zones
            .iter()
            .filter(|apex| !self.zones.contains_key(*apex))
        {
            signers.clear_problem(apex);
        }
        let has_changed = signers.take_change();
        for (apex, zone) in &mut self.zones {
            if !has_changed && !replaced_zones.contains(apex) {
                continue;
            }
            let signer = signers.signer_for(zone.merged.base(), seconds);
            if signer != zone.signer {
                zone.signer = signer;
                zone.has_changed = true;
                touched.push(apex.clone());
            }
        }
        touched
    }

    /// Reserves the serials that queries see, for the zones that have loaded and that this host numbers alone.
    fn reserve_first_serials(&self, now: ClockReading) {
        if !self.startup.is_over() || self.versions.is_some() {
            return;
        }
        let loading = self.names.loading();
        for (apex, zone) in &self.zones {
            if zone.has_changed && !loading.contains(apex) && !self.shared.contains_key(apex) {
                self.serials.reserve_first(&zone.draft(), now);
            }
        }
    }

    /// Assigns new serials to the changed zones that are not `withheld`, and returns their apexes.
    fn assign_serials(&mut self, withheld: &BTreeSet<Name>, now: ClockReading) -> Vec<Name> {
        let loading = self.names.loading();
        let changed: Vec<Name> = self
            .zones
            .iter_mut()
            .filter(|(apex, _)| !withheld.contains(*apex))
            .filter_map(|(apex, zone)| std::mem::take(&mut zone.has_changed).then(|| apex.clone()))
            .collect();
        // A zone is assembled again when its feed has loaded, perhaps with a stored serial.
        for apex in changed.iter().filter(|apex| !loading.contains(*apex)) {
            if !self.begin_shared_version(apex, now)
                && let Some(zone) = self.zones.get_mut(apex)
            {
                let versions = self.versions.as_ref();
                let serial = self.serials.next(&zone.draft(), now, versions);
                zone.merged = zone.merged.with_serial(serial);
                let served = zone.served().clone();
                zone.gauges.set(&served);
            }
        }
        self.serials.save();
        changed
    }
}

/// The number of names that are merged at a time. The memory for the claims of all names of a large
/// zone would not return to the system.
const MAX_MERGED_NAMES: usize = 1_024;

/// The minimum time between two versions of a zone.
const MIN_VERSION_INTERVAL: Duration = Duration::from_secs(1);

/// The interval at which a postponed zone version is checked again for publishing.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The interval at which a withheld zone checks its sources.
const WAIT_CHECK_INTERVAL: Duration = Duration::from_millis(250);
