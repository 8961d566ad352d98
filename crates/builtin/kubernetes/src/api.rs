//! Requests to the API server: paginated lists, and the start of watches.

use std::sync::Arc;
use std::time::Duration;

use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{ACCEPT, RETRY_AFTER, USER_AGENT};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use portolan_client::{BodyLineReader, HttpClient, HttpError, read_body};
use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_runtime::Tasks;
use tokio::time::{Instant, timeout};

use crate::access::ApiCredentialSource;
use crate::exec::CredentialPlugin;
use crate::json;
use crate::kind::ResourceKind;
use crate::object::{KubeObject, ObjectSet};
use crate::retry::ApiRequestError;

/// An HTTP client for list and watch requests to one Kubernetes API server.
pub(crate) struct ApiServerClient {
    pub(crate) access: ApiCredentialSource,
    pub(crate) plugin: CredentialPlugin,
    /// The keys of the labels and annotations to keep when objects are parsed. A key that ends in
    /// `/` is a prefix.
    pub(crate) keys: Vec<String>,
    /// The tasks of the connections and watchers.
    pub(crate) tasks: Tasks,
}

/// The result of listing all objects of an API path.
#[derive(Default)]
pub(crate) struct ObjectListResponse {
    pub(crate) objects: ObjectSet,
    /// The resource version from which a watch continues.
    pub(crate) revision: String,
    /// Whether some objects were dropped because of the size limits.
    pub(crate) is_truncated: bool,
    /// The reason why some new objects were left out, if they did not fit into the memory.
    pub(crate) refusal: Option<NotEnoughMemory>,
    /// The budget that has been charged for the new objects.
    pub(crate) budget: GrowthBudget,
}

/// The maximum size of a watch event, in bytes.
const MAX_LINE: usize = 4 << 20;

/// The maximum size of a page, in bytes.
const MAX_PAGE: usize = 32 << 20;

/// The number of objects requested per page.
const PAGE_SIZE: u16 = 500;

/// The number of objects per page after a page has exceeded `MAX_PAGE`.
const SMALL_PAGE_SIZE: u16 = 50;

/// The maximum number of pages per list.
const MAX_PAGES: usize = 2_048;

/// The timeout for the headers of a response, and again for the body of a page.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

impl ApiServerClient {
    /// Lists the objects of a path. Unchanged objects share their allocation with `known`.
    pub(crate) async fn list(
        &self,
        kind: ResourceKind,
        path: &str,
        known: &ObjectSet,
    ) -> Result<ObjectListResponse, ApiRequestError> {
        let mut limit = Some(PAGE_SIZE);
        let mut has_expired = false;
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

    /// Starts a watch of a path from the resource version `revision`. The server ends it after
    /// `seconds`.
    pub(crate) async fn watch(
        &self,
        path: &str,
        revision: &str,
        seconds: u64,
    ) -> Result<BodyLineReader, ApiRequestError> {
        let since = format!(
            "resourceVersion={}&timeoutSeconds={seconds}",
            escaped(revision)
        );
        let target = format!("{path}?watch=true&allowWatchBookmarks=true&{since}");
        Ok(BodyLineReader::new(
            Box::pin(self.get(&target)).await?,
            MAX_LINE,
        ))
    }

    /// Reads all pages of a list, starting with the request target `first`.
    async fn pages(
        &self,
        kind: ResourceKind,
        first: &str,
        known: &ObjectSet,
    ) -> Result<ObjectListResponse, ApiRequestError> {
        let mut list = ObjectListResponse {
            budget: GrowthBudget::new(known.memory()),
            ..ObjectListResponse::default()
        };
        let mut target = first.to_owned();
        for _ in 0..MAX_PAGES {
            let body = read_body(Box::pin(self.get(&target)).await?, MAX_PAGE);
            let text = timeout(REQUEST_TIMEOUT, body)
                .await
                .map_err(|_| ApiRequestError::Timeout)??;
            let page = json::read(&text, kind, &self.keys, &mut |item| {
                let object = KubeObject::read(kind, item);
                let before = known.get(&object.key).cloned();
                let growth = object
                    .memory()
                    .saturating_sub(before.as_ref().map_or(0, |before| before.memory()));
                let kept = if before.as_deref() == Some(&object) {
                    before
                } else if growth > 0
                    && let Err(error) = list.budget.spend(growth)
                {
                    list.refusal = Some(error);
                    before
                } else {
                    Some(Arc::new(object))
                };
                if let Some(object) = kept {
                    list.is_truncated |= list.objects.put(object).is_none();
                }
            })
            .unwrap_or_default();
            // An unrelated 200 response must not be mistaken for an empty cluster.
            list.revision = match page["metadata"]["resourceVersion"].as_str() {
                Some(revision) if page.get("items").is_some() => revision.to_owned(),
                _ => {
                    return Err(ApiRequestError::Protocol(
                        "the response is not a list of objects",
                    ));
                }
            };
            match page["metadata"]["continue"].as_str() {
                Some(next) if !next.is_empty() && !list.is_truncated => {
                    target = format!("{first}&continue={}", escaped(next));
                }
                _ => return Ok(list),
            }
        }
        Err(ApiRequestError::Protocol("the list has too many pages"))
    }

    /// Sends a GET request. Retries once after a 401, because the credentials may just have been
    /// rotated.
    async fn get(&self, target: &str) -> Result<Incoming, ApiRequestError> {
        let started = Instant::now();
        let mut refused = None;
        loop {
            let endpoint = self.access.endpoint(&self.plugin, refused).await?;
            let mut request = Request::get(endpoint.prefix + target)
                .header(ACCEPT, "application/json")
                .header(USER_AGENT, "portolan")
                .body(String::new())
                .map_err(HttpError::from)?;
            request.headers_mut().extend(endpoint.headers);
            let client = HttpClient::new(endpoint.address, &self.tasks).with_proxy(endpoint.proxy);
            let response = timeout(REQUEST_TIMEOUT, client.send(request))
                .await
                .map_err(|_| ApiRequestError::Timeout)??;
            let wait = response
                .headers()
                .get(RETRY_AFTER)
                .and_then(|it| it.to_str().ok()?.parse().ok());
            match response.status().as_u16() {
                200 => return Ok(response.into_body()),
                401 if refused.is_none() => refused = Some(started),
                code => return Err(ApiRequestError::Status(code, wait.unwrap_or(0))),
            }
        }
    }
}

/// Percent-encodes a query parameter value (RFC 3986 §2.1).
fn escaped(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}
