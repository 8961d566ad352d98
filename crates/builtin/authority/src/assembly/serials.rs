//! Assigns the serials of a block's zones. They survive a reload and are agreed among the members
//! of a cluster.
//!
//! A server may have no disk, or lose it. A transferred zone that contains more than its origin
//! provides therefore takes its serial from the clock, and [`super::served_serials`] guards against a
//! clock that is wrong. If several hosts share its dynamic records, their store issues the serials
//! instead: see [`super::shared`].
//!
//! If the stored serials are missing, a restart lowers a clock-based serial that is ahead of the
//! clock, until the clock has caught up. A serial is ahead if the clock was set back, or if it had to
//! pass the serial of a secondary. In a cluster it can also be ahead for the first two minutes after
//! a member has started, or if the zone has changed more than once every two minutes on average since
//! then. That matters only if all members restart together, because a member that restarts alone
//! learns the serial from the others.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_cluster::{ZoneVersion, ZoneVersionExchange};
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_proto::Name;
use portolan_runtime::run_blocking;
use portolan_server::{SerialRequest, ServerBlockId};
use portolan_state::StateDirectory;
use portolan_zone::{SoaSerialAllocator, SoaSerialPartition, is_newer, newest, seconds_since_2026};
use tokio::time::Instant;

use super::divergence::DivergentZoneMembers;
use super::draft::ZoneDraft;
use super::served_serials::ServedSerials;
use super::shared::UnnumberedVersion;
use crate::clock::ClockReading;
use crate::directive_zones::SerialSource;
use crate::problems;
use crate::transfer::secondaries::AllowedSecondaries;

/// Assigns the SOA serials for the zones of one server block.
#[derive(Debug)]
pub(crate) struct ZoneSerialAssigner {
    state: Arc<Mutex<SerialAssignerState>>,
    secondaries: AllowedSecondaries,
    served: Arc<ServedSerials>,
    reporter: ProblemReporter,
}

/// The SOA serial state of one server block's zones, which survives a reload.
#[derive(Debug)]
struct SerialAssignerState {
    /// The serial assigned to each zone, by apex.
    assigned: BTreeMap<Name, ZoneSerial>,
    /// The serials that queries see for zones whose first version is not published yet.
    reserved: BTreeMap<Name, SoaSerialAllocator>,
    /// The highest serial reported by a secondary for each zone, which the next version must
    /// exceed.
    secondary_serials: BTreeMap<Name, u32>,
    /// The secondaries that have answered a serial query since the start, each with the zone's
    /// apex.
    answered: BTreeSet<(SocketAddr, Name)>,
    started: ClockReading,
    /// A random number that stands for this block's signatures, which differ from those of any
    /// other process.
    signatures: u64,
}

/// The SOA serial state of all server blocks.
#[derive(Debug)]
pub(crate) struct ZoneSerialRegistry {
    blocks: Mutex<BTreeMap<ServerBlockId, Arc<Mutex<SerialAssignerState>>>>,
    pub(crate) served: Arc<ServedSerials>,
}

/// The serial state of one zone.
#[derive(Debug)]
struct ZoneSerial {
    serials: SoaSerialAllocator,
    /// The Unix time at which the serial last changed.
    changed_at: u32,
    mode: ZoneSerialMode,
    /// Whether the next version should advance the serial to the time-based value even if the
    /// content is unchanged.
    catches_up: bool,
    divergent: DivergentZoneMembers,
}

/// The method by which the serial of a zone's last version was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ZoneSerialMode {
    /// An unmodified secondary zone uses the serial of its primary, even if that decreases.
    Primary,
    /// The serial from the zone's file or primary is used, and is incremented if the content
    /// changes without that serial rising.
    Counter,
    Clock,
    /// The store of the zone's dynamic records issues the serial.
    Shared,
}

impl ZoneSerialAssigner {
    /// Returns the serial of a zone's next version, and announces it to the other cluster members,
    /// if any.
    pub(super) fn next(
        &self,
        zone: &ZoneDraft<'_>,
        now: ClockReading,
        versions: Option<&ZoneVersionExchange>,
    ) -> u32 {
        let apex = zone.base.apex();
        let origin_serial = zone.origin_serial();
        let content = zone.content();
        if zone.has_signed_serial() {
            self.clear_problem(apex);
            return origin_serial;
        }

        let mut state = self.state.lock();
        let clock = self.clock_serial(zone, now, versions.is_some());
        // A member's serial rises by up to 64 with each change. Following the clock at half speed
        // leaves room for that below the serial with which the next start begins.
        let uptime = now.instant.saturating_duration_since(state.started.instant);
        let reserve = if versions.is_some() && self.secondaries.any_for(apex) {
            u32::try_from(uptime.as_secs() / 2).unwrap_or_default()
        } else {
            0
        };
        let minimum = clock.map(|clock| clock.wrapping_sub(reserve));
        let before = state.assigned.get(apex).map(|entry| entry.serials.serial());
        // With an equal serial, a secondary may have the names from before the restart.
        let is_stored = zone.origin.serial_source == SerialSource::Stored;
        let may_have_names = clock.is_some() || !zone.is_plain();
        let equal_is_ahead = before.is_none() && !is_stored && may_have_names;
        let is_kept = clock.is_some() && self.is_transferred(apex);
        let earlier = if is_kept {
            self.earlier_serial(&state, apex)
        } else {
            None
        };
        let secondary_serial = state
            .secondary_serials
            .remove(apex)
            .into_iter()
            .chain(earlier)
            .reduce(newest);

        let reserved = match versions {
            Some(_) => None,
            None => self.reserved(&state, zone, now),
        };
        state.reserved.remove(apex);
        let entry = state.assigned.entry(apex.clone()).or_insert_with(|| {
            // To secondaries and members, a file's serial identifies the file's content alone. If
            // there are none, the first version uses it regardless of what is merged in.
            let is_shared = !self.secondaries.is_empty() || versions.is_some();
            ZoneSerial::new(match minimum {
                Some(minimum) => reserved
                    .unwrap_or_else(|| SoaSerialAllocator::new(minimum.wrapping_sub(1), !content)),
                None if is_shared && !is_stored => {
                    SoaSerialAllocator::new(origin_serial, zone.base.digest())
                }
                None => SoaSerialAllocator::new(origin_serial, content),
            })
        });
        if let Some(versions) = versions {
            entry
                .serials
                .set_stripe(SoaSerialPartition::from_id(versions.serial_series()));
        }

        let mut serial = entry.renumber(zone, minimum);
        if let Some(secondary_serial) = secondary_serial
            && entry.mode != ZoneSerialMode::Primary
        {
            let is_ahead = is_newer(secondary_serial, serial)
                || (equal_is_ahead && secondary_serial == serial);
            if is_ahead {
                serial = entry.serials.surpass(secondary_serial).unwrap_or(serial);
            }
        }
        if before != Some(serial) {
            entry.changed_at = now.seconds;
        }

        announce(versions, apex, serial, content);
        if is_kept {
            self.served.record(apex, serial);
        }
        if is_kept && self.served.are_kept() {
            self.clear_problem(apex);
        } else {
            self.report_lead(zone, serial, clock);
        }
        serial
    }

    /// Stores the serials that have been assigned, which must be done before they are served. This blocks.
    pub(super) fn save(&self) {
        self.served.save();
    }

    /// Returns the serial of a transferred zone if it is far ahead of the one that follows from the clock.
    pub(super) fn leading(&self, zone: &ZoneDraft<'_>, now: ClockReading) -> Option<u32> {
        let usual = self
            .transferred_clock_serial(zone, now)?
            .wrapping_add(USUAL_LEAD);
        self.served
            .get(zone.base.apex())
            .filter(|serial| is_newer(*serial, usual))
    }

    /// Makes the next version of a transferred zone pass `serial`. Returns whether it would not have.
    pub(super) fn pass(&self, zone: &ZoneDraft<'_>, serial: u32, now: ClockReading) -> bool {
        let apex = zone.base.apex();
        let clock = self.transferred_clock_serial(zone, now);
        let is_ahead = clock.is_some_and(|clock| is_newer(serial, clock));
        if is_ahead {
            self.state.lock().raise_secondary_serial(apex, serial);
        }
        is_ahead
    }

    /// Returns the last serial of an earlier run or another block, if this block has none that follows
    /// from the clock yet.
    fn earlier_serial(&self, state: &SerialAssignerState, apex: &Name) -> Option<u32> {
        let mode = state.assigned.get(apex).map(|entry| entry.mode);
        match mode {
            Some(ZoneSerialMode::Clock | ZoneSerialMode::Shared) => None,
            _ => self.served.get(apex),
        }
    }

    /// Returns whether a zone may have secondaries.
    pub(super) fn is_transferred(&self, apex: &Name) -> bool {
        self.secondaries.any_for(apex)
    }

    /// Returns the number that turns the Unix time into the serial of a transferred zone, or `None`
    /// if its serial does not follow the clock.
    pub(super) fn clock_offset(&self, zone: &ZoneDraft<'_>, now: ClockReading) -> Option<u32> {
        let serial = self.transferred_clock_serial(zone, now)?;
        Some(serial.wrapping_sub(now.seconds))
    }

    /// Returns the request with which a shared store numbers a version.
    pub(super) fn shared_request(
        &self,
        version: &UnnumberedVersion,
        commits: u64,
    ) -> SerialRequest {
        let apex = version.zone.apex();
        let state = self.state.lock();
        let entry = state.assigned.get(apex);
        let own = entry.map(|entry| entry.serials.serial());
        let secondary = state.secondary_serials.get(apex).copied();
        let highest = [own, secondary, self.earlier_serial(&state, apex)]
            .into_iter()
            .flatten()
            .reduce(newest);
        let is_same = |entry: &ZoneSerial| {
            entry.mode == ZoneSerialMode::Shared && entry.serials.content() == version.content
        };
        let signatures = version.zone.signer().map_or(0, |_| state.signatures);
        SerialRequest {
            apex: apex.clone(),
            content: version.content ^ signatures,
            commits,
            clock_offset: version.clock_offset,
            has_file: version.has_file,
            highest,
            is_numbered: highest == own && entry.is_some_and(is_same),
        }
    }

    /// Records the serial that a shared store has issued for a version, and announces it to the
    /// other cluster members, if any.
    pub(super) fn on_shared_serial(
        &self,
        version: &UnnumberedVersion,
        serial: u32,
        versions: Option<&ZoneVersionExchange>,
    ) {
        let apex = version.zone.apex();
        let serials = SoaSerialAllocator::new(serial, version.content);

        let mut state = self.state.lock();
        let entry = state
            .assigned
            .entry(apex.clone())
            .or_insert_with(|| ZoneSerial::new(serials));
        // The configuration before a reload may get its answer late.
        if !is_newer(entry.serials.serial(), serial) {
            entry.serials = serials;
            entry.mode = ZoneSerialMode::Shared;
        }
        state
            .secondary_serials
            .retain(|zone, other| zone != apex || is_newer(*other, serial));
        drop(state);

        self.served.record(apex, serial);
        run_blocking(|| self.save());
        announce(versions, apex, serial, version.content);
    }

    /// Binds the provisional serial of a transferred zone that has no version yet to its content. The
    /// first version then keeps that serial, or passes it if the content has changed.
    pub(super) fn reserve_first(&self, zone: &ZoneDraft<'_>, now: ClockReading) {
        let apex = zone.base.apex();
        let mut state = self.state.lock();
        if !state.assigned.contains_key(apex) && self.transferred_clock_serial(zone, now).is_some()
        {
            let seen = SoaSerialAllocator::new(zone.merged.soa().serial, zone.content());
            state.reserved.entry(apex.clone()).or_insert(seen);
        }
    }

    /// Returns the serial that queries see until the next version of a zone is published.
    pub(super) fn provisional(&self, zone: &ZoneDraft<'_>, now: ClockReading) -> u32 {
        let state = self.state.lock();
        let assigned = state
            .assigned
            .get(zone.base.apex())
            .map(|entry| entry.serials);
        match assigned.or_else(|| self.reserved(&state, zone, now)) {
            _ if zone.has_signed_serial() => zone.origin_serial(),
            Some(serials) => serials.serial(),
            None => self
                .first_unused(&state, zone, now)
                .unwrap_or_else(|| zone.origin_serial()),
        }
    }

    /// Returns the lowest time-based serial of a transferred zone that no earlier run can have used.
    fn first_unused(
        &self,
        state: &SerialAssignerState,
        zone: &ZoneDraft<'_>,
        now: ClockReading,
    ) -> Option<u32> {
        let clock = self.transferred_clock_serial(zone, now)?;
        let of_start = (state.started.seconds == now.seconds).then_some(clock);
        let used = of_start
            .into_iter()
            .chain(self.served.get(zone.base.apex()));
        Some(
            used.map(|serial| serial.wrapping_add(1))
                .fold(clock, newest),
        )
    }

    /// Returns the reserved first serial of a zone, unless the clock or the written serial has jumped.
    fn reserved(
        &self,
        state: &SerialAssignerState,
        zone: &ZoneDraft<'_>,
        now: ClockReading,
    ) -> Option<SoaSerialAllocator> {
        let reserved = *state.reserved.get(zone.base.apex())?;
        let age = self
            .first_unused(state, zone, now)?
            .wrapping_sub(reserved.serial());
        let uptime = now.instant.saturating_duration_since(state.started.instant);
        (u64::from(age) <= uptime.as_secs()).then_some(reserved)
    }

    /// Returns whether a new zone version must wait for the next second, because the time-based
    /// serial of the current second may already be in use. That includes the second in which this
    /// process started, since the previous process may have used it, and that of a serial which
    /// is reserved for other content.
    pub(super) fn must_wait(&self, zone: &ZoneDraft<'_>, now: ClockReading) -> bool {
        let Some(clock) = self.transferred_clock_serial(zone, now) else {
            return false;
        };
        let apex = zone.base.apex();
        let state = self.state.lock();
        let is_taken = |first: &SoaSerialAllocator| {
            first.serial() == clock && first.content() != zone.content()
        };
        match state.assigned.get(apex) {
            Some(entry) if entry.serials.content() == zone.content() => false,
            Some(entry) => entry.changed_at == now.seconds,
            None => {
                state.started.seconds == now.seconds
                    || state.reserved.get(apex).is_some_and(is_taken)
            }
        }
    }

    /// Makes the next version of a zone advance its serial to the time-based value, if the zone has
    /// secondaries whose serials cannot be queried. Returns whether it will.
    pub(super) fn catch_up(&self, apex: &Name) -> bool {
        self.state
            .lock()
            .assigned
            .get_mut(apex)
            .is_some_and(|entry| {
                entry.catches_up =
                    entry.mode == ZoneSerialMode::Clock && self.secondaries.any_unlisted_for(apex);
                entry.catches_up
            })
    }

    /// Returns whether this process has not assigned any serial for the server block yet.
    pub(super) fn is_unused(&self) -> bool {
        self.state.lock().assigned.is_empty()
    }

    /// Returns whether this process has numbered a version of the zone.
    pub(super) fn has_version(&self, apex: &Name) -> bool {
        self.state.lock().assigned.contains_key(apex)
    }

    /// Returns `false` if no version of the zone was ever served, and no secondary has reported one.
    pub(super) fn may_have_copies(&self, apex: &Name) -> bool {
        let is_reported = self.state.lock().secondary_serials.contains_key(apex);
        is_reported
            || self.has_version(apex)
            || self.served.get(apex).is_some()
            || !self.served.are_kept()
    }

    /// Returns the time at which the server block was first served.
    pub(super) fn started(&self) -> Instant {
        self.state.lock().started.instant
    }

    /// Returns whether the secondary `server` has answered a serial query for the zone `apex` since
    /// the start.
    pub(super) fn has_answered(&self, server: SocketAddr, apex: &Name) -> bool {
        self.state.lock().answered.contains(&(server, apex.clone()))
    }

    /// Records the serial that a secondary reported, and returns whether it is ahead of the zone's
    /// last published version.
    pub(super) fn secondary_answered(
        &self,
        server: SocketAddr,
        apex: &Name,
        serial: Option<u32>,
    ) -> bool {
        let mut state = self.state.lock();
        state.answered.insert((server, apex.clone()));
        let own = state.assigned.get(apex).map(|entry| entry.serials.serial());
        let Some(serial) = serial.filter(|it| own.is_none_or(|own| is_newer(*it, own))) else {
            return false;
        };
        state.raise_secondary_serial(apex, serial);
        own.is_some()
    }

    /// Clears the problem report that a zone's serial is too far ahead.
    pub(super) fn clear_problem(&self, apex: &Name) {
        self.reporter.clear(SERIAL_AHEAD, &problems::subject(apex));
    }

    /// Handles a version announced by another member, and returns whether the zone gets a new
    /// serial as a result. `plugin` is the zone's directive, or `None` if it is not served.
    pub(super) fn on_member_version(
        &self,
        member: &Arc<str>,
        version: &ZoneVersion,
        plugin: Option<&'static str>,
        now: Instant,
    ) -> bool {
        let mut state = self.state.lock();
        let Some(ZoneSerial {
            serials,
            divergent,
            mode,
            ..
        }) = state.assigned.get_mut(&version.zone)
        else {
            return false;
        };
        let differs_in = if version.content == serials.content() {
            None
        } else {
            plugin
        };
        divergent.update(&version.zone, member, differs_in, now, &self.reporter);
        matches!(mode, ZoneSerialMode::Counter | ZoneSerialMode::Clock)
            && serials
                .on_peer_version(version.serial, version.content)
                .is_some()
    }

    /// Returns the time-based serial for a zone at `now`, or `None` if the zone does not use
    /// time-based serials.
    fn clock_serial(
        &self,
        zone: &ZoneDraft<'_>,
        now: ClockReading,
        is_clustered: bool,
    ) -> Option<u32> {
        let has_local_names = match zone.origin.serial_source {
            SerialSource::Clock => return Some(now.seconds),
            SerialSource::Stored => return None,
            // Having no local names now says nothing about the time before the restart.
            SerialSource::Origin => {
                zone.origin.takes_local_names || zone.origin.feeds > 0 || !zone.is_plain()
            }
            // A secondary zone keeps the serial of its primary for as long as it can.
            SerialSource::Primary => !zone.is_plain(),
        };
        let is_signed = zone.signer.is_some() && (is_clustered || !self.secondaries.is_empty());
        let follows = is_signed || has_local_names && self.secondaries.any_for(zone.base.apex());
        let elapsed = seconds_since_2026(now.seconds);
        follows.then(|| zone.written_serial().wrapping_add(elapsed))
    }

    fn transferred_clock_serial(&self, zone: &ZoneDraft<'_>, now: ClockReading) -> Option<u32> {
        let clock = self.clock_serial(zone, now, false)?;
        if zone.has_signed_serial() || !self.secondaries.any_for(zone.base.apex()) {
            return None;
        }
        Some(clock)
    }

    /// Raises a problem if a restart would lower the zone's serial and the zone has secondaries
    /// whose serials cannot be queried. Clears the problem otherwise.
    fn report_lead(&self, zone: &ZoneDraft<'_>, serial: u32, clock: Option<u32>) {
        let apex = zone.base.apex();
        let safe = clock.map_or_else(|| zone.written_serial(), |it| it.wrapping_add(MAX_LEAD));
        let is_written = matches!(
            zone.origin.serial_source,
            SerialSource::Origin | SerialSource::Primary
        );
        let is_ahead = is_written && is_newer(serial, safe);
        if is_ahead && self.secondaries.any_unlisted_for(apex) {
            self.reporter.raise(serial_ahead(zone, serial));
        } else {
            self.clear_problem(apex);
        }
    }
}

impl ZoneSerialRegistry {
    /// Creates the state, with the serials that `directory` has from earlier runs. This blocks.
    pub(crate) fn new(directory: &StateDirectory) -> Self {
        Self {
            blocks: Mutex::default(),
            served: Arc::new(ServedSerials::load(directory)),
        }
    }

    /// Returns the serial assigner of a server block, creating its state on first use.
    pub(crate) fn for_block(
        &self,
        block_id: ServerBlockId,
        secondaries: AllowedSecondaries,
        now: ClockReading,
    ) -> ZoneSerialAssigner {
        let mut blocks = self.blocks.lock();
        let state = blocks.entry(block_id).or_insert_with(|| {
            Arc::new(Mutex::new(SerialAssignerState {
                assigned: BTreeMap::new(),
                reserved: BTreeMap::new(),
                secondary_serials: BTreeMap::new(),
                answered: BTreeSet::new(),
                started: now,
                signatures: rand::random(),
            }))
        });
        ZoneSerialAssigner {
            state: Arc::clone(state),
            secondaries,
            served: Arc::clone(&self.served),
            reporter: ProblemReporter::new(),
        }
    }
}

impl SerialAssignerState {
    fn raise_secondary_serial(&mut self, apex: &Name, serial: u32) {
        let highest = self.secondary_serials.entry(apex.clone()).or_insert(serial);
        *highest = newest(*highest, serial);
    }
}

impl ZoneSerial {
    fn new(serials: SoaSerialAllocator) -> Self {
        Self {
            serials,
            changed_at: 0,
            mode: ZoneSerialMode::Primary,
            catches_up: false,
            divergent: DivergentZoneMembers::default(),
        }
    }

    /// Assigns and returns the serial for the zone's current content. `clock` is the minimum serial
    /// if the zone uses time-based serials, and `None` otherwise.
    fn renumber(&mut self, zone: &ZoneDraft<'_>, clock: Option<u32>) -> u32 {
        let origin_serial = zone.origin_serial();
        let content = zone.content();
        let is_plain_secondary =
            zone.origin.serial_source == SerialSource::Primary && zone.is_plain();
        match clock {
            Some(clock) => {
                self.serials.change(content, clock);
                if std::mem::take(&mut self.catches_up) {
                    self.serials.surpass(clock.wrapping_sub(1));
                }
            }
            None if is_plain_secondary && self.mode == ZoneSerialMode::Primary => {
                self.serials = SoaSerialAllocator::new(origin_serial, content);
            }
            None if zone.is_plain() || zone.origin.serial_source == SerialSource::Stored => {
                self.serials.adopt(content, origin_serial);
            }
            None => {
                self.serials.change(content, origin_serial);
            }
        }
        let serial = self.serials.serial();
        self.mode = match clock {
            Some(_) => ZoneSerialMode::Clock,
            None if is_plain_secondary && serial == origin_serial => ZoneSerialMode::Primary,
            None => ZoneSerialMode::Counter,
        };
        serial
    }
}

/// Announces a zone's version to the other cluster members, if any.
fn announce(versions: Option<&ZoneVersionExchange>, apex: &Name, serial: u32, content: u64) {
    if let Some(versions) = versions {
        versions.announce(ZoneVersion {
            zone: apex.clone(),
            serial,
            content,
        });
    }
}

fn serial_ahead(zone: &ZoneDraft<'_>, serial: u32) -> Problem {
    let apex = zone.base.apex();
    let written = zone.written_serial();
    let location = match zone.origin.serial_source {
        SerialSource::Primary => "on the primary",
        SerialSource::Origin | SerialSource::Clock | SerialSource::Stored => "in the zone file",
    };
    let subject = problems::subject(apex);
    let title = format!("A restart would lower the serial of the zone {subject}.");
    Problem::new(SERIAL_AHEAD, subject, title)
        .with_detail(format!(
            "The zone is served with the serial {serial}, but has {written} {location}. After a \
             restart, a secondary would ignore changes unless 'transfer' lists its address after \
             'to'."
        ))
        .with_remedy(format!(
            "Set the serial {location} above the one that is served, and raise it with every \
             change."
        ))
        .with_plugin(zone.origin.plugin)
        .with_zone(apex)
}

const SERIAL_AHEAD: ProblemKind = ProblemKind::warning("serial_ahead");

/// The lead over the clock that one change in a cluster can give a serial.
const USUAL_LEAD: u32 = 64;

/// The number of seconds by which a time-based serial may be ahead of the current time before a
/// problem is raised.
const MAX_LEAD: u32 = 86_400;

#[cfg(test)]
mod tests;
