//! Tests of what wins over the settings: a Corefile that does not take them, its zones, and `UPSTREAMS`.

use anyhow::ensure;
use portolan_testkit::http;
use serde_json::Value;

use super::host::{Host, WWW, corefile, ensure_has, forward, resolver};
use crate::querylog::fixture::{BEARER, api};
use crate::support::portolan;

#[test]
fn a_corefile_without_the_property_ignores_the_settings_and_refuses_changes() -> anyhow::Result<()>
{
    let original = resolver(1)?;
    let chosen = resolver(2)?;
    let host = Host::forwarding_to(&original)?;
    let set = format!("upstreams set {}", chosen.addr());
    host.output(&set)?;
    host.output(&format!("{set} --zone example.org"))?;
    host.ensure_answers(&[(WWW, "192.0.2.2")])?;

    let without = format!("cache;custom-records;forward . {}", original.addr());
    host.server.reload(&corefile(&without))?;
    host.ensure_answers(&[(WWW, "192.0.2.1"), ("wiki.example.org", "192.0.2.1")])?;
    let refusal = host.refusal(&format!("{set} --zone example.com --force"))?;
    ensure_has(&refusal, &["settings", "Corefile"])?;
    let port = host.server.ports.health;
    let response = http::post_form(port, "/api/v1/upstreams/reset", &[BEARER], "")?;
    ensure!(response.status == 409, "{response:?}");
    ensure!(api(&host.server, "GET", "upstreams/settings")?["enabled"] == false);

    host.server.reload(&corefile(&forward(&original)))?;
    host.ensure_answers(&[(WWW, "192.0.2.2"), ("wiki.example.org", "192.0.2.2")])
}

#[test]
fn the_variable_wins_for_public_names_and_leaves_the_zones_to_the_settings() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let chosen = resolver(2)?;
    let in_variable = resolver(3)?;
    let command = portolan().env("UPSTREAMS", &in_variable.addr().to_string());
    let host = Host::start(command, &forward(&original))?;
    let set = format!("upstreams set {}", chosen.addr());
    ensure_has(&host.output(&set)?, &["UPSTREAMS"])?;
    host.output(&format!("{set} --zone example.org"))?;
    host.ensure_answers(&[(WWW, "192.0.2.3"), ("wiki.example.org", "192.0.2.2")])?;

    ensure_has(&host.output("upstreams")?, &["UPSTREAMS"])?;
    ensure_has(&host.get("/upstreams", &[BEARER])?, &["UPSTREAMS"])?;
    ensure!(api(&host.server, "GET", "upstreams/settings")?["variable"] == true);
    ensure!(overridden_zones(&host)? == ["."]);
    Ok(())
}

#[test]
fn a_zone_that_the_corefile_names_wins_with_all_below_it() -> anyhow::Result<()> {
    let original = resolver(1)?;
    let chosen = resolver(2)?;
    let office = resolver(3)?;
    let host = Host::forwarding_to(&original)?;
    let set = format!("upstreams set {} --zone", chosen.addr());
    for zone in ["example.org", "lab.office.example.org"] {
        host.output(&format!("{set} {zone}"))?;
    }

    let line = format!("forward office.example.org {}", office.addr());
    let directives = format!("cache;{line};{}", forward(&original));
    host.server.reload(&corefile(&directives))?;
    ensure_has(
        &host.output(&format!("{set} office.example.org"))?,
        &["Corefile"],
    )?;
    host.ensure_answers(&[
        ("www.example.org", "192.0.2.2"),
        ("wiki.office.example.org", "192.0.2.3"),
        ("scope.lab.office.example.org", "192.0.2.3"),
    ])?;
    let overridden = overridden_zones(&host)?;
    ensure!(
        overridden == ["lab.office.example.org", "office.example.org"],
        "{overridden:?}"
    );
    Ok(())
}

/// Returns the zones whose settings have no effect on a host, in alphabetical order.
fn overridden_zones(host: &Host) -> anyhow::Result<Vec<String>> {
    let mut settings = api(&host.server, "GET", "upstreams/settings")?;
    let items: Vec<Value> = serde_json::from_value(settings["items"].take())?;
    let mut zones: Vec<_> = items
        .iter()
        .filter(|item| item["overridden"].is_string())
        .filter_map(|item| item["zone"].as_str().map(str::to_owned))
        .collect();
    zones.sort();
    Ok(zones)
}
