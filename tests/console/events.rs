//! Tests of the API's server-sent event stream.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use portolan_testkit::http;
use portolan_testkit::http::HttpRequest;
use portolan_testkit::wait::{clock, eventually, time_limit};
use serde_json::Value;

use super::for_this_build;
use crate::server::TestServer;
use crate::support::portolan;

/// A server with names of a file.
const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    hosts hosts.txt
}
";

/// The maximum number of concurrent event streams.
const MAX_STREAMS: usize = 16;

/// A client of the API's server-sent event stream.
pub(super) struct EventStreamClient(BufReader<TcpStream>);

/// A server-sent event: its type, ID and data.
type SseEvent = (String, Option<u64>, Value);

impl EventStreamClient {
    /// Opens the event stream. The inner error is the HTTP status of a refusal.
    pub(super) fn start(
        port: u16,
        query: &str,
        fields: &[&str],
    ) -> anyhow::Result<Result<Self, u16>> {
        let request = HttpRequest::get(&format!("/api/v1/events{query}")).fields(fields);
        let (head, body) = request.open((Ipv4Addr::LOCALHOST, port).into())?;
        Ok(match head.status {
            200 => Ok(Self(body)),
            status => Err(status),
        })
    }

    /// Reads the next line, or returns `None` at the end of the stream.
    pub(super) fn line(&mut self) -> anyhow::Result<Option<String>> {
        let mut line = String::new();
        let length = self.0.read_line(&mut line)?;
        Ok((length > 0).then(|| line.trim_end().to_owned()))
    }

    /// Reads the next event, or returns `None` at the end of the stream.
    fn next(&mut self) -> anyhow::Result<Option<SseEvent>> {
        let mut kind = String::new();
        let mut id = None;
        while let Some(line) = self.line()? {
            match line.split_once(": ") {
                Some(("event", value)) => value.clone_into(&mut kind),
                Some(("id", value)) => id = Some(value.parse()?),
                Some(("data", value)) => return Ok(Some((kind, id, serde_json::from_str(value)?))),
                // Skip comments and empty lines.
                _ => {}
            }
        }
        Ok(None)
    }
}

/// Starts a server, and waits until it has its one name.
fn start() -> anyhow::Result<TestServer> {
    let server = TestServer::start_with(COREFILE, |launch, _| {
        launch.file("hosts.txt", "192.0.2.1 first.example.org\n")
    })?;
    server
        .ports
        .await_address("first.example.org", [192, 0, 2, 1])?;
    Ok(server)
}

/// Atomically replaces the hosts file.
fn write(server: &TestServer, names: &str) -> anyhow::Result<()> {
    let directory = server.process.directory();
    fs::write(directory.join("draft"), names)?;
    Ok(fs::rename(
        directory.join("draft"),
        directory.join("hosts.txt"),
    )?)
}

#[test]
fn clients_receive_live_and_missed_events() -> anyhow::Result<()> {
    let server = start()?;
    let port = server.ports.health;
    let mut listener = EventStreamClient::start(port, "", &[])?
        .ok()
        .context("refused")?;
    let (kind, id, status) = listener.next()?.context("the end")?;
    ensure!((&*kind, id) == ("status", None), "{kind} {id:?}");
    ensure!(status["names"] == 1, "{status}");
    write(
        &server,
        "192.0.2.1 first.example.org\n192.0.2.2 second.example.org\n",
    )?;
    let (id, change) = loop {
        let (kind, id, data) = listener.next()?.context("the end")?;
        if kind == "change" && data["name"] == "second.example.org." {
            break (id.context("no id")?, data);
        }
    };
    ensure!(change["change"] == "came" && change["id"] == id, "{change}");
    drop(listener);
    write(&server, "192.0.2.1 first.example.org\n")?;
    let last = format!("Last-Event-ID: {id}");
    let only = "?only=change";
    let mut listener = EventStreamClient::start(port, only, &[&last])?
        .ok()
        .context("refused")?;
    loop {
        let (kind, next, change) = listener.next()?.context("the end")?;
        ensure!(kind == "change" && next > Some(id), "{kind} {next:?}");
        if change["name"] == "second.example.org." {
            ensure!(change["change"] == "went", "{change}");
            return Ok(());
        }
    }
}

#[test]
fn query_events_arrive_while_names_keep_changing() -> anyhow::Result<()> {
    let state = tempfile::tempdir()?;
    let corefile = COREFILE.replace(
        "hosts.txt",
        "hosts.txt\nquerylog\nconsole {\ntoken_file token\n}",
    );
    let command = portolan()
        .env("STATE_DIRECTORY", &state.path().to_string_lossy())
        .file("token", "a-token-for-the-event-stream-of-this-test")
        .file("hosts.txt", "192.0.2.1 first.example.org\n");
    let server = TestServer::launch(command, &corefile)?;
    let bearer = "Authorization: Bearer a-token-for-the-event-stream-of-this-test";
    let mut listener =
        EventStreamClient::start(server.ports.health, "?only=change,query", &[bearer])?
            .ok()
            .context("refused")?;
    server.ports.address("first.example.org")?;
    // Each change follows the event of the one before it, well within the delay of query events.
    for number in 0..100 {
        write(&server, &format!("192.0.2.1 n{number}.example.org\n"))?;
        loop {
            let (kind, _, data) = listener.next()?.context("the end")?;
            if kind == "query" {
                return Ok(());
            } else if data["name"] == format!("n{number}.example.org.") {
                break;
            }
        }
    }
    bail!("no query event arrived during 100 changes")
}

#[test]
fn timing_many_event_streams_do_not_delay_other_requests() -> anyhow::Result<()> {
    let mut server = start()?;
    let port = server.ports.health;
    let mut listeners = Vec::new();
    for _ in 0..MAX_STREAMS {
        listeners.push(
            EventStreamClient::start(port, "", &[])?
                .ok()
                .context("refused")?,
        );
    }
    ensure!(EventStreamClient::start(port, "", &[])?.err() == Some(503));
    // Idle connections do not evict the streams.
    let idle: Vec<_> = (0..100)
        .map(|_| TcpStream::connect((Ipv4Addr::LOCALHOST, port)))
        .collect();
    let begin = clock();
    let (status, _) = http::get(port, "/health")?;
    let taken = begin.elapsed();
    ensure!(
        status == 200 && taken < time_limit(for_this_build(Duration::from_millis(100))),
        "{taken:?}"
    );
    drop(idle);
    for listener in &mut listeners {
        for _ in 0..2 {
            let (kind, ..) = listener.next()?.context("the end")?;
            ensure!(kind == "status", "{kind}");
        }
    }
    // Closing a stream frees its slot.
    drop(listeners.pop());
    let found = eventually(|| EventStreamClient::start(port, "", &[]).ok()?.ok());
    ensure!(found.is_some(), "no place is free");
    let begin = clock();
    server.end()?;
    let taken = begin.elapsed();
    ensure!(taken < time_limit(Duration::from_secs(2)), "{taken:?}");
    Ok(())
}
