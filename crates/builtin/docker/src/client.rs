//! A client for the Docker Engine API. It sends only `GET` requests, which a read-only socket proxy
//! allows: `/_ping`, `/version`, `/events`, `/containers/json`, `/containers/{id}/json`, and with
//! `swarm` also `/services`, `/tasks` and `/nodes`. All paths except `/_ping` are prefixed with the
//! API version.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, TryStreamExt as _, stream};
use hyper::Response;
use hyper::body::Incoming;
use parking_lot::Mutex;
use portolan_client::read_body;
use portolan_runtime::Tasks;
use serde::Deserialize;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::config::DockerConfig;
use crate::endpoint::EngineEndpoint;
use crate::error::EngineError;
use crate::events::event_stream;
use crate::list::ContainerList;
use crate::model::{ContainerEvent, ContainerInspectResult, ObservedContainer};
use crate::swarm::SwarmService;
use crate::transport::EngineTransport;
use crate::version::ApiVersionPrefix;
use crate::{inspection, swarm};

/// Timeout of `/_ping`. It is long because a starting engine accepts connections before it
/// responds.
const PING_TIMEOUT: Duration = Duration::from_secs(60);

const LIST_TIMEOUT: Duration = Duration::from_secs(30);

const INSPECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of `/version`. It is short because the version is only informational.
const VERSION_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for reading the body of an error response. The status code alone is enough to go on.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// The state of a container that is about to be restarted. Podman has no such state and rejects it
/// in a filter.
const RESTARTING: &str = "restarting";

/// The states of a container that exists but does not run.
const STOPPED: &[&str] = &["exited", "created"];

const LIST_ALL: &str = "/containers/json?all=1";

/// The path that lists the Swarm tasks that should be running: `filters` is
/// `{"desired-state":["running"]}`.
const TASKS: &str = "/tasks?filters=%7B%22desired-state%22%3A%5B%22running%22%5D%7D";

/// The container events to subscribe to, under their Docker and Podman names.
const EVENTS: [&str; 11] = [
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
];

/// Maximum number of attempts per request, each with a different API version prefix.
const MAX_ATTEMPTS: usize = 3;

/// Maximum length of a chain of containers that is followed when each shares the network of the
/// next.
const MAX_SHARING_DEPTH: usize = 4;

/// Maximum size of a response in octets, enough for a list of 100,000 containers.
const MAX_RESPONSE_SIZE: usize = 256 << 20;

/// Maximum size of an error response in octets.
const MAX_ERROR_BODY_SIZE: usize = 1 << 20;

const MAX_ERROR_MESSAGE_CHARS: usize = 300;

/// An API client for one connection to a Docker Engine.
#[derive(Clone)]
pub(crate) struct EngineClient {
    transport: EngineTransport,
    /// The API version prefix of request paths, as negotiated so far.
    prefix: Arc<Mutex<ApiVersionPrefix>>,
    /// Notified when the response to `/events` begins.
    subscribed: Arc<Notify>,
}

impl EngineClient {
    /// Creates a client without sending anything.
    ///
    /// # Errors
    ///
    /// Fails if the TLS certificates cannot be read.
    pub(crate) fn new(endpoint: &EngineEndpoint, tasks: &Tasks) -> Result<Self, EngineError> {
        Ok(Self {
            transport: EngineTransport::new(endpoint, tasks)?,
            prefix: Arc::new(Mutex::new(ApiVersionPrefix::for_engine(None))),
            subscribed: Arc::new(Notify::new()),
        })
    }

    /// Returns a client whose requests do not wait for those of this one. Over SSH, it logs in
    /// again when it sends its first request.
    pub(crate) fn independent(&self) -> Self {
        Self {
            transport: self.transport.independent(),
            ..self.clone()
        }
    }

    /// Returns whether the client sends only one request at a time.
    pub(crate) fn is_sequential(&self) -> bool {
        matches!(self.transport, EngineTransport::Ssh(_))
    }

    /// Checks that the engine responds, and learns its API version. A 403 or 404 from a proxy that
    /// blocks `/_ping` counts as success.
    pub(crate) async fn ping(&self) -> Result<(), EngineError> {
        let answer = timeout(PING_TIMEOUT, self.transport.get("/_ping")).await;
        let answer = answer.map_err(|_| EngineError::Timeout)??;
        let version = answer.headers().get("api-version");
        let version = version.and_then(|version| version.to_str().ok());
        self.set_prefix(ApiVersionPrefix::for_engine(version));
        match answer.status().as_u16() {
            403 | 404 => Ok(()),
            _ if answer.status().is_success() => Ok(()),
            _ => Err(error_from_response(answer).await),
        }
    }

    /// Returns the engine's version, or `None` if the request fails.
    pub(crate) async fn version(&self) -> Option<String> {
        /// The response to `/version`.
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct VersionResponse {
            version: Option<String>,
        }
        let prefix = self.prefix();
        let answer = timeout(VERSION_TIMEOUT, self.fetch("/version")).await;
        // Restore the prefix: a proxy may treat this path differently from the others.
        self.set_prefix(prefix);
        let version: VersionResponse = serde_json::from_slice(&answer.ok()?.ok()?).ok()?;
        version.version
    }

    /// Subscribes to the events that `config` needs, starting at the time `since` if given. The
    /// subscription is established once [`EngineClient::subscribed`] is notified.
    pub(crate) fn events(
        &self,
        since: Option<&str>,
        config: &DockerConfig,
    ) -> impl Stream<Item = Result<ContainerEvent, EngineError>> + use<> {
        let client = self.clone();
        let since = since.map(|since| format!("&since={since}"));
        let events_path = subscription_path(config);
        let target = format!("{events_path}{}", since.unwrap_or_default());
        let subscribe = async move {
            let answer = client.get(&target).await?;
            client.subscribed.notify_one();
            Ok::<_, EngineError>(event_stream(answer.into_body()))
        };
        stream::once(subscribe).try_flatten()
    }

    /// Returns the signal that is notified when the response to `/events` begins.
    pub(crate) fn subscribed(&self) -> Arc<Notify> {
        Arc::clone(&self.subscribed)
    }

    /// Lists the running, paused and restarting containers, and also the stopped ones if
    /// `with_stopped` is set.
    pub(crate) async fn list(&self, with_stopped: bool) -> Result<ContainerList, EngineError> {
        let stopped = if with_stopped { STOPPED } else { &[] };
        let fetch = async {
            match self.fetch(&list_path(Some(RESTARTING), stopped)).await {
                Err(EngineError::Refused { message, .. }) if message.contains(RESTARTING) => {
                    self.fetch(&list_path(None, stopped)).await
                }
                answer => answer,
            }
        };
        let answer = timeout(LIST_TIMEOUT, fetch).await;
        Ok(ContainerList::new(
            answer.map_err(|_| EngineError::Timeout)??,
        )?)
    }

    /// Lists all containers, including stopped ones.
    pub(crate) async fn list_all(&self) -> Result<ContainerList, EngineError> {
        let answer = timeout(LIST_TIMEOUT, self.fetch(LIST_ALL)).await;
        Ok(ContainerList::new(
            answer.map_err(|_| EngineError::Timeout)??,
        )?)
    }

    /// Lists the Swarm services with their tasks.
    pub(crate) async fn services(&self) -> Result<Vec<SwarmService>, EngineError> {
        let [mut services, mut tasks, mut nodes] = [const { Vec::new() }; 3];
        for (path, answer) in [
            ("/services", &mut services),
            (TASKS, &mut tasks),
            ("/nodes", &mut nodes),
        ] {
            let fetched = timeout(LIST_TIMEOUT, self.fetch(path)).await;
            *answer = fetched.map_err(|_| EngineError::Timeout)??;
        }
        Ok(swarm::parse_services(&services, &tasks, &nodes)?)
    }

    /// Inspects a container. Also returns the error if the request was refused or failed.
    pub(crate) async fn inspect(&self, id: &str) -> (ContainerInspectResult, Option<EngineError>) {
        let found = timeout(INSPECT_TIMEOUT, self.inspect_with_shared_networks(id)).await;
        match found.unwrap_or(Err(EngineError::Timeout)) {
            Ok(observed) => (ContainerInspectResult::Found(observed), None),
            Err(error) if error.status() == Some(404) => (ContainerInspectResult::Gone, None),
            Err(error) if error.status() == Some(403) => {
                (ContainerInspectResult::Refused, Some(error))
            }
            Err(error) => (ContainerInspectResult::Failed, Some(error)),
        }
    }

    /// Inspects a container. If it shares the network of another container, takes the networks from
    /// that one.
    async fn inspect_with_shared_networks(
        &self,
        id: &str,
    ) -> Result<ObservedContainer, EngineError> {
        let path = |id: &str| format!("/containers/{id}/json");
        let answer = self.fetch(&path(id)).await?;
        let (mut observed, mut host) = inspection::parse(id, &answer)?;
        for _ in 0..MAX_SHARING_DEPTH {
            let Some(name) = host.take().filter(|name| is_container_name(name)) else {
                break;
            };
            let (id, networks) = match self.fetch(&path(&name)).await {
                Ok(answer) => {
                    let (other, next) = inspection::parse(&name, &answer)?;
                    host = next;
                    (other.id, other.networks)
                }
                // This 404 is about the other container, not the one being inspected.
                Err(error) if error.status() == Some(404) => (name.into(), None),
                Err(error) => return Err(error),
            };
            observed.networks = Some(networks.unwrap_or_default().shared_by(id));
        }
        Ok(observed)
    }

    /// Returns the raw response body of a request.
    async fn fetch(&self, target: &str) -> Result<Vec<u8>, EngineError> {
        let answer = self.get(target).await?;
        Ok(read_body(answer.into_body(), MAX_RESPONSE_SIZE).await?)
    }

    /// Sends a request, and retries with another API version prefix or none if the engine or a
    /// proxy requires that.
    async fn get(&self, target: &str) -> Result<Response<Incoming>, EngineError> {
        let mut prefix = self.prefix();
        for _ in 1..MAX_ATTEMPTS {
            let refusal = match self.get_with_prefix(prefix, target).await {
                Err(refusal) => refusal,
                answer => return answer,
            };
            prefix = prefix.fallback(&refusal).ok_or(refusal)?;
        }
        self.get_with_prefix(prefix, target).await
    }

    /// Sends a request with `prefix` before its path, and remembers the prefix if the request
    /// succeeds.
    async fn get_with_prefix(
        &self,
        prefix: ApiVersionPrefix,
        target: &str,
    ) -> Result<Response<Incoming>, EngineError> {
        let answer = self.transport.get(&format!("{prefix}{target}")).await?;
        if !answer.status().is_success() {
            return Err(error_from_response(answer).await);
        }
        self.set_prefix(prefix.proven());
        Ok(answer)
    }

    fn prefix(&self) -> ApiVersionPrefix {
        *self.prefix.lock()
    }

    fn set_prefix(&self, prefix: ApiVersionPrefix) {
        *self.prefix.lock() = prefix;
    }
}

/// Returns whether a text is a valid name or ID of a container, and so is safe within a path.
fn is_container_name(text: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"_.-".contains(&it))
}

/// Builds the path that lists running and paused containers, plus those in the given states:
/// `filters` is `{"status":["running","paused",...]}`.
fn list_path(restarting: Option<&str>, stopped: &[&str]) -> String {
    let states = ["running", "paused"].into_iter();
    let states = states.chain(restarting).chain(stopped.iter().copied());
    let states = json_list(&states.collect::<Vec<_>>());
    format!("/containers/json?filters=%7B%22status%22%3A{states}%7D")
}

/// Builds the path that subscribes to the events that `config` needs: `filters` is
/// `{"type":["container",...],"event":["start",...]}`.
fn subscription_path(config: &DockerConfig) -> String {
    let (mut types, mut events) = (vec!["container"], EVENTS.to_vec());
    if config.follows_networks() {
        types.push("network");
        events.extend(["connect", "disconnect"]);
    }
    if config.settings.swarm {
        types.extend(["service", "node"]);
        events.extend(["create", "update"]);
    } else if config.settings.keeps_stopped {
        events.push("create");
    }
    let (types, events) = (json_list(&types), json_list(&events));
    format!("/events?filters=%7B%22type%22%3A{types}%2C%22event%22%3A{events}%7D")
}

/// Formats `words` as a percent-encoded JSON array.
fn json_list(words: &[&str]) -> String {
    format!("%5B%22{}%22%5D", words.join("%22%2C%22"))
}

/// Converts an unsuccessful response into an error with its status code and message.
async fn error_from_response(answer: Response<Incoming>) -> EngineError {
    /// The JSON body of an engine's error response.
    #[derive(Deserialize)]
    struct ApiErrorBody {
        message: String,
    }
    let status = answer.status().as_u16();
    let body = timeout(
        ERROR_BODY_TIMEOUT,
        read_body(answer.into_body(), MAX_ERROR_BODY_SIZE),
    );
    let body = body.await.ok().and_then(Result::ok).unwrap_or_default();
    let message = serde_json::from_slice(&body).map_or_else(
        |_| String::from_utf8_lossy(&body).into_owned(),
        |ApiErrorBody { message }| message,
    );
    let message = message
        .trim()
        .chars()
        .take(MAX_ERROR_MESSAGE_CHARS)
        .collect();
    EngineError::Refused { status, message }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn only_names_that_an_engine_accepts_become_part_of_a_path() {
        assert!(
            ["0123abcd", "media-vpn", "media_vpn.1"]
                .into_iter()
                .all(is_container_name)
        );
        assert!(
            !["", "..", "a/b", "a?b", "a b"]
                .into_iter()
                .any(is_container_name)
        );
    }

    #[tokio::test]
    async fn error_status_is_reported_even_if_the_body_never_arrives() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("tcp://{}", listener.local_addr().unwrap());
        let endpoint = EngineEndpoint::parse(&url, None).unwrap();
        let tasks = Tasks::default();
        let client = EngineClient::new(&endpoint, &tasks).unwrap();
        let refuse = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let head = b"HTTP/1.1 500 Out of order\r\nContent-Length: 100\r\n\r\n";
            stream.write_all(head).await.unwrap();
            // Keep the connection open until the client closes it.
            let _ = stream.read_to_end(&mut Vec::new()).await;
        };
        let asked = timeout(2 * ERROR_BODY_TIMEOUT, client.ping());
        let (answer, ()) = tokio::join!(asked, refuse);
        let error = answer.expect("in time").unwrap_err();
        assert_eq!(error.status(), Some(500));
    }
}
