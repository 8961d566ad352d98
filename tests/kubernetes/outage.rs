//! Tests of API server outages. Those that take minutes run with `just test-long`.

use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::kubernetes::ApiFault;
use portolan_testkit::kubernetes::objects::{dns_endpoint, service};
use portolan_testkit::wait::{clock, pause, time_limit};

use super::fixture::{A1, A2, ALL, KubernetesFixture, UPSTREAM, api, directive, start, until};
use crate::publish::fixture::soak_time;

#[test]
fn timing_no_name_is_missing_or_wrong_while_the_api_is_unreachable() -> anyhow::Result<()> {
    let count = if soak_time(0).is_zero() { 100 } else { 1_000 };
    let web = |n: usize, address| service(&format!("s{n}"), address);
    let services: Vec<_> = (0..count).map(|n| web(n, A1)).collect();
    let (api, server) = start("", &services)?;
    server.await_metric("connected", "", 6)?;
    api.fail("*", ApiFault::Disconnect);
    server.await_metric("connected", "", 0)?;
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
    server.await_output("status", &["Kubernetes (test) cannot be queried"])?;

    let began = clock();
    let mut asked = 0;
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
        ensure!(back.elapsed() < time_limit(Duration::from_secs(35)));
    }
    println!(
        "{asked} queries; right {:.1?} after the return",
        back.elapsed()
    );
    for n in 0..count {
        server.ensure_answer(&format!("s{n}.prod"), after(n))?;
    }
    until("the log", || {
        server.site.count("connected to the Kubernetes API") == 2
    })?;
    ensure!(server.site.count("lost the Kubernetes API") == 1);
    Ok(())
}

#[ignore = "takes a minute: just test-long"]
#[test]
fn half_open_connection_times_out() -> anyhow::Result<()> {
    let objects = [service("web", A1)];
    let (api, server) = start("resources Service", &objects)?;
    server.await_metric("connected", "", 1)?;
    api.fail("*", ApiFault::HalfOpen);
    pause(Duration::from_secs(5));
    api.recover();
    api.put(&service("web", A2));
    server.await_answer("web.prod", A2)?;
    server.await_metric("errors_total", "timeout", 1)
}

#[ignore = "takes a minute: just test-long"]
#[test]
fn a_kind_that_is_gone_is_awaited_for_a_minute() -> anyhow::Result<()> {
    let api = api(&[dns_endpoint("a", "A", &[A1])])?;
    let server = KubernetesFixture::start(&api.kubeconfig(), &directive(ALL))?;
    server.await_answer("a", A1)?;
    api.install("DNSEndpoint", None);
    pause(Duration::from_secs(50));
    server.ensure_answer("a", A1)?;
    server.await_answer("a", "NXDOMAIN")
}

#[test]
#[ignore = "takes a minute: just test-long"]
fn no_name_is_denied_however_long_the_first_list_takes() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    api.fail("*", ApiFault::Disconnect);
    let launch = |directives: String| KubernetesFixture::start(&api.kubeconfig(), &directives);
    let servers = [
        launch(directive(""))?,
        launch(directive("").replace("example.org", "."))?,
        launch(directive("fallthrough"))?,
    ];
    pause(Duration::from_secs(55));
    servers[2].await_answer("www", UPSTREAM)?;
    ensure!(servers[2].query("www")?.answers[0].ttl <= 5);
    servers[0].ensure_answer("example.net.", UPSTREAM)?;
    for server in &servers {
        server.ensure_answer("missing", "SERVFAIL")?;
        server.await_output("status --json", &["degraded"])?;
        ensure!(!server.is_ready());
    }
    api.recover();
    for server in &servers {
        until("ready", || server.is_ready())?;
        server.ensure_answer("missing", "NXDOMAIN")?;
    }
    Ok(())
}
