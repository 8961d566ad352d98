//! Tests of the console pages in a real browser.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::Signal;
use portolan_testkit::wait::{clock, time_limit};
use serde_json::Value;

use super::browser::BrowserSession;
use super::fixture::ConsoleFixture;
use super::for_this_build;
use super::proxy::start_proxy;

#[test]
#[ignore = "needs cpu-time, chromium, playwright"]
fn every_page_is_accessible_when_the_server_is_healthy() -> anyhow::Result<()> {
    check_pages(ConsoleFixture::healthy_scenarios)
}

#[test]
#[ignore = "needs cpu-time, chromium, playwright"]
fn every_page_is_accessible_when_the_server_is_unhealthy() -> anyhow::Result<()> {
    check_pages(ConsoleFixture::unhealthy_scenarios)
}

/// Checks the pages of each fixture in the browser, and fails if it finds a problem.
fn check_pages(fixtures: fn() -> anyhow::Result<Vec<ConsoleFixture>>) -> anyhow::Result<()> {
    let fixtures = fixtures()?;
    let pages: Vec<String> = fixtures
        .iter()
        .map(|fixture| format!("{}={}", fixture.state, fixture.url()))
        .collect();
    let mut arguments = vec!["look"];
    arguments.extend(pages.iter().map(String::as_str));
    let browser = BrowserSession::start(&arguments)?;
    let faults = browser.finish()?;
    ensure!(faults == Value::Array(Vec::new()), "{faults:#}");
    Ok(())
}

#[test]
#[ignore = "needs chromium, playwright"]
fn without_scripts_all_names_are_read_and_explained() -> anyhow::Result<()> {
    let fixture = ConsoleFixture::healthy()?;
    // Create enough names to need more than one page.
    let names: Vec<String> = (0..150).map(|n| format!("n{n}.example.org")).collect();
    for (number, names) in names.chunks(75).enumerate() {
        fixture
            .engine
            .run(&format!("many{number}"), &names.join(","));
    }
    fixture
        .server
        .ports
        .await_address("n149.example.org", [192, 168, 1, 10])?;
    let url = fixture.url();
    let browser = BrowserSession::start(&["plain", &url, "photos.example.org"])?;
    let seen = browser.finish()?;
    let rows = seen["rows"].as_array().context("no rows")?;
    let has = |name: &str| rows.iter().any(|row| row == name);
    ensure!(names.iter().all(|name| has(name)), "{seen}");
    ensure!(has("router.example.org"), "{seen}");
    ensure!(
        seen["title"] == "photos.example.org is 192.168.1.10.",
        "{seen}"
    );
    ensure!(
        seen["text"] == "The answer comes from container photos on this host.",
        "{seen}"
    );
    Ok(())
}

#[test]
#[ignore = "needs chromium, playwright"]
fn an_open_page_says_when_its_server_is_silent() -> anyhow::Result<()> {
    let fixture = ConsoleFixture::healthy()?;
    let mut browser = BrowserSession::start(&["gone", &format!("{}records", fixture.url())])?;
    for (message, signal) in [("open", Signal::SIGSTOP), ("gone", Signal::SIGCONT)] {
        ensure!(browser.next_message()? == message);
        fixture.server.process.signal(signal)?;
    }
    ensure!(browser.finish()? == "back");
    Ok(())
}

#[test]
#[ignore = "needs chromium, playwright"]
fn timing_a_started_container_soon_appears_on_an_open_page() -> anyhow::Result<()> {
    let fixture = ConsoleFixture::healthy()?;
    let mut browser = BrowserSession::start(&["live", &fixture.url(), "new-one.example.org"])?;
    ensure!(browser.next_message()? == "open");
    let begin = clock();
    fixture.engine.run("new", "new-one.example.org");
    ensure!(browser.next_message()? == "seen");
    let taken = begin.elapsed();
    eprintln!("seen after {taken:?}");
    ensure!(
        taken < time_limit(for_this_build(Duration::from_secs(1))),
        "{taken:?}"
    );
    browser.end()
}

#[test]
#[ignore = "needs chromium, haproxy, playwright"]
fn pages_work_below_any_path_and_in_a_frame() -> anyhow::Result<()> {
    let fixture = ConsoleFixture::healthy()?;
    let proxy = start_proxy(fixture.server.ports.health)?;
    let url = format!("http://{}/", proxy.addr);
    let browser = BrowserSession::start(&["walk", &url])?;
    let walked = browser.finish()?;
    ensure!(walked["faults"] == Value::Array(Vec::new()), "{walked:#}");
    let seen = walked["seen"].as_array().context("no links")?;
    ensure!(seen.len() > 10, "{walked:#}");
    Ok(())
}
