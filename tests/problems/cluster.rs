//! Tests of the problems that cluster members report.

use std::net::{TcpListener, UdpSocket};

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::{Signal, free_port};
use portolan_testkit::program::{require, require_root};
use portolan_testkit::wait::eventually;

use super::{await_cleared, await_raised};
use crate::console::fixture::EngineFixture;
use crate::console::lists::api_get;
use crate::publish::fixture::container;
use crate::server::TestServer;

/// A cluster member on its own loopback address, with its own engine.
struct TestMember {
    site: TestServer,
    engine: EngineFixture,
    /// The properties that stay the same on a reload.
    fixed: String,
}

impl TestMember {
    /// Starts the member `host{number}` at 127.0.0.`number`. A semicolon ends a line.
    fn start(number: u8, port: u16, properties: &str) -> anyhow::Result<Self> {
        let name = if properties.contains("node_name") {
            String::new()
        } else {
            format!("node_name host{number}")
        };
        let address = format!("host_ip 192.0.2.{number}; cluster_bind_addr 127.0.0.{number}");
        let fixed = format!("cluster_enabled true; cluster_port {port}; {address}; {name}");
        Self::with(fixed, properties)
    }

    fn with(fixed: String, properties: &str) -> anyhow::Result<Self> {
        let engine = EngineFixture::start()?;
        let site = TestServer::start_with(&corefile(&engine, &fixed, properties), |launch, _| {
            launch
                .file("one", "1111111111111111")
                .file("two", "2222222222222222")
        })?;
        Ok(Self {
            site,
            engine,
            fixed,
        })
    }

    fn reload(&self, properties: &str) -> anyhow::Result<()> {
        let text = corefile(&self.engine, &self.fixed, properties);
        self.site.rewrite(&text)?;
        self.site.process.signal(Signal::SIGUSR1)
    }

    fn await_healthy(&self) -> anyhow::Result<()> {
        eventually(|| {
            let status = api_get(&self.site, "status")?;
            let is_well = status["state"] == "healthy" && status["problem_count"] == 0;
            ensure!(is_well, "{status:#}");
            Ok(())
        })
    }
}

const SEEDS: &str = "cluster_seeds 127.0.0.1 127.0.0.2";

#[test]
fn a_member_is_alone_until_another_joins_and_reports_its_failure() -> anyhow::Result<()> {
    let port = free_port();
    let first = TestMember::start(1, port, SEEDS)?;
    await_raised(&first.site, "alone", &format!("reach port {port} over"))?;
    let line = first
        .site
        .process
        .wait_for_line("is alone in its cluster")?;
    ensure!(line.contains("WARN"), "{line}");
    let second = TestMember::start(2, port, SEEDS)?;
    await_cleared(&first.site, "alone")?;
    first.await_healthy()?;
    second.await_healthy()?;

    drop(second);
    let problem = await_raised(&first.site, "member_failed", &format!("port {port} over"))?;
    ensure!(problem["subject"] == "host2", "{problem}");
    let status = api_get(&first.site, "status")?;
    ensure!(status["problem_count"] == 1, "{status:#}");
    let _second = TestMember::start(2, port, SEEDS)?;
    await_cleared(&first.site, "member_failed")?;
    first.await_healthy()
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_member_that_is_left_alone_names_the_member_that_has_stopped() -> anyhow::Result<()> {
    require(&["ip"])?;
    require_root()?;
    for (properties, names) in [
        ("", "held while the host is up"),
        ("cluster_leave_hold 0s", "not served"),
    ] {
        // The first member has no seeds. Its broadcasts stay in the namespace.
        let namespace = NetworkNamespace::new()?;
        namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
        namespace.enter(|| {
            let first = TestMember::start(1, 7946, "")?;
            let mut second = TestMember::start(2, 7946, &format!("{SEEDS}; {properties}"))?;
            second.engine.run("a", "a.example.org");
            first
                .site
                .ports
                .await_address("a.example.org", [192, 0, 2, 2])?;
            second.site.end()?;
            await_raised(&first.site, "alone", "The member host2 has stopped")?;
            let problem = await_raised(&first.site, "alone", names)?;
            ensure!(!problem.to_string().contains("broadcast"), "{problem}");
            Ok(())
        })?;
    }
    Ok(())
}

#[test]
fn a_different_setting_is_named_as_the_cause_instead_of_the_firewall() -> anyhow::Result<()> {
    let own = "cluster_secret_file one";
    for (other, cause) in [
        ("cluster_secret_file two", "a different cluster secret"),
        ("", "has a cluster secret"),
        (
            "cluster_secret_file one; cluster_label lab",
            "different cluster_label",
        ),
    ] {
        let port = free_port();
        let first = TestMember::start(1, port, &format!("{SEEDS}; {own}"))?;
        let second = TestMember::start(2, port, &format!("{SEEDS}; {other}"))?;
        for site in [&first.site, &second.site] {
            await_raised(site, "member_refused", cause)?;
            let problem = await_raised(site, "alone", cause)?;
            ensure!(!problem.to_string().contains("firewall"), "{problem}");
        }
        drop(second);
        let _second = TestMember::start(2, port, &format!("{SEEDS}; {own}"))?;
        await_cleared(&first.site, "member_refused")?;
        first.await_healthy()?;
    }
    Ok(())
}

#[test]
fn a_seed_outside_the_allowed_networks_is_named_as_the_cause() -> anyhow::Result<()> {
    let properties = format!("{SEEDS}; cluster_networks 127.0.0.1/32");
    let member = TestMember::start(1, free_port(), &properties)?;
    await_raised(&member.site, "alone", "outside cluster_networks").map(drop)
}

#[test]
fn another_cluster_that_tries_to_join_is_no_problem() -> anyhow::Result<()> {
    let port = free_port();
    let first = TestMember::start(1, port, SEEDS)?;
    let _second = TestMember::start(2, port, SEEDS)?;
    let _other = TestMember::start(3, port, "cluster_seeds 127.0.0.1; cluster_label lab")?;
    first.site.await_count("refused to talk", 1)?;
    // Problems are reviewed after each change, such as this one.
    first.engine.run("a", "a.example.org");
    first
        .site
        .ports
        .await_address("a.example.org", [192, 0, 2, 1])?;
    first.await_healthy()
}

#[test]
fn a_member_that_reaches_no_seed_logs_only_that_it_is_alone() -> anyhow::Result<()> {
    let port = free_port();
    let _silent = TcpListener::bind(("127.0.0.3", port))?;
    let member = TestMember::start(1, port, &format!("{SEEDS} 127.0.0.3"))?;
    member.site.await_count("is alone in its cluster", 1)?;
    assert_eq!(member.site.count("seed_unreachable"), 0);
    Ok(())
}

#[test]
fn a_seed_that_is_down_is_a_problem_although_other_members_are_there() -> anyhow::Result<()> {
    let port = free_port();
    let first = TestMember::start(1, port, &format!("{SEEDS} 127.0.0.3"))?;
    let _second = TestMember::start(2, port, SEEDS)?;
    await_raised(&first.site, "seed_unreachable", "127.0.0.3")?;
    let _third = TestMember::start(3, port, SEEDS)?;
    await_cleared(&first.site, "seed_unreachable")
}

#[test]
fn two_members_with_one_name_are_a_problem_until_one_leaves() -> anyhow::Result<()> {
    let port = free_port();
    let properties = format!("{SEEDS}; node_name nas");
    let first = TestMember::start(1, port, &properties)?;
    let mut second = TestMember::start(2, port, &properties)?;
    await_raised(&first.site, "name_clash", "called nas")?;
    second.site.end()?;
    await_cleared(&first.site, "name_clash")
}

#[test]
fn a_secret_that_needs_a_restart_is_a_problem_until_it_is_taken_back() -> anyhow::Result<()> {
    let member = TestMember::start(1, free_port(), SEEDS)?;
    await_raised(&member.site, "alone", "host1")?;
    member.reload(&format!("{SEEDS}; cluster_secret_file one"))?;
    await_raised(&member.site, "cluster_secret_not_applied", "Restart")?;
    member.reload(SEEDS)?;
    await_cleared(&member.site, "cluster_secret_not_applied")
}

#[test]
fn records_that_are_ignored_or_not_shared_are_problems_while_they_exist() -> anyhow::Result<()> {
    let port = free_port();
    let first = TestMember::start(
        1,
        port,
        &format!("{SEEDS}; cluster_allowed_zones example.org"),
    )?;
    let second = TestMember::start(2, port, SEEDS)?;
    second.engine.run("a", "a.example.net");
    let labels = [
        ("joyride.host.name", "b.example.org"),
        ("portolan.target", "127.0.0.1"),
    ];
    second.engine.run_with("b", &labels);
    await_raised(
        &first.site,
        "member_records_ignored",
        "cluster_allowed_zones",
    )?;
    await_raised(&second.site, "records_host_local", "loopback")?;
    for name in ["a", "b"] {
        second.engine.0.control().destroy(&EngineFixture::id(name));
    }
    await_cleared(&first.site, "member_records_ignored")?;
    await_cleared(&second.site, "records_host_local")
}

#[test]
fn localhost_is_not_shared_and_a_public_wildcard_of_a_member_is_reported() -> anyhow::Result<()> {
    let port = free_port();
    let first = TestMember::start(1, port, SEEDS)?;
    let second = TestMember::start(2, port, SEEDS)?;
    second.engine.run("a", "a.localhost,*.dev");
    await_raised(&second.site, "records_host_local", "localhost")?;
    let title = "host2 has the sensitive name *.dev";
    await_raised(&first.site, "member_sensitive_name", title)?;
    first.site.ports.await_address("a.dev", [192, 0, 2, 2])?;
    let records = api_get(&first.site, "records")?.to_string();
    ensure!(
        records.contains("*.dev") && !records.contains("a.localhost"),
        "{records}"
    );
    first.reload(&format!("{SEEDS}; cluster_allowed_zones dev"))?;
    await_cleared(&first.site, "member_sensitive_name")?;
    first.await_healthy()
}

#[test]
fn too_many_records_are_a_problem_until_the_limit_is_raised() -> anyhow::Result<()> {
    let port = free_port();
    // The publisher makes the member request the other member's desired records.
    let publisher = format!(
        "}}; publish rfc2136 127.0.0.1:{} {{; owner home; zone example.org",
        free_port()
    );
    let first = TestMember::start(
        1,
        port,
        &format!("{SEEDS}; cluster_max_records 2; {publisher}"),
    )?;
    let second = TestMember::start(2, port, SEEDS)?;
    let names = "a.example.org,b.example.org,c.example.org";
    first.engine.run("a", names);
    second.engine.run("a", names);
    let published = container("b", names, "192.0.2.2");
    second.engine.0.control().run(published);
    for text in [
        "This host has more",
        "host2 has more records",
        "host2 has too many names",
    ] {
        await_raised(&first.site, "cluster_record_limit", text)?;
    }
    first.reload(&format!("{SEEDS}; {publisher}"))?;
    await_cleared(&first.site, "cluster_record_limit")
}

#[test]
fn services_of_two_projects_with_one_name_are_a_problem() -> anyhow::Result<()> {
    let port = free_port();
    let properties = format!("{SEEDS}; names {{service}}.lan");
    let first = TestMember::start(1, port, &properties)?;
    let second = TestMember::start(2, port, &properties)?;
    for (member, project) in [(&first, "shop"), (&second, "blog")] {
        let mut service = FakeContainer::new("c1", "com.docker.compose.service", "db")
            .with("com.docker.compose.project", project);
        service.name = format!("{project}-db-1");
        member.engine.0.control().run(service);
    }
    await_raised(&first.site, "cluster_service_clash", "db.lan")?;
    second.engine.0.control().destroy("c1");
    await_cleared(&first.site, "cluster_service_clash")
}

#[test]
fn names_that_containers_on_two_hosts_share_are_mentioned_without_an_alarm() -> anyhow::Result<()> {
    let patterns = "names {container}.lan {service}.{project}.lan {container}.{node}.lan";
    let port = free_port();
    let properties = format!("{SEEDS}; {patterns}");
    let first = TestMember::start(1, port, &properties)?;
    let second = TestMember::start(2, port, &properties)?;
    for member in [&first, &second] {
        let mut plain = FakeContainer::new("c1", "maintainer", "nobody");
        plain.name = "portainer".to_owned();
        let mut service = FakeContainer::new("c2", "com.docker.compose.service", "db")
            .with("com.docker.compose.project", "shop");
        service.name = "shop-db-1".to_owned();
        member.engine.0.control().run(plain);
        member.engine.0.control().run(service);
    }
    await_raised(&first.site, "cluster_shared_name", "share 3 names")?;
    second.engine.0.control().destroy("c2");
    for member in [&first, &second] {
        let problem = await_raised(&member.site, "cluster_shared_name", "called portainer.lan")?;
        let text = problem.to_string();
        ensure!(text.contains("leads to host1 and host2"), "{text}");
        ensure!(
            text.contains("portainer.host1.lan or portainer.host2.lan"),
            "{text}"
        );
        let status = api_get(&member.site, "status")?;
        ensure!(status["state"] == "healthy", "{status:#}");
    }
    second.engine.0.control().destroy("c1");
    await_cleared(&first.site, "cluster_shared_name")
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_member_without_a_working_network_reports_each_obstacle() -> anyhow::Result<()> {
    require(&["ip"])?;
    require_root()?;
    // No route leads out of the namespace, so neither broadcasts nor lookups leave it.
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    namespace.enter(|| {
        let taken = UdpSocket::bind("0.0.0.0:8890")?;
        let enabled = "cluster_enabled true; discovery_port 8890";
        let member = TestMember::with("host_ip 198.18.0.1".to_owned(), enabled)?;
        let site = &member.site;
        await_raised(site, "alone", "cluster_advertise_addr")?;

        namespace.run(&["ip", "address", "add", "198.18.0.1/32", "dev", "lo"], "")?;
        await_raised(site, "cluster_unprotected", "198.18.0.1")?;
        await_raised(site, "discovery_fails", "uses UDP port 8890")?;
        await_raised(site, "alone", "UDP port 8890")?;

        member.reload(&format!("{enabled}; cluster_seeds nas.invalid"))?;
        await_cleared(site, "discovery_fails")?;
        await_raised(site, "seed_unresolved", "nas.invalid")?;
        await_raised(site, "alone", "cannot be resolved")?;

        drop(taken);
        member.reload(enabled)?;
        await_cleared(site, "seed_unresolved")?;
        await_raised(site, "discovery_fails", "Broadcasts")?;

        member.reload("")?;
        await_cleared(site, "cluster_unprotected")?;
        member.await_healthy()
    })
}

fn corefile(engine: &EngineFixture, fixed: &str, properties: &str) -> String {
    let text = format!(
        ".:@dns {{; bind 127.0.0.1; health 127.0.0.1:@health; docker-cluster {{; docker_socket {}; \
         linger 0s; {fixed}; {properties}; }}; }}",
        engine.host()
    );
    text.replace(';', "\n")
}
