//! Tests of a lab with two DNS hosts and a machine that only supplies sites, of which one is away.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::http::HttpRequest;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;
use serde_json::Value;
use tempfile::TempDir;

use super::fixture::{await_held, await_status, command, with_one_seed};
use crate::dns::upstream::ScriptedUpstream;

const CADDYFILE: &str = "wiki.example.org, dns.example.org {\n\treverse_proxy 192.0.2.7:3000\n}\n";

/// The upstream of each DNS host, in its own namespace. Different ones would be reported.
const UPSTREAM: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5335);

/// The numbers of the nodes. The first is the seed.
const FIRST: usize = 0;
const SECOND: usize = 1;
const PROXY: usize = 2;

/// The state directories and the upstreams, which must outlive the members.
struct Surroundings {
    state: TempDir,
    _upstreams: Vec<ScriptedUpstream>,
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn the_sites_are_held_without_an_alarm_until_their_machine_is_off() -> anyhow::Result<()> {
    let (mut cluster, _surroundings) = start_lab()?;
    cluster.node_mut(PROXY).stop()?;
    await_held(cluster.node(FIRST), "node3")?;
    await_output(
        cluster.node(FIRST),
        "services",
        "wiki.example.org held node3",
    )?;
    await_codes(cluster.node(FIRST), &["member_absent"])?;
    command(cluster.node(FIRST), "status --all")?.ensure_code(0)?;

    cluster.network()?.unplug(PROXY)?;
    for node in [cluster.node(FIRST), cluster.node(SECOND)] {
        await_codes(node, &["member_missing"])?;
        let status = await_output(node, "status --all", "Its 3 names are not served.")?;
        ensure!(!status.contains("DNS host"), "{status}");
        command(node, "status --all")?.ensure_code(4)?;
        await_output(node, "services", "wiki.example.org host absent node3")?;
        ensure!(node.get("/health")?.0 == 200 && node.is_ready());
    }

    command(cluster.node(SECOND), "members forget node3")?.ensure_code(0)?;
    await_codes(cluster.node(FIRST), &[])?;
    ensure!(
        !command(cluster.node(FIRST), "services")?
            .stdout
            .contains("wiki")
    );
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_dns_host_that_is_off_is_missed_with_its_names_also_after_a_restart() -> anyhow::Result<()> {
    let (mut cluster, surroundings) = start_lab()?;
    cluster
        .node_mut(SECOND)
        .run("app", &["paperless.example.org"]);
    await_output(
        cluster.node(FIRST),
        "services",
        "paperless.example.org running node2",
    )?;
    let file = surroundings
        .state
        .path()
        .join("node1/recovery/cluster-7946.names");
    switch_off(&mut cluster, SECOND)?;
    let loss =
        "Its 2 names are not served. It was the second DNS host, so devices now depend on node1.";
    await_output(cluster.node(FIRST), "status", loss)?;
    eventually(|| {
        ensure!(fs::read_to_string(&file)?.contains(r#""role":"dns_host","names":{"count":2"#));
        Ok(())
    })?;

    cluster.node_mut(FIRST).stop()?;
    cluster.node_mut(FIRST).start()?;
    let node = cluster.node(FIRST);
    await_output(node, "status", loss)?;
    await_output(node, "services", "paperless.example.org host absent node2")?;
    await_output(node, "containers", "name-app absent")?;
    let explained = await_output(
        node,
        "explain paperless.example.org",
        "on node2 had this name",
    )?;
    ensure!(!explained.contains("flush"), "{explained}");
    ensure!(!command(node, "records")?.stdout.contains("paperless"));
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_host_that_is_often_off_raises_no_alarm_on_any_member() -> anyhow::Result<()> {
    let (mut cluster, _surroundings) = start_lab()?;
    cluster.node_mut(SECOND).run("app", &["game.example.org"]);
    await_output(cluster.node(FIRST), "services", "game.example.org running")?;
    cluster.network()?.unplug(SECOND)?;
    await_codes(cluster.node(FIRST), &["member_failed"])?;
    let (_, overview) = cluster.node(FIRST).get("/")?;
    ensure!(
        overview.contains(">node2 is often off</button>"),
        "{overview}"
    );

    let refusal = command(cluster.node(FIRST), "members often-off nobody")?;
    ensure!(refusal.stderr.contains("no host is called"), "{refusal:?}");
    command(cluster.node(FIRST), "members often-off node2")?.ensure_code(0)?;
    ensure!(
        !cluster
            .node(FIRST)
            .get("/")?
            .1
            .contains("is often off</button>")
    );
    for node in [cluster.node(FIRST), cluster.node(PROXY)] {
        await_codes(node, &["member_off"])?;
        command(node, "status --all")?.ensure_code(0)?;
    }
    let services = await_output(cluster.node(FIRST), "services", "game.example.org host off")?;
    ensure!(!services.contains("a look"), "{services}");

    // A member whose only peers are often off is not alone.
    command(cluster.node(FIRST), "members often-off node3")?.ensure_code(0)?;
    switch_off(&mut cluster, PROXY)?;
    await_codes(cluster.node(FIRST), &["member_off", "member_off"])?;

    command(cluster.node(FIRST), "members always-on node2")?.ensure_code(0)?;
    await_codes(cluster.node(FIRST), &["member_failed", "member_off"])
}

#[test]
#[ignore = "needs namespaces, ip, iptables"]
fn a_supplier_needs_no_query_log_and_the_console_accepts_its_sites() -> anyhow::Result<()> {
    let (cluster, _surroundings) = start_lab()?;
    let node = cluster.node(FIRST);
    eventually(|| {
        let queries = command(node, "queries")?;
        ensure!(
            !format!("{queries:?}").contains("are missing"),
            "{queries:?}"
        );
        Ok(())
    })?;

    let port = node.host().admin.port();
    for (name, expected) in [("dns.example.org", 200), ("unknown.example.org", 421)] {
        let request = HttpRequest::get("/").host(name);
        let response = node.host().enter(|| request.send(port))?;
        ensure!(response.status == expected, "{name}: {}", response.status);
    }
    Ok(())
}

/// Starts the three members, and waits until the DNS hosts list the sites and know the roles.
fn start_lab() -> anyhow::Result<(TestCluster, Surroundings)> {
    let (mut cluster, state) = with_one_seed(3)?;
    let files = state.path().join("caddy");
    fs::create_dir(&files)?;
    fs::write(files.join("Caddyfile"), CADDYFILE)?;
    let mut upstreams = Vec::new();
    for (number, node) in cluster.nodes_mut().iter_mut().enumerate() {
        node.settings.property("fallthrough");
        node.settings.directives.push("custom-records".to_owned());
        if number == PROXY {
            node.settings
                .directives
                .push(format!("proxy-names {}", files.display()));
        } else {
            let upstream = node.host().enter(|| {
                ScriptedUpstream::start_at(UPSTREAM, |query| {
                    ReplyBuilder::to(query).soa(60, 60).send()
                })
            })?;
            let forward = format!("forward . {}", upstream.addr());
            node.settings
                .directives
                .extend([forward, "querylog".to_owned()]);
            upstreams.push(upstream);
        }
    }
    cluster.start()?;
    for node in [cluster.node(FIRST), cluster.node(SECOND)] {
        await_output(node, "services", "wiki.example.org running node3")?;
    }
    await_status(&cluster, &[FIRST, SECOND], "All is well.")?;
    eventually(|| {
        let roles = fs::read_to_string(state.path().join("node1/recovery/cluster-7946.names"))?;
        ensure!(
            roles.contains("dns_host") && roles.contains("supplier"),
            "{roles}"
        );
        Ok(())
    })?;
    let surroundings = Surroundings {
        state,
        _upstreams: upstreams,
    };
    Ok((cluster, surroundings))
}

fn switch_off(cluster: &mut TestCluster, number: usize) -> anyhow::Result<()> {
    cluster.node_mut(number).stop()?;
    cluster.network()?.unplug(number)
}

/// Waits until the problems of `node` and of the members that report to it have exactly these codes.
fn await_codes(node: &TestNode, expected: &[&str]) -> anyhow::Result<()> {
    eventually(|| {
        let status: Value = serde_json::from_str(&command(node, "status --json")?.stdout)?;
        let problems = status["problems"].as_array().context("no problems")?;
        let codes: Vec<_> = problems
            .iter()
            .filter_map(|problem| problem["code"].as_str())
            .collect();
        ensure!(codes == expected, "{status:#}");
        Ok(())
    })
}

/// Waits until a command prints `text`, and returns its output with single spaces.
fn await_output(node: &TestNode, line: &str, text: &str) -> anyhow::Result<String> {
    eventually(|| {
        let output = command(node, line)?.stdout;
        let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(output.contains(text), "no {text:?} in {output}");
        Ok(output)
    })
}
