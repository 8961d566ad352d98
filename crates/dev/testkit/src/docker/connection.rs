//! Serves one connection to the fake engine: one request and one response.

use std::io;
use std::sync::Arc;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;

use super::filters::RequestFilters;
use super::{EngineControl, EngineRequest, EventStreamItem, FakeDockerShared};

/// The maximum number of header lines in a request.
const MAX_HEADER_LINES: usize = 100;

/// A guard that counts one open event stream.
struct SubscriptionGuard(Arc<FakeDockerShared>);

impl SubscriptionGuard {
    fn new(shared: &Arc<FakeDockerShared>) -> Self {
        shared.subscribers.send_modify(|open| *open += 1);
        Self(Arc::clone(shared))
    }
}

impl Drop for SubscriptionGuard {
    fn drop(&mut self) {
        self.0
            .subscribers
            .send_modify(|open| *open = open.saturating_sub(1));
    }
}

pub(super) async fn serve(stream: UnixStream, shared: Arc<FakeDockerShared>) {
    // Errors are left for the client to detect.
    let _ = answer(stream, shared).await;
}

async fn answer(mut stream: UnixStream, shared: Arc<FakeDockerShared>) -> io::Result<()> {
    let Some(request) = read_head(&mut stream).await? else {
        return Ok(());
    };
    let target = request.target.clone();
    shared.state.lock().requests.push(request);
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    let is_allowed = shared
        .state
        .lock()
        .path_filter
        .is_none_or(|paths| paths(path));
    if !is_allowed {
        return write(&mut stream, 403, "text/plain", "Forbidden").await;
    }
    let path = unversioned(path);
    match path {
        "/_ping" => write(&mut stream, 200, "text/plain", "OK").await,
        "/version" => {
            let version = json!({ "Version": "99.0-fake", "ApiVersion": "1.53" });
            write_json(&mut stream, 200, &version).await
        }
        "/containers/json" => list(&mut stream, &shared, query).await,
        "/networks" => {
            let networks = shared.state.lock().networks();
            write_json(&mut stream, 200, &networks).await
        }
        "/services" | "/tasks" | "/nodes" => {
            let (status, body) = shared.state.lock().swarm.answer(path);
            write_json(&mut stream, status, &body).await
        }
        "/events" => events(&mut stream, &shared, query).await,
        _ => match path
            .strip_suffix("/json")
            .and_then(|rest| rest.rsplit_once('/'))
        {
            Some(("/containers", id)) => inspect(&mut stream, &shared, id).await,
            Some(("/images", id)) => inspect_image(&mut stream, &shared, id).await,
            _ => write_json(&mut stream, 404, &json!({ "message": "page not found" })).await,
        },
    }
}

/// Answers `/containers/json`.
async fn list(
    stream: &mut UnixStream,
    shared: &Arc<FakeDockerShared>,
    query: &str,
) -> io::Result<()> {
    let (failure, list, delay, hook) = {
        let mut state = shared.state.lock();
        let failure = state.next_failure("list");
        let hook = if failure.is_none() {
            state.after_list.take()
        } else {
            None
        };
        let (list, delay) = state.list(&RequestFilters::parse(query));
        (failure, list, delay, hook)
    };
    if let Some(hook) = hook {
        hook(&EngineControl {
            shared: Arc::clone(shared),
        });
    }
    tokio::time::sleep(delay).await;
    match (failure, list) {
        (Some(status), _) => write_json(stream, status, &json!({ "message": "list fails" })).await,
        (None, Err(message)) => write_json(stream, 500, &json!({ "message": message })).await,
        (None, Ok(list)) => write_json(stream, 200, &list).await,
    }
}

/// Answers `/containers/{id}/json`.
async fn inspect(
    stream: &mut UnixStream,
    shared: &Arc<FakeDockerShared>,
    id: &str,
) -> io::Result<()> {
    let damage = shared.state.lock().podman.damage_of(id);
    if let Some(message) = damage {
        return write_json(stream, 500, &json!({ "message": message })).await;
    }
    let (failure, found) = {
        let mut state = shared.state.lock();
        (state.next_failure("inspect"), state.inspect(id))
    };
    match (failure, found) {
        (Some(status), _) => {
            write_json(stream, status, &json!({ "message": "inspect fails" })).await
        }
        (None, Some(container)) => write_json(stream, 200, &container).await,
        (None, None) => {
            let message = format!("No such container: {id}");
            write_json(stream, 404, &json!({ "message": message })).await
        }
    }
}

/// Answers `/images/{id}/json`. The ID may lack its prefix.
async fn inspect_image(
    stream: &mut UnixStream,
    shared: &Arc<FakeDockerShared>,
    id: &str,
) -> io::Result<()> {
    let id = format!("sha256:{}", id.trim_start_matches("sha256:"));
    let mut stalled = shared.stalled_images.subscribe();
    // The sender lives as long as `shared`.
    drop(stalled.wait_for(|ids| !ids.contains(&id)).await);
    let (failure, found) = {
        let mut state = shared.state.lock();
        (state.next_failure("image"), state.images.inspect(&id))
    };
    match (failure, found) {
        (Some(status), _) => {
            write_json(stream, status, &json!({ "message": "inspect fails" })).await
        }
        (None, Some(image)) => write_json(stream, 200, &image).await,
        (None, None) => {
            let message = format!("No such image: {id}");
            write_json(stream, 404, &json!({ "message": message })).await
        }
    }
}

/// Serves `/events`: replays past events from `since`, then streams new ones.
async fn events(
    stream: &mut UnixStream,
    shared: &Arc<FakeDockerShared>,
    query: &str,
) -> io::Result<()> {
    let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\
                Transfer-Encoding: chunked\r\n\r\n";
    stream.write_all(head.as_bytes()).await?;
    let filters = RequestFilters::parse(query);
    let is_requested = |line: &str| filters.accepts_event(line);
    let delay = shared.state.lock().subscribe_delay;
    tokio::time::sleep(delay).await;
    let since = query
        .split('&')
        .find_map(|pair| pair.strip_prefix("since="))
        .and_then(nanos);
    let (past, mut present) = {
        let state = shared.state.lock();
        let past: Vec<String> = state
            .past
            .iter()
            .filter(|(time, _)| since.is_some_and(|since| *time >= since))
            .filter(|(_, line)| is_requested(line))
            .map(|(_, line)| line.clone())
            .collect();
        (past, shared.events.subscribe())
    };
    let _subscription = SubscriptionGuard::new(shared);
    for line in past {
        write_chunk(stream, line.as_bytes()).await?;
    }
    let mut closed = [0];
    loop {
        tokio::select! {
            emission = present.recv() => match emission {
                Ok(EventStreamItem::Line(line)) if !is_requested(&line) => {}
                Ok(EventStreamItem::Line(line)) => write_chunk(stream, line.as_bytes()).await?,
                Ok(EventStreamItem::Cut(octets)) => return write_chunk(stream, &octets).await,
                Err(_) => return Ok(()),
            },
            // The client sends nothing after its request, so a completed read means that it
            // disconnected.
            _ = tokio::io::AsyncReadExt::read(stream, &mut closed) => return Ok(()),
        }
    }
}

/// Reads the request line and headers. Returns `None` if they are malformed or too long.
async fn read_head(stream: &mut UnixStream) -> io::Result<Option<EngineRequest>> {
    let mut lines = BufReader::new(stream).lines();
    let Some(first) = lines.next_line().await? else {
        return Ok(None);
    };
    let mut words = first.split(' ');
    let (Some(method), Some(target)) = (words.next(), words.next()) else {
        return Ok(None);
    };
    let request = EngineRequest {
        method: method.to_owned(),
        target: target.to_owned(),
    };
    for _ in 0..MAX_HEADER_LINES {
        match lines.next_line().await? {
            Some(line) if !line.is_empty() => {}
            _ => return Ok(Some(request)),
        }
    }
    Ok(None)
}

/// Strips the API version prefix from a path.
fn unversioned(path: &str) -> &str {
    let is_version = |word: &str| word.starts_with('v') && word.contains('.');
    match path
        .strip_prefix('/')
        .and_then(|rest| rest.find('/').map(|end| (rest, end)))
    {
        Some((rest, end)) if rest.get(..end).is_some_and(is_version) => {
            rest.get(end..).unwrap_or(path)
        }
        _ => path,
    }
}

/// Parses a Unix time in seconds with an optional fraction, and returns it in nanoseconds.
fn nanos(text: &str) -> Option<u128> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let fraction: u128 = format!("{fraction:0<9}").get(..9)?.parse().ok()?;
    Some(seconds.parse::<u128>().ok()? * 1_000_000_000 + fraction)
}

async fn write_json(stream: &mut UnixStream, status: u16, body: &Value) -> io::Result<()> {
    write(stream, status, "application/json", &body.to_string()).await
}

async fn write(stream: &mut UnixStream, status: u16, kind: &str, body: &str) -> io::Result<()> {
    let length = body.len();
    let answer = format!(
        "HTTP/1.1 {status} Status\r\nApi-Version: 1.53\r\nContent-Type: {kind}\r\n\
         Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    );
    stream.write_all(answer.as_bytes()).await
}

/// Writes one chunk of a chunked response.
async fn write_chunk(stream: &mut UnixStream, octets: &[u8]) -> io::Result<()> {
    let mut chunk = format!("{:x}\r\n", octets.len()).into_bytes();
    chunk.extend_from_slice(octets);
    chunk.extend_from_slice(b"\r\n");
    stream.write_all(&chunk).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_api_version_is_stripped_from_paths() {
        for (path, expected) in [
            ("/v1.53/events", "/events"),
            ("/events", "/events"),
            ("/v1.41/containers/c1/json", "/containers/c1/json"),
            ("/containers/json", "/containers/json"),
        ] {
            assert_eq!(unversioned(path), expected);
        }
    }

    #[test]
    fn times_are_read_to_the_nanosecond() {
        assert_eq!(nanos("7"), Some(7_000_000_000));
        assert_eq!(nanos("7.000000001"), Some(7_000_000_001));
        assert_eq!(nanos("7.5"), Some(7_500_000_000));
        assert_eq!(nanos("x"), None);
    }
}
