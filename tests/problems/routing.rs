//! Tests of the problems reported for directives, server blocks and names that no query reaches.

use anyhow::{Context as _, ensure};
use portolan_testkit::process::Signal;
use portolan_testkit::wait::eventually;

use super::docker::{add_uplink, isolated_host};
use super::{await_cleared, await_raised};
use crate::console::fixture::EngineFixture;
use crate::console::lists::api_get;
use crate::dns::upstream::ScriptedUpstream;
use crate::server::TestServer;

const HEAD: &str = ".:@dns {\nbind 127.0.0.1\nhealth 127.0.0.1:@health\n";

#[test]
fn an_unreachable_directive_is_a_problem_until_the_remedy_is_applied() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let fill = |lines: &str| {
        format!("{HEAD}{lines}\n}}\n").replace("UPSTREAM", &upstream.addr().to_string())
    };
    for (broken, title, remedy, fixed) in [
        (
            "hosts /dev/null\nforward . UPSTREAM",
            "Most queries do not reach forward at Corefile:5:1.",
            "Add fallthrough to hosts at Corefile:4:1, or remove forward.",
            "hosts /dev/null {\nfallthrough\n}\nforward . UPSTREAM",
        ),
        (
            "forward . UPSTREAM\nforward example.org UPSTREAM",
            "No query reaches forward at Corefile:5:1.",
            "Move it above the forward at Corefile:4:1: the first match is used.",
            "forward example.org UPSTREAM\nforward . UPSTREAM",
        ),
        (
            "forward example.org UPSTREAM\n}\nexample.org:@dns {\nbind 127.0.0.1\nlog",
            "No query reaches forward at Corefile:4:1.",
            "Move forward to the server block at Corefile:6:1, or remove it.",
            "}\nexample.org:@dns {\nbind 127.0.0.1\nforward example.org UPSTREAM",
        ),
    ] {
        let site = TestServer::start(&fill(broken))?;
        let problem = await_raised(&site, "unreachable_directive", title)?;
        ensure!(problem["remedy"] == remedy, "{problem}");
        site.rewrite(&fill(fixed))?;
        site.process.signal(Signal::SIGHUP)?;
        await_cleared(&site, "unreachable_directive")?;
        site.ports
            .await_address("www.example.org", [192, 0, 2, 1])?;
    }
    Ok(())
}

#[test]
fn view_after_a_block_without_a_view_is_a_problem() -> anyhow::Result<()> {
    let open = format!("{HEAD}whoami\n}}\n");
    let view = ".:@dns {\nbind 127.0.0.1\nview a {\nexpr type() == 'A'\n}\nwhoami\n}\n";
    let site = TestServer::start(&format!("{open}{view}"))?;
    let problem = await_raised(&site, "unreachable_block", "Corefile:6:1")?;
    ensure!(
        problem["remedy"] == "Move this block above the one at Corefile:1:1.",
        "{problem}"
    );
    await_cleared(&site, "unreachable_directive")?;
    site.rewrite(&format!("{view}{open}"))?;
    site.process.signal(Signal::SIGHUP)?;
    await_cleared(&site, "unreachable_block")
}

/// Returns a server block that watches `engine`, with additional `lines`.
fn docker_block(zones: &str, engine: &EngineFixture, lines: &str) -> String {
    format!(
        "{zones} {{\nbind 127.0.0.1\ndocker-cluster {{\ndocker_socket {}\n\
         host_ip 192.0.2.10\nfallthrough\n}}\n{lines}\n}}\n",
        engine.host()
    )
}

fn subjects(site: &TestServer, code: &str) -> anyhow::Result<Vec<String>> {
    let status = api_get(site, "status")?;
    Ok(status["problems"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|problem| problem["code"] == code)
        .filter_map(|problem| problem["subject"].as_str())
        .map(str::to_owned)
        .collect())
}

fn explain(site: &TestServer, name: &str) -> anyhow::Result<serde_json::Value> {
    api_get(site, &format!("explain?name={name}"))
}

#[test]
fn a_label_outside_its_block_is_a_problem_until_the_zone_is_added() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("web", "app.lab.net");
    let corefile = |zones| docker_block(zones, &engine, "health 127.0.0.1:@health");
    let site = TestServer::start(&corefile("lab.org:@dns"))?;
    await_raised(
        &site,
        "unreachable_name",
        "Add the zone of app.lab.net to the server block at Corefile:1",
    )?;
    let explained = explain(&site, "app.lab.net")?;
    let remedy = "Add the zone of app.lab.net to the server block \"lab.org\" (Corefile:1).";
    ensure!(
        explained["cause"] == "no_block" && explained["remedy"] == remedy,
        "{explained:#}"
    );
    ensure!(
        !explained.to_string().contains("the query goes to"),
        "{explained:#}"
    );

    site.rewrite(&format!(
        "{}.:@dns {{\nbind 127.0.0.1\nwhoami\n}}\n",
        corefile("lab.org:@dns")
    ))?;
    site.process.signal(Signal::SIGHUP)?;
    await_raised(&site, "unreachable_name", "the block at Corefile:10 gets")?;

    site.rewrite(&corefile("lab.org:@dns lab.net:@dns"))?;
    site.process.signal(Signal::SIGHUP)?;
    await_cleared(&site, "unreachable_name")?;
    site.ports.await_address("app.lab.net", [192, 0, 2, 10])?;
    Ok(())
}

#[test]
fn a_hidden_pool_is_a_problem_but_deliberate_setups_are_not() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let upstream = ScriptedUpstream::answering(60)?;
    engine.run(
        "web",
        "app.lab.org,app.lab.net,nas.lab.org,old.lab.org,*.lab.org",
    );
    let forward = format!("forward . {}", upstream.addr());
    let corefile = |line: &str| {
        let lines = format!(
            "health 127.0.0.1:@health\nrewrite name old.lab.org app.lab.org\n\
             hosts /dev/null {{\n192.0.2.99 nas.lab.org {line}\nfallthrough\n}}\n\
             pool pool.lab.org {{\ntarget 192.0.2.20\n}}\n{forward}"
        );
        format!(
            "{}{}www.lab.org:@dns {{\nbind 127.0.0.1\n{forward}\n}}\n",
            docker_block("lab.org:@dns", &engine, &lines),
            docker_block("lab.net:@dns", &engine, ""),
        )
    };
    let site = TestServer::start(&corefile("pool.lab.org"))?;
    site.ports.await_address("app.lab.net", [192, 0, 2, 10])?;
    site.ports.await_address("app.lab.org", [192, 0, 2, 10])?;
    await_raised(&site, "unreachable_name", "reaches its pool")?;
    let found = subjects(&site, "unreachable_name")?;
    ensure!(found == ["pool.lab.org"], "{found:?}");

    let explained = explain(&site, "www.lab.org")?;
    ensure!(explained["cause"] == "forwarded", "{explained:#}");
    ensure!(
        !explained.to_string().contains("Add docker-cluster"),
        "{explained:#}"
    );

    // Only the second of two blocks with the same upstream has used it.
    site.ports.await_address("www.lab.org", [192, 0, 2, 1])?;
    let status = || api_get(&site, "status").ok();
    eventually(|| status().filter(|it| it.to_string().contains("The upstream answers.")))
        .with_context(|| format!("{:?}", status()))?;

    site.rewrite(&corefile(""))?;
    site.process.signal(Signal::SIGHUP)?;
    await_cleared(&site, "unreachable_name")?;
    site.ports.await_address("pool.lab.org", [192, 0, 2, 20])?;
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_configured_address_that_the_host_has_lost_is_a_problem() -> anyhow::Result<()> {
    let host = isolated_host()?;
    let change = |verb, address| host.run(&["ip", "addr", verb, address, "dev", "eth0"], "");
    add_uplink(&host, "eth0", "192.168.1.10")?;
    change("add", "192.168.2.10/24")?;
    let engine = EngineFixture::start()?;
    host.enter(|| {
        // The second address floats, and the third has never been on this host.
        let site = TestServer::start(&format!(
            ".:@dns {{\nbind 127.0.0.1 192.168.2.10\nhealth 127.0.0.1:@health\n\
             docker-cluster {{\ndocker_socket {}\n\
             host_ip 192.168.1.10 192.168.2.10 192.0.2.10\n}}\n}}\n",
            engine.host()
        ))?;
        change("del", "192.168.2.10/24")?;
        change("del", "192.168.1.10/24")?;
        await_raised(&site, "lost_host_address", "192.168.1.10")?;
        let found = subjects(&site, "lost_host_address")?;
        ensure!(found == ["192.168.1.10"], "{found:?}");
        change("add", "192.168.1.10/24")?;
        await_cleared(&site, "lost_host_address")
    })
}

#[test]
fn a_hosts_file_that_is_read_as_a_zone_causes_a_warning() -> anyhow::Result<()> {
    let corefile = |second: &str| format!("{HEAD}hosts lan.hosts {second}\n}}\n");
    let site = TestServer::start_with(&corefile("iot.hosts"), |launch, _| {
        launch
            .file("lan.hosts", "192.0.2.20 nas.lan\n")
            .file("iot.hosts", "192.0.2.21 tv.lan\n")
    })?;
    await_raised(&site, "directive_ignored", "hosts")?;
    let output = site.output();
    let mut lines = output.lines();
    ensure!(
        lines.any(|it| it.contains("Corefile:4") && it.contains("'./iot.hosts'")),
        "{output}"
    );
    site.rewrite(&corefile("./iot.hosts"))?;
    site.process.signal(Signal::SIGHUP)?;
    site.ports.await_address("tv.lan", [192, 0, 2, 21])?;
    await_cleared(&site, "directive_ignored")
}

#[test]
fn one_missing_fallthrough_is_reported_once() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let to = upstream.addr();
    let site = TestServer::start(&format!(
        "{HEAD}hosts /dev/null\nforward . {to} {{\nexcept ntp.org\n}}\nforward . {to}\n}}\n"
    ))?;
    await_raised(
        &site,
        "unreachable_directive",
        "Public names do not resolve.",
    )?;
    ensure!(site.count("has no fallthrough") == 1, "{}", site.output());
    Ok(())
}
