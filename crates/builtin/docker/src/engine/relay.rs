//! The custom transport through which bollard uses Portolan's own connections.
//!
//! bollard accepts only a response that hyper has received, and reads its body without a limit. So
//! the body is read and checked on the way, and served to bollard over a connection in memory.

use std::future::ready;
use std::io;

use bollard::errors::Error as BollardError;
use bollard::{API_DEFAULT_VERSION, BollardRequest, Docker};
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _};
use http_body_util::StreamBody;
use hyper::body::{Bytes, Frame, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response, Uri, client, server};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use portolan_runtime::Tasks;

use crate::engine::error::EngineError;

/// bollard's timeout in seconds. It is never reached, because the callers set their own.
const NO_TIMEOUT: u64 = u64::MAX;

/// The buffer size of the in-memory connection, in octets.
const MAX_BUFFERED: usize = 256 << 10;

/// Returns a bollard client that passes each request to `respond`. That function gets the path and query
/// without the API version, and returns the body of a successful response.
pub(crate) fn docker<F, B>(
    tasks: &Tasks,
    respond: impl Fn(String) -> F + Send + Sync + 'static,
) -> Docker
where
    F: Future<Output = Result<B, EngineError>> + Send + 'static,
    B: Stream<Item = Bytes> + Send + 'static,
{
    let tasks = tasks.clone();
    let transport = move |request: BollardRequest| {
        let body = respond(unversioned(request.uri()));
        let tasks = tasks.clone();
        async move {
            // `EngineError::from` takes the error out again.
            let body = body.await.map_err(io::Error::other)?;
            serve(body.boxed(), &tasks).await
        }
    };
    let address = Some("http://localhost");
    Docker::connect_with_custom_transport(transport, address, NO_TIMEOUT, API_DEFAULT_VERSION)
        .expect("nothing is checked or connected yet")
}

/// Returns the path and query of `uri` without the first segment, which is bollard's API version.
fn unversioned(uri: &Uri) -> String {
    let target = uri.path_and_query().map_or("", |target| target.as_str());
    let rest = target.splitn(3, '/').nth(2).unwrap_or_default();
    format!("/{rest}")
}

/// Returns a response with `body`, as hyper's client receives it. Dropping the response drops `body`.
async fn serve(
    body: BoxStream<'static, Bytes>,
    tasks: &Tasks,
) -> Result<Response<Incoming>, BollardError> {
    let frames = body.map(|octets| Ok::<_, !>(Frame::data(octets)));
    let response = Mutex::new(Some(Response::new(StreamBody::new(frames))));
    let service = service_fn(move |_| ready(response.lock().take().ok_or("a second request")));
    let (near, far) = tokio::io::duplex(MAX_BUFFERED);
    let server = server::conn::http1::Builder::new()
        .keep_alive(false)
        .serve_connection(TokioIo::new(far), service);
    tasks.spawn(server);
    let (mut sender, connection) = client::conn::http1::handshake(TokioIo::new(near)).await?;
    tasks.spawn(connection);
    Ok(sender.send_request(Request::new(String::new())).await?)
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn a_name_stays_one_segment_of_the_path_and_the_error_keeps_its_type() {
        let docker = docker(&Tasks::default(), |message| {
            let status = 404;
            ready(Err::<stream::Empty<_>, _>(EngineError::Refused {
                status,
                message,
            }))
        });
        let error = docker.inspect_container("a/b?c", None).await.unwrap_err();
        assert_eq!(
            EngineError::from(error).to_string(),
            "HTTP status 404: /containers/a%2Fb%3Fc/json"
        );
    }

    #[tokio::test]
    async fn dropping_a_stream_of_events_drops_the_response_of_the_engine() {
        let (engine, lines) = mpsc::channel(1);
        let lines = Mutex::new(Some(lines));
        let docker = docker(&Tasks::default(), move |_| {
            let mut lines = lines.lock().take().unwrap();
            ready(Ok(stream::poll_fn(move |context| lines.poll_recv(context))))
        });
        let mut events = Box::pin(docker.events(None));
        engine.send(Bytes::from("{}")).await.unwrap();
        events.next().await.unwrap().unwrap();
        drop(events);
        engine.closed().await;
    }
}
