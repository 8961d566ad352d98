//! The public address at other servers.

use anyhow::ensure;
use portolan_testkit::process::Signal;

use super::site::{await_told, corefile, json};
use super::wan::{await_metric, servers};
use crate::cli::site::{Site, run};
use crate::publish::mock::{Mock, TOKEN};

#[test]
fn w9_a_record_that_is_edited_by_hand_is_out_of_sync_until_it_is_mended() -> anyhow::Result<()> {
    let Some(mock) = Mock::start()? else {
        return Ok(());
    };
    let (_services, url) = servers(&[("200 OK", "192.0.2.1")])?;
    let text = |more| configuration(&mock, &url, "wan4", more);
    let site = Site::start_with(&text(""), |launch, _| launch.file("token", TOKEN))?;
    let reload = |more, count| {
        site.rewrite(&text(more))?;
        site.process.signal(Signal::SIGUSR1)?;
        site.await_count("Reloading complete", count)
    };
    mock.await_values("gandi", "home", "A 192.0.2.1")?;
    await_metric(&site, "state_in_sync", 1.0)?;
    ensure!(mock.control("gandi", "zone")?.contains("600"));

    // A dry run sees the edit, and leaves time to look at it. Each reload begins a cycle.
    reload("dry_run", 1)?;
    mock.control("gandi", "add home.example.org A 192.0.2.66")?;
    reload("dry_run; interval 10s", 2)?;
    await_metric(&site, "state_in_sync", 0.0)?;
    ensure!(json(&site, "/raw")?["record_state"]["in_sync"] == false);
    reload("", 3)?;
    mock.await_values("gandi", "home", "A 192.0.2.1")?;
    await_metric(&site, "state_in_sync", 1.0)?;

    mock.control("gandi", "set revoked")?;
    reload("interval 10s", 4)?;
    await_metric(&site, "state_in_sync", 0.0)?;
    ensure!(site.metric("esddns_dns_update_failures_total")? >= 1.0);
    Ok(())
}

#[test]
fn a_name_stays_as_it_is_until_the_address_is_known() -> anyhow::Result<()> {
    for (target, more) in [("wan4", ""), ("192.168.1.2", "target wan")] {
        let Some(mock) = Mock::start()? else {
            return Ok(());
        };
        let (services, url) = servers(&[("200 OK", "192.0.2.1")])?;
        let text = configuration(&mock, &url, target, more);
        let filled = crate::cli::site::Ports::choose().fill(&text);
        run(
            &["publish", "--once"],
            &[("Corefile", &filled), ("token", TOKEN)],
        )?
        .ensure_code(0)?;

        services[0].respond("500 Broken", "");
        let site = Site::start_with(&text, |launch, _| launch.file("token", TOKEN))?;
        await_told(&site, "publish", &["home.example.org. waiting"])?;
        ensure!(mock.values("gandi", "home")? == "A 192.0.2.1");

        services[0].respond("200 OK", "192.0.2.2");
        mock.await_values("gandi", "home", "A 192.0.2.2")?;
        await_metric(&site, "state_in_sync", 1.0)?;
    }
    Ok(())
}

/// A Corefile that publishes a pool with one target, with `more` lines for the publisher.
fn configuration(mock: &Mock, url: &str, target: &str, more: &str) -> String {
    let publish = mock.directive("gandi", &format!("names all; zone example.org; {more}"));
    corefile(&format!(
        "wan-address {{; http {url}; interval 1s; allow_private; }}; pool home.example.org {{; target {target}; ttl 600; }}; {publish}"
    ))
}
