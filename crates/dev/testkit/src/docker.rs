//! A fake Docker Engine on a Unix socket.
//!
//! It stores containers, emits the events that a real engine would emit for each operation, and
//! simulates faults on request: errors, delays, outages, and streams cut in the middle of a line.
//! It implements a minimal subset of HTTP/1.1, with one request per connection, and records every
//! request. `tests/docker/fidelity.rs` compares it with a real engine.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::UnixListener;
use tokio::sync::{broadcast, watch};
use tokio::task::JoinSet;

mod connection;
mod filters;
mod images;
mod podman;
mod swarm;

use filters::RequestFilters;
pub use images::FakeImageContent;
pub use swarm::{FakeService, NOT_IN_SWARM};

/// The number of past events kept for late subscribers, as in the real engine.
const MAX_PAST_EVENTS: usize = 256;

/// A fake Docker Engine.
#[derive(Debug)]
pub struct FakeDocker {
    path: PathBuf,
    shared: Arc<FakeDockerShared>,
    /// The accept task, or `None` while the engine is stopped.
    server: Option<JoinSet<()>>,
}

/// A container of the fake engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FakeContainer {
    /// The container ID.
    pub id: String,
    /// The container name, without the leading slash.
    pub name: String,
    /// The image name.
    pub image: String,
    /// The labels and variables that are built into the image.
    pub built_in: FakeImageContent,
    /// The container's labels, including those of its image.
    pub labels: BTreeMap<String, String>,
    /// The state as Docker reports it, such as `running` or `exited`.
    pub state: String,
    /// The exit code of its process, once that has ended.
    pub exit_code: u8,
    /// The health status as Docker reports it, or `None` without a health check.
    pub health: Option<String>,
    /// The environment variables, each as `NAME=VALUE`.
    pub env: Vec<String>,
    /// The name of the container's network and its address in that network.
    pub network: Option<(String, String)>,
    /// The ID or name of another container whose network stack this one shares.
    pub network_host: Option<String>,
    /// The TCP port of the host at which `container_port` is published.
    pub port: Option<u16>,
    /// The port at which its program listens.
    pub container_port: u16,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The bind mounts, each with its path on the host and its path in the container.
    pub mounts: Vec<(String, String)>,
    /// The time of its creation in Unix seconds.
    pub created: i64,
}

/// An HTTP request received by the fake Docker Engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineRequest {
    /// The HTTP method.
    pub method: String,
    /// The path and query string.
    pub target: String,
}

/// A callback that runs in the middle of a request to the fake engine.
type RequestHook = Box<dyn FnOnce(&EngineControl) + Send>;

/// A handle for changing the fake engine's containers and injecting faults. Clones control the same
/// engine.
#[derive(Clone, Debug)]
pub struct EngineControl {
    shared: Arc<FakeDockerShared>,
}

/// The state shared between the fake Docker Engine, its connections and its control handles.
#[derive(Debug)]
struct FakeDockerShared {
    state: Mutex<FakeDockerState>,
    /// The channel that feeds all event streams.
    events: broadcast::Sender<EventStreamItem>,
    /// The number of open event streams.
    subscribers: watch::Sender<usize>,
    stalled_images: watch::Sender<images::StalledImages>,
}

/// The containers, event history and injected faults of the fake Docker Engine.
#[derive(Default)]
struct FakeDockerState {
    containers: BTreeMap<String, FakeContainer>,
    images: images::FakeImages,
    swarm: swarm::FakeSwarm,
    podman: podman::FakePodman,
    /// The drivers of the networks that are not bridges, by name.
    network_drivers: HashMap<String, String>,
    /// The number of lists that have included each container.
    times_listed: HashMap<String, usize>,
    /// Past events, each with its Unix time in nanoseconds.
    past: Vec<(u128, String)>,
    requests: Vec<EngineRequest>,
    /// The error statuses for the next responses, by kind of request.
    failures: HashMap<&'static str, Vec<u16>>,
    /// The delay between reading the container list and sending it.
    list_delay: Duration,
    /// The further delay of a list that includes an exited container.
    exited_list_delay: Duration,
    /// The delay between sending the headers of an event stream and subscribing it.
    subscribe_delay: Duration,
    /// Whether events omit container labels.
    omits_labels: bool,
    /// A callback that runs after the next container list is read and before it is sent.
    after_list: Option<RequestHook>,
    /// A filter for the paths that a simulated socket proxy allows, or `None` to allow all.
    path_filter: Option<fn(&str) -> bool>,
}

/// A message to the open event streams of the fake engine.
#[derive(Clone, Debug)]
enum EventStreamItem {
    /// One event as a line of JSON.
    Line(String),
    /// Final bytes, after which the stream is closed.
    Cut(Vec<u8>),
}

impl FakeDocker {
    /// Starts an engine that listens on `path`.
    ///
    /// # Errors
    ///
    /// If the socket cannot be bound.
    pub fn start(path: impl AsRef<Path>) -> io::Result<Self> {
        let shared = Arc::new(FakeDockerShared {
            state: Mutex::new(FakeDockerState::default()),
            events: broadcast::channel(1_024).0,
            subscribers: watch::channel(0).0,
            stalled_images: watch::Sender::default(),
        });
        let mut docker = Self {
            path: path.as_ref().to_owned(),
            shared,
            server: None,
        };
        docker.resume()?;
        Ok(docker)
    }

    /// Returns the path of the engine's socket.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a handle for changing the engine's containers.
    pub fn control(&self) -> EngineControl {
        EngineControl {
            shared: Arc::clone(&self.shared),
        }
    }

    /// Stops the engine: closes all connections and removes the socket. Containers keep their
    /// state, as with live restore.
    pub fn stop(&mut self) {
        self.kill();
        // The socket may not exist.
        let _ = std::fs::remove_file(&self.path);
    }

    /// Simulates a crash: closes all connections but leaves the socket file, which then refuses
    /// connections.
    pub fn kill(&mut self) {
        self.server = None;
        self.shared.subscribers.send_replace(0);
        self.shared.state.lock().past.clear();
    }

    /// Starts the engine again, on a new socket.
    ///
    /// # Errors
    ///
    /// If the socket cannot be bound.
    pub fn resume(&mut self) -> io::Result<()> {
        self.stop();
        let listener = UnixListener::bind(&self.path)?;
        let shared = Arc::clone(&self.shared);
        let mut server = JoinSet::new();
        server.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                tokio::select! {
                    accepted = listener.accept() => match accepted {
                        Ok((stream, _)) => {
                            let shared = Arc::clone(&shared);
                            connections.spawn(connection::serve(stream, shared));
                        }
                        Err(_) => return,
                    },
                    Some(_) = connections.join_next() => {}
                }
            }
        });
        self.server = Some(server);
        Ok(())
    }

    /// Waits until `count` event streams are open.
    pub async fn subscribed(&self, count: usize) {
        let mut subscribers = self.shared.subscribers.subscribe();
        // The sender lives as long as this engine.
        let _ = subscribers.wait_for(|open| *open == count).await;
    }

    /// Returns the requests received so far.
    pub fn requests(&self) -> Vec<EngineRequest> {
        self.shared.state.lock().requests.clone()
    }
}

impl Drop for FakeDocker {
    fn drop(&mut self) {
        self.stop();
    }
}

impl FakeContainer {
    /// Creates a running container with one label and no health check.
    pub fn new(id: &str, label: &str, value: &str) -> Self {
        Self {
            id: id.to_owned(),
            name: format!("name-{id}"),
            labels: BTreeMap::from([(label.to_owned(), value.to_owned())]),
            state: "running".to_owned(),
            exit_code: 137,
            health: None,
            image: "image:latest".to_owned(),
            built_in: FakeImageContent::default(),
            env: Vec::new(),
            network: None,
            network_host: None,
            port: None,
            container_port: 80,
            command: Vec::new(),
            mounts: Vec::new(),
            created: 0,
        }
    }

    /// Creates what `docker compose run` leaves behind without `--rm`. A higher number is a newer one.
    pub fn exited_job(number: u32) -> Self {
        let id = format!("e{number:063x}");
        let mut job = Self::new(&id, "com.docker.compose.oneoff", "True");
        job.name = format!("archive-job-run-{number:012x}");
        "exited".clone_into(&mut job.state);
        job.created = number.into();
        for (key, value) in [
            ("com.docker.compose.config-hash", id.as_str()),
            ("com.docker.compose.container-number", "1"),
            ("com.docker.compose.depends_on", "db:service_healthy:false"),
            ("com.docker.compose.image", &format!("sha256:{id}")),
            ("com.docker.compose.project", "archive"),
            (
                "com.docker.compose.project.config_files",
                "/srv/archive/compose.yaml",
            ),
            ("com.docker.compose.project.working_dir", "/srv/archive"),
            ("com.docker.compose.service", "job"),
            ("com.docker.compose.slug", &id),
            ("com.docker.compose.version", "2.39.1"),
            ("org.opencontainers.image.created", "2026-03-01T08:00:00Z"),
            (
                "org.opencontainers.image.description",
                "Copies the photos of each phone to a second disk every night",
            ),
            ("org.opencontainers.image.licenses", "MIT"),
            ("org.opencontainers.image.revision", &id),
            (
                "org.opencontainers.image.source",
                "https://git.example.org/home/archive",
            ),
            ("org.opencontainers.image.title", "archive"),
            (
                "org.opencontainers.image.url",
                "https://example.org/archive",
            ),
            ("org.opencontainers.image.version", "1.4.2"),
        ] {
            job = job.with(key, value);
        }
        job
    }

    /// Adds a label.
    #[must_use]
    pub fn with(mut self, label: &str, value: &str) -> Self {
        self.labels.insert(label.to_owned(), value.to_owned());
        self
    }

    /// Adds an environment variable, given as `NAME=VALUE`.
    #[must_use]
    pub fn with_variable(mut self, variable: &str) -> Self {
        self.env.push(variable.to_owned());
        self
    }

    /// Sets the program and its arguments, which are separated by spaces.
    #[must_use]
    pub fn with_command(mut self, command: &str) -> Self {
        self.command = command.split(' ').map(str::to_owned).collect();
        self
    }

    /// Mounts the path `source` of the host at `destination`.
    #[must_use]
    pub fn with_mount(mut self, source: impl AsRef<Path>, destination: &str) -> Self {
        let source = source.as_ref().display().to_string();
        self.mounts.push((source, destination.to_owned()));
        self
    }

    /// Publishes a TCP port of the container at a port of the host.
    #[must_use]
    pub fn with_port(mut self, host: u16, container: u16) -> Self {
        self.port = Some(host);
        self.container_port = container;
        self
    }

    /// Attaches the container to a network with this address.
    #[must_use]
    pub fn in_network(mut self, network: &str, address: &str) -> Self {
        self.network = Some((network.to_owned(), address.to_owned()));
        self
    }

    /// Makes the container share the network stack of another one, given by ID or name.
    #[must_use]
    pub fn in_network_of(mut self, id: &str) -> Self {
        self.network_host = Some(id.to_owned());
        self
    }

    /// Returns the container's `NetworkSettings` as JSON. A stopped container has no address.
    fn networks(&self) -> Value {
        let networks: serde_json::Map<String, Value> = self
            .network
            .iter()
            .map(|(name, address)| {
                let address = if self.state == "exited" {
                    ""
                } else {
                    address.as_str()
                };
                (name.clone(), json!({ "IPAddress": address }))
            })
            .collect();
        json!({ "Networks": networks })
    }

    /// Returns the `Status` text of a list, which includes the health only of a running container.
    fn status_text(&self) -> String {
        match (self.state.as_str(), self.health.as_deref()) {
            ("running", None) => "Up 2 seconds".to_owned(),
            ("running", Some("starting")) => "Up 2 seconds (health: starting)".to_owned(),
            ("running", Some(health)) => format!("Up 2 seconds ({health})"),
            ("paused", _) => "Up 2 seconds (Paused)".to_owned(),
            ("restarting", _) => "Restarting (137) 2 seconds ago".to_owned(),
            _ => format!("Exited ({}) 2 seconds ago", self.exit_code),
        }
    }

    /// Returns whether the container's process exists.
    fn has_process(&self) -> bool {
        matches!(self.state.as_str(), "running" | "paused" | "stopping")
    }

    /// Returns the `Ports` of a list entry.
    fn listed_ports(&self) -> Value {
        let private = self.container_port;
        self.port
            .iter()
            .map(|port| json!({ "PrivatePort": private, "PublicPort": port, "Type": "tcp" }))
            .collect()
    }

    /// Returns the `Mounts` of a list entry or an inspection.
    fn mount_points(&self) -> Value {
        self.mounts
            .iter()
            .map(|(from, to)| json!({ "Type": "bind", "Source": from, "Destination": to }))
            .collect()
    }

    /// Returns the published port in the format of an inspection.
    fn port_map(&self) -> Value {
        let key = format!("{}/tcp", self.container_port);
        match self.port {
            Some(port) => json!({ key: [{ "HostIp": "", "HostPort": port.to_string() }] }),
            None => json!({}),
        }
    }

    /// Returns the container's `HostConfig` as JSON.
    fn host_config(&self) -> Value {
        let mode = self
            .network_host
            .as_ref()
            .map_or_else(|| "default".to_owned(), |id| format!("container:{id}"));
        json!({ "NetworkMode": mode })
    }

    /// Adds a health check in the state `starting`.
    #[must_use]
    pub fn with_health_check(mut self) -> Self {
        self.health = Some("starting".to_owned());
        self
    }
}

impl EngineControl {
    /// Adds a container, or replaces it, without an event.
    pub fn put(&self, container: FakeContainer) {
        let mut state = self.shared.state.lock();
        state.images.pull_for(&container);
        state.containers.insert(container.id.clone(), container);
    }

    /// Removes a container without an event.
    pub fn forget(&self, id: &str) {
        self.shared.state.lock().containers.remove(id);
    }

    /// Adds a container and starts it.
    pub fn run(&self, container: FakeContainer) {
        let id = container.id.clone();
        self.put(container);
        self.start(&id);
    }

    /// Starts a container.
    pub fn start(&self, id: &str) {
        self.set_state(id, "running", "starting");
        self.emit_network(id, "connect");
        self.emit(id, "start");
    }

    /// Stops a container.
    pub fn stop(&self, id: &str) {
        self.emit(id, "kill");
        self.set_state(id, "exited", "unhealthy");
        self.emit(id, "die");
        self.emit_network(id, "disconnect");
        self.emit(id, "stop");
    }

    /// Simulates a crash of a container with a restart policy, which leaves it in the state
    /// `restarting`.
    pub fn fail(&self, id: &str) {
        self.set_state(id, "restarting", "unhealthy");
        self.emit(id, "die");
    }

    /// Simulates a crash of a container without a restart policy.
    pub fn crash(&self, id: &str, exit_code: u8) {
        if let Some(container) = self.shared.state.lock().containers.get_mut(id) {
            container.exit_code = exit_code;
        }
        self.set_state(id, "exited", "unhealthy");
        self.emit(id, "die");
        self.emit_network(id, "disconnect");
    }

    /// Restarts a container.
    pub fn restart(&self, id: &str) {
        self.stop(id);
        self.start(id);
        self.emit(id, "restart");
    }

    /// Kills and removes a container.
    pub fn destroy(&self, id: &str) {
        self.emit(id, "kill");
        self.emit(id, "die");
        self.emit_network(id, "disconnect");
        self.emit(id, "destroy");
        self.forget(id);
    }

    /// Pauses a container.
    pub fn pause(&self, id: &str) {
        self.set_state(id, "paused", "unhealthy");
        self.emit(id, "pause");
    }

    /// Unpauses a container, which is unhealthy until its next health check.
    pub fn unpause(&self, id: &str) {
        self.set_state(id, "running", "unhealthy");
        self.emit(id, "unpause");
    }

    /// Renames a container.
    pub fn rename(&self, id: &str, name: &str) {
        if let Some(container) = self.shared.state.lock().containers.get_mut(id) {
            name.clone_into(&mut container.name);
        }
        self.emit(id, "rename");
    }

    /// Moves a container to another network.
    pub fn move_to(&self, id: &str, network: &str, address: &str) {
        self.emit_network(id, "disconnect");
        if let Some(container) = self.shared.state.lock().containers.get_mut(id) {
            container.network = Some((network.to_owned(), address.to_owned()));
        }
        self.emit_network(id, "connect");
    }

    /// Sets the driver of a network, which is `bridge` by default.
    pub fn set_network_driver(&self, network: &str, driver: &str) {
        let drivers = &mut self.shared.state.lock().network_drivers;
        drivers.insert(network.to_owned(), driver.to_owned());
    }

    /// Sets a container's health status and emits the event.
    pub fn set_health(&self, id: &str, health: &str) {
        if let Some(container) = self.shared.state.lock().containers.get_mut(id) {
            container.health = Some(health.to_owned());
        }
        self.emit(id, &format!("health_status: {health}"));
    }

    /// Emits an event about a container, whatever its state.
    pub fn emit(&self, id: &str, action: &str) {
        let mut state = self.shared.state.lock();
        let Some(container) = state.containers.get(id) else {
            return;
        };
        let time = unix_nanos();
        let line = event_line(container, action, state.omits_labels, time);
        self.send(&mut state, time, line);
    }

    /// Adds or replaces a service without an event, as happens when its tasks change.
    pub fn put_service(&self, service: FakeService) {
        self.shared
            .state
            .lock()
            .swarm
            .services
            .insert(service.name.clone(), service);
    }

    /// Creates or updates a service.
    pub fn deploy(&self, service: FakeService) {
        let name = service.name.clone();
        let is_new = !self.shared.state.lock().swarm.services.contains_key(&name);
        self.put_service(service);
        self.emit_swarm("service", &name, if is_new { "create" } else { "update" });
    }

    /// Removes a service.
    pub fn remove_service(&self, name: &str) {
        self.shared.state.lock().swarm.services.remove(name);
        self.emit_swarm("service", name, "remove");
    }

    /// Makes swarm requests fail with this status and message, or succeed again if `refusal` is
    /// `None`.
    pub fn refuse_swarm(&self, refusal: Option<(u16, &'static str)>) {
        self.shared.state.lock().swarm.refusal = refusal;
        self.emit_swarm("node", "1", "update");
    }

    /// Emits an event about a service or a node.
    fn emit_swarm(&self, kind: &str, name: &str, action: &str) {
        let time = unix_nanos();
        let event = json!({
            "Type": kind,
            "Action": action,
            "Actor": { "ID": name, "Attributes": { "name": name } },
            "scope": "swarm",
            "timeNano": u64::try_from(time).unwrap_or_default(),
        });
        self.send(&mut self.shared.state.lock(), time, format!("{event}\n"));
    }

    /// Emits an event about the network that a container is in.
    fn emit_network(&self, id: &str, action: &str) {
        let mut state = self.shared.state.lock();
        let network = state.containers.get(id).and_then(|it| it.network.as_ref());
        let Some((name, _)) = network else {
            return;
        };
        let time = unix_nanos();
        let event = json!({
            "Type": "network",
            "Action": action,
            "Actor": { "ID": format!("id-of-{name}"), "Attributes": { "container": id, "name": name } },
            "scope": "local",
            "timeNano": u64::try_from(time).unwrap_or_default(),
        });
        self.send(&mut state, time, format!("{event}\n"));
    }

    /// Sends an event to current subscribers and stores it for later ones.
    fn send(&self, state: &mut FakeDockerState, time: u128, line: String) {
        state.past.push((time, line.clone()));
        let excess = state.past.len().saturating_sub(MAX_PAST_EVENTS);
        state.past.drain(..excess);
        // There may be no subscriber. Sending under the lock ensures that a new subscriber neither
        // misses the event nor gets it twice.
        let _ = self.shared.events.send(EventStreamItem::Line(line));
    }

    /// Writes `final_text` to all event streams and closes them.
    pub fn cut_events(&self, final_text: &str) {
        let _ = self
            .shared
            .events
            .send(EventStreamItem::Cut(final_text.as_bytes().to_vec()));
    }

    /// Makes the next `count` list requests fail with status 500.
    pub fn fail_lists(&self, count: usize) {
        self.shared
            .state
            .lock()
            .failures
            .insert("list", vec![500; count]);
    }

    /// Makes the next `count` inspect requests fail with status 500.
    pub fn fail_inspections(&self, count: usize) {
        self.shared
            .state
            .lock()
            .failures
            .insert("inspect", vec![500; count]);
    }

    /// Delays list responses after the containers have been read, so that they can be out of date.
    pub fn delay_lists(&self, delay: Duration) {
        self.shared.state.lock().list_delay = delay;
    }

    /// Delays the lists that include an exited container.
    pub fn delay_lists_of_exited(&self, delay: Duration) {
        self.shared.state.lock().exited_list_delay = delay;
    }

    /// Returns the number of lists that have included a container.
    pub fn times_listed(&self, id: &str) -> usize {
        let state = self.shared.state.lock();
        state.times_listed.get(id).copied().unwrap_or_default()
    }

    /// Delays the subscription of event streams after their headers are sent.
    pub fn delay_subscriptions(&self, delay: Duration) {
        self.shared.state.lock().subscribe_delay = delay;
    }

    /// Simulates a socket proxy that responds with 403 unless `paths` accepts the request path.
    pub fn restrict_paths(&self, paths: fn(&str) -> bool) {
        self.shared.state.lock().path_filter = Some(paths);
    }

    /// Omits container labels from events. Docker and Podman 4 send them, but a client cannot rely on that.
    pub fn omit_labels(&self) {
        self.shared.state.lock().omits_labels = true;
    }

    /// Runs `hook` after the next container list is read and before it is sent.
    pub fn after_list(&self, hook: impl FnOnce(&Self) + Send + 'static) {
        self.shared.state.lock().after_list = Some(Box::new(hook));
    }

    /// Sets a container's state, and its health status if it has a health check.
    fn set_state(&self, id: &str, value: &str, health: &str) {
        if let Some(container) = self.shared.state.lock().containers.get_mut(id) {
            value.clone_into(&mut container.state);
            if let Some(status) = &mut container.health {
                health.clone_into(status);
            }
        }
    }
}

impl FakeDockerState {
    /// Takes the next injected error status for a kind of request.
    fn next_failure(&mut self, kind: &str) -> Option<u16> {
        self.failures.get_mut(kind)?.pop()
    }

    /// Builds the response to `/containers/json`, or the message of its error, and returns it with
    /// its delay.
    fn list(&mut self, filters: &RequestFilters) -> (Result<Value, String>, Duration) {
        let selected: Vec<&FakeContainer> = self
            .containers
            .values()
            .filter(|container| filters.accepts(container, self.podman.is_imitated))
            .collect();
        if let Some(message) = self.podman.list_error(filters, &selected) {
            return (Err(message), self.list_delay);
        }
        let mut delay = self.list_delay;
        if selected.iter().any(|container| container.state == "exited") {
            delay += self.exited_list_delay;
        }
        for container in &selected {
            *self.times_listed.entry(container.id.clone()).or_default() += 1;
        }
        let entries = selected.iter().map(|container| self.list_entry(container));
        (Ok(entries.collect()), delay)
    }

    /// Builds the response to `/networks`, with the networks that containers are in.
    fn networks(&self) -> Value {
        let names: BTreeSet<&str> = self
            .containers
            .values()
            .filter_map(|container| container.network.as_ref())
            .map(|(name, _)| name.as_str())
            .collect();
        names
            .into_iter()
            .map(|name| {
                let driver = match self.network_drivers.get(name) {
                    Some(driver) => driver,
                    None if name == "host" => "host",
                    None => "bridge",
                };
                json!({ "Id": format!("id-of-{name}"), "Name": name, "Driver": driver })
            })
            .collect()
    }

    fn list_entry(&self, container: &FakeContainer) -> Value {
        let mut entry = json!({
            "Id": container.id,
            "Names": [format!("/{}", container.name)],
            "Image": container.image,
            "ImageID": container.image_id(),
            "Command": container.command.join(" "),
            "Mounts": container.mount_points(),
            "Created": container.created,
            "Labels": container.labels,
            "State": container.state,
            "Status": container.status_text(),
            "Ports": [],
            "NetworkSettings": container.networks(),
        });
        if container.has_process() || self.podman.is_imitated {
            entry["Ports"] = container.listed_ports();
        }
        if !self.podman.is_imitated {
            entry["HostConfig"] = container.host_config();
        }
        entry
    }

    /// Builds the response to `/containers/{id}/json`, or returns `None` if there is no such
    /// container.
    fn inspect(&self, id: &str) -> Option<Value> {
        let container = self.containers.get(id).or_else(|| {
            self.containers
                .values()
                .find(|container| container.name == id)
        })?;
        let mut state = json!({
            "Status": container.state,
            "Running": matches!(container.state.as_str(), "running" | "paused" | "restarting"),
            "Paused": container.state == "paused",
            "Restarting": container.state == "restarting",
            "ExitCode": if container.has_process() { 0 } else { container.exit_code },
        });
        if let Some(health) = &container.health {
            state["Health"] = json!({ "Status": health, "FailingStreak": 0, "Log": [] });
        }
        let mut host_config = container.host_config();
        host_config["PortBindings"] = container.port_map();
        let mut settings = container.networks();
        if container.has_process() {
            settings["Ports"] = container.port_map();
        }
        Some(json!({
            "Id": container.id,
            "Name": format!("/{}", container.name),
            "Image": container.image_id(),
            "State": state,
            "Config": {
                "Image": container.image,
                "Labels": container.labels,
                "Env": container.env,
                "Cmd": container.command,
            },
            "Mounts": container.mount_points(),
            "HostConfig": host_config,
            "NetworkSettings": settings,
        }))
    }
}

impl std::fmt::Debug for FakeDockerState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FakeDockerState")
            .field("containers", &self.containers)
            .finish_non_exhaustive()
    }
}

/// Formats a container event as a line of `/events`.
fn event_line(container: &FakeContainer, action: &str, omits_labels: bool, time: u128) -> String {
    let mut attributes = if omits_labels {
        BTreeMap::new()
    } else {
        container.labels.clone()
    };
    attributes.insert("image".to_owned(), container.image.clone());
    attributes.insert("name".to_owned(), container.name.clone());
    let seconds = u64::try_from(time / 1_000_000_000).unwrap_or_default();
    let event = json!({
        "status": action,
        "id": container.id,
        "from": container.image,
        "Type": "container",
        "Action": action,
        "Actor": { "ID": container.id, "Attributes": attributes },
        "scope": "local",
        "time": seconds,
        "timeNano": u64::try_from(time).unwrap_or_default(),
    });
    format!("{event}\n")
}

/// Returns the Unix time in nanoseconds.
#[expect(clippy::disallowed_methods, reason = "an engine stamps its events")]
fn unix_nanos() -> u128 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_nanos()
}
