//! Response rate limiting and cookies, in a network namespace whose only interface is loopback.

use std::net::{Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use nix::sys::socket::{setsockopt, sockopt};
use portolan_testkit::client::Query;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::program::require;
use portolan_testkit::wait::{clock, eventually};

use super::upstream::ScriptedUpstream;
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;
use crate::support::dig;

const REMOTE: &str = "203.0.113.7";
const NEIGHBOR: &str = "203.0.113.8";
const OTHER: &str = "198.51.100.7";
const REMOTE_V6: &str = "2001:db8::7";

/// The number of queries that are sent before their responses are read.
const BATCH: usize = 200;

/// A limit at which no allowance is regained while a test runs. In the default table, two of a test's
/// keys would sometimes share an account.
const FIVE_AT_ONCE: &str = "responses-per-second 5\nwindow 3600\nmax-table-size 1000000";

/// The numbers of complete and truncated responses to a series of queries.
#[derive(Debug, Default)]
struct ResponseCounts {
    full: usize,
    truncated: usize,
}

/// Runs a test against a server with these lines in its block.
fn with_server(
    lines: &str,
    test: impl FnOnce(&TestServer) -> anyhow::Result<()> + Send,
) -> anyhow::Result<()> {
    require(&["dig"])?;
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    for address in [REMOTE, NEIGHBOR, OTHER, REMOTE_V6, "192.168.9.9"] {
        namespace.run(&["ip", "address", "add", address, "dev", "lo"], "")?;
    }
    namespace.enter(|| {
        let upstream = ScriptedUpstream::answering(60)?;
        let large = (10..38).map(|it| format!("192.0.2.{it} large.example.org\n"));
        test(&TestServer::start(&format!(
            ".:@dns {{
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    hosts /dev/null example.org {{
        192.0.2.4 www.example.org
        192.0.2.2 other.example.org
        192.0.2.3 *.wild.example.org
        {}
        unknown_action nxdomain
    }}
    forward example.net {} {{
        allow_from 0.0.0.0/0
    }}
    {lines}
}}
",
            large.collect::<String>(),
            upstream.addr(),
        ))?)
    })
}

/// Returns the loopback address of the server, in the address family of a client.
fn server_for(site: &TestServer, client: &str) -> SocketAddr {
    if client.contains(':') {
        (Ipv6Addr::LOCALHOST, site.ports.dns).into()
    } else {
        site.ports.server()
    }
}

fn dig_from(site: &TestServer, client: &str, arguments: &[&str]) -> anyhow::Result<String> {
    dig(
        server_for(site, client),
        &[&["-b", client], arguments].concat(),
    )
}

/// Sends `count` queries from an address, and counts the responses.
fn flood(
    site: &TestServer,
    from: &str,
    count: usize,
    query: impl Fn(usize) -> Query,
) -> anyhow::Result<ResponseCounts> {
    // Every query ends in a full response, or is counted as over the limit.
    let before = site.metric("coredns_rrl_")?;
    send_in_batches(site, from, count, query, |counts| {
        let exceeded = site.metric("coredns_rrl_")? - before;
        Ok(f64::from(u32::try_from(counts.full)?) + exceeded)
    })
}

/// Like [`flood`] with [`www`], for a server that truncates every response over the limit.
fn flood_without_drops(
    site: &TestServer,
    from: &str,
    count: usize,
) -> anyhow::Result<ResponseCounts> {
    send_in_batches(site, from, count, www, |counts| {
        Ok(u32::try_from(counts.full + counts.truncated)?.into())
    })
}

/// Sends queries, and waits after each batch until `handled` reaches the number sent so far.
fn send_in_batches(
    site: &TestServer,
    from: &str,
    count: usize,
    query: impl Fn(usize) -> Query,
    handled: impl Fn(&ResponseCounts) -> anyhow::Result<f64>,
) -> anyhow::Result<ResponseCounts> {
    let server = server_for(site, from);
    let socket = UdpSocket::bind((from, 0))?;
    setsockopt(&socket, sockopt::RcvBuf, &(1 << 20))?;
    socket.set_read_timeout(Some(Duration::from_millis(20)))?;
    let mut counts = ResponseCounts::default();
    let mut buffer = [0; 2048];
    for number in 0..count {
        socket.send_to(&query(number).id(u16::try_from(number)?).encode()?, server)?;
        if (number + 1) % BATCH != 0 && number + 1 != count {
            continue;
        }
        let sent = f64::from(u32::try_from(number + 1)?);
        let mut truncated_records = 0;
        eventually(|| {
            while let Ok(length) = socket.recv(&mut buffer) {
                let response = Message::from_vec(&buffer[..length])?;
                if response.metadata.truncation {
                    counts.truncated += 1;
                    truncated_records += response.answers.len() + response.authorities.len();
                } else {
                    counts.full += 1;
                }
            }
            ensure!(handled(&counts)? >= sent, "{counts:?} of {sent}");
            Ok(())
        })?;
        ensure!(truncated_records == 0, "a truncated response has records");
    }
    Ok(counts)
}

fn www(_: usize) -> Query {
    Query::new("www.example.org", RecordType::A)
}

#[test]
#[ignore = "needs namespaces, ipv6, dig, ip"]
fn remote_clients_are_limited_by_default_and_local_ones_never_timing() -> anyhow::Result<()> {
    with_server("", |site| {
        for local in ["127.0.0.1", "::1", "192.168.9.9"] {
            ensure!(flood(site, local, 1_000, www)?.full == 1_000, "{local}");
        }
        for remote in [REMOTE, REMOTE_V6] {
            let start = clock();
            let tally = flood(site, remote, 3_000, www)?;
            // The allowance is 200 at first, and grows by one in 5 ms.
            let most = 201 + usize::try_from(start.elapsed().as_millis() / 5)?;
            ensure!((200..=most.min(2_500)).contains(&tally.full), "{tally:?}");
            let share = 100 * tally.truncated / (3_000 - tally.full);
            ensure!((35..65).contains(&share), "{tally:?}");
            let over_tcp = dig_from(site, remote, &["+tcp", "www.example.org"])?;
            ensure!(over_tcp.contains("ANSWER: 1"), "{over_tcp}");
        }
        await_raised(site, "rate_limited", "203.0.113.0/24")?;
        await_cleared(site, "rate_limited")
    })
}

#[test]
#[ignore = "needs namespaces, dig, ip"]
fn an_account_is_shared_by_a_network_and_not_by_other_answers() -> anyhow::Result<()> {
    with_server(
        &format!("rrl {{\n{FIVE_AT_ONCE}\nslip-ratio 1\n}}"),
        |site| {
            let tally = flood_without_drops(site, REMOTE, 200)?;
            ensure!(tally.full < 30, "{tally:?}");
            ensure!(flood_without_drops(site, NEIGHBOR, 1)?.truncated == 1);
            ensure!(flood(site, OTHER, 5, www)?.full == 5);
            let other = |_| Query::new("other.example.org", RecordType::A);
            ensure!(flood(site, REMOTE, 5, other)?.full == 5);
            Ok(())
        },
    )
}

#[test]
#[ignore = "needs namespaces, dig, ip"]
fn random_names_do_not_evade_the_limit() -> anyhow::Result<()> {
    with_server(
        &format!("rrl {{\n{FIVE_AT_ONCE}\nslip-ratio 0\n}}"),
        |site| {
            for (zone, rtype) in [
                ("wild.example.org", RecordType::A),
                ("wild.example.org", RecordType::TXT),
                ("example.org", RecordType::A),
                ("example.net", RecordType::A),
                ("example.com", RecordType::A),
            ] {
                let tally = flood(site, REMOTE, 100, |number| {
                    Query::new(&format!("n{number}.{zone}"), rtype)
                })?;
                ensure!(
                    (5..30).contains(&tally.full) && tally.truncated == 0,
                    "{zone}: {tally:?}"
                );
            }
            Ok(())
        },
    )
}

#[test]
#[ignore = "needs namespaces, dig, ip"]
fn limits_apply_by_zone_and_can_be_turned_off_or_only_reported() -> anyhow::Result<()> {
    let lines = "rrl {\nrequests-per-second 5\n}
        rrl example.org {\nresponses-per-second 0\n}
        rrl other.example.org {\nresponses-per-second 0.01\nreport-only\n}";
    with_server(lines, |site| {
        ensure!(flood(site, REMOTE, 500, www)?.full == 500);
        let tally = flood(site, REMOTE, 100, |_| {
            Query::new("example.net", RecordType::A)
        })?;
        ensure!(tally.full < 30 && tally.truncated == 0, "{tally:?}");
        ensure!(site.metric("coredns_rrl_responses_exceeded_total")? == 0.0);
        for _ in 0..10 {
            let output = dig_from(site, REMOTE, &["+nocookie", "+ignore", "other.example.org"])?;
            ensure!(output.contains("ANSWER: 1"), "{output}");
        }
        ensure!(site.metric("coredns_rrl_responses_exceeded_total")? > 0.0);
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, dig, ip"]
fn a_valid_cookie_is_exempt_and_is_learned_from_a_truncated_response() -> anyhow::Result<()> {
    with_server(
        &format!("rrl {{\n{FIVE_AT_ONCE}\nslip-ratio 1\n}}"),
        |site| {
            flood(site, REMOTE, 500, www)?;
            let query = |from, cookie: &str| {
                let cookie = format!("+cookie={cookie}");
                dig_from(site, from, &["+ignore", &cookie, "www.example.org"])
            };
            let first = query(REMOTE, "0102030405060708")?;
            ensure!(
                first.contains(" tc ") && first.contains("(good)"),
                "{first}"
            );
            let cookie = first
                .split("COOKIE: ")
                .nth(1)
                .and_then(|it| it.split(' ').next())
                .context("no cookie")?;
            for _ in 0..10 {
                let exempt = query(REMOTE, cookie)?;
                ensure!(
                    exempt.contains("ANSWER: 1") && exempt.contains("(good)"),
                    "{exempt}"
                );
            }
            let stolen = query(NEIGHBOR, cookie)?;
            ensure!(stolen.contains(" tc "), "{stolen}");
            Ok(())
        },
    )
}

#[test]
#[ignore = "needs namespaces, dig, ip"]
fn cookies_fit_the_response_or_truncate_it_and_bad_ones_are_refused() -> anyhow::Result<()> {
    with_server("", |site| {
        let forwarded = dig_from(site, REMOTE, &["www.example.net"])?;
        ensure!(
            forwarded.contains("ANSWER: 1") && forwarded.contains("(good)"),
            "{forwarded}"
        );
        let large = |cookie| {
            dig_from(
                site,
                REMOTE,
                &[cookie, "+bufsize=512", "+ignore", "large.example.org"],
            )
        };
        let without = large("+nocookie")?;
        let with = large("+cookie")?;
        ensure!(without.contains("ANSWER: 28"), "{without}");
        ensure!(with.contains(" tc ") && with.contains("(good)"), "{with}");
        let short = dig_from(
            site,
            REMOTE,
            &["+nocookie", "+ednsopt=10:0102", "www.example.org"],
        )?;
        ensure!(short.contains("FORMERR"), "{short}");
        Ok(())
    })
}
