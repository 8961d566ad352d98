//! Downloads a list, and parses and stores it while it arrives.

use std::error::Error as _;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use hyper::header::{
    ACCEPT_ENCODING, ETAG, IF_MODIFIED_SINCE, IF_NONE_MATCH, LAST_MODIFIED, LOCATION, RETRY_AFTER,
    TRANSFER_ENCODING, USER_AGENT,
};
use hyper::{Request, Response, StatusCode};
use portolan_client::{HostPort, HttpClient, HttpProxy, ServerEndpoint, TlsVerification};
use portolan_filtering::lines::MAX_LIST_BYTES;
use portolan_filtering::load::{ListFormat, ListLoadError, ParsedList};
use portolan_filtering::rule::ListAuthor;
use portolan_filtering::upstreams::ListHostLookup;
use portolan_household::ListUrl;
use portolan_runtime::Tasks;
use tokio::sync::{Mutex, MutexGuard, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::ListUpdater;
use crate::store::{CopyWriter, HttpValidators};

/// One attempt to download a list.
pub(super) struct ListDownload<'a> {
    pub(super) url: &'a ListUrl,
    pub(super) format: ListFormat,
    pub(super) hosts: &'a ListHostLookup,
    /// The validators of a version that need not be sent again.
    pub(super) validators: HttpValidators,
    /// The file for the copy, or `None` to keep it in memory.
    pub(super) store: Option<&'a Path>,
    pub(super) updater: &'a ListUpdater,
    pub(super) tasks: &'a Tasks,
    /// The bytes that have arrived in the current [`PROGRESS_INTERVAL`].
    pub(super) received: AtomicUsize,
}

/// The version of a list that a server has sent.
pub(super) struct ListVersion {
    pub(super) validators: HttpValidators,
    /// The list, or the reason why it cannot be used.
    pub(super) content: Result<DownloadedList, ListLoadError>,
}

/// A new version of a list, whose copy has not been committed yet.
pub(super) struct DownloadedList {
    pub(super) list: ParsedList,
    pub(super) copy: CopyWriter,
}

/// The blocking end of a response body, which copies what it reads.
struct BodyReader {
    /// The pieces of the body. `None` marks its end, so a closed channel is an error.
    pieces: mpsc::Receiver<Option<Bytes>>,
    current: Option<Bytes>,
    copy: CopyWriter,
}

const DOWNLOAD_TIMEOUT: Duration = Duration::from_mins(5);

/// A download that receives less than [`MIN_PROGRESS_BYTES`] in this time lets the next one start.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// The time for which a response may wait for its turn. Web servers close a connection that is not
/// read for a minute, so after this time the list is requested again.
const MAX_UNREAD_TIME: Duration = Duration::from_secs(20);

const TOO_SLOW: &str = "it did not arrive within 5 minutes";

const MIN_PROGRESS_BYTES: usize = 100_000;

const MAX_REDIRECTS: usize = 5;

/// The number of received pieces that may wait for the parser.
const MAX_QUEUED_PIECES: usize = 2;

const MAX_VALIDATOR_BYTES: usize = 256;

impl ListDownload<'_> {
    /// Returns the new version, or `None` if the list has not changed.
    ///
    /// Bodies are received one at a time, to bound the memory. The download takes its `turn` only
    /// once the server has answered. If the body is slow, it gives the turn up and continues beside
    /// the next one.
    pub(super) async fn run<'t>(
        self,
        turns: &'t Mutex<()>,
        turn: &mut Option<MutexGuard<'t, ()>>,
    ) -> Result<Option<ListVersion>, ListLoadError> {
        let connections = self.tasks.child();
        let _close_connections = connections.cancel_on_drop();
        let Some(mut response) = self.request_body(&connections).await? else {
            return Ok(None);
        };
        let mut waiting = pin!(turns.lock());
        *turn = timeout(MAX_UNREAD_TIME, &mut waiting).await.ok();
        if turn.is_none() {
            drop(response);
            *turn = Some(waiting.await);
            let again =
                while_progressing(self.request_body(&connections), &self.received, turn).await?;
            let Some(again) = again else { return Ok(None) };
            response = again;
        }
        let validators = validators_of(&response);
        let receiving = self.receive(response, validators.clone());
        let content = while_progressing(receiving, &self.received, turn).await;
        Ok(Some(ListVersion {
            validators,
            content,
        }))
    }

    /// Returns the response whose body is the list, or `None` if the list has not changed.
    async fn request_body(
        &self,
        connections: &Tasks,
    ) -> Result<Option<Response<Incoming>>, ListLoadError> {
        let response = timeout(DOWNLOAD_TIMEOUT, self.follow_redirects(connections))
            .await
            .map_err(|_| failure(TOO_SLOW))??;
        let is_conditional = self.validators != HttpValidators::default();
        match response.status() {
            StatusCode::OK => Ok(Some(response)),
            StatusCode::NOT_MODIFIED if is_conditional => Ok(None),
            status => Err(match retry_after(&response) {
                Some(delay) => ListLoadError::RetryLater(status, delay),
                None => failure(format!("the server answers {status}")),
            }),
        }
    }

    async fn follow_redirects(
        &self,
        connections: &Tasks,
    ) -> Result<Response<Incoming>, ListLoadError> {
        let mut url = self.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            let response = Box::pin(self.request(&url, connections)).await?;
            let location = response.headers().get(LOCATION);
            match location.and_then(|it| it.to_str().ok()) {
                Some(location) if matches!(response.status().as_u16(), 301..=303 | 307 | 308) => {
                    url = url.redirected(location).map_err(failure)?;
                }
                _ => return Ok(response),
            }
        }
        Err(failure("the server redirects more than 5 times"))
    }

    async fn request(
        &self,
        url: &ListUrl,
        connections: &Tasks,
    ) -> Result<Response<Incoming>, ListLoadError> {
        let server = HostPort {
            host: url.host(),
            port: url.port(),
        };
        let (endpoint, proxy) = if url.is_https() {
            let proxy = HttpProxy::from_environment(&server).map_err(failure)?;
            let tls = TlsVerification::System.config().map_err(failure)?;
            (ServerEndpoint::Tls(server.clone(), Arc::clone(tls)), proxy)
        } else {
            (ServerEndpoint::Tcp(server.clone()), None)
        };
        let client = HttpClient::new(endpoint, connections);
        let client = match proxy {
            Some(_) => client.with_proxy(proxy),
            None => client.with_addresses(self.hosts.addresses(&server).await.map_err(failure)?),
        };
        let mut request = Request::get(url.target())
            .header(USER_AGENT, "portolan")
            .header(ACCEPT_ENCODING, "gzip");
        if let Some(etag) = &self.validators.etag {
            request = request.header(IF_NONE_MATCH, etag);
        } else if let Some(date) = &self.validators.last_modified {
            request = request.header(IF_MODIFIED_SINCE, date);
        }
        let request = request.body(String::new()).map_err(failure)?;
        client
            .send(request)
            .await
            .map_err(|error| failure(format!("no response from {server}: {error}")))
    }

    async fn receive(
        &self,
        response: Response<Incoming>,
        validators: HttpValidators,
    ) -> Result<DownloadedList, ListLoadError> {
        if response.body().size_hint().lower() > MAX_LIST_BYTES {
            return Err(ListLoadError::TooLarge);
        }
        // Without either, only the closed connection marks the end (RFC 9112 §6.3).
        let has_length = response.body().size_hint().exact().is_some()
            || response.headers().contains_key(TRANSFER_ENCODING);
        let (sender, pieces) = mpsc::channel(MAX_QUEUED_PIECES);
        let store = self.store.map(PathBuf::from);
        let allowance = self.updater.allowance();
        let format = self.format;
        let parser = spawn_blocking(move || {
            let mut body = BodyReader {
                pieces,
                current: Some(Bytes::new()),
                copy: CopyWriter::new(store.as_deref(), &validators),
            };
            let list = format.parse(&mut body, allowance, ListAuthor::Publisher)?;
            if !has_length && !list.has_whole_lines {
                return Err(failure("the download was cut off within a line"));
            }
            Ok(DownloadedList {
                list,
                copy: body.copy,
            })
        });
        let sent = send_body(response.into_body(), sender, &self.received).await;
        let parsed = parser.await.map_err(failure)?;
        sent.and(parsed)
    }
}

fn validators_of(response: &Response<Incoming>) -> HttpValidators {
    let header = |name| {
        let value = response.headers().get(name)?.to_str().ok()?;
        (value.len() <= MAX_VALIDATOR_BYTES).then(|| value.to_owned())
    };
    HttpValidators {
        etag: header(ETAG),
        last_modified: header(LAST_MODIFIED),
    }
}

/// Returns the number of seconds in a `Retry-After` header (RFC 9110 §10.2.3), up to a day.
fn retry_after(response: &Response<Incoming>) -> Option<Duration> {
    let seconds = response
        .headers()
        .get(RETRY_AFTER)?
        .to_str()
        .ok()?
        .parse()
        .ok()?;
    Some(Duration::from_secs(seconds).min(Duration::from_hours(24)))
}

/// Runs a part of a download, and gives up `turn` when too little is `received`.
async fn while_progressing<T>(
    work: impl Future<Output = Result<T, ListLoadError>>,
    received: &AtomicUsize,
    turn: &mut Option<MutexGuard<'_, ()>>,
) -> Result<T, ListLoadError> {
    let mut work = pin!(timeout(DOWNLOAD_TIMEOUT, work));
    loop {
        match timeout(PROGRESS_INTERVAL, &mut work).await {
            Ok(result) => return result.map_err(|_| failure(TOO_SLOW))?,
            Err(_) if received.swap(0, Ordering::Relaxed) >= MIN_PROGRESS_BYTES => {}
            Err(_) => *turn = None,
        }
    }
}

/// Passes a body to the parser, until it ends or the parser gives up.
async fn send_body(
    mut body: Incoming,
    parser: mpsc::Sender<Option<Bytes>>,
    received: &AtomicUsize,
) -> Result<(), ListLoadError> {
    loop {
        let next = tokio::select! {
            frame = body.frame() => frame,
            () = parser.closed() => return Ok(()),
        };
        let frame = next.transpose().map_err(|error| {
            let cause = error.source().unwrap_or(&error);
            failure(format!("the download was cut off: {cause}"))
        })?;
        let piece = frame.map(|frame| frame.into_data().unwrap_or_default());
        received.fetch_add(piece.as_ref().map_or(0, Bytes::len), Ordering::Relaxed);
        let is_last = piece.is_none();
        if parser.send(piece).await.is_err() || is_last {
            return Ok(());
        }
    }
}

impl Read for BodyReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.as_ref().is_some_and(Bytes::is_empty) {
            self.current = self
                .pieces
                .blocking_recv()
                .ok_or(ErrorKind::ConnectionAborted)?;
            self.copy
                .append(self.current.as_deref().unwrap_or_default());
        }
        match &mut self.current {
            Some(piece) => piece.reader().read(buffer),
            None => Ok(0),
        }
    }
}

fn failure(reason: impl ToString) -> ListLoadError {
    ListLoadError::Download(reason.to_string())
}
