//! One connection to an engine: subscribe to events, list the containers, then follow events.
//!
//! The subscription is established before the list is requested, and events are applied from then
//! on, even while the list is pending. The [mirror] makes sure that an older list does
//! not undo them.
//!
//! [mirror]: crate::engine::mirror

mod services;
mod stopped;

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use portolan_runtime::clock::{now, sleep_until, unix_time};
use tokio::time::timeout;

use crate::engine::client::EngineClient;
use crate::engine::endpoint::EngineEndpoint;
use crate::engine::error::EngineError;
use crate::engine::requests::EngineRequests;
use crate::engine::requests::inspections::{CompletedInspection, ContainerInspectQueue};
use crate::engine::requests::lists::{ContainerListScheduler, EngineList, RELIST_DELAY};
use crate::engine::requests::service_lists::ServiceListScheduler;
use crate::engine::requests::stopped_lists::StoppedListScheduler;
use crate::engine::socket_watch::SocketWatch;
use crate::facts::event::{ContainerEvent, ContainerEventAction};
use crate::facts::short_id;
use crate::inventory::actions::ContainerInventoryActions;
use crate::reports::problems::{
    PLUGIN, {self},
};
use crate::source::watcher::{EngineDisconnectReason, EngineWatcher};

/// The time after which an unresponsive engine is reported. The wait continues, because a starting
/// engine accepts connections before it responds.
const UNRESPONSIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The time to wait for the response to `/events` before requesting the list anyway. A proxy may
/// hold the response back until the first event.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The number of consecutive failed container list requests after which the connection is dropped.
const MAX_LIST_FAILURES: u32 = 3;

/// The number of lists with changes and no event between them at which the events count as missing.
/// One list may just be faster than its event.
const MAX_UNANNOUNCED_CHANGES: u32 = 2;

/// Delay before a failed or unusable list is fetched again.
const LIST_RETRY_DELAY: Duration = Duration::from_secs(1);

impl EngineWatcher {
    /// Tracks the engine's containers over one connection until it is lost. Stops watching the
    /// socket file once a container list has arrived.
    pub(crate) async fn session(
        &mut self,
        watch: &mut Option<SocketWatch>,
    ) -> Result<Infallible, EngineDisconnectReason> {
        let client = EngineClient::new(&self.config.endpoint, &self.tasks)?;
        self.await_answer(&client).await?;
        self.version = self.drive(client.version()).await?;
        let since = events_since(&self.config.endpoint);
        let mut events = pin!(client.events(since, self.config.settings.swarm));
        let first = self.subscribe(&client, &mut events).await?;

        // Over SSH, the event stream occupies the connection that is already logged in, so a slow
        // login cannot delay the subscription. Lists and inspections get one more each, and the list
        // of all containers another while it lasts.
        let client = client.independent();
        self.inventory.mirror.forget_requests();
        self.awaits_inspections = false;
        let requests = &mut EngineRequests {
            lists: ContainerListScheduler::new(self.config.follows_lan_networks()),
            stopped: StoppedListScheduler::new(client.clone()),
            inspections: ContainerInspectQueue::new(client.independent()),
            services: ServiceListScheduler::new(now()),
        };
        requests.lists.begin(&client);
        self.inventory.mirror.begin_list(now());
        if let Some(event) = first {
            self.on_event(event, requests).await?;
        }
        loop {
            let wake = self
                .inventory
                .poll_timeout()
                .into_iter()
                .chain(requests.lists.due())
                .min();
            let reads_services = self.config.settings.swarm && self.was_synced;
            let reads_stopped = self.is_ready_for_stopped(&requests.stopped);
            tokio::select! {
                biased;
                () = self.tasks.cancelled() => return Err(EngineDisconnectReason::Stopped),
                () = sleep_until(wake) => {
                    // Podman drops new events too if they are older than `since`. So a clock that was
                    // set back calls for a new subscription.
                    if since.is_some_and(|since| unix_time() < since) {
                        return Err(EngineError::ClockSetBack.into());
                    }
                    if requests.lists.due().is_some_and(|due| due <= now()) {
                        requests.lists.begin(&client);
                        self.inventory.mirror.begin_list(now());
                    }
                    let actions = self.inventory.handle_timeout(now());
                    self.apply_actions(actions, requests).await?;
                }
                () = sleep_until(requests.lists.overdue) => {
                    requests.lists.overdue = None;
                    self.report_failure(&EngineError::Timeout).await?;
                }
                changes = self.checks.changed() => self.send(changes, Vec::new()).await?,
                host_ips = self.addresses.changed() => {
                    let actions = self.inventory.handle_host_ips(host_ips, now());
                    self.apply_actions(actions, requests).await?;
                }
                Some(request) = self.requests.recv() => self.answer(request).await?,
                list = requests.lists.next() => {
                    self.on_list(list, requests).await?;
                    *watch = None;
                }
                list = requests.services.next(&client), if reads_services => {
                    let actions = self.on_services(list, &mut requests.services);
                    self.apply_actions(actions, requests).await?;
                }
                event = events.next() => {
                    let event = event.ok_or(EngineError::EndOfEvents)??;
                    self.on_event(event, requests).await?;
                }
                done = requests.inspections.next() => self.on_inspected(done, requests).await?,
                progress = requests.stopped.next(), if reads_stopped => {
                    let actions = self.on_stopped(progress);
                    self.apply_actions(actions, requests).await?;
                }
            }
        }
    }

    /// Waits until the engine responds to a ping.
    async fn await_answer(&mut self, client: &EngineClient) -> Result<(), EngineDisconnectReason> {
        let mut ping = Box::pin(client.connection().ping());
        if let Ok(answer) = self.drive(timeout(UNRESPONSIVE_TIMEOUT, &mut ping)).await? {
            return Ok(answer?);
        }
        self.report_failure(&EngineError::Timeout).await?;
        Ok(self.drive(ping).await??)
    }

    /// Waits until the subscription to the engine's events is established. Returns the first event
    /// if that arrives earlier.
    async fn subscribe(
        &mut self,
        client: &EngineClient,
        events: &mut (impl Stream<Item = Result<ContainerEvent, EngineError>> + Unpin),
    ) -> Result<Option<ContainerEvent>, EngineDisconnectReason> {
        let subscribed = client.subscribed();
        let first = async {
            tokio::select! {
                biased;
                // Polling the stream is what sends the request.
                event = events.next() => Some(event),
                () = subscribed.notified() => None,
                () = tokio::time::sleep(SUBSCRIBE_TIMEOUT) => None,
            }
        };
        match self.drive(first).await? {
            None => Ok(None),
            Some(event) => Ok(Some(event.ok_or(EngineError::EndOfEvents)??)),
        }
    }

    async fn on_event(
        &mut self,
        event: ContainerEvent,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        if std::mem::take(&mut requests.lists.unannounced_changes) > 0 {
            self.reporter.retain(problems::EVENTS_MISSING, |_| false);
        }
        let action = event.action;
        // An unknown container that is removed may be the one that the engine could not list.
        if action == ContainerEventAction::Destroy
            && requests.stopped.has_failed()
            && self.inventory.mirror.get(&event.id).is_none()
        {
            requests.lists.schedule_soon(now());
        }
        requests.services.handle_event(&event, now());
        let actions = self.inventory.handle_event(event, now());
        self.apply_actions(actions, requests).await?;
        // The metrics count the events that can add or remove a name.
        let follows_networks =
            self.config.settings.own_networks.is_some() || self.config.mirror_needs().aliases;
        let is_move = matches!(
            action,
            ContainerEventAction::Network | ContainerEventAction::PodmanNetwork
        );
        if action != ContainerEventAction::Create && (follows_networks || !is_move) {
            self.sink.count_event(action);
        }
        Ok(())
    }

    async fn on_inspected(
        &mut self,
        (ticket, outcome, error): CompletedInspection,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        if let Some(error) = error
            && !ticket.is_background
        {
            self.sink.count_error();
            let config = &self.config;
            // A list provides everything else that an inspection would.
            if error.status() == Some(403)
                && (config.needs_details() || config.settings.healthy_only)
            {
                let problem = problems::inspections_refused(&config.endpoint);
                self.reporter.raise_with(problem, |problem| {
                    tracing::warn!(
                        plugin = PLUGIN, endpoint = %config.endpoint,
                        problem = problem.kind.code, hint = problem.remedy,
                        "containers cannot be inspected, and have only the names that a list \
                         tells: let the proxy pass /containers/ID/json"
                    );
                });
            }
            let id = short_id(&ticket.id);
            tracing::debug!(
                plugin = "docker-cluster", endpoint = %self.config.endpoint, id, %error,
                "cannot inspect container, retrying"
            );
        }
        let actions = self.inventory.handle_inspect(&ticket, outcome, now());
        if self.awaits_inspections && !self.inventory.mirror.is_inspecting() {
            self.awaits_inspections = false;
            return self.complete_sync(actions, requests).await;
        }
        self.apply_actions(actions, requests).await
    }

    async fn on_list(
        &mut self,
        list: Result<EngineList, EngineError>,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        let lists = &mut requests.lists;
        let list = match list {
            Ok(list) => list,
            Err(error) => {
                self.note_absence(true);
                lists.failures += 1;
                if self.synced_at.is_none() || lists.failures >= MAX_LIST_FAILURES {
                    return Err(EngineDisconnectReason::Lost(error));
                }
                self.sink.count_error();
                lists.due = now() + LIST_RETRY_DELAY;
                return Ok(());
            }
        };
        self.is_missing = false;
        self.outage.ended();
        lists.failures = 0;
        lists.due = now()
            + if lists.needs_another {
                RELIST_DELAY
            } else {
                self.config.reconcile
            };
        lists.needs_another = false;
        if let Some(absence) = self.absence.take() {
            self.inventory.handle_reconnect(absence, now());
        }
        let is_refused = list
            .lan_networks
            .as_ref()
            .is_err_and(|error| error.status() == Some(403));
        let problem = is_refused.then(|| problems::networks_refused(&self.config.endpoint));
        self.reporter.replace(problems::NETWORKS_REFUSED, problem);
        self.inventory
            .mirror
            .lan_networks
            .add(list.lan_networks.unwrap_or_default());
        let mut actions = self.inventory.handle_list(list.containers, now());
        actions.has_changed = true;
        if self.synced_at.is_some() && actions.has_missed_start {
            lists.unannounced_changes += 1;
            if lists.unannounced_changes == MAX_UNANNOUNCED_CHANGES {
                let problem = problems::events_missing(&self.config.endpoint);
                self.reporter.raise(problem);
            }
        }
        // The first sync is complete only after its inspections, such as for health, have finished.
        self.awaits_inspections = !self.was_synced && self.inventory.mirror.is_inspecting();
        if self.awaits_inspections {
            return self.apply_actions(actions, requests).await;
        }
        self.complete_sync(actions, requests).await
    }

    /// Completes a synchronization with the engine's container list, and carries out the resulting
    /// actions.
    async fn complete_sync(
        &mut self,
        mut actions: ContainerInventoryActions,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        if !self.was_synced {
            self.inventory.complete_first_sync(now(), &mut actions);
        }
        let is_first = self.synced_at.is_none();
        self.synced_at.get_or_insert_with(now);
        self.apply_actions(actions, requests).await?;
        self.list_stopped(&mut requests.stopped);
        self.sink.set_last_sync(unix_time().as_secs_f64());
        if is_first {
            self.on_synced();
        }
        Ok(())
    }

    /// Logs that this connection has synced.
    fn on_synced(&mut self) {
        if std::mem::replace(&mut self.was_synced, true) {
            self.sink.count_reconnect();
        }
        let plugin = "docker-cluster";
        let endpoint = &self.config.endpoint;
        let version = self.version.as_deref();
        tracing::info!(plugin, %endpoint, version, "connected to Docker daemon");
        let containers = self.inventory.totals.containers;
        tracing::info!(plugin, %endpoint, "synced {containers} containers with DNS records");
    }

    /// Carries out the inventory's actions, and schedules its requests.
    async fn apply_actions(
        &mut self,
        mut actions: ContainerInventoryActions,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        let progress = self.inventory.load_state();
        if progress > self.announced {
            self.announced = progress;
            self.announce(progress, &mut actions).await?;
        }
        self.carry_out(&mut actions).await?;
        requests.inspections.add(actions.inspect);
        if actions.relist {
            requests.lists.schedule_soon(now());
        }
        if actions.relist_services {
            requests.services.list_by(now());
        }
        Ok(())
    }
}

/// Returns the Unix time from which to request events, needed because an engine starts its response
/// just before the subscription is active. `None` for a remote engine, whose clock may differ.
fn events_since(endpoint: &EngineEndpoint) -> Option<Duration> {
    endpoint.socket_path().map(|_| unix_time())
}
