//! The requests to the Docker Engine API, which bollard builds and whose responses it decodes.
//!
//! All are `GET` requests that a read-only socket proxy allows: `/_ping`, `/version`, `/events`,
//! `/containers/json`, `/containers/{id}/json`, `/images/{id}/json`, `/networks`, and with `swarm` also
//! `/services`, `/tasks` and `/nodes`. Podman's own list of networks is requested only if `/networks` fails.

use std::collections::{BTreeSet, HashMap};
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bollard::Docker;
use bollard::errors::Error as BollardError;
use bollard::models::ContainerSummary;
use bollard::query_parameters::EventsOptions;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use portolan_client::read_body;
use portolan_runtime::Tasks;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::engine::connection::EngineConnection;
use crate::engine::endpoint::EngineEndpoint;
use crate::engine::error::EngineError;
use crate::engine::image::ImageDescription;
use crate::engine::list_reader::ListReader;
use crate::engine::swarm::SwarmJoin;
use crate::engine::{events, image, inspection, lenient, list, relay};
use crate::facts::event::ContainerEvent;
use crate::facts::image::{ImageDefaults, ImageId, ImageInspectResult};
use crate::facts::network::LanNetworks;
use crate::facts::ports::Exposure;
use crate::facts::{ContainerFacts, ContainerId, ContainerInspectResult, short_id, variables};

const LIST_TIMEOUT: Duration = Duration::from_secs(30);

const INSPECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum size of the description of an image, in octets.
const MAX_IMAGE_SIZE: usize = 16 << 20;

/// Timeout of `/networks`. It is short because the container list waits for it.
const NETWORKS_TIMEOUT: Duration = Duration::from_secs(3);

/// Timeout of `/version`. It is short because the version is only informational.
const VERSION_TIMEOUT: Duration = Duration::from_secs(1);

/// The path that lists all containers, whatever their state.
const ALL_CONTAINERS: &str = "/containers/json?all=true";

/// The path that lists the networks in Podman's own API.
const PODMAN_NETWORKS: &str = "/v4.0.0/libpod/networks/json";

/// Maximum number of IDs in a request. They fit into the 8 KiB that nginx allows for a request line.
const MAX_REQUESTED_IDS: usize = 256;

/// The states in which a container has names, or is about to get them.
const LIVE_STATES: [&str; 4] = ["running", "paused", "created", "restarting"];

/// The states that are asked for in turn if the engine rejects [`LIVE_STATES`]. Podman has no state
/// `restarting`. It also fails every list that includes a container which its storage has lost, and
/// after a power cut that may be a created one.
const FALLBACK_STATES: [&[&str]; 2] = [&["running", "paused", "created"], &["running", "paused"]];

/// The path that lists the Swarm tasks that should be running, or wait to replace another: `filters` is
/// `{"desired-state":["running","ready"]}`.
const TASKS: &str = "/tasks?filters=%7B%22desired-state%22%3A%5B%22running%22%2C%22ready%22%5D%7D";

/// The events of containers and networks, under their Docker and Podman names.
const EVENTS: [&str; 14] = [
    "create",
    "start",
    "restart",
    "die",
    "died",
    "stop",
    "destroy",
    "remove",
    "pause",
    "unpause",
    "rename",
    "health_status",
    "connect",
    "disconnect",
];

/// An API client for one connection to a Docker Engine.
#[derive(Clone)]
pub(crate) struct EngineClient {
    connection: EngineConnection,
    tasks: Tasks,
    /// Notified when the response to `/events` begins.
    subscribed: Arc<Notify>,
}

/// The driver of a network.
#[derive(Debug)]
pub(crate) struct NetworkDriver {
    /// The ID or the name of the network.
    pub(crate) id: String,
    pub(crate) driver: String,
}

impl EngineClient {
    /// Creates a client without sending anything.
    ///
    /// # Errors
    ///
    /// Fails if the TLS certificates cannot be read.
    pub(crate) fn new(endpoint: &EngineEndpoint, tasks: &Tasks) -> Result<Self, EngineError> {
        Ok(Self {
            connection: EngineConnection::new(endpoint, tasks)?,
            tasks: tasks.clone(),
            subscribed: Arc::new(Notify::new()),
        })
    }

    /// Returns a client whose requests do not wait for those of this one. Over SSH, it logs in
    /// again when it sends its first request.
    pub(crate) fn independent(&self) -> Self {
        Self {
            connection: self.connection.independent(),
            ..self.clone()
        }
    }

    pub(crate) fn connection(&self) -> &EngineConnection {
        &self.connection
    }

    /// Returns the engine's version, or `None` if the request fails.
    pub(crate) async fn version(&self) -> Option<String> {
        // A proxy may treat this path differently from the others.
        let docker = self.docker_on(self.connection.with_own_prefix(), Ok);
        let version = complete(VERSION_TIMEOUT, docker.version(), lenient::object).await;
        version.ok()?.version
    }

    /// Subscribes to events, starting at the Unix time `since` if given. The
    /// subscription is established once [`EngineClient::subscribed`] is notified.
    pub(crate) fn events(
        &self,
        since: Option<Duration>,
        with_swarm: bool,
    ) -> impl Stream<Item = Result<ContainerEvent, EngineError>> + use<> {
        // To bollard, a stream that fails just ends. The cause is kept here, and follows the events.
        let failure = Arc::new(Mutex::new(None));
        let client = self.clone();
        let cause = Arc::clone(&failure);
        let docker = relay::docker(&self.tasks, move |target| {
            let client = client.clone();
            let cause = Arc::clone(&cause);
            async move {
                let answer = client.connection.get(&target).await?;
                client.subscribed.notify_one();
                Ok(events::lines(answer.into_body()).filter_map(move |line| {
                    ready(line.map_err(|error| *cause.lock() = Some(error)).ok())
                }))
            }
        });
        let messages = docker.events(Some(EventsOptions {
            since: since.map(|time| format!("{}.{:09}", time.as_secs(), time.subsec_nanos())),
            until: None,
            filters: Some(event_filters(with_swarm)),
        }));
        let failure = stream::iter([failure]).filter_map(|it| ready(it.lock().take().map(Err)));
        messages
            .map_err(EngineError::from)
            .try_filter_map(|message| ready(Ok(events::convert(message))))
            .chain(failure)
    }

    /// Returns the signal that is notified when the response to `/events` begins.
    pub(crate) fn subscribed(&self) -> Arc<Notify> {
        Arc::clone(&self.subscribed)
    }

    /// Lists the containers that are running, paused, restarting or created, and for which `is_kept`
    /// is true. That function may also remove facts.
    pub(crate) async fn list_live(
        &self,
        mut is_kept: impl FnMut(&mut ContainerFacts) -> bool,
    ) -> Result<Vec<ContainerFacts>, EngineError> {
        let mut list = self.list_where("status", &LIVE_STATES, &mut is_kept).await;
        for states in FALLBACK_STATES {
            if !list.as_ref().is_err_and(EngineError::is_from_engine) {
                break;
            }
            list = self.list_where("status", states, &mut is_kept).await;
        }
        list
    }

    /// Lists those of the containers `ids` that exist, in batches.
    pub(crate) fn list_by_id(
        self,
        ids: &BTreeSet<ContainerId>,
    ) -> impl Stream<Item = Result<Vec<ContainerFacts>, EngineError>> + use<> {
        stream::iter(ids.clone())
            .chunks(MAX_REQUESTED_IDS)
            .then(move |ids| {
                let client = self.clone();
                async move {
                    let short_ids: Vec<&str> = ids.iter().map(|id| short_id(id)).collect();
                    client.list_where("id", &short_ids, |_| true).await
                }
            })
    }

    /// Lists all containers, in batches.
    pub(crate) fn list_all(self) -> impl Stream<Item = Result<Vec<ContainerFacts>, EngineError>> {
        self.read_list(ALL_CONTAINERS.to_owned())
    }

    fn read_list(
        self,
        target: String,
    ) -> impl Stream<Item = Result<Vec<ContainerFacts>, EngineError>> {
        self.batches(target)
            .map_ok(move |summaries| self.convert_list(summaries))
    }

    /// Requests a list, and returns its entries in batches.
    fn batches<T: DeserializeOwned>(
        &self,
        target: String,
    ) -> impl Stream<Item = Result<Vec<T>, EngineError>> + use<T> {
        let connection = self.connection.clone();
        stream::once(async move { connection.get(&target).await })
            .map_ok(|response| ListReader::new(response.into_body()).into_batches())
            .try_flatten()
    }

    /// Requests a list, and passes each batch of its entries to `add`.
    async fn for_each_batch<T: DeserializeOwned>(
        &self,
        target: &str,
        mut add: impl FnMut(Vec<T>) -> Result<(), serde_json::Error>,
    ) -> Result<(), EngineError> {
        let list = self
            .batches(target.to_owned())
            .try_for_each(|batch| ready(add(batch).map_err(EngineError::from)));
        timeout(LIST_TIMEOUT, list)
            .await
            .map_err(|_| EngineError::Timeout)?
    }

    /// Lists the containers that have one of the `values` of the filter `name`.
    async fn list_where(
        &self,
        name: &str,
        values: &[&str],
        mut is_kept: impl FnMut(&mut ContainerFacts) -> bool,
    ) -> Result<Vec<ContainerFacts>, EngineError> {
        let filters = serde_json::to_string(&HashMap::from([filter(name, values)]))?;
        let filters: String = form_urlencoded::byte_serialize(filters.as_bytes()).collect();
        let list = self
            .clone()
            .read_list(format!("{ALL_CONTAINERS}&filters={filters}"))
            .try_fold(Vec::new(), |mut list, mut batch| {
                batch.retain_mut(&mut is_kept);
                list.extend(batch);
                ready(Ok(list))
            });
        timeout(LIST_TIMEOUT, list)
            .await
            .map_err(|_| EngineError::Timeout)?
    }

    fn convert_list(&self, summaries: Vec<ContainerSummary>) -> Vec<ContainerFacts> {
        let mut list = list::convert(summaries);
        for facts in &mut list {
            self.correct_ports(facts);
        }
        list
    }

    /// Adds IPv6 for Podman, which reports only 0.0.0.0 for a port that it forwards in both families.
    fn correct_ports(&self, facts: &mut ContainerFacts) {
        if !self.connection.is_podman() {
            return;
        }
        if let Some(networks) = &mut facts.networks {
            networks.extend_ipv4_wildcard();
        }
        // Podman also passes the listening sockets of systemd on to a container.
        if facts.exposure == Exposure::Closed {
            facts.exposure = Exposure::Open;
        }
    }

    /// Returns the IDs and the names of the macvlan and ipvlan networks.
    pub(crate) async fn lan_networks(&self) -> Result<Vec<String>, EngineError> {
        let networks = self.network_drivers().await?;
        Ok(networks
            .into_iter()
            .filter(|network| LanNetworks::is_driver(&network.driver))
            .map(|network| network.id)
            .collect())
    }

    /// Returns the driver of each network under its ID, and under its name, which Podman before 2025
    /// reports as the ID.
    pub(crate) async fn network_drivers(&self) -> Result<Vec<NetworkDriver>, EngineError> {
        match self.docker_network_drivers().await {
            // Podman 4 reads all containers for this list, and fails if its storage has lost one.
            Err(error) if error.is_from_engine() && self.connection.is_podman() => {
                self.podman_network_drivers().await
            }
            networks => networks,
        }
    }

    async fn podman_network_drivers(&self) -> Result<Vec<NetworkDriver>, EngineError> {
        #[derive(Deserialize)]
        struct Network {
            id: String,
            name: String,
            driver: String,
        }
        let response = self.connection.fetch_versioned(PODMAN_NETWORKS);
        let body = timeout(NETWORKS_TIMEOUT, response)
            .await
            .map_err(|_| EngineError::Timeout)??;
        let networks: Vec<Network> = serde_json::from_slice(&body)?;
        Ok(networks
            .into_iter()
            .flat_map(|network| NetworkDriver::under([network.id, network.name], network.driver))
            .collect())
    }

    async fn docker_network_drivers(&self) -> Result<Vec<NetworkDriver>, EngineError> {
        let docker = self.docker_on(self.connection.with_own_prefix(), Ok);
        let networks =
            complete(NETWORKS_TIMEOUT, docker.list_networks(None), lenient::list).await?;
        Ok(networks
            .into_iter()
            .flat_map(|network| {
                let ids = network.id.into_iter().chain(network.name);
                NetworkDriver::under(ids, network.driver.unwrap_or_default())
            })
            .collect())
    }

    /// Lists the Swarm services for which `is_kept` is true, with their tasks.
    pub(crate) async fn services(
        &self,
        mut is_kept: impl FnMut(&ContainerFacts) -> bool,
    ) -> Result<Vec<ContainerFacts>, EngineError> {
        let mut swarm = SwarmJoin::default();
        self.for_each_batch("/services", |services| {
            swarm.add_services(services, &mut is_kept)
        })
        .await?;
        self.for_each_batch("/nodes", |nodes| swarm.add_nodes(nodes))
            .await?;
        self.for_each_batch(TASKS, |tasks| {
            swarm.add_tasks(tasks);
            Ok(())
        })
        .await?;
        Ok(swarm.finish())
    }

    /// Inspects a container. Also returns the error if the request was refused or failed.
    pub(crate) async fn inspect(&self, id: &str) -> (ContainerInspectResult, Option<EngineError>) {
        let docker = self.docker_on(self.connection.clone(), |body| {
            variables::remove_others(&body)
        });
        match complete(
            INSPECT_TIMEOUT,
            docker.inspect_container(id, None),
            lenient::object,
        )
        .await
        {
            Ok(response) => {
                let mut facts = inspection::convert(id, response);
                self.correct_ports(&mut facts);
                (ContainerInspectResult::Found(facts), None)
            }
            Err(error) if error.status() == Some(404) => (ContainerInspectResult::Gone, None),
            Err(error) if error.status() == Some(403) => {
                (ContainerInspectResult::Refused, Some(error))
            }
            Err(error) => (ContainerInspectResult::Failed, Some(error)),
        }
    }

    /// Inspects an image. Also returns the error if there is one.
    pub(crate) async fn inspect_image(
        &self,
        id: &str,
    ) -> (ImageInspectResult, Option<EngineError>) {
        match self.foreign_defaults(id).await {
            Ok(defaults) => (ImageInspectResult::Found(defaults), None),
            Err(error) => (image::result_of_error(&error), Some(error)),
        }
    }

    async fn foreign_defaults(&self, id: &str) -> Result<ImageDefaults, EngineError> {
        let image = self.describe_image(id.into()).await?;
        image
            .foreign_defaults(|parent| self.describe_image(parent))
            .await
    }

    async fn describe_image(&self, id: ImageId) -> Result<ImageDescription, EngineError> {
        let image = timeout(INSPECT_TIMEOUT, self.fetch_image(&id))
            .await
            .map_err(|_| EngineError::Timeout)??;
        // Podman infers the parent from shared layers, so a pulled image may have one too.
        if self.connection.is_podman() {
            return Ok(image.without_parent());
        }
        Ok(image)
    }

    async fn fetch_image(&self, id: &str) -> Result<ImageDescription, EngineError> {
        let response = self.connection.get(&format!("/images/{id}/json")).await?;
        let body = read_body(response.into_body(), MAX_IMAGE_SIZE).await?;
        Ok(image::parse(&body)?)
    }

    /// Returns a bollard client for responses that are read in one piece, and pass through `adapt`.
    fn docker_on(
        &self,
        connection: EngineConnection,
        adapt: fn(Vec<u8>) -> Result<Vec<u8>, serde_json::Error>,
    ) -> Docker {
        relay::docker(&self.tasks, move |target| {
            let connection = connection.clone();
            async move {
                Ok(stream::iter([
                    adapt(connection.fetch(&target).await?)?.into()
                ]))
            }
        })
    }
}

impl NetworkDriver {
    /// Returns one entry for each of the `ids` of a network.
    fn under(ids: impl IntoIterator<Item = String>, driver: String) -> impl Iterator<Item = Self> {
        ids.into_iter().map(move |id| Self {
            id,
            driver: driver.clone(),
        })
    }
}

/// Waits up to `limit` for a request of bollard. If its model rejects the response, decodes that
/// with `decode` instead.
async fn complete<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, BollardError>>,
    decode: fn(&str) -> Result<T, serde_json::Error>,
) -> Result<T, EngineError> {
    match timeout(limit, request).await {
        Ok(Err(BollardError::JsonDataError { contents, .. })) => Ok(decode(&contents)?),
        Ok(result) => Ok(result?),
        Err(_) => Err(EngineError::Timeout),
    }
}

fn event_filters(with_swarm: bool) -> HashMap<String, Vec<String>> {
    let mut types = vec!["container", "network"];
    let mut events = EVENTS.to_vec();
    if with_swarm {
        types.extend(["service", "node"]);
        events.push("update");
    }
    HashMap::from([filter("type", &types), filter("event", &events)])
}

fn filter(name: &str, values: &[&str]) -> (String, Vec<String>) {
    let values = values.iter().map(|&value| value.to_owned());
    (name.to_owned(), values.collect())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::facts::ports::PublishedPorts;

    /// Returns a client of an engine that gives every request the same response.
    async fn client_of(header: &str, body: &str, tasks: &Tasks) -> EngineClient {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("tcp://{}", listener.local_addr().unwrap());
        let response = format!("HTTP/1.1 200 OK\r\n{header}\r\nConnection: close\r\n\r\n{body}");
        tasks.spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                assert!(stream.read(&mut [0; 4_096]).await.unwrap() > 0);
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        EngineClient::new(&EngineEndpoint::parse(&url, None).unwrap(), tasks).unwrap()
    }

    #[tokio::test]
    async fn only_the_parents_that_docker_reports_are_believed() {
        let image =
            r#"{"Parent": "sha256:ab", "Metadata": {"LastTagTime": "2027-01-09T14:57:08Z"}}"#;
        for (header, is_believed) in [
            ("Server: Docker/28.2.2 (linux)", true),
            ("Libpod-Api-Version: 5.8.2", false),
        ] {
            let tasks = Tasks::default();
            let client = client_of(header, image, &tasks).await;
            let described = client.describe_image("cd".into()).await.unwrap();
            let reported = image::parse(image.as_bytes()).unwrap();
            assert_eq!(described == reported, is_believed, "{header}");
        }
    }

    #[tokio::test]
    async fn the_ipv4_wildcard_stands_for_both_families_only_with_podman() {
        let podman = "Libpod-Api-Version: 5.8.2";
        let docker = "Server: Docker/28.2.2 (linux)";
        let at = |address: &str| PublishedPorts::At([address.parse().unwrap()].into());
        let ipv4 = r#""a": {"IPAddress": "10.88.0.2"}"#;
        let both = r#""a": {"IPAddress": "10.89.0.2", "GlobalIPv6Address": "fd00::2"}"#;
        for (header, networks, address, expected) in [
            (podman, both, "0.0.0.0", PublishedPorts::Everywhere),
            (podman, "", "0.0.0.0", PublishedPorts::Everywhere),
            (podman, ipv4, "0.0.0.0", at("0.0.0.0")),
            (podman, both, "192.0.2.2", at("192.0.2.2")),
            (docker, both, "0.0.0.0", at("0.0.0.0")),
        ] {
            let container = format!(
                r#"{{"Id": "c1", "Ports": [{{"IP": "{address}", "Type": "tcp", "PrivatePort": 80, "PublicPort": 80}}],
                "NetworkSettings": {{"Networks": {{{networks}}}, "Ports": {{"80/tcp": [{{"HostIp": "{address}"}}]}}}}}}"#
            );
            let tasks = Tasks::default();
            let client = client_of(header, &format!("[{container}]"), &tasks).await;
            let listed = client.list_live(|_| true).await.unwrap().remove(0);
            let client = client_of(header, &container, &tasks).await;
            let (ContainerInspectResult::Found(inspected), _) = client.inspect("c1").await else {
                panic!("{container}")
            };
            for observed in [listed, inspected] {
                let ports = observed.networks.unwrap().ports(&LanNetworks::default());
                assert_eq!(ports, expected, "{header}: {container}");
            }
        }
    }
}
