//! The containers of one engine, and what the table is told about them.
//!
//! A pure state machine: events, lists, inspections and time go in, changes
//! and requests come out. It does no I/O and reads no clock.
//!
//! Two facts about a container are kept apart: whether it *should* be served
//! (it runs or is about to, is healthy enough and has names) and whether it *is* (the table
//! has its rows). [`Inventory::settle`] brings the second in line with the
//! first, with one delay: rows outlive their container by the linger time.
//!
//! ```text
//!            start                       stop, die, destroy,
//!           (healthy)                    gone from the list
//!  absent ------------> served --------------------------> lingering
//!    ^                    ^                                    |  |
//!    |                    +------------ start (healthy) -------+  |
//!    +----------------------- linger is over ---------------------+
//! ```
//!
//! A container that its engine is about to start again keeps its rows, and a stopped one
//! where that is wanted. After the linger time they are on standby: another one that has
//! its names has them alone. No event says that a container is about to start again; its
//! death is followed by an inspection.
//!
//! Events go on arriving while a list is being fetched, and are obeyed at
//! once. A list is a picture of a moment between its request and its arrival,
//! so it has no say about the containers that an event has spoken of in
//! between: such an event is either younger than the picture or agrees with
//! it. The same goes for inspections. Of a death an event speaks too early: see [`Ended`].
//!
//! Where names point to the own address of a container, another one may get that while
//! they linger: then they go at once ([`Vacant`]).

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use portolan_proto::Name;

use self::clashes::Clashes;
use self::container::Container;
use self::container::Former;
use self::container::Inspection;
use self::container::Served;
use self::ended::Ended;
use self::mislabeled::Mislabeled;
use self::refusals::Refusals;
use self::teller::Teller;
use self::teller::points_to;
use self::unseen::Unseen;
use self::vacant::Vacant;
use crate::checks::Reach;
use crate::config::Config;
use crate::endpoint::Endpoint;
use crate::labels;
use crate::labels::Problems;
use crate::list::List;
use crate::model::Action;
use crate::model::Event;
use crate::model::Facts;
use crate::model::Health;
use crate::model::Observed;
use crate::model::Process;
use crate::names::Names;
use crate::network::Networks;
use crate::records::Records;

mod actions;
mod clashes;
mod container;
mod ended;
mod mislabeled;
mod refusals;
mod teller;
mod unseen;
mod vacant;

pub(crate) use actions::Actions;
pub(crate) use actions::Inspected;
pub(crate) use actions::Notice;
pub(crate) use actions::Ticket;

/// Id of a container.
pub(crate) type Id = Arc<str>;

/// How many containers are followed.
const MAX_CONTAINERS: usize = 65_536;

/// How far apart two events can be and still arrive in the wrong order. An
/// event that is older still means that the engine's clock was set back.
const REORDER_WINDOW: i64 = 10_000_000_000;

/// Delay before a failed inspection is tried again, doubled each time.
const INSPECT_RETRY: Duration = Duration::from_millis(100);

/// Longest such delay.
const MAX_INSPECT_RETRY: Duration = Duration::from_secs(10);

/// How many of the names that a container had before linger at a time.
const MAX_FORMER: usize = 8;

/// Longest linger time.
const MAX_LINGER: Duration = Duration::from_hours(24 * 365);

/// How many containers with bad labels are remembered, so that they are
/// reported once.
const MAX_REPORTED: usize = 4_096;

/// The containers of one engine.
#[derive(Debug)]
pub(crate) struct Inventory {
    /// What is wanted.
    config: Arc<Config>,
    /// The addresses of this host, as they are now.
    host_ips: Vec<IpAddr>,
    /// Containers that run, or whose rows are in the table.
    /// Each in a piece of its own: nodes of the map are half empty.
    containers: BTreeMap<Id, Box<Container>>,
    /// When to look at which container again.
    alarms: BTreeSet<(Instant, Id)>,
    /// Containers that events spoke of since the list under way was asked for.
    touched: Option<BTreeSet<Id>>,
    /// Containers that have just ended.
    ended: Ended,
    /// Containers whose bad labels have been reported.
    reported: HashSet<Id>,
    /// Containers that have such labels now.
    mislabeled: Mislabeled,
    /// Names that services of two projects have.
    clashes: Clashes,
    /// Networks that names are to point into, and that no container is in.
    unseen: Unseen,
    /// Addresses that names point to, and that their containers have left.
    vacant: Vacant,
    /// When to ask again where inspections are refused.
    refusals: Refusals,
    /// Counts what was learned; numbers the generations of containers.
    generation: u64,
    /// Sum of the names served.
    name_count: usize,
    /// Number of containers served.
    served_count: usize,
}

// === impl Inventory ===

impl Inventory {
    /// An engine without containers.
    pub(crate) fn new(config: Arc<Config>) -> Self {
        let host_ips = config.host_ips.borrow().clone();
        let unseen = Unseen::new(config.own_networks.as_deref());
        Self {
            config,
            host_ips,
            containers: BTreeMap::new(),
            alarms: BTreeSet::new(),
            touched: None,
            ended: Ended::default(),
            reported: HashSet::new(),
            mislabeled: Mislabeled::default(),
            clashes: Clashes::default(),
            unseen,
            vacant: Vacant::default(),
            refusals: Refusals::default(),
            generation: 0,
            name_count: 0,
            served_count: 0,
        }
    }

    /// How many containers are served.
    pub(crate) fn container_count(&self) -> usize {
        self.served_count
    }

    /// How many names are served, counted once a container.
    pub(crate) fn name_count(&self) -> usize {
        self.name_count
    }

    /// How many running containers have labels that cannot be used.
    pub(crate) fn mislabeled_count(&self) -> usize {
        self.mislabeled.count()
    }

    /// Takes an event.
    pub(crate) fn handle_event(&mut self, event: Event, now: Instant) -> Actions {
        let mut actions = Actions::default();
        if self.is_outdated(&event) {
            return actions;
        }
        let Event {
            id,
            action,
            name,
            labels,
            time,
        } = &event;
        let (id, action, time) = (Arc::clone(id), *action, *time);
        self.mislabeled.handle_event(&id, action);
        match action {
            Action::Start | Action::Unpause => self.ended.forget(&id),
            Action::Die | Action::Stop | Action::Destroy if self.containers.contains_key(&id) => {
                self.ended.note(&id, now);
            }
            _ => {}
        }
        match action {
            Action::Start | Action::Unpause => self.on_running(&event, now, &mut actions),
            Action::Restart => {
                // A start has come before; a death may have come in between.
                let known = self
                    .containers
                    .get(&id)
                    .map(|c| c.process == Process::Running);
                let has_names = labels::has_names(labels, self.config.wanted());
                actions.relist = !known.unwrap_or(!has_names);
            }
            Action::Pause => self.on_seen_running(&id, None),
            Action::Health(health) => self.on_seen_running(&id, Some(health)),
            Action::Die => self.on_gone(&id, Process::Ended),
            Action::Stop => self.on_gone(&id, Process::Stopped),
            Action::Destroy => {
                self.on_gone(&id, Process::Removed);
                self.reported.remove(&id);
            }
            Action::Rename => {
                if let Some(container) = self.containers.get_mut(&id) {
                    container.rename(name.as_deref());
                    let is_served =
                        container.process == Process::Running || self.config.keeps_stopped;
                    self.touch(&id);
                    if let Some(facts) = event.facts().filter(|_| is_served) {
                        self.learn(&id, facts, now, &mut actions);
                    }
                }
            }
            Action::Network => {
                if let Some(container) = self.containers.get_mut(&id) {
                    container.doubt_address();
                    container.are_details_doubtful = true;
                    self.touch(&id);
                }
                self.doubt_shared(&id, now, &mut actions);
            }
            Action::Kill | Action::Other => return actions,
        }
        if let Some(container) = self.containers.get_mut(&id) {
            container.last_event = time;
        }
        self.settle(&id, now, &mut actions);
        actions
    }

    /// Takes the addresses that this host has now: what is served of it gets
    /// them.
    pub(crate) fn handle_host_ips(&mut self, host_ips: Vec<IpAddr>) -> Actions {
        self.host_ips = host_ips;
        let mut actions = Actions::default();
        for (id, container) in &self.containers {
            if let (Some(served), Some(records)) = (&container.served, &container.records)
                && records.follows_host()
            {
                let own = container.addresses.as_deref();
                let teller = Teller {
                    config: &self.config,
                    host_ips: points_to(records, own, &self.config, &self.host_ips),
                    id,
                };
                for former in &served.former {
                    teller.tell_former(former, &mut actions);
                }
                teller.tell(&served.name, records, served.is_standby, &mut actions);
            }
        }
        actions
    }

    /// What people want to know of these notices: a name is gone once no container
    /// here has it, and one that was only replaced has nothing to tell.
    pub(crate) fn news(&self, mut notices: Vec<Notice>) -> Vec<Notice> {
        let stopped = notices.iter().filter_map(|notice| match notice {
            Notice::Stopped { hostnames, .. } => Some(hostnames),
            _ => None,
        });
        let mut gone: BTreeSet<Name> = stopped.flat_map(Names::iter).collect();
        if gone.is_empty() {
            return notices;
        }
        let served = self.containers.values().filter(|it| it.served.is_some());
        for records in served.filter_map(|container| container.records.as_ref()) {
            for name in records.names().wires() {
                gone.remove(name);
            }
        }
        notices.retain_mut(|notice| {
            let Notice::Stopped { hostnames, .. } = notice else {
                return true;
            };
            let left: Vec<Name> = hostnames.iter().filter(|it| gone.contains(it)).collect();
            *hostnames = Names::new(&left);
            !left.is_empty()
        });
        notices
    }

    /// Notes that a list is asked for now.
    pub(crate) fn begin_list(&mut self, now: Instant) {
        self.touched = Some(self.ended.recent(now));
    }

    /// Takes a list of all containers that run or are about to, and of stopped ones where
    /// their names are kept.
    pub(crate) fn handle_list(&mut self, list: List, now: Instant) -> Actions {
        let mut actions = Actions::default();
        let touched = self.touched.take().unwrap_or_default();
        if touched.len() >= MAX_CONTAINERS {
            actions.relist = true;
            return actions;
        }
        let is_followed = |id: &str| self.containers.contains_key(id);
        self.mislabeled
            .doubt(|id| touched.contains(id), is_followed);
        // What is kept comes first, what is said afterwards: what is freed
        // between pieces that stay is memory lost.
        let with_stopped = self.config.keeps_stopped;
        list.for_each(|observed| {
            let is_wanted = with_stopped || observed.is_alive();
            if is_wanted && !touched.contains(&observed.id) {
                self.vacate(observed, now, &mut actions);
                self.on_listed(observed, now, &mut actions);
                let runs = observed.process == Process::Running;
                self.mislabeled.set_running(&observed.id, runs);
            }
        });
        drop(list);
        let untouched = self.containers.iter_mut();
        let untouched = untouched.filter(|(id, _)| !touched.contains(*id));
        let followed = untouched.filter_map(|(id, container)| {
            let was_removed = container.process == Process::Removed;
            if !std::mem::take(&mut container.is_listed) {
                container.process = Process::Removed;
            }
            (!was_removed).then(|| Arc::clone(id))
        });
        for id in followed.collect::<Vec<Id>>() {
            self.settle(&id, now, &mut actions);
        }
        actions.notices.extend(self.unseen.tell());
        actions
    }

    /// Takes the outcome of an inspection.
    pub(crate) fn handle_inspect(
        &mut self,
        ticket: &Ticket,
        outcome: Inspected,
        now: Instant,
    ) -> Actions {
        let mut actions = Actions::default();
        let Ticket { id, generation } = ticket;
        let Some(container) = self.containers.get_mut(id) else {
            return actions;
        };
        let Inspection::InFlight {
            failures,
            generation: asked,
        } = container.inspection
        else {
            return actions;
        };
        if asked != *generation {
            return actions;
        }
        container.inspection = Inspection::Idle;
        let is_current = asked == container.generation;
        match outcome {
            Inspected::Failed => {
                // A proxy may let a list pass, which has addresses as well.
                actions.relist = container.lacks_address(&self.config) || container.may_replace;
                let factor = 1_u32.checked_shl(failures).unwrap_or(u32::MAX);
                let at = now + INSPECT_RETRY.saturating_mul(factor).min(MAX_INSPECT_RETRY);
                let failures = failures.saturating_add(1);
                container.inspection = Inspection::Waiting { failures, at };
                self.alarms.insert((at, Arc::clone(id)));
            }
            Inspected::Refused => {
                // As above.
                actions.relist = container.lacks_address(&self.config) || container.may_replace;
                container.inspection = Inspection::Refused;
                self.refusals.note(now);
            }
            Inspected::Gone if is_current => container.process = Process::Removed,
            Inspected::Gone => {}
            Inspected::Found(observed) => {
                let ends_refusals = self.refusals.end_with(id);
                let runs = observed.process == Process::Running;
                if is_current {
                    container.process = observed.process;
                    container.is_health_doubtful = false;
                    container.health = match (observed.health, container.health) {
                        // No check has a result yet, and none has failed.
                        (Health::Unknown, Health::Unknown) => Health::Healthy,
                        (Health::Unknown, known) | (known, _) => known,
                    };
                }
                if container.name.is_empty() {
                    container.rename(Some(&observed.name));
                }
                self.learn(id, observed.facts(), now, &mut actions);
                if is_current && runs {
                    self.vacate(&observed, now, &mut actions);
                    self.locate(id, observed.networks.as_ref(), &mut actions);
                }
                // A list under way may have more containers.
                if self.touched.is_none() {
                    actions.notices.extend(self.unseen.tell());
                }
                if ends_refusals {
                    for id in refused(&self.containers).cloned().collect::<Vec<Id>>() {
                        self.ask_again(&id, now, &mut actions);
                    }
                }
            }
        }
        self.settle(id, now, &mut actions);
        actions
    }

    /// Forgets what was asked for: another connection is to answer it. Meanwhile containers
    /// may have entered networks.
    pub(crate) fn forget_requests(&mut self) {
        self.touched = None;
        self.ended = Ended::default();
        self.refusals = Refusals::default();
        let has_aliases = self.config.has_aliases();
        for container in self.containers.values_mut() {
            container.inspection = Inspection::Idle;
            container.are_details_doubtful |= has_aliases;
        }
    }

    /// When [`Inventory::handle_timeout`] is due.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let alarm = self.alarms.first().map(|(at, _)| *at);
        let others = [self.clashes.due(), self.refusals.due()];
        alarm.into_iter().chain(others.into_iter().flatten()).min()
    }

    /// The check that a container asks for, and where it may go.
    pub(crate) fn check_of(&self, id: &str) -> Option<(&labels::LabelCheck, Reach<'_>)> {
        let container = self.containers.get(id)?;
        let check = container.records.as_ref()?.check()?;
        let reach = Reach {
            host_ips: &self.host_ips,
            public: self
                .config
                .host_is_public
                .then(|| *self.config.public.borrow()),
            container: container.addresses.as_deref().unwrap_or_default(),
            is_local: matches!(self.config.endpoint, Endpoint::Unix(_)),
            is_anywhere: self.config.checks_anywhere,
        };
        Some((check, reach))
    }

    /// Until when the rows of a container stay that has lost its process.
    pub(crate) fn lingers_until(&self, id: &str) -> Option<Instant> {
        let container = self.containers.get(id)?;
        container.served.as_ref()?.until
    }

    /// Does what is due.
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> Actions {
        let mut actions = Actions::default();
        while let Some((at, _)) = self.alarms.first() {
            if *at > now {
                break;
            }
            let Some((_, id)) = self.alarms.pop_first() else {
                break;
            };
            self.settle(&id, now, &mut actions);
        }
        let refused = refused(&self.containers);
        if let Some(id) = self.refusals.retry(now, refused) {
            self.ask_again(&id, now, &mut actions);
        }
        if let Some(derived) = &self.config.derived {
            let containers = self.containers.values().map(|container| {
                let own = container.addresses.as_deref();
                let records = container.records.as_ref();
                let addresses =
                    records.map(|records| points_to(records, own, &self.config, &self.host_ips));
                (&**container, addresses.unwrap_or_default())
            });
            let clashes = self.clashes.find(now, derived, containers);
            actions.notices.extend(clashes);
        }
        actions
    }

    /// Asks for a container again whose inspection was refused.
    fn ask_again(&mut self, id: &Id, now: Instant, actions: &mut Actions) {
        if let Some(container) = self.containers.get_mut(id) {
            container.inspection = Inspection::Idle;
        }
        self.settle(id, now, actions);
    }

    /// Whether an event was overtaken by one that came after it.
    fn is_outdated(&self, event: &Event) -> bool {
        let Some(container) = self.containers.get(&event.id) else {
            return false;
        };
        let age = container.last_event.saturating_sub(event.time);
        event.time != 0 && container.last_event != 0 && age > 0 && age < REORDER_WINDOW
    }

    /// Notes that an event spoke of a container.
    fn touch(&mut self, id: &Id) {
        if let Some(touched) = &mut self.touched
            && touched.len() < MAX_CONTAINERS
        {
            touched.insert(Arc::clone(id));
        }
        if let Some(container) = self.containers.get_mut(id) {
            self.generation += 1;
            container.generation = self.generation;
        }
    }

    /// An event says that a container runs from now on. Some engines leave
    /// its labels out: then it is of interest until they are known.
    fn on_running(&mut self, event: &Event, now: Instant, actions: &mut Actions) {
        let Event { id, labels, .. } = event;
        let name = event.name.as_deref();
        let may_replace = !self.vacant.is_empty();
        let Some(container) = self.entry(id, name.unwrap_or_default(), actions) else {
            return;
        };
        if container.process != Process::Running {
            container.start();
            container.may_replace = may_replace;
        }
        self.touch(id);
        if let Some(facts) = event.facts()
            && labels::has_names(labels, self.config.wanted())
        {
            self.learn(id, facts, now, actions);
        }
    }

    /// An event shows that a container runs, by the way. It does not bring
    /// back one that has stopped: such an event may come late.
    fn on_seen_running(&mut self, id: &Id, health: Option<Health>) {
        if let Some(container) = self.containers.get_mut(id)
            && container.process == Process::Running
        {
            match health {
                // It says that there was a check, and not how it went.
                Some(Health::Unknown) => container.is_health_doubtful = true,
                Some(health) => {
                    container.health = health;
                    container.is_health_doubtful = false;
                }
                None => {}
            }
            self.touch(id);
        }
    }

    /// An event says that a container has no process any more.
    fn on_gone(&mut self, id: &Id, process: Process) {
        if let Some(container) = self.containers.get_mut(id) {
            container.process = process;
        }
        self.touch(id);
    }

    /// A list shows that a container runs or is about to.
    fn on_listed(&mut self, observed: &Observed, now: Instant, actions: &mut Actions) {
        let id = &observed.id;
        let has_names = labels::has_names(&observed.labels, self.config.wanted());
        if !self.containers.contains_key(id) && !has_names {
            return;
        }
        let Some(container) = self.entry(id, &observed.name, actions) else {
            return;
        };
        if container.process != Process::Running {
            container.start();
        }
        container.process = observed.process;
        if observed.health != Health::Unknown {
            container.health = observed.health;
        }
        container.is_listed = true;
        container.rename(Some(&observed.name));
        // The list is the truth: the engine's clock may have been set back.
        container.last_event = 0;
        // A list does not tell the networks that are those of another container.
        container.is_address_doubtful |= observed.networks.is_none();
        self.learn(id, observed.facts(), now, actions);
        // Others have no address.
        if observed.process == Process::Running {
            self.locate(id, observed.networks.as_ref(), actions);
        }
    }

    /// Asks again for the addresses of containers that share the network of this one, which
    /// has entered or left one.
    fn doubt_shared(&mut self, host: &Id, now: Instant, actions: &mut Actions) {
        let containers = self.containers.iter();
        let sharing = containers.filter(|(_, it)| it.network_host.as_ref() == Some(host));
        let sharing: Vec<Id> = sharing.map(|(id, _)| Arc::clone(id)).collect();
        for id in sharing {
            if let Some(container) = self.containers.get_mut(&id) {
                container.doubt_address();
            }
            self.touch(&id);
            self.settle(&id, now, actions);
        }
    }

    /// Notes the own addresses of a container whose names point there.
    fn locate(&mut self, id: &Id, networks: Option<&Networks>, actions: &mut Actions) {
        let (Some(container), Some(networks)) = (self.containers.get_mut(id), networks) else {
            return;
        };
        let records = container.records.as_ref();
        let Some(wanted) = records.and_then(|records| records.own_networks(&self.config)) else {
            return;
        };
        container.is_address_doubtful = false;
        container.network_host = networks.host().cloned();
        match records.and_then(Records::network_asked_for) {
            // One that moves is in none for a moment.
            Some(network) if !networks.is_empty() => {
                let was_elsewhere = container.is_elsewhere;
                container.is_elsewhere = !networks.has(network);
                if container.is_elsewhere && !was_elsewhere {
                    actions.notices.push(Notice::BadLabels {
                        name: Arc::clone(&container.name),
                        problems: Problems::no_network(network, networks),
                    });
                }
            }
            Some(_) => {}
            None if container.has_no_rows() => {}
            None => self.unseen.note(&container.name, networks, wanted),
        }
        let addresses = networks.addresses(wanted);
        if container.addresses.as_deref() == Some(&addresses[..]) {
            return;
        }
        if addresses.is_empty() && networks.has_place(wanted) {
            let name = Arc::clone(&container.name);
            actions.notices.push(Notice::NoAddress { name });
        }
        container.addresses = Some(addresses.into());
        if let Some(served) = &mut container.served {
            served.is_outdated = true;
        }
    }

    /// A container runs, with these addresses: names of others that have left them point
    /// there no more.
    fn vacate(&mut self, observed: &Observed, now: Instant, actions: &mut Actions) {
        if let Some(container) = self.containers.get_mut(&observed.id) {
            container.may_replace = false;
        }
        let networks = observed.networks.as_ref();
        let lost = networks.map(|networks| self.vacant.taken_by(&observed.id, networks));
        for id in lost.unwrap_or_default() {
            if let Some(container) = self.containers.get_mut(&id) {
                container.addresses = None;
                let until = container.served.as_mut().map(|served| &mut served.until);
                if let Some(at) = until.and_then(|until| until.replace(now)) {
                    self.alarms.remove(&(at, Arc::clone(&id)));
                }
            }
            self.settle(&id, now, actions);
        }
    }

    /// The container `id`, made known if need be.
    fn entry(&mut self, id: &Id, name: &str, actions: &mut Actions) -> Option<&mut Container> {
        if !self.containers.contains_key(id) {
            if self.containers.len() >= MAX_CONTAINERS {
                let name = Arc::from(name);
                actions.notices.push(Notice::TooMany { name });
                return None;
            }
            self.containers
                .insert(Arc::clone(id), Box::new(Container::new(name)));
        }
        self.containers.get_mut(id).map(Box::as_mut)
    }

    /// Reads what a container asks for, unless that is known. Its labels never change;
    /// its name may.
    fn learn(&mut self, id: &Id, facts: Facts<'_>, now: Instant, actions: &mut Actions) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        if !container.lacks_names(&self.config) {
            return;
        }
        container.is_renamed = false;
        let derived = self.config.derived.as_ref();
        let project = derived.and_then(|derived| derived.unclear_project(facts.labels));
        container.project = project.map(Arc::from);
        if let Some(details) = facts.details.filter(|_| self.config.needs_details()) {
            container.details = Some(Arc::clone(details));
            container.are_details_doubtful = false;
        }
        let facts = Facts {
            details: container.details.as_ref(),
            ..facts
        };
        let mut request = labels::read(facts, self.config.wanted());
        let problems = std::mem::take(&mut request.problems);
        let misspelt = request.misspelt.take();
        let records = Records::new(&request);
        let count = records.names().len();
        let before = container.records.replace(records);
        if let (Some(served), Some(before)) = (&mut container.served, before)
            && container.records.as_ref() != Some(&before)
        {
            self.name_count = self.name_count + count - before.names().len();
            served.is_outdated = true;
            let has_moved = served.name != container.name;
            if has_moved && before.has_derived() && !self.config.linger.is_zero() {
                let until = now + self.config.linger.min(MAX_LINGER);
                self.alarms.insert((until, Arc::clone(id)));
                served.former.push(Former {
                    name: Arc::clone(&served.name),
                    records: before,
                    until,
                });
            }
        }
        let runs = container.process == Process::Running;
        self.mislabeled.note(id, problems.count > 0, runs);
        let is_wrong = problems.count > 0 || misspelt.is_some();
        if is_wrong && !self.reported.contains(id) {
            if self.reported.len() >= MAX_REPORTED {
                self.reported.clear();
            }
            self.reported.insert(Arc::clone(id));
            let name = &container.name;
            let misspelt = misspelt.map(|target| Notice::Misspelt {
                name: Arc::clone(name),
                target,
            });
            let bad = (problems.count > 0).then(|| Notice::BadLabels {
                name: Arc::clone(name),
                problems,
            });
            actions.notices.extend(misspelt.into_iter().chain(bad));
        }
    }

    /// Brings what is served in line with what should be, asks for what is
    /// not known, and forgets a container that matters no more.
    fn settle(&mut self, id: &Id, now: Instant, actions: &mut Actions) {
        // The id that is kept, as it goes into the table.
        let Some((id, _)) = self.containers.get_key_value(id) else {
            return;
        };
        let id = &Arc::clone(id);
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let may_clash = container.project.is_some();
        let change_count = actions.changes.len();
        let was_active = container.served.as_ref().is_some_and(|it| !it.is_standby);
        let goes_on_standby = was_active && container.process != Process::Running;
        if !container.is_eligible(&self.config) {
            self.retire(id, now, actions);
        } else if goes_on_standby && self.lingers(id, now) {
            self.step_back(id, actions);
        } else {
            self.serve(id, actions);
        }
        self.forget_former(id, now, actions);
        if may_clash && actions.changes.len() > change_count {
            self.clashes.note_change(now);
        }
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let has_left = container.served.as_ref().is_some_and(|it| it.is_standby);
        let has_left = has_left && container.has_own_target(&self.config);
        let left = container.addresses.as_ref().filter(|_| has_left);
        self.vacant.note(id, left);
        let matters =
            container.process == Process::Running || container.lacks_kept_names(&self.config);
        // An inspection is asked for once, whatever it says.
        let is_over = container.has_no_rows() && !self.config.needs_details();
        if container.served.is_none() && (!matters || is_over && !container.may_replace) {
            self.containers.remove(id);
        } else {
            container.ask(id, &self.config, now, actions);
        }
    }

    /// Serves a container, under its present name.
    fn serve(&mut self, id: &Id, actions: &mut Actions) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let Some(records) = &container.records else {
            return;
        };
        let teller = Teller {
            config: &self.config,
            host_ips: points_to(
                records,
                container.addresses.as_deref(),
                &self.config,
                &self.host_ips,
            ),
            id,
        };
        let name = Arc::clone(&container.name);
        let was_standby = container.served.as_ref().is_some_and(|it| it.is_standby);
        let is_standby = container.process != Process::Running
            || was_standby && container.lacks_address(&self.config);
        let mut replaces = false;
        match &mut container.served {
            Some(served) => {
                if let Some(at) = served.until.take() {
                    self.alarms.remove(&(at, Arc::clone(id)));
                }
                served.is_standby = is_standby;
                replaces = std::mem::take(&mut served.is_outdated);
                if served.name != name {
                    let old = std::mem::replace(&mut served.name, name);
                    // What it was called before lingers under that name.
                    served.former.retain(|former| former.name != served.name);
                    let lingers = served.former.iter().any(|former| former.name == old);
                    teller.withdraw(&old, !lingers, actions);
                } else if was_standby == is_standby && !replaces {
                    return;
                }
            }
            None => {
                container.served = Some(Served {
                    name: Arc::clone(&name),
                    is_standby,
                    is_outdated: false,
                    until: None,
                    former: Vec::new(),
                });
                let hostnames = records.names().clone();
                self.served_count += 1;
                self.name_count += hostnames.len();
                if hostnames.len() > 0 {
                    actions.notices.push(Notice::Started { name, hostnames });
                }
            }
        }
        let mut told = Actions::default();
        teller.tell(&container.name, records, is_standby, &mut told);
        // A host without an address may get one yet.
        told.changes
            .retain(|change| replaces || !change.rows.is_empty());
        actions.changes.append(&mut told.changes);
        actions.wishes.append(&mut told.wishes);
    }

    /// Puts rows with the own address of a container on standby as soon as its process has
    /// ended: its engine may give the address to another container, and whoever was made in
    /// its place has its names alone.
    fn step_back(&mut self, id: &Id, actions: &mut Actions) {
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let has_gone =
            container.process != Process::Running && container.has_own_target(&self.config);
        if let (Some(served), Some(records), true) =
            (&mut container.served, &container.records, has_gone)
            && !std::mem::replace(&mut served.is_standby, true)
        {
            let own = container.addresses.as_deref();
            let teller = Teller {
                config: &self.config,
                host_ips: points_to(records, own, &self.config, &self.host_ips),
                id,
            };
            teller.tell(&served.name, records, true, actions);
        }
    }

    /// Withdraws what a container was called before, once that has lingered.
    fn forget_former(&mut self, id: &Id, now: Instant, actions: &mut Actions) {
        let container = self.containers.get_mut(id);
        let Some(served) = container.and_then(|container| container.served.as_mut()) else {
            return;
        };
        let teller = Teller {
            config: &self.config,
            host_ips: &self.host_ips,
            id,
        };
        let excess = served.former.len().saturating_sub(MAX_FORMER);
        let mut at = 0;
        served.former.retain(|former| {
            at += 1;
            let stays = former.until > now && at > excess;
            if stays {
                self.alarms.insert((former.until, Arc::clone(id)));
            } else {
                teller.withdraw_derived(&former.name, actions);
            }
            stays
        });
    }

    /// Whether the rows of a container that has lost its process stay as they are for
    /// now.
    fn lingers(&mut self, id: &Id, now: Instant) -> bool {
        let container = self.containers.get_mut(id);
        let Some(served) = container.and_then(|container| container.served.as_mut()) else {
            return false;
        };
        let linger = self.config.linger.min(MAX_LINGER);
        let until = *served.until.get_or_insert(now + linger);
        let lingers = until > now;
        if lingers {
            self.alarms.insert((until, Arc::clone(id)));
        }
        lingers
    }

    /// Lets a container's rows linger, and withdraws them once that is over.
    fn retire(&mut self, id: &Id, now: Instant, actions: &mut Actions) {
        if self.lingers(id, now) {
            self.step_back(id, actions);
            return;
        }
        let Some(container) = self.containers.get_mut(id) else {
            return;
        };
        let Some(served) = container.served.take() else {
            return;
        };
        let teller = Teller {
            config: &self.config,
            host_ips: &self.host_ips,
            id,
        };
        for former in &served.former {
            teller.withdraw_derived(&former.name, actions);
        }
        teller.withdraw(&served.name, true, actions);
        self.served_count -= 1;
        if let Some(records) = &container.records {
            let hostnames = records.names().clone();
            self.name_count -= hostnames.len();
            let name = Arc::clone(&container.name);
            if hostnames.len() > 0 {
                actions.notices.push(Notice::Stopped { name, hostnames });
            }
        }
    }
}

/// The containers whose inspection was refused, in order.
fn refused(containers: &BTreeMap<Id, Box<Container>>) -> impl Iterator<Item = &Id> + Clone {
    let is_refused = |container: &Container| container.inspection == Inspection::Refused;
    let refused = containers.iter();
    refused.filter_map(move |(id, container)| is_refused(container).then_some(id))
}

#[cfg(test)]
mod tests;
