//! One container: what is known of it, and what the table has of it.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use super::actions::Actions;
use super::actions::Ticket;
use super::faults::{AddressFault, Fault};
use super::pending_check::PendingCheck;
use crate::config::Config;
use crate::details::Details;
use crate::model::Health;
use crate::model::Id;
use crate::model::Process;
use crate::records::Records;

/// A container.
#[derive(Debug)]
pub(super) struct Container {
    /// Its name.
    pub(super) name: Arc<str>,
    /// Whether it has a process, as far as we know.
    pub(super) process: Process,
    /// Whether the list that is being read has it.
    pub(super) is_listed: bool,
    /// Its health.
    pub(super) health: Health,
    /// Whether its health may be another by now.
    pub(super) is_health_doubtful: bool,
    /// The health check whose result is awaited.
    pub(super) pending_check: Option<Box<PendingCheck>>,
    /// What its names amount to, once its labels are known.
    pub(super) records: Option<Records>,
    /// The project that it belongs to, if that tells its names from others.
    pub(super) project: Option<Arc<str>>,
    /// Whether it has had another name when they were read.
    pub(super) is_renamed: bool,
    /// Whether the addresses of this host have changed since its names were screened.
    pub(super) is_screening_doubtful: bool,
    /// What an inspection told, if that names it.
    pub(super) details: Option<Arc<Details>>,
    /// Whether its aliases may be others by now.
    pub(super) are_details_doubtful: bool,
    /// Its own addresses, if its names point there and they are known.
    pub(super) addresses: Option<Arc<[IpAddr]>>,
    /// Whether they may be others by now.
    pub(super) is_address_doubtful: bool,
    /// Whether it may have got the address of another one, to which names still point.
    pub(super) may_replace: bool,
    /// The container whose network it shares, if they are those.
    pub(super) network_host: Option<Id>,
    /// Why they are missing, if they are.
    pub(super) address_fault: Option<Box<AddressFault>>,
    /// Its rows in the table.
    pub(super) served: Option<Served>,
    /// Where its inspection stands.
    pub(super) inspection: Inspection,
    /// Changes with every event; tells whether an inspection is out of date.
    pub(super) generation: u64,
    /// Time of the last event, on the engine's clock.
    pub(super) last_event: i64,
}

/// What the table has of a container.
#[derive(Debug)]
pub(super) struct Served {
    /// The name that the owner of the rows goes by.
    pub(super) name: Arc<str>,
    /// Whether they are on standby.
    pub(super) is_standby: bool,
    /// Whether they are not what they should be.
    pub(super) is_outdated: bool,
    /// When to withdraw them, if the container is gone.
    pub(super) until: Option<Instant>,
    /// What patterns made of names that the container had before.
    pub(super) former: Vec<Former>,
}

/// What patterns made of a name that a container had before.
#[derive(Debug)]
pub(super) struct Former {
    /// The name.
    pub(super) name: Arc<str>,
    /// What the container asked for then.
    pub(super) records: Records,
    /// When to withdraw the rows.
    pub(super) until: Instant,
}

/// Where an inspection stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Inspection {
    /// None is needed.
    Idle,
    /// One is under way.
    InFlight {
        /// Failures before.
        failures: u32,
        /// The container's generation when it was asked for.
        generation: u64,
    },
    /// One was refused: [`Refusals`] says when it is asked for again.
    ///
    /// [`Refusals`]: super::refusals::Refusals
    Refused,
    /// One failed.
    Waiting {
        /// Failures so far.
        failures: u32,
        /// When to try again.
        at: Instant,
    },
}

/// How many inspections in a row have to fail before that is a fault. They take 3 s.
const MAX_FAILURES: u32 = 6;

// === impl Container ===

impl Container {
    /// A container of which only the name is known.
    pub(super) fn new(name: &str) -> Self {
        Self {
            name: Arc::from(name),
            process: Process::Stopped,
            is_listed: false,
            health: Health::Unknown,
            is_health_doubtful: false,
            pending_check: None,
            records: None,
            project: None,
            is_renamed: false,
            is_screening_doubtful: false,
            details: None,
            are_details_doubtful: false,
            addresses: None,
            is_address_doubtful: false,
            may_replace: false,
            network_host: None,
            address_fault: None,
            served: None,
            inspection: Inspection::Idle,
            generation: 0,
            last_event: 0,
        }
    }

    /// Its process begins: what its health check said before is void.
    pub(super) fn start(&mut self) {
        self.process = Process::Running;
        self.pending_check = None;
        self.doubt_address();
        if self.health != Health::Unchecked {
            self.health = Health::Unknown;
        }
    }

    /// Its addresses may be others from now on. It is asked for once more even if that was
    /// refused: then a list is fetched, which may have them.
    pub(super) fn doubt_address(&mut self) {
        self.is_address_doubtful = true;
        if self.inspection == Inspection::Refused {
            self.inspection = Inspection::Idle;
        }
    }

    /// Gives it a name.
    pub(super) fn rename(&mut self, name: Option<&str>) {
        if let Some(name) = name.filter(|name| !name.is_empty() && **name != *self.name) {
            self.name = Arc::from(name);
            self.is_renamed = true;
        }
    }

    /// Whether it has to be told what names are made from.
    pub(super) fn lacks_names(&self, config: &Config) -> bool {
        self.records.is_none()
            || self.is_screening_doubtful
            || self.is_renamed && config.derived.is_some()
            || config.needs_details() && (self.details.is_none() || self.are_details_doubtful)
    }

    /// Whether its names point to addresses of its own.
    pub(super) fn has_own_target(&self, config: &Config) -> bool {
        let records = self.records.as_ref();
        records.is_some_and(|records| records.own_networks(config).is_some())
    }

    /// Whether it has to be told which addresses it has.
    pub(super) fn lacks_address(&self, config: &Config) -> bool {
        self.has_own_target(config) && (self.addresses.is_none() || self.is_address_doubtful)
    }

    /// Returns whether it is served with the addresses of this host.
    pub(super) fn uses_host(&self) -> bool {
        let own = self.addresses.as_deref().unwrap_or_default();
        self.served.is_some() && self.records.as_ref().is_some_and(|it| it.uses_host(own))
    }

    /// Whether it is known to have nothing to serve.
    pub(super) fn has_no_rows(&self) -> bool {
        self.records
            .as_ref()
            .is_some_and(|records| !records.has_rows())
    }

    /// Returns what keeps a running container from having the right records, apart from its labels.
    pub(super) fn fault(&self, id: &Id) -> Option<Fault> {
        if self.process != Process::Running {
            return None;
        }
        if let Inspection::InFlight { failures, .. } | Inspection::Waiting { failures, .. } =
            self.inspection
            && failures >= MAX_FAILURES
        {
            let name = Arc::clone(&self.name);
            return Some(Fault::Inspection { name });
        }
        Some(Fault::Address {
            fault: self.address_fault.as_deref()?.clone(),
            zone: self
                .records
                .as_ref()
                .filter(|it| it.has_rows())?
                .names()
                .iter()
                .next(),
            id: Arc::clone(id),
            name: Arc::clone(&self.name),
        })
    }

    /// Whether it should be served.
    pub(super) fn is_eligible(&self, config: &Config) -> bool {
        let has_rows = self.records.as_ref().is_some_and(Records::has_rows);
        let is_located = self.addresses.is_some() || !self.has_own_target(config);
        has_rows
            && is_located
            && match self.process {
                Process::Running => {
                    !config.healthy_only
                        || matches!(self.health, Health::Healthy | Health::Unchecked)
                }
                Process::Restarting => self.is_kept_restarting(config),
                Process::Ended | Process::Stopped => self.is_kept_stopped(config),
                Process::Removed => false,
            }
    }

    /// Whether its names stay until it is removed. Not where they point to its own address:
    /// its engine gives that to others.
    fn is_kept_stopped(&self, config: &Config) -> bool {
        config.keeps_stopped && !self.has_own_target(config)
    }

    /// Whether it was found stopped, and may have names that stay and take an inspection.
    pub(super) fn lacks_kept_names(&self, config: &Config) -> bool {
        !matches!(self.process, Process::Running | Process::Removed)
            && self.is_kept_stopped(config)
            && config.needs_details()
            && self.details.is_none()
    }

    /// Whether its names stay while its engine is about to start it again: it
    /// is not stopped. Not where only healthy containers are wanted, and not
    /// where nothing is to outlive a process.
    fn is_kept_restarting(&self, config: &Config) -> bool {
        let may_be_unwell = !config.healthy_only || self.health == Health::Unchecked;
        may_be_unwell && !config.linger.is_zero()
    }

    /// Asks for an inspection if something that matters is not known.
    pub(super) fn ask(&mut self, id: &Id, config: &Config, now: Instant, actions: &mut Actions) {
        let lacks_health = self.health == Health::Unknown
            || self.is_health_doubtful
            || self
                .pending_check
                .as_ref()
                .is_some_and(|check| check.due <= now);
        let is_wanted = match self.process {
            Process::Running => {
                self.lacks_names(config)
                    || self.lacks_address(config)
                    || self.may_replace
                    || config.healthy_only && lacks_health
            }
            Process::Ended => self.is_kept_restarting(config) && !self.is_kept_stopped(config),
            Process::Restarting | Process::Stopped | Process::Removed => false,
        };
        if !is_wanted && !self.lacks_kept_names(config) {
            self.inspection = Inspection::Idle;
            return;
        }
        let failures = match self.inspection {
            Inspection::Idle => 0,
            Inspection::Waiting { failures, at } if at <= now => failures,
            Inspection::InFlight { .. } | Inspection::Waiting { .. } | Inspection::Refused => {
                return;
            }
        };
        let generation = self.generation;
        self.inspection = Inspection::InFlight {
            failures,
            generation,
        };
        actions.inspect.push(Ticket {
            id: Arc::clone(id),
            generation,
        });
    }
}
