//! Requests to an API server: lists in pages, and the beginning of a watch.

use std::sync::Arc;
use std::time::Duration;

use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{ACCEPT, AUTHORIZATION, RETRY_AFTER, USER_AGENT};
use portolan_text::percent_encoded;
use portolan_transport::{BodyLines, HttpClient, HttpError, read_body};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::access::ClusterAccess;
use crate::json;
use crate::kind::ResourceKind;
use crate::object::{KubeObject, ObjectSet};
use crate::retry::ApiRequestError;

/// An API server.
pub(crate) struct ApiServerClient {
    /// How it is reached.
    pub(crate) access: ClusterAccess,
    /// The labels and annotations that are needed. One that ends in `/` is a prefix.
    pub(crate) keys: Vec<String>,
    /// Where its tasks run.
    pub(crate) tasks: TaskTracker,
    /// Ends them.
    pub(crate) stop: CancellationToken,
}

/// All objects of a path.
#[derive(Default)]
pub(crate) struct ListResponse {
    /// The objects.
    pub(crate) objects: ObjectSet,
    /// The resource version that a watch goes on from.
    pub(crate) revision: String,
    /// Whether there was no room for all.
    pub(crate) is_truncated: bool,
}

/// Most octets of an event.
const MAX_LINE: usize = 4 << 20;

/// Most octets of a page.
const MAX_PAGE: usize = 32 << 20;

/// How many objects a page has.
const PAGE_SIZE: u16 = 500;

/// The same after a page was too long.
const SMALL_PAGE_SIZE: u16 = 50;

/// Most pages of a list.
const MAX_PAGES: usize = 2_048;

/// How long the head of a response may take, and then a page.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

// === impl Api ===

impl ApiServerClient {
    /// Lists the objects of a path. Those that are as `known` are shared with it.
    pub(crate) async fn list(
        &self,
        kind: ResourceKind,
        path: &str,
        known: &ObjectSet,
    ) -> Result<ListResponse, ApiRequestError> {
        let (mut limit, mut has_expired) = (Some(PAGE_SIZE), false);
        loop {
            let query = limit.map(|it| format!("?limit={it}")).unwrap_or_default();
            match self.pages(kind, &format!("{path}{query}"), known).await {
                Err(ApiRequestError::Status(410, _)) if !has_expired => has_expired = true,
                Err(ApiRequestError::Status(410, _)) if limit.is_some() => limit = None,
                Err(ApiRequestError::Http(HttpError::BodyTooLarge(_)))
                    if limit == Some(PAGE_SIZE) =>
                {
                    limit = Some(SMALL_PAGE_SIZE);
                }
                result => return result,
            }
        }
    }

    /// The events of a path since a resource version, for so many seconds.
    pub(crate) async fn watch(
        &self,
        path: &str,
        revision: &str,
        seconds: u64,
    ) -> Result<BodyLines, ApiRequestError> {
        let since = format!(
            "resourceVersion={}&timeoutSeconds={seconds}",
            escaped(revision)
        );
        let target = format!("{path}?watch=true&allowWatchBookmarks=true&{since}");
        Ok(BodyLines::new(Box::pin(self.get(&target)).await?, MAX_LINE))
    }

    /// Reads all pages from the `first` on.
    async fn pages(
        &self,
        kind: ResourceKind,
        first: &str,
        known: &ObjectSet,
    ) -> Result<ListResponse, ApiRequestError> {
        let (mut list, mut target) = (ListResponse::default(), first.to_owned());
        for _ in 0..MAX_PAGES {
            let body = read_body(Box::pin(self.get(&target)).await?, MAX_PAGE);
            let text = timeout(REQUEST_TIMEOUT, body)
                .await
                .map_err(|_| ApiRequestError::Timeout)??;
            let page = json::read(&text, kind, &self.keys, &mut |item| {
                let object = KubeObject::read(kind, item);
                let same = known.get(&object.key).filter(|it| ***it == object).cloned();
                list.is_truncated |= list
                    .objects
                    .put(same.unwrap_or_else(|| Arc::new(object)))
                    .is_none();
            })
            .unwrap_or_default();
            // Whatever else answers with status 200 must not pass for an empty cluster.
            let revision = page["metadata"]["resourceVersion"]
                .as_str()
                .filter(|_| page.get("items").is_some());
            list.revision = revision
                .ok_or(ApiRequestError::Protocol(
                    "the response is not a list of objects",
                ))?
                .to_owned();
            match page["metadata"]["continue"].as_str() {
                Some(next) if !next.is_empty() && !list.is_truncated => {
                    target = format!("{first}&continue={}", escaped(next));
                }
                _ => return Ok(list),
            }
        }
        Err(ApiRequestError::Protocol("the list has too many pages"))
    }

    /// Sends a request, and once more if its credentials are refused: they may just have changed.
    async fn get(&self, target: &str) -> Result<Incoming, ApiRequestError> {
        let mut was_refused = false;
        loop {
            let endpoint = self
                .access
                .endpoint()
                .map_err(|it| ApiRequestError::Credentials(it.to_string()))?;
            let mut request = Request::get(endpoint.prefix + target)
                .header(ACCEPT, "application/json")
                .header(USER_AGENT, "portolan");
            if let Some(authorization) = endpoint.authorization {
                request = request.header(AUTHORIZATION, authorization);
            }
            let request = request.body(String::new()).map_err(HttpError::from)?;
            let client = HttpClient::new(endpoint.address, &self.tasks, &self.stop);
            let response = timeout(REQUEST_TIMEOUT, client.send(request))
                .await
                .map_err(|_| ApiRequestError::Timeout)??;
            let wait = response
                .headers()
                .get(RETRY_AFTER)
                .and_then(|it| it.to_str().ok()?.parse().ok());
            match response.status().as_u16() {
                200 => return Ok(response.into_body()),
                401 if !was_refused => was_refused = true,
                code => return Err(ApiRequestError::Status(code, wait.unwrap_or(0))),
            }
        }
    }
}

/// A text as a value in a query (RFC 3986 §2.1).
fn escaped(text: &str) -> String {
    percent_encoded(text, b"")
}
