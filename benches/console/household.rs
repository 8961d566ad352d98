//! The processor time of each page with 90 days of statistics, a full query log, and the settings
//! at their limits.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_proto::Name;
use portolan_runtime::clock::unix_time;
use portolan_testkit::client::Query;
use portolan_testkit::http::HttpRequest;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::{clock, pause};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::options::{Options, PortolanBuild};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{median, milliseconds, percentiles};
use crate::table::Table;

const PAGES: [&str; 12] = [
    "/",
    "/?period=90d",
    "/clients",
    "/client?client=device1",
    "/group?name=group1",
    "/block",
    "/block?q=site49",
    "/queries",
    "/queries?client=device1&since=7d",
    "/records",
    "/explain?name=site1.example.net",
    "/cluster",
];

/// Changes, each with the one that takes it back.
const CHANGES: [(&str, &str); 5] = [
    ("allow?name=example.net", "forget?name=example.net"),
    (
        "allow?name=site1.example.net&group=group1",
        "forget?name=site1.example.net&group=group1",
    ),
    ("allow?name=/^zone/", "forget?name=/^zone/"),
    ("pause?duration=5m", "resume"),
    (
        "clients/set?name=device1&group=group2",
        "clients/set?name=device1&group=group1",
    ),
];

/// A change that has no confirmation, with the one that takes it back.
const UNCONFIRMED_CHANGE: (&str, &str) = ("lists/disable?name=list2", "lists/enable?name=list2");

pub(super) const TOKEN: &str = "0123456789abcdef0123456789abcdef";
const CLIENTS: u32 = 2_000;
const HOURS: u64 = 90 * 24;

/// The number of queries from each client, which together overflow the default query log.
const QUERIES: u32 = 150;

pub(super) fn measure(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let state = TempDir::new()?;
    std::fs::create_dir(state.path().join("querylog"))?;
    std::fs::write(
        state.path().join("querylog/statistics"),
        statistics_file(CLIENTS)?,
    )?;
    let directives = format!(
        "health $HTTP\n console {{\n token_file token\n}}\n custom-records\n blocklist\n \
         querylog {{\n max_age {HOURS}h\n}}\n forward . 127.0.0.1:{}",
        free_port()
    );
    let server = ServerCommand::portolan(build, ".", &directives)
        .file("token", TOKEN)
        .env("STATE_DIRECTORY", &state.path().to_string_lossy())
        .start()?;
    server.poll("the console", Duration::from_millis(50), || {
        server.get("/").is_ok()
    })?;
    send(
        &server,
        HttpRequest::new("POST", "/api/v1/restore").body(&backup().to_string()),
    )?;
    fill_log(&server)?;
    let log: Value = serde_json::from_str(&send(&server, HttpRequest::get("/api/v1/queries"))?)?;
    ensure!(log["skipped_files"] == 0, "the statistics were not read");

    let title = format!(
        "a household at its limits, with {} entries in the query log",
        log["total"]
    );
    let mut table = Table::new(
        &title,
        "page | ms of processor time | p99 of queries meanwhile, in ms",
    );
    let idle = latency_during(&server, || {
        pause(Duration::from_secs(1));
        Ok(())
    })?;
    table.row(format!("none | 0 | {idle:.2}"));
    let rounds = options.rounds.unwrap_or(21);
    for path in PAGES {
        let fetch = || send(&server, HttpRequest::get(path)).map(drop);
        let mut times = Vec::new();
        for _ in 0..rounds {
            let before = server.processor_time()?;
            fetch()?;
            times.push(milliseconds(
                server.processor_time()?.saturating_sub(before),
            ));
        }
        let latency = latency_during(&server, || (0..rounds).try_for_each(|_| fetch()))?;
        table.row(format!("{path} | {:.1} | {latency:.2}", median(times)));
    }
    table.print()?;
    measure_changes(&server, rounds)
}

/// Measures whole changes. Each is also checked, stored and indexed, so the cost of its confirmation is
/// the difference from a change that has none.
fn measure_changes(server: &MeasuredServer, rounds: u32) -> anyhow::Result<()> {
    let mut table = Table::new(
        "changes to that household",
        "change | ms of processor time | ms more than without a confirmation | longest wait for /health meanwhile, in ms",
    );
    for (change, reverse) in CHANGES {
        let post = |path: &str| {
            send(
                server,
                HttpRequest::new("POST", &format!("/api/v1/block/{path}")),
            )
        };
        let timed = |path| {
            let before = server.processor_time()?;
            post(path)?;
            // The previous index is freed after the response.
            pause(Duration::from_millis(200));
            anyhow::Ok(milliseconds(
                server.processor_time()?.saturating_sub(before),
            ))
        };
        let mut times = Vec::new();
        let mut differences = Vec::new();
        let mut longest_wait = Duration::ZERO;
        for _ in 0..rounds {
            let time = timed(change)?;
            timed(reverse)?;
            times.push(time);
            differences.push(time - timed(UNCONFIRMED_CHANGE.0)?);
            timed(UNCONFIRMED_CHANGE.1)?;
        }
        std::thread::scope(|scope| {
            let changing = scope.spawn(|| {
                (0..rounds).try_for_each(|_| post(change).and_then(|_| post(reverse)).map(drop))
            });
            while !changing.is_finished() {
                let start = clock();
                server.get("/health")?;
                longest_wait = longest_wait.max(start.elapsed());
                pause(Duration::from_millis(5));
            }
            changing
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })?;
        table.row(format!(
            "{change} | {:.1} | {:.1} | {:.1}",
            median(times),
            median(differences),
            milliseconds(longest_wait)
        ));
    }
    table.print()
}

pub(super) fn send(server: &MeasuredServer, request: HttpRequest) -> anyhow::Result<String> {
    request
        .fields(&[&format!("Authorization: Bearer {TOKEN}")])
        .send_to(server.http)?
        .success()
}

/// Returns the 99th percentile of the latency of queries while `work` runs, in milliseconds.
fn latency_during(
    server: &MeasuredServer,
    work: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<f64> {
    let socket = server.connect()?;
    let (running, stopped) = std::sync::mpsc::sync_channel::<()>(0);
    let asking = std::thread::spawn(move || {
        let mut times = Vec::new();
        loop {
            let start = clock();
            ask(&socket, "host1.home.arpa")?;
            times.push(milliseconds(start.elapsed()));
            if stopped.recv_timeout(Duration::from_millis(1))
                != Err(std::sync::mpsc::RecvTimeoutError::Timeout)
            {
                return anyhow::Ok(percentiles(times, [99])[0]);
            }
        }
    });
    work()?;
    drop(running);
    asking
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

pub(super) fn ask(socket: &UdpSocket, name: &str) -> anyhow::Result<()> {
    socket.send(&Query::new(name, RecordType::A).encode()?)?;
    socket.recv(&mut [0; 512])?;
    Ok(())
}

fn address(client: u32) -> Ipv4Addr {
    Ipv4Addr::from(0x7f01_0001 + client)
}

fn fill_log(server: &MeasuredServer) -> anyhow::Result<()> {
    for round in 0..QUERIES / 10 {
        for client in 0..CLIENTS {
            let socket = UdpSocket::bind((address(client), 0))?;
            socket.connect(server.address)?;
            socket.set_read_timeout(Some(Duration::from_secs(10)))?;
            for number in (0..5).map(|step| client * 7 + round * 997 + step) {
                ask(&socket, &format!("site{number}.example.net"))?;
                ask(&socket, &format!("host{}.home.arpa", number % 10_000))?;
            }
        }
    }
    Ok(())
}

fn backup() -> Value {
    let mut settings = Vec::new();
    let port = free_port();
    let mut add = |count, setting: &dyn Fn(u32) -> (String, String)| {
        settings.extend(
            (0..count)
                .map(setting)
                .map(|(key, value)| json!({"key": key, "value": value})),
        );
    };
    // The limits leave room for the one rule that a change adds.
    add(48_000, &|number| {
        (
            format!("block/rule/site{number}.example.net."),
            "deny".into(),
        )
    });
    add(1_999, &|number| {
        (format!("block/regex/^game{number}x"), "deny".into())
    });
    add(63, &|number| (format!("group/group{number}"), "{}".into()));
    add(200, &|number| {
        let list = json!({"url": format!("http://127.0.0.1:{port}/{number}")});
        (format!("block/list/list{number}"), list.to_string())
    });
    add(CLIENTS, &|number| {
        let client = json!({"ids": [address(number)], "group": format!("group{}", number % 63)});
        (format!("client/device{number}"), client.to_string())
    });
    add(10_000, &|number| {
        let record = json!({"ttl": 300, "values": [Ipv4Addr::from(0x0a00_0001 + number)]});
        (
            format!("record/host{number}.home.arpa. A"),
            record.to_string(),
        )
    });
    json!({"format": "portolan-backup", "version": 1, "settings": settings, "zones": []})
}

/// Builds full statistics in version 1 of their format, because a static binary's clock cannot be set.
pub(super) fn statistics_file(clients: u32) -> anyhow::Result<Vec<u8>> {
    let now = unix_time().as_secs() / 3_600;
    let mut body = leb128(&[0, HOURS]);
    for age in 0..HOURS {
        body.extend(leb128(&[now - age, 900, 4_000, 5, 2_000, 1_500, 1, 9, 0]));
    }
    let ages: Vec<_> = (0..24).chain((24..HOURS).step_by(24)).collect();
    body.extend(leb128(&[ages.len() as u64]));
    for age in ages {
        let time_ms = (now - age) * 3_600_000;
        let names = (0..50)
            .map(|number| {
                let name: Name = format!("n{number}.h{age}.example.net").parse()?;
                Ok(name.as_wire().to_vec())
            })
            .collect::<anyhow::Result<Vec<_>>>()?;
        let first = u32::try_from(age)? * 83;
        let clients: Vec<_> = (first..first + clients.min(200))
            .map(|number| [&[4][..], &address(number % clients).octets(), &[0, 0]].concat())
            .collect();
        body.extend(leb128(&[now - age, time_ms]));
        for values in [&names, &names, &clients] {
            body.extend(leb128(&[values.len() as u64]));
            for (count, value) in (1..).zip(values) {
                body.extend(
                    [
                        leb128(&[value.len() as u64]),
                        value.clone(),
                        leb128(&[count, 1, time_ms]),
                    ]
                    .concat(),
                );
            }
        }
    }
    Ok([
        &b"PLNSTAT\x01"[..],
        &crc32fast::hash(&body).to_le_bytes(),
        &body,
    ]
    .concat())
}

fn leb128(numbers: &[u64]) -> Vec<u8> {
    numbers
        .iter()
        .flat_map(|number| {
            std::iter::successors(Some(*number), |rest| (*rest >= 0x80).then_some(rest >> 7))
        })
        .map(|rest| rest.to_le_bytes()[0] | u8::from(rest >= 0x80) << 7)
        .collect()
}
