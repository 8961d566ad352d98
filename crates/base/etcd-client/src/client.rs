//! Requests to a cluster, with failover between its endpoints.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use portolan_runtime::Tasks;
use prost::Message;
use tokio::sync::Mutex;

use crate::connection::{Connection, REQUEST_TIMEOUT};
use crate::error::EtcdError;
use crate::messages::{
    KeyValue, LeaseGrantRequest, LeaseGrantResponse, LeaseRequest, LeaseTimeToLiveResponse,
    RangeRequest, RangeResponse, TxnResponse,
};
use crate::settings::{ConnectionSettings, Endpoint};
use crate::transaction::Transaction;

pub(crate) const RANGE: &str = "/etcdserverpb.KV/Range";

/// A client for one etcd cluster. Its clones share one connection.
///
/// A request is sent once. If it fails with [`EtcdError::Unavailable`], the next request goes to
/// the next endpoint.
#[derive(Clone)]
pub struct EtcdClient {
    shared: Arc<SharedClient>,
    timeout: Duration,
}

struct SharedClient {
    settings: Arc<ConnectionSettings>,
    current: Mutex<CurrentConnection>,
    tasks: Tasks,
}

struct CurrentConnection {
    connection: Option<Arc<Connection>>,
    /// The endpoints, in the order in which they will be tried.
    endpoints: Vec<Endpoint>,
}

/// The result of reading one key.
#[derive(Clone, Debug)]
pub struct KeyRead {
    /// The key and its value, or `None` if it does not exist.
    pub entry: Option<KeyValue>,
    /// The revision of the cluster at the time of the read.
    pub revision: i64,
}

impl EtcdClient {
    /// Creates a client without connecting. Connections run in `tasks` until that is cancelled
    /// or the last clone is dropped.
    pub fn new(settings: &ConnectionSettings, tasks: &Tasks) -> Self {
        let shared = SharedClient {
            settings: Arc::new(settings.clone()),
            current: Mutex::new(CurrentConnection {
                connection: None,
                endpoints: settings.endpoints(),
            }),
            tasks: tasks.clone(),
        };
        Self {
            shared: Arc::new(shared),
            timeout: REQUEST_TIMEOUT,
        }
    }

    /// Returns a clone that waits for `timeout` instead of five seconds for each response. The time
    /// for connecting is not included.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let shared = Arc::clone(&self.shared);
        Self { shared, timeout }
    }

    /// Reads a key linearizably: the result includes every write that has been acknowledged.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub async fn get(&self, key: &str) -> Result<KeyRead, EtcdError> {
        let request = RangeRequest {
            key: key.into(),
            ..RangeRequest::default()
        };
        let mut response: RangeResponse = self.call(RANGE, request).await?;
        Ok(KeyRead {
            entry: response.kvs.pop(),
            revision: response.header.unwrap_or_default().revision,
        })
    }

    /// Runs a transaction. Returns its revision, or `None` if a condition did not hold.
    ///
    /// # Errors
    ///
    /// Fails if etcd refuses the request, or is unavailable. In the second case the transaction may
    /// have been applied.
    pub async fn commit(&self, transaction: Transaction) -> Result<Option<i64>, EtcdError> {
        let request = transaction.into_request();
        let response: TxnResponse = self.call("/etcdserverpb.KV/Txn", request).await?;
        let revision = response.header.unwrap_or_default().revision;
        Ok(response.succeeded.then_some(revision))
    }

    /// Creates a lease that ends after `seconds`, and returns its ID.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub async fn grant_lease(&self, seconds: u32) -> Result<i64, EtcdError> {
        let ttl = i64::from(seconds);
        let path = "/etcdserverpb.Lease/LeaseGrant";
        let response: LeaseGrantResponse = self.call(path, LeaseGrantRequest { ttl }).await?;
        Ok(response.id)
    }

    /// Ends a lease, which deletes its keys.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable, or if the lease does not exist.
    pub async fn revoke_lease(&self, id: i64) -> Result<(), EtcdError> {
        let path = "/etcdserverpb.Lease/LeaseRevoke";
        self.call(path, LeaseRequest { id }).await
    }

    /// Returns the number of seconds for which a lease was granted, or `None` if it has ended.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub async fn granted_seconds(&self, id: i64) -> Result<Option<u64>, EtcdError> {
        let path = "/etcdserverpb.Lease/LeaseTimeToLive";
        let response: LeaseTimeToLiveResponse = self.call(path, LeaseRequest { id }).await?;
        if response.ttl < 0 {
            return Ok(None);
        }
        Ok(u64::try_from(response.granted_ttl).ok())
    }

    /// Returns the open connection, or tries each endpoint once to open one.
    pub(crate) async fn connection(&self) -> Result<Arc<Connection>, EtcdError> {
        let shared = &self.shared;
        let mut current = shared.current.lock().await;
        if let Some(open) = current.connection.as_ref().filter(|it| !it.is_closed()) {
            return Ok(Arc::clone(open));
        }
        let mut result = Err(EtcdError::Refused("there is no endpoint".to_owned()));
        for endpoint in current.endpoints.clone() {
            // Rotating first makes the next caller try another endpoint if this call is cancelled.
            current.endpoints.rotate_left(1);
            let open = Connection::open(&endpoint, &shared.settings, &shared.tasks);
            result = Box::pin(open).await.map(Arc::new);
            if !matches!(result, Err(EtcdError::Unavailable { .. })) {
                break;
            }
        }
        current.connection = result.as_ref().ok().map(Arc::clone);
        result
    }

    async fn call<Q, R>(&self, path: &'static str, message: Q) -> Result<R, EtcdError>
    where
        Q: Message + Clone + 'static,
        R: Message + Default + 'static,
    {
        let connection = self.connection().await?;
        connection.call(path, message, self.timeout).await
    }
}

impl fmt::Debug for EtcdClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EtcdClient")
            .field("endpoints", &self.shared.settings.urls())
            .finish_non_exhaustive()
    }
}
