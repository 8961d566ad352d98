//! Tracks the addresses of a running guest, and schedules its requests. This does no I/O, and reads no clock.
//!
//! A *visit* reads the guest's configuration, and then asks the container or the VM's agent for its interfaces.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use portolan_clients::{DeviceLocation, NeighborView};
use portolan_source::Item;
use portolan_table::AddressOrigin;

use crate::addresses;
use crate::cards::GuestConfig;
use crate::replies::{GuestKind, GuestStatus, ListedGuest, ReportedAddresses};

/// The state of a guest while it runs.
#[derive(Debug)]
pub(crate) struct RunningGuest {
    config: GuestConfig,
    /// The usable addresses of the last report.
    reported: Vec<IpAddr>,
    pub(crate) outcome: VisitOutcome,
    location: DeviceLocation,
    /// The unreported addresses that have last caused an early visit.
    rechecked: Vec<IpAddr>,
    /// The time at which the current visit has read the configuration.
    config_read: Option<Instant>,
    /// The number of visits in a row that have failed.
    failures: u32,
    /// The time of the next visit, or the time since which the current one is due.
    pub(crate) due: Instant,
}

/// The result of the last visit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum VisitOutcome {
    /// There was none since the guest has started.
    Pending,
    Reported,
    NoAgent,
    /// The agent was not asked, because the VM is locked or paused.
    Busy,
    AgentSilent,
    AgentRefuses,
    AgentForbidden,
    /// A request has failed for this reason.
    Failed(String),
}

/// The next request of a visit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VisitStep {
    Config,
    Interfaces,
}

/// The uptime below which a guest is expected to get an address at any moment.
const BOOT_TIME: Duration = Duration::from_mins(3);

/// The delays between visits of such a guest.
const MIN_BOOT_DELAY: Duration = Duration::from_secs(2);
const MAX_BOOT_DELAY: Duration = Duration::from_secs(10);

/// The delays between visits of a guest that has nothing more to say. They grow with its uptime. With two requests
/// for a visit, 30 guests then cost 5,500 a day.
const MIN_IDLE_DELAY: Duration = Duration::from_mins(1);
const MAX_IDLE_DELAY: Duration = Duration::from_mins(15);

/// The fraction by which a delay may be longer, so that visits spread out.
const JITTER: f64 = 0.1;

/// The age up to which a configuration without a lock allows a request to the agent. That can disturb a backup.
const MAX_CONFIG_AGE: Duration = Duration::from_secs(1);

impl RunningGuest {
    /// Creates the state of a guest that has not been visited. `known` is its item from before a restart.
    pub(crate) fn new(known: Option<&Item>, now: Instant) -> Self {
        let addresses_from = |origin| {
            known
                .filter(|item| item.source.facts().address_origin == Some(origin))
                .map_or_default(Item::addresses)
        };
        Self {
            config: GuestConfig::default(),
            reported: addresses_from(AddressOrigin::Reported),
            outcome: VisitOutcome::Pending,
            location: DeviceLocation::resume(&addresses_from(AddressOrigin::Neighbor)),
            rechecked: Vec::new(),
            config_read: None,
            failures: 0,
            due: now,
        }
    }

    /// Begins again with the visits, after the guest has restarted or moved. Its addresses stay meanwhile.
    pub(crate) fn restart(&mut self, now: Instant) {
        self.outcome = VisitOutcome::Pending;
        self.config_read = None;
        self.failures = 0;
        self.due = now;
    }

    /// Returns the addresses, from the best place that has some.
    pub(crate) fn addresses(&self) -> Option<(AddressOrigin, Vec<IpAddr>)> {
        let located = self.location.addresses();
        let includes_located =
            |addresses: &[IpAddr]| located.iter().all(|address| addresses.contains(address));
        let is_report_current = self.outcome == VisitOutcome::Reported;
        if !self.reported.is_empty() && (is_report_current || includes_located(&self.reported)) {
            return Some((AddressOrigin::Reported, self.reported.clone()));
        }
        let configured = addresses::usable(self.config.addresses.iter().copied());
        if !includes_located(&configured) {
            return Some((AddressOrigin::Neighbor, located));
        }
        // The report that is about to come may contradict the configuration.
        if self.outcome == VisitOutcome::Pending || configured.is_empty() {
            return None;
        }
        Some((AddressOrigin::Configured, configured))
    }

    /// Returns whether a visit of a VM has come as far as its agent.
    pub(crate) fn awaits_agent(&self, guest: &ListedGuest) -> bool {
        guest.kind == GuestKind::Vm && self.config_read.is_some()
    }

    /// Returns a key that is lowest for the guest whose visit is most urgent.
    pub(crate) fn urgency(&self, guest: &ListedGuest) -> impl Ord + use<> {
        (
            matches!(
                self.outcome,
                VisitOutcome::AgentSilent | VisitOutcome::Failed(_)
            ),
            guest.uptime >= BOOT_TIME,
            self.outcome != VisitOutcome::Pending,
            self.due,
        )
    }

    pub(crate) fn next_step(&self, guest: &ListedGuest, now: Instant) -> VisitStep {
        match (self.config_read, guest.kind) {
            (Some(_), GuestKind::Container) => VisitStep::Interfaces,
            (Some(read), GuestKind::Vm) if now <= read + MAX_CONFIG_AGE && !guest.is_busy() => {
                VisitStep::Interfaces
            }
            _ => VisitStep::Config,
        }
    }

    /// Takes the configuration. Returns the outcome if that ends the visit.
    pub(crate) fn take_config(
        &mut self,
        guest: &ListedGuest,
        config: GuestConfig,
        now: Instant,
    ) -> Option<VisitOutcome> {
        let outcome = match guest.kind {
            GuestKind::Vm if !config.has_agent => Some(VisitOutcome::NoAgent),
            GuestKind::Vm if config.is_locked || guest.is_busy() => Some(VisitOutcome::Busy),
            _ => None,
        };
        let has_other_cards = !self.config.macs.is_empty() && self.config.macs != config.macs;
        if has_other_cards || outcome == Some(VisitOutcome::NoAgent) {
            self.reported.clear();
        }
        self.config = config;
        self.config_read = Some(now);
        outcome
    }

    pub(crate) fn take_report(&mut self, reported: &ReportedAddresses) {
        self.reported = addresses::of_cards(reported, &self.config);
        self.location.retain(&self.reported);
    }

    /// Ends a visit, and plans the next. `random` is in `0.0..1.0`.
    pub(crate) fn finish_visit(
        &mut self,
        guest: &ListedGuest,
        outcome: VisitOutcome,
        now: Instant,
        random: f64,
    ) {
        self.failures = match outcome {
            VisitOutcome::Failed(_) => self.failures.saturating_add(1),
            _ => 0,
        };
        self.outcome = outcome;
        self.config_read = None;
        self.due = now + self.delay(guest.uptime).mul_f64(1.0 + JITTER * random);
    }

    /// Follows the guest in the neighbor table. `hints` returns the addresses that its name has. Returns whether
    /// anything has changed.
    pub(crate) fn locate(
        &mut self,
        hints: impl FnOnce() -> Vec<IpAddr>,
        view: &mut NeighborView,
        now: Instant,
    ) -> bool {
        let macs = &self.config.macs;
        if macs.is_empty() {
            return false;
        }
        let has_changed = self.location.observe(macs, view, now);
        match self.outcome {
            VisitOutcome::Pending => {}
            VisitOutcome::Reported if !self.reported.is_empty() => {
                // The guest may have a new lease, which another member may have seen first.
                let mut unreported = [self.location.addresses(), hints()].concat();
                unreported.retain(|address| !self.reported.contains(address));
                if !unreported.is_empty() && unreported != self.rechecked {
                    self.rechecked = unreported;
                    self.due = self.due.min(now);
                }
            }
            _ => self.location.probe(macs, &hints(), view, now),
        }
        has_changed
    }

    fn delay(&self, uptime: Duration) -> Duration {
        let awaits_address = match self.outcome {
            VisitOutcome::Busy => return MAX_BOOT_DELAY,
            VisitOutcome::Failed(_) => {
                let factor = 2_u32.saturating_pow(self.failures - 1);
                return MAX_BOOT_DELAY.saturating_mul(factor).min(MAX_IDLE_DELAY);
            }
            VisitOutcome::Reported => !self.reported.iter().any(IpAddr::is_ipv4),
            VisitOutcome::AgentSilent => true,
            _ => false,
        };
        if !awaits_address {
            uptime.clamp(MIN_IDLE_DELAY, MAX_IDLE_DELAY)
        } else if uptime < BOOT_TIME {
            (uptime / 2).clamp(MIN_BOOT_DELAY, MAX_BOOT_DELAY)
        } else {
            (uptime / 3).min(MAX_IDLE_DELAY)
        }
    }
}

impl ListedGuest {
    /// Returns whether it is a VM whose agent must not be asked now.
    pub(crate) fn is_busy(&self) -> bool {
        self.kind == GuestKind::Vm && (self.is_locked || self.status == GuestStatus::Paused)
    }
}
