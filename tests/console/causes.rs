//! Causes that take a fake engine, a cluster or a network of their own. The others are in
//! `observe::explain` and `docker::explain`.

use anyhow::Context as _;
use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::netns::Namespace;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;

use super::house::Engine;
use super::house::member;
use super::lists::told;
use crate::cli::site::Site;
use crate::cli::site::run;
use crate::dns::upstream::Upstream;
use crate::observe::explain::await_told;
use crate::support::needs;
use crate::support::needs_root;

/// The question of these tests.
const APP: &str = "name=app.example.org";

#[test]
fn routers_aliases_and_an_engine_that_is_away_are_told() -> anyhow::Result<()> {
    let (mut engine, upstream) = (Engine::start()?, Upstream::answering(60)?);
    engine.run_with(
        "web",
        &[
            ("joyride.host.name", "app.example.org"),
            ("portolan.target", "cdn.example.net"),
        ],
    );
    let lines = format!(
        "traefik-externals {{\ndirectory routers\nhost_ip 192.0.2.10\nfallthrough\n}}\nforward . {}",
        upstream.addr()
    );
    let file = "http:\n  routers:\n    nas:\n      rule: Host(`nas.example.org`)\n";
    let site = engine.serve(&lines, &[("routers/nas.yml", file)])?;
    let port = site.ports.health;
    await_told(
        port,
        "name=nas.example.org",
        "known",
        "nas.example.org is 192.0.2.10. The answer comes from router nas in nas.yml.",
    )?;
    await_told(
        port,
        APP,
        "alias",
        "app.example.org is an alias of cdn.example.net. The answer comes from container web on \
         this host. The query is forwarded upstream.",
    )?;
    engine.0.end();
    await_told(
        port,
        "name=new.example.org",
        "docker_away",
        "new.example.org is not a local name. Docker has been unreachable for # s, so new \
         containers are not seen. The query is forwarded upstream.",
    )
}

#[test]
fn a_name_that_lingers_is_told() -> anyhow::Result<()> {
    let engine = Engine::start()?;
    let site = start(&engine, "host_ip 192.0.2.10\nlinger 10m")?;
    engine.run("web", "app.example.org");
    site.ports
        .await_address("app.example.org", [192, 0, 2, 10])?;
    engine.0.control().stop(&Engine::id("web"));
    await_told(
        site.ports.health,
        APP,
        "lingers",
        "app.example.org is 192.0.2.10 for another # s. Container web on this host has stopped.",
    )
}

#[test]
fn names_of_another_member_are_told_with_it_also_when_it_is_away() -> anyhow::Result<()> {
    let (here, there) = (Engine::start()?, Engine::start()?);
    here.run("web", "app.example.org");
    there.run("app", "app.example.org,wiki.example.org");
    let ports = [free_port(), free_port()];
    let site = here.serve_with(&member("nas", ports[0], ports[1]), "", &[])?;
    let attic = member("attic", ports[1], ports[0]);
    let attic = start(&there, &format!("host_ip 192.0.2.11\n{attic}"))?;
    await_told(
        site.ports.health,
        APP,
        "known",
        "app.example.org is 192.0.2.10 and 192.0.2.11. The answer comes from container web on \
         this host and container app on attic.",
    )?;
    // It says no good-bye, so it takes some probes to notice.
    drop(attic);
    let is_gone = || (told(&site, "status").ok()?["names"] == 1).then_some(());
    (0..6)
        .find_map(|_| wait_for(is_gone))
        .context("its names stay")?;
    await_told(
        site.ports.health,
        "name=wiki.example.org",
        "member_away",
        "wiki.example.org is not a local name. Container app on attic had this name until # s \
         ago, and attic is unreachable. Clients get no answer. -> Check that Portolan is running \
         on attic.",
    )
}

#[test]
fn a_host_without_an_address_is_told() -> anyhow::Result<()> {
    if !needs_root() || !needs(&["ip"]) {
        return Ok(());
    }
    let engine = Engine::start()?;
    engine.run("web", "app.example.org");
    // Who has the name in a label that is not read is not to blame.
    let bystander = FakeContainer::new(&Engine::id("a"), "note", "app.example.org");
    engine.0.control().run(bystander);
    let network = Namespace::new()?;
    network.run(&["ip", "link", "set", "lo", "up"], "")?;
    network.enter(|| {
        let site = start(&engine, "host_ip 0.0.0.0")?;
        let status = told(&site, "status")?.to_string();
        ensure!(status.contains("no_host_address"), "{status}");
        await_told(
            site.ports.health,
            APP,
            "no_address",
            "app.example.org is not a local name. Container web has this name, but the address of \
             this host is unknown. Clients get no answer. -> Set HOSTIP to the address of this \
             host.",
        )
    })
}

#[test]
fn of_several_blocks_the_one_that_is_asked_is_the_first_step() -> anyhow::Result<()> {
    let engine = Engine::start()?;
    let site = engine.serve("}\nexample.org:@dns {\nbind 127.0.0.1\nwhoami", &[])?;
    let step = &told(&site, &format!("explain?{APP}"))?["steps"][0];
    let found = ["step", "text", "written"].map(|field| &step[field]);
    ensure!(found == ["block", "example.org", "Corefile:11"], "{step}");
    Ok(())
}

#[test]
fn all_that_keeps_a_name_from_upstreams_is_told_at_once() -> anyhow::Result<()> {
    let (engine, upstream) = (Engine::start()?, Upstream::answering(60)?);
    let traefik = "traefik-externals {\ndirectory .\nhost_ip 192.0.2.10\n}";
    let forward = format!("forward . {}", upstream.addr());
    for (lines, remedy) in [
        (forward.clone(), ""),
        (
            format!("{traefik}\n{forward}"),
            " and to traefik-externals (Corefile:10)",
        ),
        (
            traefik.to_owned(),
            " and to traefik-externals (Corefile:10), and forward to the server block,",
        ),
    ] {
        let site = engine.serve_with("unknown_action drop", &lines, &[])?;
        let expected = format!(
            "app.example.org gets no answer. It is not a local name, and docker-cluster \
             (Corefile:4) has no fallthrough for this name. -> Add fallthrough to \
             docker-cluster (Corefile:4){remedy} to resolve unknown names upstream."
        );
        await_told(site.ports.health, APP, "dropped", &expected)?;
    }
    Ok(())
}

#[test]
fn an_upstream_is_said_to_answer_once_it_has() -> anyhow::Result<()> {
    let (engine, upstream) = (Engine::start()?, Upstream::answering(60)?);
    engine.run("web", "app.example.org");
    let site = engine.serve(&format!("forward . {}", upstream.addr()), &[])?;
    let says = |text: &'static str| {
        let status = || told(&site, "status").ok();
        wait_for(|| status().filter(|it| it.to_string().contains(text))).context(text)
    };
    says("The upstream has not been queried yet.")?;
    site.ports.address("www.example.net")?;
    says("The upstream answers.")?;
    Ok(())
}

#[test]
fn the_step_of_pools_has_the_line_of_the_pool_with_the_name() -> anyhow::Result<()> {
    let pools =
        "pool www.example.org {\ntarget 192.0.2.1\n}\npool app.example.org {\ntarget wan\n}";
    let engine = Engine::start()?;
    for zone in ["", "zone example.org"] {
        let site = engine.serve(&format!("{pools}\n{zone}"), &[])?;
        let told = told(&site, &format!("explain?{APP}"))?;
        let mut steps = told["steps"].as_array().into_iter().flatten();
        let step = steps.find(|it| it["step"] == "pool").context("no step")?;
        ensure!(step["written"] == "Corefile:13", "{step}");
    }
    Ok(())
}

#[test]
fn names_where_nobody_reads_them_get_a_hint() -> anyhow::Result<()> {
    for (image, label, value, hint) in [
        ("jwilder/nginx-proxy:1", "a", "b", "nginx-proxy runs here"),
        (
            "web",
            "VIRTUAL_HOST",
            "app.example.org",
            "environment variable",
        ),
        (
            "web",
            "com.docker.compose.service",
            "app.example.org",
            "names {service}.{project}.ZONE",
        ),
        (
            "web",
            "com.docker.swarm.service.name",
            "1",
            "only on a manager",
        ),
    ] {
        let engine = Engine::start()?;
        let mut container = FakeContainer::new(&Engine::id("c"), label, value);
        image.clone_into(&mut container.image);
        engine.0.control().run(container);
        let site = engine.serve("", &[])?;
        let explain = || told(&site, &format!("explain?{APP}")).ok();
        wait_for(|| explain().filter(|it| it.to_string().contains(hint))).context(hint)?;
    }
    Ok(())
}

#[test]
fn a_zone_file_with_a_forgotten_dot_gets_hints() -> anyhow::Result<()> {
    let zone = format!("{}app.example.org A 192.0.2.1\n", super::zones::ZONE);
    let engine = Engine::start()?;
    let site = engine.serve("file db example.org", &[("db", &zone)])?;
    let at = format!("--at=127.0.0.1:{}", site.ports.health);
    let explain = || run(&["explain", "app.example.org", &at], &[]).ok();
    wait_for(|| explain().filter(|it| it.stdout.contains("final dot"))).context("no hint")?;
    ensure!(
        run(&["records", &at], &[])?
            .stdout
            .contains("app.example.org.example.org")
    );
    ensure!(!run(&["status", &at], &[])?.stdout.contains("0 names"));
    Ok(())
}

/// Starts a server with nothing but these properties of `docker-cluster`.
fn start(engine: &Engine, properties: &str) -> anyhow::Result<Site> {
    let socket = engine.0.property();
    Site::start(&format!(
        ".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\n\
         docker-cluster {{\n{socket}\n{properties}\n}}\n}}\n"
    ))
}
