//! Tests of the problems reported for failing or unresolved upstreams and for refused clients.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_proto::{Rcode, Rtype};
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::Signal;
use portolan_testkit::program::{self, require};
use portolan_testkit::servers;
use portolan_testkit::servers::free_address;
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority, TlsFront};
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};
use portolan_testkit::wait::{eventually, pause};
use tokio::runtime::Runtime;

use super::{await_cleared, await_raised};
use crate::cli::fixture::{ensure_rcode, run};
use crate::console::lists::api_get;
use crate::dns::upstream::ScriptedUpstream;
use crate::server::TestServer;

const ANSWER: [u8; 4] = [192, 0, 2, 1];

#[test]
fn an_upstream_that_answers_only_errors_is_a_problem_until_it_recovers() -> anyhow::Result<()> {
    for (rcode, remedy) in [
        (Rcode::REFUSED, "access-control"),
        (Rcode::SERVFAIL, "Check the log"),
    ] {
        let (upstream, is_broken) = breakable(rcode)?;
        let site = start(&format!("forward . {}", upstream.addr()))?;
        site.ports.await_address("before.example.org", ANSWER)?;
        is_broken.store(true, Ordering::Relaxed);
        site.ports.address("www.example.org")?;
        await_raised(&site, "no_upstream", remedy)?;
        ensure_down(&site, 1)?;
        let list = api_get(&site, "upstreams")?.to_string();
        ensure!(list.contains(&format!("answers {rcode}")), "{list}");

        is_broken.store(false, Ordering::Relaxed);
        await_cleared(&site, "no_upstream")?;
        ensure_down(&site, 0)?;
    }
    Ok(())
}

#[test]
fn an_upstream_that_denies_every_name_is_a_problem_but_many_denials_are_not() -> anyhow::Result<()>
{
    let (upstream, is_broken) = breakable(Rcode::NXDOMAIN)?;
    let site = start(&format!("forward . {}", upstream.addr()))?;
    is_broken.store(true, Ordering::Relaxed);
    let ask_many = |site: &TestServer| {
        (0..12).try_for_each(|number| {
            site.ports
                .address(&format!("h{number}.example.org"))
                .map(drop)
        })
    };
    ask_many(&site)?;
    await_raised(&site, "upstream_denies_all", "NXDOMAIN")?;
    is_broken.store(false, Ordering::Relaxed);
    await_cleared(&site, "upstream_denies_all")?;

    let upstream = ScriptedUpstream::start(|query| answer_with(query, [0; 4]))?;
    let site = start(&format!("forward . {}", upstream.addr()))?;
    ask_many(&site)?;
    await_raised(&site, "upstream_denies_all", "0.0.0.0")?;

    let upstream = ScriptedUpstream::start(|query| {
        // dnsmasq with `domain-needed` denies the names that have no dot.
        if query.qname.to_string().starts_with('h') || query.qname.to_name().label_count() == 1 {
            ReplyBuilder::to(query).rcode(Rcode::NXDOMAIN).send()
        } else {
            answer(query)
        }
    })?;
    let site = start(&format!("forward . {}", upstream.addr()))?;
    let tests = || {
        upstream
            .queries()
            .iter()
            .filter(|query| query.qname.to_string() == "a.root-servers.net.")
            .count()
    };
    // The second test shows that the result of the first has been processed.
    ensure!(eventually(|| ask_many(&site).is_ok() && tests() >= 2));
    ensure!(site.count("upstream_denies_all") == 0, "{}", site.output());
    Ok(())
}

#[test]
fn many_names_in_one_dead_domain_are_no_failure_of_this_server() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        if query.qname.to_string().contains("defunct") {
            ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send()
        } else {
            answer(query)
        }
    })?;
    let site = start(&format!("forward . {}\ncache", upstream.addr()))?;
    site.ports.await_address("www.example.org", ANSWER)?;
    for number in 0..40 {
        site.ports
            .address(&format!("n{number}.defunct.example.net"))?;
    }
    await_raised(&site, "dead_domain", "keeps asking")?;
    ensure!(site.count("Many queries fail") == 0, "{}", site.output());
    Ok(())
}

#[test]
fn a_router_that_refuses_unknown_reverse_names_is_not_failing() -> anyhow::Result<()> {
    let refuse = |query: &ReceivedQuery| ReplyBuilder::to(query).rcode(Rcode::REFUSED).send();
    let router = ScriptedUpstream::start(refuse)?;
    let office = ScriptedUpstream::start(refuse)?;
    let site = start(&format!(
        "forward 168.192.in-addr.arpa {}\nforward office.example {}",
        router.addr(),
        office.addr()
    ))?;
    for host in 1..20 {
        site.udp()
            .query(&format!("{host}.1.168.192.in-addr.arpa"), RecordType::PTR)?;
    }
    // The other upstream is refused later, so its problem shows that there was time for one.
    site.ports.address("www.office.example")?;
    await_raised(&site, "no_upstream", "office.example")?;
    ensure_down(&site, 1)
}

#[test]
fn one_dead_domain_is_an_info_that_names_it_and_the_device_only_to_the_owner() -> anyhow::Result<()>
{
    let upstream = ScriptedUpstream::start(|query| {
        if query.qname.to_string().contains("defunct") {
            ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send()
        } else {
            answer(query)
        }
    })?;
    let site = start(&format!(
        "clients {{\nname gadget 127.0.0.1\n}}\nforward . {}\ncache",
        upstream.addr()
    ))?;
    site.ports.await_address("www.example.org", ANSWER)?;
    for _ in 0..40 {
        site.ports.address("cloud.defunct.example.net")?;
    }
    await_raised(&site, "dead_domain", "keeps asking")?;
    let public = api_get(&site, "status")?.to_string() + &site.output();
    ensure!(
        !public.contains("defunct") && !public.contains("gadget"),
        "{public}"
    );
    let status = run(
        &["status", "--at", &format!("portolan/{}", site.ports.dns)],
        &[],
    )?;
    ensure!(
        status.stdout.contains("cloud.defunct.example.net")
            && status.stdout.contains("gadget (127.0.0.1)"),
        "{}",
        status.stdout
    );
    status.ensure_code(0)
}

#[test]
fn an_upstream_that_rejects_many_names_but_resolves_new_ones_is_healthy() -> anyhow::Result<()> {
    for rcode in [Rcode::REFUSED, Rcode::SERVFAIL] {
        let upstream = ScriptedUpstream::start(move |query| {
            if query.qname.to_string().starts_with("ads.") {
                ReplyBuilder::to(query).rcode(rcode).send()
            } else {
                answer(query)
            }
        })?;
        let site = start(&format!("forward . {}", upstream.addr()))?;
        let checks = || {
            upstream
                .queries()
                .iter()
                .filter(|it| it.qname.to_string().starts_with("portolan-check-"))
                .count()
        };
        // The second test query shows that the result of the first has been processed.
        for round in 1..=2 {
            eventually(|| {
                for number in 0..6 {
                    site.ports
                        .address(&format!("ads.tracker{round}{number}.example"))?;
                }
                ensure!(checks() >= round, "no test query");
                Ok(())
            })?;
        }
        ensure!(site.count("upstream is down") == 0, "{}", site.output());
    }
    Ok(())
}

#[test]
fn one_failing_domain_does_not_mark_an_upstream_down_but_many_do() -> anyhow::Result<()> {
    // Like a resolver without a network, this one answers only from its cache.
    let upstream = ScriptedUpstream::start(|query| {
        let name = query.qname.to_string();
        let is_uncached = name.contains("broken") || name.ends_with("example.com.");
        if is_uncached {
            ReplyBuilder::to(query).rcode(Rcode::SERVFAIL).send()
        } else {
            answer(query)
        }
    })?;
    let site = start(&format!("forward . {}", upstream.addr()))?;
    let controls = || upstream.queries().iter().filter(|it| it.is_probe()).count();
    // The second control query shows that the result of the first has been processed.
    for round in 1..=2 {
        for number in 0..20 {
            site.ports
                .address(&format!("n{number}.r{round}.broken.example"))?;
        }
        eventually(|| (controls() >= round).then_some(())).context("no control query")?;
    }
    ensure_down(&site, 0)?;
    ensure!(site.count("upstream is down") == 0, "{}", site.output());

    for number in 0..5 {
        site.ports.address(&format!("broken{number}.example"))?;
    }
    await_raised(&site, "no_upstream", "answers SERVFAIL")?;
    site.ports.await_address("www.example.org", ANSWER)?;
    await_cleared(&site, "no_upstream")
}

#[test]
fn one_of_two_upstreams_that_is_down_is_a_warning() -> anyhow::Result<()> {
    let gone = free_address();
    let good = ScriptedUpstream::answering(60)?;
    let site = start(&format!(
        "forward . {gone} {} {{\n policy sequential\n}}",
        good.addr()
    ))?;
    site.ports.await_address("www.example.org", ANSWER)?;
    await_raised(&site, "upstream_fails", &format!("listens at {gone}"))?;
    ensure_down(&site, 1)?;
    let _back = ScriptedUpstream::start_at(gone, answer)?;
    await_cleared(&site, "upstream_fails")?;
    site.await_count("upstream is up again", 1)?;
    ensure_down(&site, 0)
}

#[test]
fn an_upstream_whose_errors_next_rescues_is_only_a_warning() -> anyhow::Result<()> {
    let (first, is_broken) = breakable(Rcode::REFUSED)?;
    let second = ScriptedUpstream::start(answer)?;
    is_broken.store(true, Ordering::Relaxed);
    let site = start(&format!(
        "forward . {} {{\n next REFUSED\n}}\nforward . {}",
        first.addr(),
        second.addr()
    ))?;
    site.ports.await_address("www.example.org", ANSWER)?;
    await_raised(&site, "upstream_fails", "access-control")?;
    let problems = api_get(&site, "status")?.to_string();
    ensure!(!problems.contains("no_upstream"), "{problems}");
    Ok(())
}

#[test]
fn a_zone_without_an_upstream_is_named_while_other_zones_work() -> anyhow::Result<()> {
    let gone = free_address();
    let good = ScriptedUpstream::answering(60)?;
    let site = start(&format!(
        "forward corp.example {gone}\nforward . {}",
        good.addr()
    ))?;
    site.ports.await_address("www.example.org", ANSWER)?;
    site.ports.address("www.corp.example")?;
    await_raised(
        &site,
        "no_upstream",
        "No upstream answers for corp.example.",
    )?;
    let _back = ScriptedUpstream::start_at(gone, answer)?;
    await_cleared(&site, "no_upstream")
}

#[test]
fn each_tls_failure_has_its_own_remedy() -> anyhow::Result<()> {
    const NAME: &str = "dns.example.org";
    let runtime = Runtime::new()?;
    let authority = TestAuthority::new()?;
    let upstream = ScriptedUpstream::answering(60)?;
    for (identity, remedy) in [
        (
            authority.issue(&[NAME], CertificateValidity::Future)?,
            "clock is probably behind",
        ),
        (
            authority.issue(&[NAME], CertificateValidity::Expired)?,
            "has to be renewed",
        ),
        (
            authority.issue(&["other.example"], CertificateValidity::Current)?,
            "Set tls_servername",
        ),
        (PemIdentity::self_signed(&[NAME])?, "private CA"),
    ] {
        let front = runtime.block_on(TlsFront::start(&identity, upstream.addr()))?;
        let lines = format!(
            "forward . tls://{} {{\n tls ca.pem\n tls_servername {NAME}\n}}",
            front.addr()
        );
        let site = TestServer::start_with(&corefile(&lines), |launch, _| {
            launch.file("ca.pem", authority.pem())
        })?;
        site.ports.address("www.example.org")?;
        await_raised(&site, "no_upstream", remedy)?;
    }
    Ok(())
}

#[test]
fn an_upstream_is_used_once_its_name_resolves_and_outlasts_a_reload() -> anyhow::Result<()> {
    let resolver = free_address();
    let upstream = ScriptedUpstream::answering(60)?;
    let port = upstream.addr().port();
    let site = start(&format!(
        "hosts {{\n 192.0.2.7 nas.example.org\n fallthrough\n}}\n\
         forward . dns.test:{port} {{\n resolver {resolver}\n}}"
    ))?;
    site.ports
        .await_address("nas.example.org", [192, 0, 2, 7])?;
    await_raised(&site, "upstream_unresolved", "dns.test")?;
    await_raised(&site, "no_upstream", "does not resolve")?;
    ensure_down(&site, 1)?;

    let resolver = ScriptedUpstream::start_at(resolver, loopback)?;
    await_cleared(&site, "upstream_unresolved")?;
    await_cleared(&site, "no_upstream")?;
    site.ports.await_address("www.example.org", ANSWER)?;

    drop(resolver);
    reload(&site)?;
    ensure!(site.ports.address("next.example.org")? == Some(ANSWER.into()));
    Ok(())
}

#[test]
fn the_other_upstreams_of_the_block_look_up_a_name() -> anyhow::Result<()> {
    let named = ScriptedUpstream::answering(60)?;
    let other = ScriptedUpstream::start(loopback)?;
    let port = named.addr().port();
    let site = start(&format!(
        "forward corp.example dns.test:{port}\nforward . {}",
        other.addr()
    ))?;
    site.ports.await_address("www.corp.example", ANSWER)
}

#[test]
fn a_file_of_upstreams_may_be_missing_or_empty_at_the_start() -> anyhow::Result<()> {
    let site = start("forward . ./resolv.conf")?;
    let path = site.process.directory().join("resolv.conf");
    await_raised(&site, "bad_upstream_file", "Create ./resolv.conf")?;
    await_raised(&site, "no_upstream", "cannot be read")?;
    fs::write(&path, "nameserver router\n")?;
    await_raised(&site, "bad_upstream_file", "Add a nameserver line")?;
    await_raised(&site, "bad_upstream_lines", "resolv.conf:1")?;
    fs::write(&path, "nameserver 127.0.0.99\n")?;
    await_cleared(&site, "bad_upstream_file")?;
    await_cleared(&site, "bad_upstream_lines")?;
    await_cleared(&site, "no_upstream")?;
    ensure!(
        api_get(&site, "upstreams")?
            .to_string()
            .contains("127.0.0.99:53")
    );
    Ok(())
}

#[test]
fn a_loop_is_a_problem_until_the_upstream_is_replaced() -> anyhow::Result<()> {
    let site = start("forward . 127.0.0.1:@dns")?;
    site.ports.address("www.example.org")?;
    await_raised(&site, "loop", "sends queries back")?;
    site.rewrite(&corefile("whoami"))?;
    reload(&site)?;
    await_cleared(&site, "loop")
}

#[test]
#[ignore = "needs dnsmasq"]
fn a_loop_for_some_names_ends_and_leaves_the_upstream_healthy() -> anyhow::Result<()> {
    let router = free_address();
    let site = start(&format!("forward . {router}"))?;
    // dnsmasq repeats a query after SERVFAIL, so each marker comes back twice.
    let dnsmasq = servers::dnsmasq()
        .at(router)
        .config("log-queries\naddress=/org/192.0.2.1")
        .config(&format!("server=/lan/127.0.0.1#{}", site.ports.dns))
        .start()?
        .process;
    site.ports.await_address("before.org", ANSWER)?;
    site.ports.address("x.lan")?;
    await_raised(&site, "loop", "sends queries back")?;
    let looping = || dnsmasq.lines().concat().matches(".lan from").count();
    let has_ended = || {
        let before = looping();
        pause(Duration::from_secs(2));
        (looping() == before).then_some(before)
    };
    let count = eventually(has_ended).context("queries keep circling")?;
    ensure!((1..20).contains(&count), "{:#?}", dnsmasq.lines());
    ensure_down(&site, 0)?;
    site.ports.await_address("after.org", ANSWER)
}

#[test]
fn an_upstream_that_refuses_half_of_the_queries_is_mentioned_until_it_stops() -> anyhow::Result<()>
{
    let (upstream, is_broken) = breakable(Rcode::REFUSED)?;
    let site = start(&format!("forward . {}", upstream.addr()))?;
    let is_reported = || {
        for refuses in [true, false] {
            is_broken.store(refuses, Ordering::Relaxed);
            site.ports.address("www.example.org").ok()?;
        }
        (site.count("upstream_degraded") > 0).then_some(())
    };
    eventually(is_reported).context("the refusals are not reported")?;
    await_raised(&site, "upstream_degraded", "recent queries got an error")?;
    // The first sample may still contain refusals.
    eventually(|| {
        site.ports.address("www.example.org")?;
        let status = api_get(&site, "status")?.to_string();
        ensure!(!status.contains("upstream_degraded"), "{status}");
        Ok(())
    })
}

#[test]
fn a_slow_upstream_is_mentioned() -> anyhow::Result<()> {
    let delay = Duration::from_millis(1_100);
    let upstream = ScriptedUpstream::start(move |query| {
        UpstreamAction::After(delay, Box::new(answer(query)))
    })?;
    let site = start(&format!("forward . {}", upstream.addr()))?;
    site.ports.await_address("www.example.org", ANSWER)?;
    await_raised(&site, "upstream_degraded", "Its responses take").map(drop)
}

#[test]
fn an_upstream_without_tcp_is_a_problem_until_a_connection_succeeds() -> anyhow::Result<()> {
    let runtime = Runtime::new()?;
    let upstream = runtime.block_on(FakeUpstream::start_udp_only(answer))?;
    let address = upstream.addr();
    let site = start(&format!("forward . {address}"))?;
    let over_tcp = || DnsClient::tcp(site.ports.server()).query("big.example.org", RecordType::A);
    let is_reported = || {
        over_tcp().ok()?;
        site.ports.address("www.example.org").ok()?;
        (site.count("upstream_tcp_fails") > 0).then_some(())
    };
    eventually(is_reported).context("failed connections are not reported")?;
    await_raised(&site, "upstream_tcp_fails", "Allow TCP")?;

    runtime.block_on(upstream.stop());
    let _with_tcp = ScriptedUpstream::start_at(address, answer)?;
    ensure_rcode(&over_tcp()?, ResponseCode::NoError)?;
    await_cleared(&site, "upstream_tcp_fails")
}

#[test]
fn a_lack_of_descriptors_is_a_problem_until_the_limit_is_raised() -> anyhow::Result<()> {
    require(&["prlimit"])?;
    let upstream = ScriptedUpstream::answering(60)?;
    let site = start(&format!("forward . {}", upstream.addr()))?;
    let limit = |files: u32| {
        let arguments = [
            format!("--pid={}", site.process.pid()),
            format!("--nofile={files}:"),
        ];
        let status = program::command("prlimit").args(arguments).status()?;
        ensure!(status.success(), "prlimit: {status}");
        Ok(())
    };
    limit(3)?;
    site.ports.address("www.example.org")?;
    site.await_count("no socket for queries", 1)?;
    let _waiting = std::net::TcpStream::connect(site.ports.server())?;
    site.await_count("Cannot accept connections", 1)?;
    limit(1024)?;
    await_raised(&site, "listener_failed", "limit of open files")?;
    await_raised(&site, "no_sockets", "limit of open files")?;
    await_cleared(&site, "listener_failed")?;
    let recovered = eventually(|| {
        site.ports
            .address(&format!("n{}.example.org", upstream.count()))
            .ok()?;
        (!api_get(&site, "status")
            .ok()?
            .to_string()
            .contains("no_sockets"))
        .then_some(())
    });
    recovered.context("sockets are still missing")?;
    await_cleared(&site, "no_sockets")
}

#[test]
#[ignore = "needs ipv6"]
fn refused_clients_are_a_warning_only_while_no_other_is_served() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let forward = |allowed: &str| {
        format!(
            "bind ::1\nforward . {} {{\n allow_from {allowed}\n}}",
            upstream.addr()
        )
    };
    let site = start(&forward("::1/128"))?;
    let refuse = || {
        let response = site
            .ports
            .client()
            .query("www.example.org", RecordType::A)?;
        ensure_rcode(&response, ResponseCode::Refused)
    };
    refuse()?;
    await_raised(&site, "client_refused", "127.0.0.1")?;
    ensure!(api_get(&site, "status")?["state"] == "healthy");
    refuse()?;
    refuse()?;
    await_raised(&site, "all_clients_refused", "allow_from 127.0.0.1/32")?;

    let allowed = DnsClient::udp(format!("[::1]:{}", site.ports.dns).parse()?);
    ensure_rcode(
        &allowed.query("www.example.org", RecordType::A)?,
        ResponseCode::NoError,
    )?;
    await_cleared(&site, "all_clients_refused")?;
    await_raised(&site, "client_refused", "127.0.0.1")?;
    ensure!(api_get(&site, "status")?["state"] == "healthy");

    site.rewrite(&corefile(&forward("127.0.0.1/32")))?;
    reload(&site)?;
    await_cleared(&site, "client_refused")
}

/// Returns a Corefile with one block on loopback that has these lines.
pub(super) fn corefile(lines: &str) -> String {
    format!(".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\n{lines}\n}}\n")
}

/// Reloads the Corefile, and waits until that is done.
pub(super) fn reload(site: &TestServer) -> anyhow::Result<()> {
    let before = site.count("Reloading complete");
    site.process.signal(Signal::SIGUSR1)?;
    site.await_count("Reloading complete", before + 1)
}

fn start(lines: &str) -> anyhow::Result<TestServer> {
    TestServer::start(&corefile(lines))
}

fn ensure_down(site: &TestServer, count: usize) -> anyhow::Result<()> {
    let status = api_get(site, "status")?;
    ensure!(status["upstreams_down"] == count, "{status:#}");
    Ok(())
}

/// Starts an upstream that answers everything with `rcode` while the flag is set.
fn breakable(rcode: Rcode) -> anyhow::Result<(ScriptedUpstream, Arc<AtomicBool>)> {
    let is_broken = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_broken);
    let upstream = ScriptedUpstream::start(move |query| {
        if flag.load(Ordering::Relaxed) {
            ReplyBuilder::to(query).rcode(rcode).send()
        } else {
            answer(query)
        }
    })?;
    Ok((upstream, is_broken))
}

fn answer(query: &ReceivedQuery) -> UpstreamAction {
    answer_with(query, ANSWER)
}

fn loopback(query: &ReceivedQuery) -> UpstreamAction {
    answer_with(query, [127, 0, 0, 1])
}

fn answer_with(query: &ReceivedQuery, address: [u8; 4]) -> UpstreamAction {
    match query.qtype {
        Rtype::A => ReplyBuilder::to(query).a(address, 60).send(),
        _ => ReplyBuilder::to(query).soa(60, 60).send(),
    }
}
