//! An API server that is away, and what takes minutes: `just soak-kubernetes`.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::kubernetes::Fault;
use portolan_testkit::kubernetes::objects::{dns_endpoint, service};
use portolan_testkit::process::{clock, pause};

use super::site::{A1, A2, ALL, Server, api, directive, start, until};
use crate::publish::site::soak_time;

#[test]
fn timing_no_name_is_missing_or_wrong_while_the_api_is_away() -> anyhow::Result<()> {
    let count = if soak_time(0).is_zero() { 100 } else { 1_000 };
    let web = |n: usize, address| service(&format!("s{n}"), address);
    let (api, server) = start("", &Vec::from_iter((0..count).map(|n| web(n, A1))))?;
    server.counts("connected", "", 6)?;
    api.fail("*", Fault::Away);
    server.counts("connected", "", 0)?;
    let after = |n| match n % 10 {
        0 | 1 => A2,
        2 => "NXDOMAIN",
        _ => A1,
    };
    for n in 0..count {
        match after(n) {
            A1 => {}
            A2 => api.put(&web(n, A2)),
            _ => api.delete(&web(n, A1)),
        }
    }
    api.compact();
    server.tells("status", &["Kubernetes (test) cannot be queried"])?;
    let (began, mut asked) = (clock(), 0);
    let mut ask = |is_back: bool| {
        asked += 1;
        pause((began + Duration::from_millis(20 * asked as u64)) - clock());
        let found = server.values(&format!("s{}.prod", asked % count))?;
        ensure!(
            found == A1 || is_back && found == after(asked),
            "query {asked}: {found}"
        );
        Ok(found)
    };
    while began.elapsed() < soak_time(1) {
        ask(false)?;
    }
    ensure!(server.is_ready());
    api.recover();
    let back = clock();
    while ask(true)? == A1 {
        ensure!(back.elapsed().as_secs() < 35);
    }
    println!(
        "{asked} queries; right {:.1?} after the return",
        back.elapsed()
    );
    for n in 0..count {
        server.is(&format!("s{n}.prod"), after(n))?;
    }
    until("the log", || {
        server.site.count("connected to the Kubernetes API") == 2
    })?;
    ensure!(server.site.count("lost the Kubernetes API") == 1);
    Ok(())
}

#[ignore = "takes eight minutes: just soak-kubernetes"]
#[test]
fn a_connection_that_is_half_open_is_given_up() -> anyhow::Result<()> {
    let objects = [service("web", A1)];
    let (api, server) = start("resources Service", &objects)?;
    server.counts("connected", "", 1)?;
    api.fail("*", Fault::HalfOpen);
    pause(Duration::from_secs(5));
    api.recover();
    api.put(&service("web", A2));
    pause(Duration::from_mins(8));
    server.becomes("web.prod", A2)?;
    server.counts("errors_total", "timeout", 1)
}

#[ignore = "takes a minute: just soak-kubernetes"]
#[test]
fn the_first_list_and_a_kind_that_is_gone_are_awaited_for_a_minute() -> anyhow::Result<()> {
    let api = api(&[dns_endpoint("a", "A", &[A1])])?;
    api.fail("Service", Fault::Status(500));
    let server = Server::start(&api.kubeconfig(), &directive(ALL))?;
    server.becomes("a", A1)?;
    api.install("DNSEndpoint", None);
    pause(Duration::from_secs(50));
    server.is("a", A1)?;
    server.is("www", "SERVFAIL")?;
    server.becomes("a", "NXDOMAIN")?;
    until("ready", || server.is_ready())
}
