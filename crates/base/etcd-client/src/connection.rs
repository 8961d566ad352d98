//! One gRPC connection to one member of the cluster.

use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use hyper::Uri;
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper::http::uri::PathAndQuery;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use portolan_client::ServerEndpoint;
use portolan_runtime::Tasks;
use prost::Message;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;
use tower_service::Service;

use crate::error::{EtcdError, root_cause};
use crate::messages::{
    AuthenticateRequest, AuthenticateResponse, WatchCreateRequest, WatchRequest, WatchResponse,
};
use crate::settings::{ConnectionSettings, Credentials, Endpoint};

/// The time limit for a request, unless the caller sets another.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time without traffic after which a ping is sent. etcd closes a connection that pings more
/// often than every five seconds.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// The size of the largest response that is decoded.
const MAX_RESPONSE_BYTES: usize = 32 << 20;

/// An HTTP/2 connection. It closes when a request finds the member unavailable, which ends all
/// other requests and watches on it too.
pub(crate) struct Connection {
    pub(crate) url: String,
    grpc: Grpc<Http2Service>,
    credentials: Option<Credentials>,
    token: Mutex<Option<AsciiMetadataValue>>,
    closed: CancellationToken,
    /// The error for which the connection was closed.
    failure: OnceLock<EtcdError>,
}

/// The adapter through which tonic sends requests on a connection of hyper.
#[derive(Clone)]
struct Http2Service(http2::SendRequest<Body>);

impl Connection {
    /// Connects and authenticates. The connection runs until `tasks` is cancelled.
    pub(crate) async fn open(
        endpoint: &Endpoint,
        settings: &Arc<ConnectionSettings>,
        tasks: &Tasks,
    ) -> Result<Self, EtcdError> {
        let url = endpoint.to_string();
        let failed = |error: &(dyn std::error::Error + 'static)| EtcdError::Unavailable {
            endpoint: url.clone(),
            reason: root_cause(error),
        };
        let address = if endpoint.uses_tls {
            // The files are read for each connection, so renewed certificates need no reload.
            let settings = Arc::clone(settings);
            let config = tasks
                .tracker()
                .spawn_blocking(move || settings.load_tls())
                .await;
            ServerEndpoint::Tls(endpoint.server.clone(), config.map_err(|it| failed(&it))??)
        } else {
            ServerEndpoint::Tcp(endpoint.server.clone())
        };
        let origin = Uri::try_from(&url).map_err(|it| failed(&it))?;
        let stream = Box::pin(address.connect())
            .await
            .map_err(|it| failed(&it))?;
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(REQUEST_TIMEOUT);
        // Without the boxes, the compiler cannot prove that the enclosing futures are `Send`.
        let handshake: BoxFuture<'static, _> = Box::pin(builder.handshake(TokioIo::new(stream)));
        let (sender, driver) = handshake.await.map_err(|it| failed(&it))?;
        let driver: BoxFuture<'static, _> = Box::pin(driver);
        let closed = tasks.token().child_token();
        let stop = closed.clone();
        tasks.spawn_to_end(async move {
            // A connection error is also reported to each request.
            stop.run_until_cancelled(driver).await;
        });
        let connection = Self {
            url,
            grpc: Grpc::with_origin(Http2Service(sender), origin)
                .max_decoding_message_size(MAX_RESPONSE_BYTES),
            credentials: settings.credentials.clone(),
            token: Mutex::new(None),
            closed,
            failure: OnceLock::new(),
        };
        connection.authenticate().await?;
        Ok(connection)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    /// Sends a request, and repeats it with a new token if the token has expired.
    pub(crate) async fn call<Q, R>(
        &self,
        path: &'static str,
        message: Q,
        limit: Duration,
    ) -> Result<R, EtcdError>
    where
        Q: Message + Clone + 'static,
        R: Message + Default + 'static,
    {
        if self.credentials.is_some() {
            match self.send(path, message.clone(), limit).await {
                Err(EtcdError::Unauthenticated(_)) => self.authenticate().await?,
                result => return result,
            }
        }
        self.send(path, message, limit).await
    }

    /// Starts a watch.
    pub(crate) async fn watch(
        &self,
        create: WatchCreateRequest,
    ) -> Result<Streaming<WatchResponse>, EtcdError> {
        let create = Some(create);
        // The stream of requests stays open for as long as the watch runs.
        let requests = stream::iter([WatchRequest { create }]).chain(stream::pending());
        let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
        let mut grpc = self.grpc.clone();
        let response = grpc.streaming(self.request(requests), path, ProstCodec::default());
        let response = self.within(REQUEST_TIMEOUT, Box::pin(response)).await?;
        Ok(response.into_inner())
    }

    /// Waits for the next response of a watch. Dropping the future loses no response.
    pub(crate) async fn next_response(
        &self,
        watch: &mut Streaming<WatchResponse>,
    ) -> Result<WatchResponse, EtcdError> {
        self.while_open(watch.message())
            .await?
            .ok_or_else(|| self.close("etcd ended the watch"))
    }

    /// Closes the connection. Requests that still wait fail as unavailable, because etcd may yet
    /// apply them.
    pub(crate) fn fail(&self, error: &EtcdError) {
        match error {
            EtcdError::Unavailable { reason, .. } => self.close(reason),
            other => self.close(&other.to_string()),
        };
    }

    /// Closes the connection, and returns the error for which it was closed first.
    fn close(&self, reason: &str) -> EtcdError {
        let error = self.failure.get_or_init(|| EtcdError::Unavailable {
            endpoint: self.url.clone(),
            reason: reason.to_owned(),
        });
        self.closed.cancel();
        error.clone()
    }

    async fn authenticate(&self) -> Result<(), EtcdError> {
        let Some(credentials) = &self.credentials else {
            return Ok(());
        };
        let request = AuthenticateRequest {
            name: credentials.user.clone(),
            password: credentials.password.clone(),
        };
        let path = "/etcdserverpb.Auth/Authenticate";
        let token = match self.send(path, request, REQUEST_TIMEOUT).await {
            Ok(AuthenticateResponse { token }) => {
                let token = AsciiMetadataValue::try_from(token);
                Some(token.map_err(|_| self.close("etcd sent an invalid token"))?)
            }
            // Credentials may be configured before authentication is turned on.
            Err(EtcdError::Refused(message)) if message.contains("not enabled") => None,
            Err(error) => return Err(error),
        };
        *self.token.lock() = token;
        Ok(())
    }

    async fn send<Q, R>(
        &self,
        path: &'static str,
        message: Q,
        limit: Duration,
    ) -> Result<R, EtcdError>
    where
        Q: Message + 'static,
        R: Message + Default + 'static,
    {
        let mut request = self.request(message);
        if path.ends_with("/Authenticate") {
            // Some versions of etcd refuse even this request if its token has expired.
            request.metadata_mut().remove("token");
        }
        let mut grpc = self.grpc.clone();
        let response = grpc.unary(
            request,
            PathAndQuery::from_static(path),
            ProstCodec::default(),
        );
        Ok(self.within(limit, Box::pin(response)).await?.into_inner())
    }

    fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        let metadata = request.metadata_mut();
        // A member that is cut off from the others then fails instead of serving old data.
        metadata.insert("hasleader", AsciiMetadataValue::from_static("true"));
        let token = self.token.lock();
        if let Some(token) = token.clone() {
            metadata.insert("token", token);
        }
        request
    }

    async fn within<T>(
        &self,
        limit: Duration,
        response: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, EtcdError> {
        timeout(limit, self.while_open(response))
            .await
            .unwrap_or_else(|_| Err(self.close("the request timed out")))
    }

    async fn while_open<T>(
        &self,
        response: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, EtcdError> {
        let Some(result) = self.closed.run_until_cancelled(response).await else {
            return Err(self.close("the connection was closed"));
        };
        let result = result.map_err(|status| EtcdError::from_status(&self.url, &status));
        if let Err(error @ EtcdError::Unavailable { .. }) = &result {
            self.fail(error);
        }
        result
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.closed.cancel();
    }
}

impl Service<hyper::Request<Body>> for Http2Service {
    type Response = hyper::Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<'static, hyper::Result<Self::Response>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: hyper::Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}
