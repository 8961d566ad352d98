//! The task that connects replication, membership and the record table.
//!
//! It finishes each input before it takes the next. Slow work, such as a connection to another
//! member, runs in separate tasks that are limited in number and duration.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use address_change::OwnAddress;
use arc_swap::ArcSwap;
use bytes::Bytes;
use health::ClusterHealth;
use hosts::HostMemory;
use joining::MemberSearch;
use outgoing::MemberOutbox;
use portolan_replication::{
    HostResponse, MemberId, MemberReplicationStatus, MemberState, MemberStatus, ReplicationState,
    wire,
};
use portolan_runtime::clock::now;
use start::{QUIET_PERIOD, StartupProgress};
use tables::TableConnection;
pub(crate) use tables::remote_source;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::admission::{HostAdmission, OwnSubnet};
use crate::advertise::AdvertisedAddress;
use crate::config::{ClusterConfig, ClusterSecret, ClusterSettings};
use crate::gossip::{GossipConfig, GossipNode};
use crate::known_hosts::{KnownHostStore, RememberedNames};
use crate::messaging::{MemberMessaging, MemberRoster};
use crate::metrics::ClusterMetrics;
use crate::notice_reporter::ReplicationNoticeReporter;
use crate::seeds::SeedResolver;
use crate::shared::SharedClusterState;
use crate::start_error::ClusterStartError;
use crate::{advertise, gossip, problems, secret};

mod absences;
mod address_change;
mod admission;
mod desired;
mod health;
mod hosts;
mod joining;
mod joyride;
mod outgoing;
mod result_queue;
mod roster;
mod shared_address;
mod start;
mod tables;

/// The event loop of a cluster member, which drives replication, membership and joining.
pub(crate) struct ClusterTask {
    shared: Arc<SharedClusterState>,
    replication: ReplicationState,
    /// The ID of this member, which changes with its address.
    me: MemberId,
    address: OwnAddress,
    /// The configuration at start.
    config: ClusterConfig,
    gossip: Arc<GossipNode>,
    admission: Arc<HostAdmission>,
    /// The earliest time at which other members are asked about strangers again.
    next_inquiry: Instant,
    /// Carries rules, pauses and requests between members.
    messaging: MemberMessaging,
    fragments: gossip::FragmentAssembler,
    /// Events from the membership layer.
    events: mpsc::Receiver<gossip::GossipEvent>,
    /// Our encoded digest of record set versions, for memberlist's push/pull exchanges.
    exchange: Arc<ArcSwap<Bytes>>,
    /// The time at which `exchange` and the member status were last refreshed.
    refreshed_at: Instant,
    /// Whether anything has changed since the last refresh.
    is_dirty: bool,
    tables: TableConnection,
    hosts: HostMemory,
    search: MemberSearch,
    outbox: MemberOutbox,
    /// The secrets from which the current keys are derived.
    secrets: Vec<ClusterSecret>,
    settings: watch::Receiver<ClusterSettings>,
    /// The progress of the initial join and sync.
    start: StartupProgress,
    /// Tracks the tasks for slow work.
    tasks: TaskTracker,
    health: ClusterHealth,
    notice_reporter: ReplicationNoticeReporter,
    /// Makes the member leave when cancelled.
    stop: CancellationToken,
}

/// The capacity of the queue of membership events.
const MAX_QUEUED_EVENTS: usize = 4_096;

/// Maximum number of concurrent TCP sends to other members.
const MAX_CONCURRENT_SENDS: usize = 64;

/// The interval at which the member list is checked for lost events.
const ROSTER_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum interval between refreshes of the exchange digest and the member status.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// The time that the membership layer may take to announce our departure. Others already have our
/// `Bye`; this only saves them from probing us.
const GOSSIP_LEAVE_TIMEOUT: Duration = Duration::from_millis(100);

impl ClusterTask {
    /// Determines the advertised address, starts the membership layer and creates the task.
    pub(crate) async fn build(
        mut config: ClusterConfig,
        shared: Arc<SharedClusterState>,
        settings: watch::Receiver<ClusterSettings>,
        settled: watch::Sender<bool>,
        metrics: ClusterMetrics,
        stop: CancellationToken,
    ) -> Result<Self, ClusterStartError> {
        let me = MemberId::new(&config.name, rand::random());
        shared.versions.choose_serial_series(&me, &[]);

        config.bind = advertise::bind_address(&config);
        let seeds = SeedResolver::new(config.bind);
        let advertised = advertise::decide(&config, &seeds).await?;
        seeds.set_own_address(advertised.address);

        let secrets = config.settings.secrets.clone();
        let keys = derive_keys(secrets.clone())
            .await
            .ok_or(ClusterStartError::Interrupted)?;
        let directory = shared.services.settings.directory();
        let (host_store, hosts) =
            KnownHostStore::open(directory, &config, keys.first().cloned(), now()).await;
        let names =
            RememberedNames::open(directory, config.bind.port(), &shared.services.requests).await;

        let admission = Arc::new(HostAdmission::new(
            config.networks.clone(),
            !keys.is_empty(),
        ));
        let seed_addresses = seeds.route_targets();
        let subnets = OwnSubnet::read_all(advertised.address.ip(), &seed_addresses);
        admission.update(subnets, &seed_addresses, &hosts.admitted());

        let (events_out, events) = mpsc::channel(MAX_QUEUED_EVENTS);
        let exchange = Arc::new(ArcSwap::from_pointee(Bytes::new()));
        let gossip = start_gossip(
            &config,
            &me,
            &advertised,
            &admission,
            keys,
            events_out,
            &exchange,
        )
        .await?;
        let gossip = Arc::new(gossip);
        let roster = MemberRoster::alone(&me, &gossip, !secrets.is_empty());

        let now = Instant::now();
        let rules = config.settings.rules.clone();
        Ok(Self {
            messaging: MemberMessaging::new(&shared.services, roster),
            shared,
            replication: ReplicationState::new(me.clone(), rules, rand::random(), now.into_std()),
            me,
            gossip,
            admission,
            next_inquiry: now,
            fragments: gossip::FragmentAssembler::default(),
            events,
            exchange,
            refreshed_at: now,
            is_dirty: false,
            tables: TableConnection::new(),
            hosts: HostMemory::new(hosts, host_store, names),
            search: MemberSearch::new(seeds, advertised.address),
            outbox: MemberOutbox::new(),
            address: OwnAddress::new(advertised),
            config,
            secrets,
            settings,
            start: StartupProgress::new(settled, now),
            tasks: TaskTracker::new(),
            health: ClusterHealth::default(),
            notice_reporter: ReplicationNoticeReporter::new(metrics),
            stop,
        })
    }

    /// Runs the event loop until it is stopped, then leaves the cluster.
    pub(crate) async fn run(mut self) {
        let mut roster_timer = tokio::time::interval(ROSTER_INTERVAL);
        roster_timer.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let without_seeds = self.settings.borrow().seeds.is_empty();
        self.set_discovery(without_seeds);
        let mut offers = self.shared.election.offers.subscribe();
        let mut ballot = self.shared.ballot.subscribe();
        let mut has_new_ballot = true;
        let mut are_settings_open = self.shared.services.settings.opened();
        let (sender, mut forget_requests) = mpsc::channel(1);
        self.shared.forget_requests.get_or_init(|| sender);
        let mut next_round = Instant::now();
        self.refresh();

        loop {
            let deadline = self.next_deadline();
            let may_inquire = Instant::now() >= self.next_inquiry;
            tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                () = self.shared.changed.notified() => self.sync_layers().await,
                () = self.shared.versions.changed() => self.announce_new_versions().await,
                Ok(()) = self.settings.changed() => self.on_settings().await,
                () = self.tables.desired.changed() => self.is_dirty = true,
                Ok(()) = offers.changed() => self.is_dirty = true,
                Ok(()) = are_settings_open.changed() => self.is_dirty = true,
                Ok(()) = ballot.changed() => {
                    self.is_dirty = true;
                    has_new_ballot = true;
                }
                _ = roster_timer.tick() => self.on_roster().await,
                Some(request) = forget_requests.recv() => self.on_forget(request).await,
                Some(event) = self.events.recv() => self.on_event(event).await,
                Some(joined) = self.search.joins.recv() => self.on_join(&joined),
                Some((id, response)) = self.outbox.probes.recv() => {
                    self.on_probe(&id, response).await;
                }
                Some(addresses) = self.search.lookups.recv() => self.on_seeds(addresses).await,
                Some(peer) = self.search.discovery.next_peer() => self.on_discovered(peer).await,
                () = self.admission.refusal(), if may_inquire => self.ask_about_strangers().await,
                () = tokio::time::sleep_until(next_round) => {
                    self.on_round().await;
                    next_round = Instant::now() + self.search.scheduler.pause();
                }
                () = tokio::time::sleep_until(deadline) => {}
            }

            // Check the timers after every input, so that a flood of messages cannot starve them.
            if self
                .replication
                .next_deadline()
                .is_some_and(|due| due <= now())
            {
                let actions = self.replication.tick(now());
                self.perform(actions).await;
            }
            if self.is_dirty && self.refreshed_at.elapsed() >= REFRESH_INTERVAL {
                // Publishers must learn of an absent host no later than its records are gone.
                self.refresh();
                self.share_desired(self.refreshed_at.into_std()).await;
                self.share_votes(std::mem::take(&mut has_new_ballot)).await;
                self.is_dirty = false;
            }
            self.finish_start_if_due().await;
        }
        self.leave().await;
    }

    /// Returns the time of the next timer.
    fn next_deadline(&self) -> Instant {
        let replication = self.replication.next_deadline().map(Instant::from_std);
        let start = (!self.start.is_over).then(|| Instant::now() + QUIET_PERIOD);
        let refresh = self.is_dirty.then(|| self.refreshed_at + REFRESH_INTERVAL);
        let idle = Instant::now() + ROSTER_INTERVAL;
        [replication, start, refresh]
            .into_iter()
            .flatten()
            .min()
            .unwrap_or(idle)
    }

    async fn on_event(&mut self, event: gossip::GossipEvent) {
        self.gossip.release(&event);
        // The other events may come over a connection that this member has opened.
        if matches!(event, gossip::GossipEvent::Message(_)) {
            self.address.note_message();
        }
        self.health.shared_address.observe(
            &event,
            &self.me,
            self.address.advertised.address,
            now(),
        );

        match event {
            gossip::GossipEvent::Joined(id, address) => {
                self.start.last_change = Instant::now();
                self.search.scheduler.on_joined(address);
                let actions = self.replication.member_joined(id, address, now());
                self.perform(actions).await;
            }
            gossip::GossipEvent::Left(id) => {
                let actions = self.replication.member_left(id, now());
                self.perform(actions).await;
            }
            gossip::GossipEvent::Message(octets) | gossip::GossipEvent::Exchange(octets) => {
                self.on_message(octets).await;
            }
        }
    }

    /// Passes a message to the messaging layer or to replication, once all of its fragments have arrived.
    async fn on_message(&mut self, octets: Bytes) {
        let whole = match wire::fragment_fields(&octets) {
            Some(fields) => self.fragments.add(fields),
            None => Some(octets),
        };
        let Some(message) = whole else {
            return;
        };
        if let Some(fields) = wire::direct_message_fields(&message) {
            self.messaging.receive(&fields);
            return;
        }
        let actions = self.replication.receive(&message, now());
        self.perform(actions).await;
    }

    async fn on_probe(&mut self, id: &MemberId, response: HostResponse) {
        let actions = self.replication.host_probed(id, response, now());
        self.perform(actions).await;
    }

    async fn on_settings(&mut self) {
        let settings = self.settings.borrow_and_update().clone();
        self.set_discovery(settings.seeds.is_empty());
        self.set_secrets(settings.secrets).await;
        let actions = self.replication.set_rules(settings.rules, now());
        self.perform(actions).await;
        self.resolve_seeds(settings.seeds);
    }

    /// Replaces the keys if the secrets have changed.
    async fn set_secrets(&mut self, secrets: Vec<ClusterSecret>) {
        if secrets == self.secrets {
            self.health.reporter.clear(problems::SECRET_NOT_APPLIED, "");
            return;
        }

        let installed = self.install_keys(secrets.clone()).await;
        let reporter = &self.health.reporter;
        match installed {
            Ok(keys) => {
                // Only a rotation is sure to keep the member in the same cluster.
                if secrets.iter().any(|secret| self.secrets.contains(secret)) {
                    self.hosts.store.key = keys.into_iter().next();
                }
                self.secrets = secrets;
                reporter.clear(problems::SECRET_NOT_APPLIED, "");
            }
            Err(error) => reporter.raise_with(problems::secret_not_applied(&error), |problem| {
                tracing::error!(
                    plugin = "docker-cluster",
                    problem = problem.kind.code,
                    hint = problem.remedy,
                    "the secrets stay as they are: {error}"
                );
            }),
        }
    }

    /// Derives the keys of `secrets`, makes the gossip layer use them, and returns them.
    async fn install_keys(&self, secrets: Vec<ClusterSecret>) -> Result<Vec<Vec<u8>>, String> {
        let Some(keys) = derive_keys(secrets).await else {
            return Err("cannot derive a key from the cluster secret".to_owned());
        };
        self.gossip
            .set_keys(&keys)
            .map_err(|error| error.to_string())?;
        Ok(keys)
    }

    /// Reconciles with the full member list and runs the other once-per-second work.
    async fn on_roster(&mut self) {
        let online = self.gossip.online().await;
        let actions = self.replication.reconcile_roster(&online, now());
        self.perform(actions).await;
        self.notice_reporter.count_drops(self.gossip.drop_counts());
        self.report_records();
        self.repeat_next_versions().await;
        self.follow_address().await;
        self.update_admission().await;
        self.gossip.forget_dead(now()).await;
    }

    /// Sends our health check results for `pool` targets to other members, and passes the tally of
    /// theirs to our pools.
    async fn share_votes(&mut self, has_new_ballot: bool) {
        let ballot = has_new_ballot.then(|| self.shared.ballot.borrow().clone());
        let actions = self.replication.vote(ballot, now());
        self.perform(actions).await;
        if let Some(count) = self.replication.count_votes() {
            self.shared
                .count
                .send_if_modified(|known| std::mem::replace(known, count) != *known);
        }
    }

    /// Refreshes the digest for push/pull exchanges, the gauges, the reported problems and the
    /// member status.
    fn refresh(&mut self) {
        self.refreshed_at = Instant::now();
        self.is_dirty = false;
        self.exchange
            .store(Arc::new(self.replication.exchange_digest()));

        let views = self.replication.member_statuses(now());
        self.notice_reporter.gauges.set_members(&views);
        self.report_membership(&views);
        self.update_roster(&views);
        let ids: Vec<_> = views.iter().map(|view| &view.id).collect();
        self.shared.versions.choose_serial_series(&self.me, &ids);
        let members = views.into_iter().map(member_status);
        self.shared.members.store(Arc::new(members.collect()));
    }

    /// Sends our leave notice (`Bye`) to the other members and stops the gossip layer.
    async fn leave(&mut self) {
        let actions = if self.shared.leaves_for_good.load(Ordering::Acquire) {
            self.replication.leave_permanently(now())
        } else {
            self.replication.leave(now())
        };
        self.perform(actions).await;
        self.gossip.leave(GOSSIP_LEAVE_TIMEOUT).await;
        self.gossip.shutdown().await;
        tracing::info!(plugin = "docker-cluster", "left the cluster");
    }
}

/// Starts the membership layer.
async fn start_gossip(
    config: &ClusterConfig,
    me: &MemberId,
    advertised: &AdvertisedAddress,
    admission: &Arc<HostAdmission>,
    keys: Vec<Vec<u8>>,
    events: mpsc::Sender<gossip::GossipEvent>,
    exchange: &Arc<ArcSwap<Bytes>>,
) -> Result<GossipNode, ClusterStartError> {
    let is_encrypted = !keys.is_empty();
    let gossip_config = GossipConfig {
        id: me.clone(),
        bind: config.bind,
        advertise: advertised.address,
        label: config.label.clone(),
        admission: Arc::clone(admission),
        keys,
    };
    let gossip = GossipNode::start(gossip_config, events, Arc::clone(exchange))
        .await
        .map_err(|error| ClusterStartError::Membership(error.to_string()))?;
    tracing::info!(
        plugin = "docker-cluster",
        node = me.name(),
        id = me.as_str(),
        bind = %config.bind,
        advertise = %advertised.address,
        reason = advertised.reason,
        encrypted = is_encrypted,
        "Cluster started"
    );
    Ok(gossip)
}

/// Derives the keys of `secrets` on a blocking thread. Returns `None` if that task fails.
async fn derive_keys(secrets: Vec<ClusterSecret>) -> Option<Vec<Vec<u8>>> {
    // Never fall back to an empty list, which would mean plaintext.
    tokio::task::spawn_blocking(move || secrets.iter().map(secret::key).collect())
        .await
        .ok()
}

fn member_status(view: MemberReplicationStatus) -> MemberStatus {
    MemberStatus {
        name: view.id.name().to_owned(),
        id: view.id.as_str().to_owned(),
        address: view.address.map(|address| address.to_string()),
        state: view.state,
        epoch: view.epoch,
        version: view.version,
        records: view.records,
        served: view.served && !view.is_ignored,
        complete: view.complete,
        behind: view.state == MemberState::Alive && !view.in_sync,
        held: view.is_held && !view.is_ignored,
    }
}
