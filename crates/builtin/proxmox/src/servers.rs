//! Gets the list from one of the configured servers, and stays with the one that works.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use portolan_runtime::{Tasks, clock};

use crate::Proxmox;
use crate::api::{ApiError, NodeApi};
use crate::replies::{self, ClusterStatus, ResourceList};
use crate::trust::ClusterTrust;

/// The servers of one cluster.
#[derive(Debug)]
pub(crate) struct Servers {
    apis: Vec<NodeApi>,
    /// The index of the one that is asked first.
    current: AtomicUsize,
    exclude_tag: String,
    last_status: Mutex<Option<ReadStatus>>,
    trust: Arc<ClusterTrust>,
    /// The time before which the cluster's CA is not requested again.
    authority_due: Mutex<Option<Instant>>,
    tasks: Tasks,
}

/// A list, with the status unless the token may not read that.
pub(crate) type Listing = (ResourceList, Option<ClusterStatus>);

/// A status, and the circumstances in which it stays valid.
#[derive(Debug)]
struct ReadStatus {
    status: Option<ClusterStatus>,
    url: Arc<str>,
    nodes: BTreeMap<Arc<str>, bool>,
    expires: Instant,
}

/// The longest time between requests for the status.
const STATUS_INTERVAL: Duration = Duration::from_mins(2);

/// The time between requests for the CA, and the time after one that has failed.
const AUTHORITY_INTERVAL: Duration = Duration::from_hours(24);
const AUTHORITY_RETRY_DELAY: Duration = Duration::from_mins(15);

impl Servers {
    pub(crate) fn new(settings: &Proxmox, trust: Arc<ClusterTrust>, tasks: &Tasks) -> Self {
        let tls = Arc::new(trust.client_config());
        Self {
            apis: settings
                .servers
                .iter()
                .map(|server| NodeApi::new(server, &tls, &settings.token, tasks))
                .collect(),
            current: AtomicUsize::new(0),
            exclude_tag: settings.exclude_tag.clone(),
            last_status: Mutex::default(),
            trust,
            authority_due: Mutex::default(),
            tasks: tasks.clone(),
        }
    }

    /// Returns the server that has given the last list, or else the first.
    pub(crate) fn current(&self) -> &NodeApi {
        &self.apis[self.current.load(Ordering::Relaxed)]
    }

    /// Returns the list of the first server that has a quorum, or else of the first that responds. The error is that
    /// of the server which has come furthest.
    pub(crate) async fn list(&self) -> Result<Listing, (&NodeApi, ApiError)> {
        let first = self.current.load(Ordering::Relaxed);
        let mut best = (first, self.list_at(&self.apis[first]).await);
        for index in (first + 1..self.apis.len()).chain(0..first) {
            if rank(&best.1) == Rank::Quorate {
                break;
            }
            let result = self.list_at(&self.apis[index]).await;
            if rank(&result) > rank(&best.1) {
                best = (index, result);
            }
        }
        let (index, result) = best;
        let listing = result.map_err(|error| (&self.apis[index], error))?;
        self.current.store(index, Ordering::Relaxed);
        let local_node = listing
            .1
            .as_ref()
            .and_then(|status| status.local_node.as_deref());
        self.refresh_authority(local_node.unwrap_or("localhost"))
            .await;
        Ok(listing)
    }

    async fn list_at(&self, api: &NodeApi) -> Result<Listing, ApiError> {
        let list = replies::resources(&api.get("/cluster/resources").await?, &self.exclude_tag)?;
        // A token without rights gets an empty list too.
        if list.guests.is_empty()
            && !replies::may_see_guests(&api.get("/access/permissions").await?)?
        {
            return Err(ApiError::Forbidden);
        }
        let status = self.status_at(api, &list).await?;
        Ok((list, status))
    }

    /// Returns the status, which is requested only if it may have changed.
    async fn status_at(
        &self,
        api: &NodeApi,
        list: &ResourceList,
    ) -> Result<Option<ClusterStatus>, ApiError> {
        let now = clock::now();
        if let Some(last) = &*self.last_status.lock()
            && last.url == api.url
            && last.nodes == list.nodes
            && now < last.expires
            && !ClusterStatus::denies_quorum(last.status.as_ref())
        {
            return Ok(last.status.clone());
        }
        let response = api.get("/cluster/status").await;
        let status = match response.and_then(|body| Ok(replies::status(&body)?)) {
            Ok(status) => Some(status),
            Err(ApiError::Forbidden) => None,
            // Silent agents can hold up this route, and the list is good all the same.
            Err(error) => {
                let last = self.last_status.lock();
                let of_server = last.as_ref().filter(|last| last.url == api.url);
                return of_server.map(|last| last.status.clone()).ok_or(error);
            }
        };
        *self.last_status.lock() = Some(ReadStatus {
            status: status.clone(),
            url: Arc::clone(&api.url),
            nodes: list.nodes.clone(),
            expires: now + STATUS_INTERVAL,
        });
        Ok(status)
    }

    async fn refresh_authority(&self, node: &str) {
        let now = clock::now();
        let is_due = self.authority_due.lock().is_none_or(|due| now >= due);
        if !is_due || !self.trust.has_matched() {
            return;
        }
        let path = format!("/nodes/{node}/certificates/info");
        let response = self.current().get(&path).await;
        let delay = match response.and_then(|body| Ok(replies::cluster_authority(&body)?)) {
            Ok(pem) if self.trust.accept_authority(&pem) => {
                self.tasks
                    .spawn(Arc::clone(&self.trust).store_authority(pem));
                AUTHORITY_INTERVAL
            }
            result => {
                tracing::debug!(error = ?result.err(), "cannot get the CA of Proxmox");
                AUTHORITY_RETRY_DELAY
            }
        };
        *self.authority_due.lock() = Some(now + delay);
    }
}

/// How far a server has come with its list. The later variants are better.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Silent,
    Refused,
    WithoutQuorum,
    Quorate,
}

fn rank(result: &Result<Listing, ApiError>) -> Rank {
    match result {
        Err(ApiError::Connection(_) | ApiError::Timeout) => Rank::Silent,
        Err(_) => Rank::Refused,
        Ok((_, status)) if ClusterStatus::denies_quorum(status.as_ref()) => Rank::WithoutQuorum,
        Ok(_) => Rank::Quorate,
    }
}
