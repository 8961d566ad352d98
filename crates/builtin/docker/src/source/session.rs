//! One connection to an engine: subscribe to events, list the containers, then follow events.
//!
//! The subscription is established before the list is requested, and events are applied from then
//! on, even while the list is pending. The [mirror] makes sure that an older list does
//! not undo them.
//!
//! [mirror]: crate::engine::mirror

mod images;
mod proxies;
mod services;
mod stopped;

use std::pin::pin;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use portolan_runtime::clock::{now, sleep_until, unix_time};
use portolan_table::LoadState;
use tokio::time::timeout;

use crate::engine::client::EngineClient;
use crate::engine::endpoint::EngineEndpoint;
use crate::engine::error::EngineError;
use crate::engine::requests::EngineRequests;
use crate::engine::requests::images::ImageInspector;
use crate::engine::requests::inspections::{CompletedInspection, ContainerInspectQueue};
use crate::engine::requests::lists::{ContainerListScheduler, EngineList};
use crate::engine::requests::networks::NetworkListRequest;
use crate::engine::requests::service_lists::ServiceListScheduler;
use crate::engine::requests::stopped_lists::StoppedListScheduler;
use crate::engine::socket_watch::SocketWatch;
use crate::facts::event::{ContainerEvent, ContainerEventAction};
use crate::facts::{ContainerId, short_id};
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

/// The delay before containers that did not fit are tried again, once there may be room.
const ADMISSION_RETRY_DELAY: Duration = Duration::from_secs(5);

impl EngineWatcher {
    /// Tracks the engine's containers over one connection until it is lost. Stops watching the
    /// socket file once a container list has arrived.
    pub(crate) async fn run_session(
        &mut self,
        socket_watch: &mut Option<SocketWatch>,
    ) -> Result<!, EngineDisconnectReason> {
        let client = EngineClient::new(&self.config.endpoint, &self.tasks)?;
        self.wait_for_ping(&client).await?;
        self.find_host().await?;
        self.sync.engine_version = self.drive(client.version()).await?;

        let since = events_since(&self.config.endpoint);
        let mut events = pin!(client.events(since, self.config.settings.swarm));
        let first_event = self.subscribe(&client, &mut events).await?;

        // Over SSH, the event stream occupies the connection that is already logged in, so a slow
        // login cannot delay the subscription. Lists and inspections get one more each, and the list
        // of all containers another while it lasts.
        let client = client.independent();
        let mut path_changes = self.config.proxies.path_changes();
        self.follow_proxies().await?;
        let requests = &mut self.reset_requests(&client);
        self.begin_list(&client, &mut requests.lists);
        if let Some(event) = first_event {
            self.on_event(event, requests).await?;
        }

        loop {
            self.publish_proxies(&client, requests);
            requests.images.start_due(&mut self.inventory.images, now());
            let wake = self
                .inventory
                .poll_timeout()
                .into_iter()
                .chain(requests.lists.due())
                .chain(requests.images.due(&self.inventory.images))
                .min();
            let reads_services = self.config.settings.swarm && self.sync.was_synced;
            let reads_stopped = self.is_ready_for_stopped(&requests.stopped);
            let admission = || self.inventory.service_admission();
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
                        self.begin_list(&client, &mut requests.lists);
                    }
                    let actions = self.inventory.handle_timeout(now());
                    self.apply_actions(actions, requests).await?;
                }
                () = sleep_until(requests.lists.overdue) => {
                    requests.lists.overdue = None;
                    self.report_failure(&EngineError::Timeout).await?;
                }
                changes = self.checks.changed() => {
                    self.send(changes, Vec::new(), LoadState::Starting).await?;
                }
                host_ips = self.addresses.changed() => {
                    let actions = self.inventory.handle_host_ips(host_ips, now());
                    self.apply_actions(actions, requests).await?;
                }
                () = self.proxy_changes.changed() => {
                    let state = self.config.proxies.state();
                    let actions = self.inventory.handle_proxies(&state, now());
                    self.apply_actions(actions, requests).await?;
                }
                () = path_changes.changed() => self.on_proxy_paths(),
                Some(request) = self.requests.recv() => self.answer(request).await?,
                list = requests.lists.next() => {
                    self.on_list(list, requests).await?;
                    *socket_watch = None;
                }
                list = requests.services.next(&client, admission), if reads_services => {
                    let actions = self.on_services(list, &mut requests.services);
                    self.apply_actions(actions, requests).await?;
                }
                event = events.next() => {
                    let event = event.ok_or(EngineError::EndOfEvents)??;
                    self.on_event(event, requests).await?;
                }
                done = requests.inspections.next() => self.on_inspected(done, requests).await?,
                list = requests.networks.next() => self.proxies.handle_networks(list),
                done = requests.images.next() => {
                    let actions = self.on_image(done);
                    self.apply_inspection(actions, requests).await?;
                }
                progress = requests.stopped.next(), if reads_stopped => {
                    let actions = self.on_stopped(progress);
                    self.apply_actions(actions, requests).await?;
                }
            }
        }
    }

    /// Forgets the requests of the previous connection, and returns the schedulers for a new one.
    fn reset_requests(&mut self, client: &EngineClient) -> EngineRequests {
        self.inventory.mirror.forget_requests();
        self.inventory.images.repeat_requests();
        self.sync.awaits_inspections = false;
        EngineRequests {
            lists: ContainerListScheduler::new(self.config.follows_lan_networks()),
            stopped: StoppedListScheduler::new(client.clone()),
            inspections: ContainerInspectQueue::new(client.independent()),
            images: ImageInspector::new(client),
            networks: NetworkListRequest::default(),
            services: ServiceListScheduler::new(now()),
        }
    }

    /// Requests the list of running and created containers.
    fn begin_list(&mut self, client: &EngineClient, lists: &mut ContainerListScheduler) {
        let selection = self.inventory.mirror.proxies.selection.clone();
        lists.begin(client, self.inventory.list_admission(), selection);
        self.proxies.begin_list();
        self.inventory.mirror.begin_list(now());
    }

    /// Waits until the engine responds to a ping.
    async fn wait_for_ping(&mut self, client: &EngineClient) -> Result<(), EngineDisconnectReason> {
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

    /// Applies an event to the inventory, and sends the resulting changes to the table.
    async fn on_event(
        &mut self,
        event: ContainerEvent,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        if std::mem::take(&mut requests.lists.unannounced_changes) > 0 {
            self.reporters
                .connection
                .retain(problems::EVENTS_MISSING, |_| false);
        }

        let action = event.action;
        // An unknown container that is removed may be the one that the engine could not list.
        if action == ContainerEventAction::Destroy
            && requests.stopped.has_failed()
            && self.inventory.mirror.get(&event.id).is_none()
        {
            requests.lists.schedule_soon(now());
        }
        if action == ContainerEventAction::Destroy {
            self.retry_refused(&mut requests.lists);
        }
        requests.services.handle_event(&event, now());

        let actions = self.inventory.handle_event(event, now());
        self.apply_actions(actions, requests).await?;
        if self.is_counted_in_metrics(action) {
            self.sink.count_event(action);
        }
        Ok(())
    }

    /// Brings the next list forward if containers were left out for lack of memory.
    fn retry_refused(&self, lists: &mut ContainerListScheduler) {
        if self.inventory.refused_running.is_some() {
            lists.due = lists.due.min(now() + ADMISSION_RETRY_DELAY);
        }
    }

    /// Returns whether an event can add or remove a name. The metrics count only those.
    fn is_counted_in_metrics(&self, action: ContainerEventAction) -> bool {
        if action.is_network_change() {
            return self.config.settings.own_networks.is_some()
                || self.config.mirror_needs().aliases;
        }
        action != ContainerEventAction::Create
    }

    /// Applies the result of an inspection of a container.
    async fn on_inspected(
        &mut self,
        (request, outcome, error): CompletedInspection,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        if let Some(error) = error
            && !request.is_background
        {
            self.report_failed_inspection(&request.id, &error);
        }

        let actions = self.inventory.handle_inspect(&request, outcome, now());
        self.apply_inspection(actions, requests).await
    }

    /// Carries out the actions of an inspection, which completes the first sync if it was the last one.
    async fn apply_inspection(
        &mut self,
        actions: ContainerInventoryActions,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        if self.sync.awaits_inspections && !self.inventory.is_inspecting() {
            self.sync.awaits_inspections = false;
            return self.complete_sync(actions, requests).await;
        }
        self.apply_actions(actions, requests).await
    }

    /// Counts and logs a failed inspection. Raises a problem if it was refused and names depend on it.
    fn report_failed_inspection(&self, id: &ContainerId, error: &EngineError) {
        self.sink.count_error();

        let config = &self.config;
        // A list provides everything else that an inspection would.
        let needs_inspections = config.needs_details() || config.settings.healthy_only;
        if error.status() == Some(403) && needs_inspections {
            let problem = problems::inspections_refused(&config.endpoint);
            self.reporters.connection.raise_with(problem, |problem| {
                tracing::warn!(
                    plugin = PLUGIN, endpoint = %config.endpoint,
                    problem = problem.kind.code, hint = problem.remedy,
                    "containers cannot be inspected, and have only the names that a list \
                     tells: let the proxy pass /containers/ID/json"
                );
            });
        }

        let id = short_id(id);
        tracing::debug!(
            plugin = "docker-cluster", endpoint = %config.endpoint, id, %error,
            "cannot inspect container, retrying"
        );
    }

    /// Applies the list of running and created containers, and schedules the next one.
    async fn on_list(
        &mut self,
        list: Result<EngineList, EngineError>,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        let list = match list {
            Ok(list) => list,
            Err(error) => return self.on_list_failure(error, &mut requests.lists),
        };

        self.reporters.outage.ended();
        requests
            .lists
            .schedule_after_success(self.config.reconcile, now());
        if let Some(absence) = self.availability.end_absence() {
            self.inventory.handle_reconnect(absence, now());
        }

        self.on_lan_networks(list.lan_networks);
        let count_before = self.inventory.totals.containers;
        let earlier_refusal = self.inventory.replace_refusal(list.refusal);
        let mut actions = self.inventory.handle_list(list.containers, now());
        actions.has_changed = true;
        self.proxies.handle_list();
        // The memory may have been short only for a moment, as while the stored names are restored.
        if self.inventory.is_recovering() || self.inventory.totals.containers > count_before {
            self.retry_refused(&mut requests.lists);
        }
        // The event of a container that did not fit was left out, and is not missing.
        if self.sync.is_connection_synced() && actions.has_missed_start && earlier_refusal.is_none()
        {
            self.on_missed_start(&mut requests.lists);
        }

        // The first sync is complete only after its inspections, such as for health, have finished.
        self.sync.awaits_inspections = !self.sync.was_synced && self.inventory.is_inspecting();
        if self.sync.awaits_inspections {
            return self.apply_actions(actions, requests).await;
        }
        self.complete_sync(actions, requests).await
    }

    /// Schedules another attempt, or gives up the connection if it has not synced or keeps failing.
    fn on_list_failure(
        &mut self,
        error: EngineError,
        lists: &mut ContainerListScheduler,
    ) -> Result<(), EngineDisconnectReason> {
        self.availability.note_failure(now());
        lists.failures += 1;
        if !self.sync.is_connection_synced() || lists.failures >= MAX_LIST_FAILURES {
            return Err(EngineDisconnectReason::Lost(error));
        }

        self.sink.count_error();
        lists.due = now() + LIST_RETRY_DELAY;
        Ok(())
    }

    /// Adds the macvlan and ipvlan networks to the mirror, or reports that their list was refused.
    fn on_lan_networks(&mut self, networks: Result<Vec<String>, EngineError>) {
        let is_refused = networks
            .as_ref()
            .is_err_and(|error| error.status() == Some(403));
        let problem = is_refused.then(|| problems::networks_refused(&self.config.endpoint));
        self.reporters
            .connection
            .replace(problems::NETWORKS_REFUSED, problem);
        self.inventory
            .mirror
            .lan_networks
            .add(networks.unwrap_or_default());
    }

    /// Counts a list that has shown a start without an event, and reports it if that recurs.
    fn on_missed_start(&self, lists: &mut ContainerListScheduler) {
        lists.unannounced_changes += 1;
        if lists.unannounced_changes == MAX_UNANNOUNCED_CHANGES {
            let problem = problems::events_missing(&self.config.endpoint);
            self.reporters.connection.raise(problem);
        }
    }

    /// Completes a synchronization with the engine's container list, and carries out the resulting
    /// actions.
    async fn complete_sync(
        &mut self,
        mut actions: ContainerInventoryActions,
        requests: &mut EngineRequests,
    ) -> Result<(), EngineDisconnectReason> {
        if !self.sync.was_synced {
            self.inventory.complete_first_sync(now(), &mut actions);
        }

        let is_first_on_connection = !self.sync.is_connection_synced();
        self.sync.synced_at.get_or_insert_with(now);
        self.apply_actions(actions, requests).await?;

        self.list_stopped(&mut requests.stopped);
        self.sink.set_last_sync(unix_time().as_secs_f64());
        if is_first_on_connection {
            self.on_synced();
        }
        Ok(())
    }

    /// Logs that this connection has synced.
    fn on_synced(&mut self) {
        if std::mem::replace(&mut self.sync.was_synced, true) {
            self.sink.count_reconnect();
        }
        let plugin = "docker-cluster";
        let endpoint = &self.config.endpoint;
        let version = self.sync.engine_version.as_deref();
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
        actions.reached = actions.reached.max(self.inventory.load_state());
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
