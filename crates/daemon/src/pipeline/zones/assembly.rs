//! The zones of a block as they are put together: those of its directives, with the names
//! of its local stages, in versions. Knows the time only as it is told.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_cluster::{Versions, ZoneVersion};
use portolan_proto::Name;
use portolan_server::{ServedZones, Startup};
use portolan_zone::dnssec::{Chained, Signer};
use portolan_zone::{Absence, Merged, Zone, Zones};
use tokio::sync::watch;
use tokio::time::Instant;

use super::clock::Now;
use super::hidden::HiddenNames;
use super::metrics::{Families, ZoneGauges};
use super::names::Names;
use super::numbers::{Draft, Numbers, Origin};
use super::signing::Signers;
use super::zone_set::ZoneSet;
use super::{Given, Numbering};

/// The zones of a block.
pub(super) struct Assembly {
    /// The zones of each directive. The first that has a zone counts.
    given: Vec<Given>,
    /// The names of its local stages.
    names: Names,
    /// The zones by apex.
    zones: BTreeMap<Name, Assembled>,
    /// Their serials, which outlast a configuration.
    numbers: Numbers,
    /// How far the sources of its local stages have come.
    startup: Startup,
    /// Whether secondaries are still being asked for their serials.
    is_asking: bool,
    /// Other members of its cluster, which number the zones alike.
    versions: Option<Versions>,
    /// Where they are served.
    served: ServedZones,
    /// Where their figures go.
    families: Families,
    /// What signs them, if any is signed here.
    signers: Option<Signers>,
    /// What queries see.
    now: Zones,
    /// When the next version may come.
    next: Option<Instant>,
    /// The local names that the zones hide.
    hidden: HiddenNames,
}

/// A zone with the names of other stages.
struct Assembled {
    /// The zone as its directive has it.
    base: Arc<Zone>,
    /// The zone with them.
    merged: Merged,
    /// What signs it, if it is signed here.
    signer: Option<Arc<Signer>>,
    /// The zone with keys and NSEC chain, as it was served last.
    chained: Option<Chained>,
    /// Where it and its serials come from.
    origin: Origin,
    /// Whether it differs from its last version.
    has_changed: bool,
    /// Its figures.
    gauges: ZoneGauges,
}

/// What an update leads to.
pub(super) struct Updated {
    /// When the next version is due, if there has to be one.
    pub(super) due: Option<Instant>,
    /// What is served no more, to be freed when no query has it.
    pub(super) replaced: Vec<Arc<Zones>>,
}

// === impl Assembly ===

impl Assembly {
    /// Serves nothing yet.
    pub(super) fn new(
        mut given: Vec<Given>,
        names: Names,
        (startup, versions): (Startup, Option<Versions>),
        numbers: Numbers,
        served: ServedZones,
        families: Families,
        signers: Option<Signers>,
    ) -> Self {
        for given in &mut given {
            given.zones.mark_changed();
        }
        Self {
            given,
            names,
            zones: BTreeMap::new(),
            numbers,
            startup,
            is_asking: false,
            versions,
            served,
            families,
            signers,
            now: Zones::default(),
            next: None,
            hidden: HiddenNames::default(),
        }
    }

    /// After a start, holds back the first version of zones that are numbered here until
    /// [`end_asking`](Self::end_asking).
    pub(super) fn begin_asking(&mut self) {
        self.is_asking = self.numbers.is_unused();
    }

    /// Ends the wait for the serials of the secondaries.
    pub(super) fn end_asking(&mut self) {
        self.is_asking = false;
    }

    /// Returns the zones `within` some others for which a secondary has not told its serial yet.
    pub(super) fn unanswered(&self, within: &ZoneSet, server: SocketAddr) -> Vec<Name> {
        let apexes = self.now.iter().map(|(apex, _)| apex);
        let apexes = apexes.filter(|apex| within.covers(apex));
        let open = apexes.filter(|apex| !self.numbers.has_answered(server, apex));
        open.cloned().collect()
    }

    /// Takes the answer of a secondary, and returns whether the zone needs a new version for it.
    pub(super) fn secondary_answered(
        &mut self,
        server: SocketAddr,
        apex: &Name,
        serial: Option<u32>,
    ) -> bool {
        let is_ahead = self.numbers.secondary_answered(server, apex, serial);
        if let Some(zone) = self.zones.get_mut(apex) {
            zone.has_changed |= is_ahead;
        }
        is_ahead
    }

    /// Gives a new version to the zones whose serial is to catch up with the clock.
    pub(super) fn catch_up(&mut self) {
        for (apex, zone) in &mut self.zones {
            zone.has_changed |= self.numbers.catch_up(apex);
        }
    }

    /// Returns when the block was first served, which may have been before a reload.
    pub(super) fn started(&self) -> Instant {
        self.numbers.started()
    }

    /// Returns the versions that are published.
    pub(super) fn published(&self) -> watch::Receiver<Arc<Zones>> {
        self.served.versions()
    }

    /// Other members of the cluster, which are heard.
    pub(super) fn versions(&self) -> Option<&Versions> {
        self.versions.as_ref()
    }

    /// What signs the zones.
    pub(super) fn signers(&self) -> Option<&Signers> {
        self.signers.as_ref()
    }

    /// Another member has a version of a zone.
    pub(super) fn hear(&mut self, member: &Arc<str>, version: &ZoneVersion, now: Instant) {
        let zone = self.zones.get_mut(&version.zone);
        let plugin = zone.as_ref().map(|zone| zone.origin.plugin);
        if self.numbers.hear(member, version, plugin, now)
            && let Some(zone) = zone
        {
            zone.has_changed = true;
        }
    }

    /// Notices of changes by the directives.
    pub(super) fn changes(&self) -> Vec<watch::Receiver<Zones>> {
        let changes = self.given.iter().map(|given| {
            let mut changes = given.zones.clone();
            changes.mark_unchanged();
            changes
        });
        changes.collect()
    }

    /// Takes over what directives and stages say now. Queries see it at once; the version
    /// follows within [`PACE`].
    pub(super) fn update(&mut self, now: Now) -> Updated {
        let others = self.take_zones();
        let mut touched = self.take_names(&others);
        touched.extend(self.take_keys(&others, now.seconds));
        touched.extend(others);
        let has_changed = self.zones.values().any(|zone| zone.has_changed);
        // A version without the names that were there before a restart would take them
        // from all secondaries.
        let is_numbered_here = |zone: &Assembled| !zone.has_own_serial();
        let waits_for_clock =
            |zone: &Assembled| zone.has_changed && self.numbers.must_wait(&zone.draft(), now);
        let is_early = !self.startup.is_over()
            || self.is_asking && self.zones.values().any(is_numbered_here)
            || self.zones.values().any(waits_for_clock);
        if is_early {
            self.next = self.next.max(Some(now.instant + LOOK));
        }
        let is_due = has_changed && self.next.is_none_or(|next| next <= now.instant);
        if is_due {
            touched.extend(self.number(now));
            self.next = Some(now.instant + PACE);
        }
        let mut replaced = Vec::new();
        if !touched.is_empty() {
            for apex in touched {
                if let Some(zone) = self.zones.get_mut(&apex) {
                    if zone.has_changed {
                        let serial = self.numbers.provisional(&zone.draft(), now);
                        zone.merged = zone.merged.with_serial(serial);
                    }
                    self.now.insert(apex, Ok(Arc::new(zone.served().clone())));
                }
            }
            let zones = Arc::new(self.now.clone());
            replaced.push(self.served.show(Arc::clone(&zones)));
            // What has no serial needs none: that a zone is gone or absent.
            if is_due || !has_changed {
                replaced.push(self.served.publish(zones));
            } else if self.served.versions().borrow().iter().next().is_none() {
                // Whoever asks for one before its first version is to come again.
                replaced.push(self.served.publish(Arc::new(self.not_ready())));
            }
        }
        Updated {
            due: self.next.filter(|_| has_changed && !is_due),
            replaced,
        }
    }

    /// The zones, none of which has a version yet.
    fn not_ready(&self) -> Zones {
        let mut zones = Zones::default();
        for (apex, _) in self.now.iter() {
            zones.insert(apex.clone(), Err(Absence::NotReady));
        }
        zones
    }

    /// Takes over the zones of the directives. Gives the apexes whose zones are others.
    fn take_zones(&mut self) -> BTreeSet<Name> {
        let mut touched = BTreeSet::new();
        // One that is told no more may have been told a last time.
        let is_told = |given: &Given| given.zones.has_changed().unwrap_or(true);
        if !self.given.iter().any(is_told) {
            return touched;
        }
        let (mut given, mut origins) = (Zones::default(), BTreeMap::new());
        for directive in &mut self.given {
            let zones = directive.zones.borrow_and_update();
            for (apex, _) in zones.iter() {
                origins.entry(apex.clone()).or_insert_with(|| Origin {
                    numbering: directive.numbering,
                    plugin: directive.plugin,
                    file_serial: zones.file_serial(apex),
                    takes_local_names: self.names.overlap(apex),
                });
            }
            given.join(&zones);
        }
        let known = self.now.iter().map(|(apex, _)| apex);
        let gone = known.filter(|apex| !origins.contains_key(*apex));
        for apex in gone.cloned().collect::<Vec<Name>>() {
            self.now.remove(&apex);
            self.zones.remove(&apex);
            self.numbers.clear_problem(&apex);
            touched.insert(apex);
        }
        for (apex, zone) in given.iter() {
            let origin = origins.get(apex).copied().unwrap_or_default();
            let known = self.zones.get(apex).filter(|known| known.origin == origin);
            match zone {
                Ok(base) if known.is_none_or(|known| !Arc::ptr_eq(&known.base, base)) => {
                    let assembled = self.assembled(apex, base, origin);
                    self.zones.insert(apex.clone(), assembled);
                    self.now.insert(apex.clone(), Ok(Arc::clone(base)));
                }
                Err(absence) if self.now.absence(apex) != Some(absence) => {
                    self.zones.remove(apex);
                    self.now.insert(apex.clone(), Err(absence));
                }
                _ => continue,
            }
            touched.insert(apex.clone());
        }
        touched
    }

    /// A zone as a directive has it now.
    fn assembled(&self, apex: &Name, base: &Arc<Zone>, origin: Origin) -> Assembled {
        Assembled {
            base: Arc::clone(base),
            merged: Merged::new((**base).clone()),
            signer: None,
            chained: self.zones.get(apex).and_then(|known| known.chained.clone()),
            origin,
            has_changed: true,
            gauges: self.families.zone(apex),
        }
    }

    /// Takes over the names of the local stages: those that changed, and all for the zones
    /// that are others. Gives the apexes of the zones that they change.
    fn take_names(&mut self, others: &BTreeSet<Name>) -> BTreeSet<Name> {
        let mut by_apex: BTreeMap<Name, BTreeMap<_, _>> = BTreeMap::new();
        let mut names = self.names.take(!others.is_empty());
        if !others.is_empty() {
            // A hidden name may have gone at the same time, and is not among all names then.
            names.extend(self.hidden.iter().cloned());
        }
        for name in names {
            let apex = self.now.apex_of(&name);
            if let Some(apex) = apex.filter(|apex| self.zones.contains_key(*apex)) {
                let claims = self.names.claims(&name);
                by_apex
                    .entry(apex.clone())
                    .or_default()
                    .insert(name, claims);
            } else {
                self.hidden.remove(&name);
            }
        }
        let mut touched = BTreeSet::new();
        for (apex, claims) in by_apex {
            let Some(zone) = self.zones.get_mut(&apex) else {
                continue;
            };
            let before = zone.merged.zone().digest();
            let (merged, hidden) = zone.merged.with(&claims);
            zone.merged = merged;
            if zone.merged.zone().digest() != before {
                zone.has_changed = true;
                touched.insert(apex.clone());
            }
            let hidden = BTreeSet::from_iter(hidden);
            for (name, claims) in &claims {
                match hidden.contains(name) {
                    true => self
                        .hidden
                        .insert(name, claims, &zone.base, zone.origin.plugin),
                    false => self.hidden.remove(name),
                }
            }
        }
        touched
    }

    /// Gives signers to the zones that are others, or to all if keys or times have changed.
    /// Gives the apexes of the zones that are signed differently now.
    fn take_keys(&mut self, others: &BTreeSet<Name>, seconds: u32) -> Vec<Name> {
        let mut touched = Vec::new();
        let Some(signers) = &mut self.signers else {
            return touched;
        };
        for apex in others.iter().filter(|apex| !self.zones.contains_key(*apex)) {
            signers.clear_problem(apex);
        }
        let has_changed = signers.take_change();
        let zones = self.zones.iter_mut();
        for (apex, zone) in zones.filter(|(apex, _)| has_changed || others.contains(*apex)) {
            let signer = signers.of(&zone.base, seconds);
            if signer != zone.signer {
                (zone.signer, zone.has_changed) = (signer, true);
                touched.push(apex.clone());
            }
        }
        touched
    }

    /// Gives the zones that have changed their next serials, and says which these are.
    fn number(&mut self, now: Now) -> Vec<Name> {
        let changed = self.zones.iter_mut().filter(|(_, zone)| zone.has_changed);
        let numbered = changed.map(|(apex, zone)| {
            zone.has_changed = false;
            let serial = self
                .numbers
                .next(&zone.draft(), now, self.versions.as_ref());
            zone.merged = zone.merged.with_serial(serial);
            let served = zone.served().clone();
            zone.gauges.set(&served);
            apex.clone()
        });
        numbered.collect()
    }
}

// === impl Assembled ===

impl Assembled {
    /// The zone as queries are to see it now.
    fn served(&mut self) -> &Zone {
        let (plain, before) = (self.merged.zone(), self.chained.take());
        match &self.signer {
            Some(signer) => self
                .chained
                .insert(Chained::new(plain, signer, before.as_ref()))
                .zone(),
            None => plain,
        }
    }

    fn draft(&self) -> Draft<'_> {
        Draft {
            base: &self.base,
            merged: self.merged.zone(),
            signer: self.signer.as_deref(),
            origin: self.origin,
        }
    }

    /// Whether its serial is that of its origin, for it has no other names.
    fn has_own_serial(&self) -> bool {
        self.origin.numbering != Numbering::Clock
            && self.signer.is_none()
            && self.merged.zone().digest() == self.base.digest()
    }
}

/// Versions of a zone are at least so far apart.
const PACE: Duration = Duration::from_secs(1);

/// How often it is looked whether a start is over.
const LOOK: Duration = Duration::from_millis(50);
