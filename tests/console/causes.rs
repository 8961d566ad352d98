//! Tests of the `explain` causes that need a fake engine, a cluster or a separate network. The
//! others are in `observe::explain` and `docker::explain`.

use anyhow::{Context as _, ensure};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::free_port;
use portolan_testkit::program::{require, require_root};
use portolan_testkit::wait::eventually;

use super::fixture::{EngineFixture, member};
use super::lists::api_get;
use crate::cli::fixture::run;
use crate::dns::upstream::ScriptedUpstream;
use crate::observe::explain::await_explanation;
use crate::server::TestServer;

const APP_QUERY: &str = "name=app.example.org";

#[test]
fn routers_aliases_and_an_unreachable_engine_are_explained() -> anyhow::Result<()> {
    let mut engine = EngineFixture::start()?;
    let upstream = ScriptedUpstream::answering(60)?;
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
    let server = engine.serve(&lines, &[("routers/nas.yml", file)])?;
    let port = server.ports.health;
    await_explanation(
        port,
        "name=nas.example.org",
        "known",
        "nas.example.org is 192.0.2.10. The answer comes from router nas in nas.yml.",
    )?;
    await_explanation(
        port,
        APP_QUERY,
        "alias",
        "app.example.org is an alias of cdn.example.net. The answer comes from container web on \
         this host. The query is forwarded upstream.",
    )?;
    engine.0.end();
    await_explanation(
        port,
        "name=new.example.org",
        "docker_away",
        "new.example.org is not a local name. Docker has been unreachable for # s, so new \
         containers are not seen. The query is forwarded upstream.",
    )
}

#[test]
fn a_lingering_name_is_explained() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let server = start(&engine, "host_ip 192.0.2.10\nlinger 10m")?;
    engine.run("web", "app.example.org");
    server
        .ports
        .await_address("app.example.org", [192, 0, 2, 10])?;
    engine.0.control().stop(&EngineFixture::id("web"));
    await_explanation(
        server.ports.health,
        APP_QUERY,
        "lingers",
        "app.example.org is 192.0.2.10 for another # s. Container web on this host has stopped.",
    )
}

#[test]
fn names_of_another_member_are_attributed_to_it_even_when_it_is_unreachable() -> anyhow::Result<()>
{
    let here = EngineFixture::start()?;
    let there = EngineFixture::start()?;
    here.run("web", "app.example.org");
    there.run("app", "app.example.org,wiki.example.org");
    let ports = [free_port(), free_port()];
    // Otherwise the names of the killed member would be held.
    let nas = member("nas", ports[0], ports[1]) + "\ncluster_dead_hold 0s";
    let server = here.serve_with(&nas, "", &[])?;
    let attic = member("attic", ports[1], ports[0]);
    let attic = start(&there, &format!("host_ip 192.0.2.11\n{attic}"))?;
    await_explanation(
        server.ports.health,
        APP_QUERY,
        "known",
        "app.example.org is 192.0.2.10 and 192.0.2.11. The answer comes from container web on \
         this host and container app on attic.",
    )?;
    // The member is killed without leaving, so detection takes several probes.
    drop(attic);
    let is_gone = || (api_get(&server, "status").ok()?["names"] == 1).then_some(());
    eventually(is_gone).context("its names stay")?;
    let expected = format!(
        "wiki.example.org is not a local name. Container app on attic had this name until # s ago, \
         and attic is unreachable. Clients get no answer. -> Check that attic is on and runs \
         Portolan, and that its firewall lets this host reach port {} over TCP and UDP. If 127.0.0.1 \
         is not its address, correct cluster_advertise_addr there. If it is often off, run portolan \
         members often-off attic. If the host was removed, run portolan members forget attic.",
        ports[1]
    );
    await_explanation(
        server.ports.health,
        "name=wiki.example.org",
        "member_away",
        &expected,
    )?;

    let emptied = EngineFixture::start()?;
    let attic = member("attic", ports[1], ports[0]);
    let _attic = start(&emptied, &format!("host_ip 192.0.2.11\n{attic}"))?;
    await_explanation(
        server.ports.health,
        "name=wiki.example.org",
        "removed",
        "wiki.example.org is not a local name. Container app on attic had this name until # s ago. \
         Clients get no answer.",
    )
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_host_without_an_address_is_explained() -> anyhow::Result<()> {
    require_root()?;
    require(&["ip"])?;
    let engine = EngineFixture::start()?;
    engine.run("web", "app.example.org");
    // A container that has the name in an unrelated label must not be blamed.
    let bystander = FakeContainer::new(&EngineFixture::id("a"), "note", "app.example.org");
    engine.0.control().run(bystander);
    let network = NetworkNamespace::new()?;
    network.run(&["ip", "link", "set", "lo", "up"], "")?;
    network.enter(|| {
        let server = start(&engine, "host_ip 0.0.0.0")?;
        let status = api_get(&server, "status")?.to_string();
        ensure!(status.contains("no_host_address"), "{status}");
        await_explanation(
            server.ports.health,
            APP_QUERY,
            "no_address",
            "app.example.org is not a local name. Container web has this name, but the address of \
             its host is unknown. Clients get an empty answer. -> Set host_ip to that address. If \
             it is this host, HOSTIP does the same.",
        )
    })
}

#[test]
fn a_container_of_a_second_engine_is_not_said_to_be_on_this_host() -> anyhow::Result<()> {
    let first = EngineFixture::start()?;
    let second = EngineFixture::start()?;
    second.run("web", "app.example.org");
    let server = first.serve(
        &format!(
            "docker-cluster {{\n{}\nhost_ip 192.0.2.20\n}}",
            second.0.property()
        ),
        &[],
    )?;
    let text = format!(
        "app.example.org is 192.0.2.20. The answer comes from container web on {}.",
        second.host()
    );
    await_explanation(server.ports.health, APP_QUERY, "known", &text)
}

#[test]
fn a_server_that_awaits_its_first_list_does_not_say_that_there_are_no_names() -> anyhow::Result<()>
{
    let engine = EngineFixture::start()?;
    engine.run("web", "app.example.org");
    engine.hang();
    let status = api_get(&engine.serve("", &[])?, "status")?;
    ensure!(
        status["title"]
            .as_str()
            .is_some_and(|title| title != "No names yet."),
        "{status}"
    );
    Ok(())
}

#[test]
fn with_several_blocks_the_selected_one_is_the_first_step() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let server = engine.serve("}\nexample.org:@dns {\nbind 127.0.0.1\nwhoami", &[])?;
    let step = &api_get(&server, &format!("explain?{APP_QUERY}"))?["steps"][0];
    let found = ["step", "text", "written"].map(|field| &step[field]);
    ensure!(found == ["block", "example.org", "Corefile:11"], "{step}");
    Ok(())
}

#[test]
fn all_directives_that_keep_a_query_from_upstreams_are_reported_at_once() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let upstream = ScriptedUpstream::answering(60)?;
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
        let server = engine.serve_with("unknown_action drop", &lines, &[])?;
        let expected = format!(
            "app.example.org gets no answer. It is not a local name, and docker-cluster \
             (Corefile:4) has no fallthrough for this name. -> Add fallthrough to \
             docker-cluster (Corefile:4){remedy} to resolve unknown names upstream."
        );
        await_explanation(server.ports.health, APP_QUERY, "dropped", &expected)?;
    }
    Ok(())
}

#[test]
fn status_reports_an_upstream_as_answering_after_its_first_response() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let upstream = ScriptedUpstream::answering(60)?;
    engine.run("web", "app.example.org");
    let server = engine.serve(&format!("forward . {}", upstream.addr()), &[])?;
    let await_status = |text: &'static str| {
        eventually(|| {
            let status = api_get(&server, "status").ok()?;
            status.to_string().contains(text).then_some(status)
        })
        .context(text)
    };
    await_status("The upstream has not been queried yet.")?;
    server.ports.address("www.example.net")?;
    await_status("The upstream answers.")?;
    Ok(())
}

#[test]
fn the_step_of_pools_has_the_line_of_the_pool_with_the_name() -> anyhow::Result<()> {
    let pools =
        "pool www.example.org {\ntarget 192.0.2.1\n}\npool app.example.org {\ntarget wan\n}";
    let engine = EngineFixture::start()?;
    for zone in ["", "zone example.org"] {
        let server = engine.serve(&format!("{pools}\n{zone}"), &[])?;
        let explanation = api_get(&server, &format!("explain?{APP_QUERY}"))?;
        let step = explanation["steps"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|step| step["step"] == "pool")
            .context("no step")?;
        ensure!(step["written"] == "Corefile:13", "{step}");
    }
    Ok(())
}

#[test]
fn names_in_unread_labels_get_a_hint() -> anyhow::Result<()> {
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
        let engine = EngineFixture::start()?;
        let mut container = FakeContainer::new(&EngineFixture::id("c"), label, value);
        image.clone_into(&mut container.image);
        engine.0.control().run(container);
        let server = engine.serve("", &[])?;
        eventually(|| {
            let explanation = api_get(&server, &format!("explain?{APP_QUERY}")).ok()?;
            explanation.to_string().contains(hint).then_some(())
        })
        .context(hint)?;
    }
    Ok(())
}

#[test]
fn a_zone_file_with_a_forgotten_dot_gets_hints() -> anyhow::Result<()> {
    let zone = format!("{}app.example.org A 192.0.2.1\n", super::zones::ZONE);
    let engine = EngineFixture::start()?;
    let server = engine.serve("file db example.org", &[("db", &zone)])?;
    let at = format!("--at=127.0.0.1:{}", server.ports.health);
    eventually(|| {
        let ended = run(&["explain", "app.example.org", &at], &[]).ok()?;
        ended.stdout.contains("final dot").then_some(())
    })
    .context("no hint")?;
    ensure!(
        run(&["records", &at], &[])?
            .stdout
            .contains("app.example.org.example.org")
    );
    ensure!(!run(&["status", &at], &[])?.stdout.contains("0 names"));
    Ok(())
}

/// Starts a server whose only source is a `docker-cluster` with these properties.
fn start(engine: &EngineFixture, properties: &str) -> anyhow::Result<TestServer> {
    let socket = engine.0.property();
    TestServer::start(&format!(
        ".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\n\
         docker-cluster {{\n{socket}\n{properties}\n}}\n}}\n"
    ))
}
