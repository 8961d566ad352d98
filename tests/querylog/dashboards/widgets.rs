//! Tests of the fields that the widgets of Homepage, Homarr and Glance read.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::Signal;
use portolan_testkit::wait::{clock, eventually, time_limit};
use serde_json::{Value, json};

use super::{ADS, BLOCKLIST, ensure_error};
use crate::querylog::fixture::{QueryLogFixture, TABLET, TELEVISION, TOKEN, api};

type Check = fn(&Value) -> bool;

/// For each widget and route, the fields that it needs, with a check of their type.
const NEEDS: [(&str, &str, &str, Check); 16] = [
    (
        "Homepage",
        "stats",
        "num_dns_queries num_blocked_filtering",
        Value::is_u64,
    ),
    (
        "Homepage",
        "stats",
        "num_replaced_safebrowsing num_replaced_safesearch num_replaced_parental",
        Value::is_u64,
    ),
    ("Homepage", "stats", "avg_processing_time", Value::is_number),
    (
        "Glance",
        "stats",
        "num_dns_queries num_blocked_filtering",
        Value::is_u64,
    ),
    ("Glance", "stats", "avg_processing_time", Value::is_number),
    ("Glance", "stats", "dns_queries blocked_filtering", is_day),
    ("Glance", "stats", "top_blocked_domains", is_ranking),
    ("Homarr", "stats", "time_units", |units| units == "hours"),
    (
        "Homarr",
        "stats",
        "top_queried_domains top_clients top_blocked_domains",
        is_ranking,
    ),
    (
        "Homarr",
        "stats",
        "dns_queries blocked_filtering replaced_safebrowsing replaced_parental",
        is_day,
    ),
    ("Homarr", "status", "version language", Value::is_string),
    ("Homarr", "status", "dns_addresses", |list| {
        all(list, Value::is_string)
    }),
    ("Homarr", "status", "dns_port http_port", |port| {
        port.as_u64() > Some(0)
    }),
    (
        "Homarr",
        "status",
        "protection_disabled_duration",
        Value::is_u64,
    ),
    (
        "Homarr",
        "status",
        "protection_enabled dhcp_available running",
        Value::is_boolean,
    ),
    ("Homarr", "filtering/status", "filters", |list| {
        all(list, is_filter)
    }),
];

fn all(list: &Value, check: Check) -> bool {
    list.as_array().is_some_and(|items| items.iter().all(check))
}

fn is_day(list: &Value) -> bool {
    all(list, Value::is_u64) && list[23].is_u64() && list[24].is_null()
}

fn is_ranking(list: &Value) -> bool {
    all(list, |item| {
        item.as_object()
            .is_some_and(|entries| entries.len() == 1 && entries.values().all(Value::is_u64))
    })
}

fn is_filter(filter: &Value) -> bool {
    filter["url"].is_string()
        && filter["name"].is_string()
        && filter["id"].is_u64()
        && filter["rules_count"].is_u64()
        && filter["enabled"].is_boolean()
}

fn ensure_widgets_work(site: &QueryLogFixture, secret: &str) -> anyhow::Result<()> {
    for (widget, route, fields, check) in NEEDS {
        let body = site.read(secret, route)?;
        for field in fields.split(' ') {
            ensure!(
                check(&body[field]),
                "{widget} cannot read {field} of {body}"
            );
        }
    }
    Ok(())
}

fn sum(list: &Value) -> u64 {
    list.as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_u64)
        .sum()
}

#[test]
fn each_widget_gets_its_fields_and_a_read_only_token_no_rankings() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(&format!("querylog\n{BLOCKLIST}"))?;
    let read_only = site.add_token(&["homepage", "--read-only"])?;
    for name in [ADS, ADS, ADS, "www.example.com"] {
        site.ask(TABLET, name)?;
    }
    eventually(|| {
        ensure!(site.read(TOKEN, "stats")?["num_dns_queries"] == 4);
        Ok(())
    })?;
    let rankings = json!([[{"www.example.com": 1}], [{ADS: 3}], [{"kids-tablet": 4}]]);
    for (secret, expected) in [(TOKEN, rankings), (&read_only, json!([[], [], []]))] {
        ensure_widgets_work(&site, secret)?;
        let stats = site.read(secret, "stats")?;
        let found =
            ["top_queried_domains", "top_blocked_domains", "top_clients"].map(|key| &stats[key]);
        ensure!(json!(found) == expected, "{stats}");
        ensure!(
            sum(&stats["dns_queries"]) == 4 && sum(&stats["blocked_filtering"]) == 3,
            "{stats}"
        );
    }
    let own = api(&site.server, "GET", "queries/statistics")?;
    ensure!(
        own["blocked"] == 3 && own["blocked_pct"] == 75.0 && own["totals"]["forwarded"] == 1,
        "{own}"
    );
    let status = site.read(TOKEN, "status")?;
    let ports = site.server.ports;
    ensure!(status["dns_port"] == ports.dns, "{status}");
    ensure!(site.read(TOKEN, "filtering/status")?["filters"][0]["rules_count"] == 2);
    Ok(())
}

#[test]
fn without_querylog_counts_are_zero_and_without_blocklist_there_is_no_api() -> anyhow::Result<()> {
    let site = QueryLogFixture::start(BLOCKLIST)?;
    let without_log = site.corefile.replace("querylog", "");
    site.server.reload(&without_log)?;
    site.ask(TABLET, ADS)?;
    eventually(|| {
        ensure!(site.read(TOKEN, "querylog/config")?["enabled"] == false);
        Ok(())
    })?;
    ensure_widgets_work(&site, TOKEN)?;
    ensure!(site.read(TOKEN, "stats")?["num_dns_queries"] == 0);

    site.server.reload(&without_log.replace(BLOCKLIST, ""))?;
    eventually(|| {
        ensure_error(
            site.control(TOKEN, "GET stats", "")?,
            404,
            "blocklist directive",
        )
    })
}

#[test]
fn timing_a_silent_member_delays_a_response_by_a_second() -> anyhow::Result<()> {
    let [site, silent] = QueryLogFixture::start_pair(BLOCKLIST)?;
    silent.server.process.signal(Signal::SIGSTOP)?;
    for (request, body) in [
        ("POST protection", r#"{"enabled":false,"duration":0}"#),
        ("GET stats", ""),
        ("POST filtering/refresh", "{}"),
    ] {
        let start = clock();
        site.control(TOKEN, request, body)?
            .success()
            .context(request)?;
        let elapsed = start.elapsed();
        ensure!(
            elapsed < time_limit(Duration::from_millis(1_200)),
            "{request}: {elapsed:?}"
        );
    }
    ensure!(!site.blocks(TELEVISION, ADS)?);
    Ok(())
}
