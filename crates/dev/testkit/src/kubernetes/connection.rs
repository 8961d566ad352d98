//! Serves one request to the fake Kubernetes API server.

use std::io::{
    BufRead as _, BufReader, Write as _, {self},
};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use super::discovery::{FakeResourceKind, KINDS, document};
use super::{ApiFault, FakeKubernetesShared, FakeKubernetesState, ObjectKey};
use crate::wait::clock;

/// A list or watch request to the fake Kubernetes API server.
struct ListOrWatchRequest<'a> {
    kind: &'static FakeResourceKind,
    version: &'static str,
    /// The namespace, or an empty string for all namespaces.
    namespace: &'a str,
    query: &'a str,
}

pub(super) fn serve(mut stream: &TcpStream, shared: &FakeKubernetesShared) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let head: Vec<String> = BufReader::new(stream)
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .collect();
    let Some((line, _)) = head.first().and_then(|it| it.rsplit_once(' ')) else {
        return Ok(());
    };
    let target = line.trim_start_matches("GET ");
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut state = shared.state.lock();
    state.requests.push(line.to_owned());
    state.headers.extend(head.iter().skip(1).cloned());
    let request = KINDS.iter().find_map(|kind| {
        let version = *state.versions.get(kind.name)?;
        Some(ListOrWatchRequest {
            kind,
            version,
            namespace: kind.namespace(version, path)?,
            query,
        })
    });
    let has_token = |token| {
        let field = format!("authorization: Bearer {token}");
        head.iter().any(|it| it.eq_ignore_ascii_case(&field))
    };
    let refusal = |code| (code, status(code).to_string());
    let (code, body) = match (
        state.fault(request.as_ref().map_or("", |it| it.kind.name)),
        request,
    ) {
        (Some(ApiFault::Disconnect), _) => return Ok(()),
        (Some(ApiFault::HalfOpen), _) => {
            drop(state);
            return stay_silent(stream);
        }
        _ if !state.token.iter().all(has_token) => refusal(401),
        (Some(ApiFault::Status(code)), _) => refusal(*code),
        (Some(ApiFault::Body(body)), _) => (200, body.clone()),
        (Some(ApiFault::ExpiredPages), _) if query.contains("continue=") => refusal(410),
        (_, None) => {
            document(path, &state.versions).map_or_else(|| refusal(404), |it| (200, it.to_string()))
        }
        (_, Some(request)) if query.contains("watch=true") => {
            let hang_ups = state.hang_ups;
            drop(state);
            return request.watch(stream, shared, hang_ups);
        }
        (_, Some(request)) => request
            .page(&state)
            .map_or_else(|| refusal(400), |page| (200, page)),
    };
    drop(state);
    let wait = if code == 429 {
        "Retry-After: 3\r\n"
    } else {
        ""
    };
    let length = body.len();
    stream.write_all(
        format!(
            "HTTP/1.1 {code} -\r\n{COMMON_HEADERS}{wait}Content-Length: {length}\r\n\r\n{body}"
        )
        .as_bytes(),
    )
}

impl ListOrWatchRequest<'_> {
    /// Returns the value of a query parameter.
    fn parameter(&self, name: &str) -> Option<&str> {
        self.query
            .split('&')
            .find_map(|it| it.strip_prefix(name)?.strip_prefix('='))
    }

    /// Returns the value of a numeric query parameter.
    fn number(&self, name: &str) -> Option<usize> {
        self.parameter(name)?.parse().ok()
    }

    /// Returns whether an object has the requested kind and namespace.
    fn selects(&self, [kind, namespace, _]: &ObjectKey) -> bool {
        kind == self.kind.name && (self.namespace.is_empty() || namespace == self.namespace)
    }

    /// Builds one page of a list, or returns `None` if the continue token is invalid. A token
    /// contains the resource version of the first page and the last key, separated by a character
    /// that needs URL escaping.
    fn page(&self, state: &FakeKubernetesState) -> Option<String> {
        let first = format!("{}%2B%2B", state.revision());
        let token = self
            .parameter("continue")
            .unwrap_or(&first)
            .replace("%2D", "-")
            .replace("%2E", ".");
        let [revision, namespace, name] = token.split("%2B").collect::<Vec<_>>()[..] else {
            return None;
        };
        let last = [self.kind.name, namespace, name].map(str::to_owned);
        let mut all = state
            .objects
            .range(last.clone()..)
            .filter(|(key, _)| **key != last && self.selects(key));
        let page: Vec<_> = all
            .by_ref()
            .take(self.number("limit").unwrap_or(usize::MAX))
            .collect();
        let next = all
            .next()
            .and_then(|_| page.last())
            .map(|([_, namespace, name], _)| format!("{revision}+{namespace}+{name}"));
        let metadata = json!({"resourceVersion": revision, "continue": next.unwrap_or_default()});
        let items = page
            .iter()
            .map(|(_, text)| &***text)
            .collect::<Vec<&str>>()
            .join(",");
        let kind = self.kind.name;
        let api = self.kind.api(self.version);
        Some(format!(
            r#"{{"kind":"{kind}List","apiVersion":"{api}","metadata":{metadata},"items":[{items}]}}"#
        ))
    }

    /// Streams events until the watch times out or is ended by the test.
    fn watch(
        &self,
        mut stream: &TcpStream,
        shared: &FakeKubernetesShared,
        hang_ups: usize,
    ) -> io::Result<()> {
        write!(
            stream,
            "HTTP/1.1 200 OK\r\n{COMMON_HEADERS}Transfer-Encoding: chunked\r\n\r\n"
        )?;
        let end =
            clock() + Duration::from_secs(self.number("timeoutSeconds").unwrap_or(3_600) as u64);
        let mut sent = self.number("resourceVersion").unwrap_or(0);
        let kind = self.kind.name;
        loop {
            let is_ending = |state: &FakeKubernetesState| {
                state.is_stopped
                    || state.hang_ups != hang_ups
                    || clock() >= end
                    || state.versions.get(kind) != Some(&self.version)
                    || state
                        .fault(kind)
                        .is_some_and(|it| *it != ApiFault::ExpiredPages)
            };
            let is_idle =
                |state: &mut FakeKubernetesState| state.revision() == sent && !is_ending(state);
            let mut state = shared.state.lock();
            shared.changed.wait_while_until(&mut state, is_idle, end);
            match state.fault(kind) {
                Some(ApiFault::Disconnect) => return Ok(()),
                Some(ApiFault::HalfOpen) => {
                    drop(state);
                    return stay_silent(stream);
                }
                _ => {}
            }
            let is_last = is_ending(&state) || sent < state.oldest_revision;
            let lines = self.events(&state, sent, is_last);
            sent = state.revision();
            drop(state);
            if !lines.is_empty() {
                stream.write_all(format!("{:x}\r\n{lines}\r\n", lines.len()).as_bytes())?;
            }
            if is_last {
                return stream.write_all(b"0\r\n\r\n");
            }
        }
    }

    /// Formats the events after resource version `since`, followed by a bookmark if `is_last` is
    /// set.
    fn events(&self, state: &FakeKubernetesState, since: usize, is_last: bool) -> String {
        let line =
            |action: &str, object: &str| format!("{{\"type\":\"{action}\",\"object\":{object}}}\n");
        let Some(events) = since
            .checked_sub(state.oldest_revision)
            .and_then(|it| state.events.get(it..))
        else {
            return line("ERROR", &status(410).to_string());
        };
        let mut lines: String = events
            .iter()
            .filter(|it| self.selects(&it.1))
            .map(|it| line(it.0, &it.2))
            .collect();
        if is_last && self.parameter("allowWatchBookmarks") == Some("true") {
            let api = self.kind.api(self.version);
            let metadata = json!({"resourceVersion": state.revision().to_string()});
            let object = json!({"kind": self.kind.name, "apiVersion": api, "metadata": metadata});
            lines += &line("BOOKMARK", &object.to_string());
        }
        lines
    }
}

/// Builds a `Status` object for an error code.
fn status(code: u16) -> Value {
    json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code})
}

/// Discards input and sends nothing until the client disconnects.
fn stay_silent(mut stream: &TcpStream) -> io::Result<()> {
    io::copy(&mut stream, &mut io::sink()).map(drop)
}

/// The headers of every response.
const COMMON_HEADERS: &str = "Content-Type: application/json\r\nConnection: close\r\n";
