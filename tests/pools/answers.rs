//! Tests of pool answers, with and without a zone.

use std::time::Duration;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::{eventually, pause};

use super::fixture::{QUICK, addresses, await_addresses, corefile, ensure_described};
use super::service::FakeHttpService;
use crate::cli::fixture::ensure_rcode;
use crate::server::TestServer;

/// A zone that contains a pool's name and an alias of it.
const ZONE: &str = "@ 300 SOA ns admin 1 60 60 600 300\n@ NS ns\nns A 192.0.2.53\nwww A 192.0.2.99\nwww TXT kept\nalias CNAME www\n";

/// Pool properties with frequent probes, of which a few may time out without changing a state.
const QUICK_BUT_TOLERANT: &str = "interval 500ms; timeout 450ms; fall 8";

/// Starts a server without the zone, and one with it.
fn both(pools: &str) -> anyhow::Result<[TestServer; 2]> {
    let start = |zone| {
        TestServer::start_with(&corefile(&format!("{zone}; {pools}")), |launch, _| {
            launch.file("db", ZONE)
        })
    };
    Ok([start("")?, start("file db")?])
}

#[test]
fn explain_reports_a_backup_and_lists_dead_targets_first() -> anyhow::Result<()> {
    let port = free_port();
    let _backup = FakeHttpService::start("127.0.0.6", port)?;
    let site = TestServer::start(&corefile(&format!(
        "pool www.example.org {{; target 127.0.0.2 127.0.0.3 127.0.0.4 off; backup 127.0.0.5 127.0.0.6; check tcp {port}; {QUICK}; }}"
    )))?;
    site.await_output(
        "explain www.example.org",
        &["answers with a backup. 127.0.0.5 is down"],
    )
    .map(drop)
}

#[test]
fn missing_check_or_label_syntax_is_reported() -> anyhow::Result<()> {
    for (line, expected) in [
        ("backup 127.0.0.3", "'backup' without 'check'"),
        ("interval 5s", "'interval' without 'check'"),
        ("check http:80/h", "'check http 80/h'"),
    ] {
        let text = format!("example.org {{\npool example.org {{\ntarget 127.0.0.2\n{line}\n}}\n}}");
        let ended = crate::cli::fixture::run(&["check", "Corefile"], &[("Corefile", &text)])?;
        ensure!(ended.stderr.contains(expected), "{ended:?}");
    }
    Ok(())
}

#[test]
fn first_query_gets_all_targets() -> anyhow::Result<()> {
    for site in both(&format!(
        "pool www.example.org *.example.org {{; target 127.0.0.2 127.0.0.3; interval 1h; check tcp {}; }}",
        free_port()
    ))? {
        ensure!(addresses(&site, "www")? == "127.0.0.2 127.0.0.3");
        ensure!(addresses(&site, "a.b")? == "127.0.0.2 127.0.0.3");
    }
    Ok(())
}

#[test]
fn answers_follow_the_targets_and_the_name_always_exists() -> anyhow::Result<()> {
    let port = free_port();
    let first = FakeHttpService::start("127.0.0.2", port)?;
    let backup = FakeHttpService::start("127.0.0.4", port)?;
    let sites = both(&format!(
        "pool www.example.org {{; target 127.0.0.2 127.0.0.3 ::1; backup 127.0.0.4; check tcp {port}; {QUICK}; ttl 300; all_down nodata; }}"
    ))?;
    let expect = |wanted| {
        sites
            .iter()
            .try_for_each(|site| await_addresses(site, "www", wanted))
    };

    expect("127.0.0.2")?;
    for site in &sites {
        ensure!(
            site.ports
                .client()
                .query("www.example.org", RecordType::A)?
                .answers[0]
                .ttl
                == 5
        );
        site.await_output(
            "explain www.example.org",
            &[
                "The answer comes from the pool www.example.org",
                "connection refused",
            ],
        )?;
        ensure!(
            site.await_output(
                "pools",
                &["127.0.0.2 1 up yes 1/1", "127.0.0.3 1 down no 0/1"]
            )? == Some(4)
        );
        ensure_described(site, "/pools")?;
    }
    drop(first);
    expect("127.0.0.4")?;
    drop(backup);
    expect("")?;
    for site in &sites {
        ensure!(
            site.ports
                .client()
                .query("www.example.org", RecordType::A)?
                .authorities[0]
                .ttl
                == 5
        );
        site.await_output("status", &["No target of www.example.org is up."])?;
        site.await_output(
            "explain www.example.org",
            &["so its all_down setting applies"],
        )?;
        ensure!(site.metric("portolan_pool_all_down")? == 1.0);
        ensure_described(site, "/records")?;
        ensure_rcode(
            &site
                .ports
                .client()
                .query("other.example.org", RecordType::A)?,
            ResponseCode::NXDomain,
        )?;
    }
    ensure!(
        sites[1]
            .ports
            .client()
            .query("www.example.org", RecordType::TXT)?
            .answers
            .len()
            == 1
    );
    let _back = [
        FakeHttpService::start("127.0.0.4", port)?,
        FakeHttpService::start("127.0.0.3", port)?,
    ];
    expect("127.0.0.3")
}

#[test]
fn one_address_is_drawn_by_weight() -> anyhow::Result<()> {
    let [plain, zone] =
        both("pool www.example.org {; target 192.0.2.1 weight 4; target 192.0.2.2; answer 1; }")?;
    for (site, name, dnssec_ok) in [
        (&plain, "www", false),
        (&zone, "www", true),
        (&zone, "alias", false),
    ] {
        let query = Query::new(&format!("{name}.example.org"), RecordType::A).dnssec_ok(dnssec_ok);
        let mut heavy = 0;
        for _ in 0..500 {
            let mut answers = site.ports.client().send_query(&query)?.answers;
            answers.retain(|it| it.record_type() == RecordType::A);
            ensure!(answers.len() == 1, "{answers:?}");
            heavy += usize::from(answers[0].data.to_string() == "192.0.2.1");
        }
        // Six standard deviations.
        ensure!(heavy.abs_diff(400) < 55, "{heavy}");
    }
    Ok(())
}

#[test]
fn reload_keeps_target_states_and_stops_unused_probes() -> anyhow::Result<()> {
    let port = free_port();
    let service = FakeHttpService::start("127.0.0.2", port)?;
    let off = FakeHttpService::start("127.0.0.3", port)?;
    let pool = |more| {
        corefile(&format!(
            "pool www.example.org {{; target 127.0.0.2 127.0.0.3 127.0.0.4; check tcp {port}; {QUICK_BUT_TOLERANT}; {more}; }}"
        ))
    };
    let site = TestServer::start(&pool(""))?;

    await_addresses(&site, "www", "127.0.0.2 127.0.0.3")?;

    site.reload(&pool("target 127.0.0.3 off"))?;
    ensure!(addresses(&site, "www")? == "127.0.0.2");
    site.reload(&corefile("whoami"))?;

    // Probes that were under way may still arrive. After them, three intervals pass without one.
    eventually(|| {
        let before = service.connections() + off.connections();
        pause(Duration::from_millis(1_500));
        ensure!(
            service.connections() + off.connections() == before,
            "the probes go on"
        );
        ensure!(!site.metrics()?.contains("portolan_pool_targets{"));
        Ok(())
    })
}
