//! Each problem that the status tells of, staged. Those of whole parts are in `house`.

use std::fs;
use std::net::UdpSocket;

use anyhow::Context as _;
use anyhow::ensure;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;
use serde_json::Value;

use super::house::Engine;
use super::lists::told;
use crate::cli::site::Site;
use crate::dns::upstream::Upstream;

#[test]
fn a_new_server_with_upstreams_says_how_to_get_names() -> anyhow::Result<()> {
    let (engine, upstream) = (Engine::start()?, Upstream::answering(60)?);
    let site = engine.serve(&format!("forward . {}", upstream.addr()), &[])?;
    await_problem(&site, "docker_away", None)?;
    let status = told(&site, "status")?;
    ensure!(status["title"] == "No names yet.", "{status}");
    Ok(())
}

#[test]
fn a_new_server_names_the_label_that_it_reads() -> anyhow::Result<()> {
    let engine = Engine::start()?;
    let site = engine.serve_with("label dns.name", "", &[])?;
    await_problem(&site, "docker_away", None)?;
    let status = told(&site, "status")?;
    ensure!(
        status["text"] == "Give a container the label dns.name.",
        "{status}"
    );
    Ok(())
}

#[test]
fn bad_labels_are_a_problem_while_their_containers_run() -> anyhow::Result<()> {
    let mut engine = Engine::start()?;
    engine.run("a", "http://a.example.org/");
    let site = engine.serve("", &[])?;
    let one = Some("1 container has labels or variables that cannot be used.");
    let two = Some("2 containers have labels or variables that cannot be used.");
    await_problem(&site, "bad_labels", one)?;
    engine.run("b", "b.example.org,b..example.org");
    await_problem(&site, "bad_labels", two)?;
    engine.0.control().stop(&Engine::id("a"));
    await_problem(&site, "bad_labels", one)?;
    engine.0.control().start(&Engine::id("a"));
    await_problem(&site, "bad_labels", two)?;
    // No event tells of this, only the next list.
    engine.0.control().forget(&Engine::id("b"));
    engine.0.restart()?;
    await_problem(&site, "bad_labels", one)?;
    engine.0.control().destroy(&Engine::id("a"));
    await_problem(&site, "bad_labels", None)
}

#[test]
fn bad_files_are_problems_until_they_are_mended_or_gone() -> anyhow::Result<()> {
    let engine = Engine::start()?;
    let lines = "hosts lines\ntraefik-externals {\ndirectory routers\nhost_ip 192.0.2.10\n}";
    let site = engine.serve(
        lines,
        &[
            ("lines", "a b\nc d\n"),
            ("routers/nas.yml", "http: [\n"),
            ("routers/tv.yml", "http: [\n"),
        ],
    )?;
    await_problem(
        &site,
        "bad_hosts_lines",
        Some("2 lines of lines are left out."),
    )?;
    let code = "bad_traefik_file";
    await_problem(&site, code, Some("nas.yml and 1 more cannot be read."))?;
    let routers = site.process.directory().join("routers");
    fs::remove_file(routers.join("tv.yml"))?;
    await_problem(&site, code, Some("nas.yml cannot be read."))?;
    fs::write(routers.join("nas.yml"), "http: {}\n")?;
    await_problem(&site, code, None)
}

#[test]
fn many_failed_answers_are_a_problem() -> anyhow::Result<()> {
    let engine = Engine::start()?;
    let site = engine.serve("", &[])?;
    provoke(&site, 5, "failures", "Most answers fail.")
}

#[test]
fn questions_that_find_no_place_are_a_problem() -> anyhow::Result<()> {
    let (engine, upstream) = (Engine::start()?, Upstream::silent()?);
    let site = engine.serve(
        &format!("forward . {} {{\nmax_fails 0\n}}", upstream.addr()),
        &[],
    )?;
    provoke(
        &site,
        600,
        "overloaded",
        "Too many questions wait for upstreams.",
    )
}

#[test]
fn an_upstream_that_fails_beside_others_is_a_problem() -> anyhow::Result<()> {
    let (engine, good) = (Engine::start()?, Upstream::answering(60)?);
    let gone = format!("127.0.0.1:{}", free_port());
    let lines = format!("forward . {gone} {} {{\npolicy sequential\n}}", good.addr());
    let site = engine.serve(&lines, &[])?;
    provoke(
        &site,
        1,
        "upstream_fails",
        &format!("{gone} does not answer."),
    )
}

#[test]
fn a_forwarding_loop_is_a_problem() -> anyhow::Result<()> {
    let site = Site::start(
        ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    forward . 127.0.0.1:@metrics
}
.:@metrics {
    bind 127.0.0.1
    forward . 127.0.0.1:@dns
}
",
    )?;
    provoke(&site, 1, "loop", " sends questions back.")
}

#[test]
fn members_with_one_name_are_a_problem() -> anyhow::Result<()> {
    let (engine, ports) = (Engine::start()?, [free_port(), free_port()]);
    let site = engine.serve_with(&member("nas", ports[0], ports[1]), "", &[])?;
    let _other = engine.serve_with(&member("nas", ports[1], ports[0]), "", &[])?;
    await_problem(&site, "name_clash", Some("Two hosts are called nas."))
}

/// The properties of a member of a cluster on loopback.
pub(crate) fn member(name: &str, port: u16, seed: u16) -> String {
    format!(
        "cluster_enabled true\ncluster_bind_addr 127.0.0.1\ncluster_port {port}\n\
         cluster_seeds 127.0.0.1:{seed}\nnode_name {name}"
    )
}

/// Waits until a problem has this title, or until the server has started and is without it.
pub(crate) fn await_problem(site: &Site, code: &str, expected: Option<&str>) -> anyhow::Result<()> {
    let mut status = Value::Null;
    let found = wait_for(|| {
        status = told(site, "status").ok()?;
        let is_known = expected.is_some() || status["state"] != "starting";
        (is_known && title(&status, code) == expected).then_some(())
    });
    found.with_context(|| format!("{code} is not {expected:?}: {status:#}"))
}

/// Asks for new names, so many at a time, until the title of a problem ends like this.
fn provoke(site: &Site, burst: usize, code: &str, end: &str) -> anyhow::Result<()> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let (mut numbers, mut status) = (0_u32.., Value::Null);
    let found = wait_for(|| {
        for number in numbers.by_ref().take(burst) {
            let header = "\0\0\x01\0\0\x01\0\0\0\0\0\0";
            let query = format!("{header}\x08{number:08x}\x07example\x03net\0\0\x01\0\x01");
            socket.send_to(query.as_bytes(), site.ports.server()).ok()?;
        }
        status = told(site, "status").ok()?;
        title(&status, code)?.ends_with(end).then_some(())
    });
    found.with_context(|| format!("no {code}: {status:#}"))
}

/// The title of the first problem with a code.
fn title<'s>(status: &'s Value, code: &str) -> Option<&'s str> {
    let mut problems = status["problems"].as_array()?.iter();
    problems.find(|problem| problem["code"] == code)?["title"].as_str()
}
