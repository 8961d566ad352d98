//! Tests of `names all`, which publishes every served name.

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::{Signal, free_port};

use super::fixture::{PublisherFixture, block, container};
use super::mock::MockProviders;
use super::once::publish;
use crate::console::fixture::{EngineFixture, member};
use crate::server::TestServer;

#[test]
#[ignore = "needs python"]
fn names_are_published_as_they_are_answered_unless_a_label_says_otherwise() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(
        &file,
        "10.0.0.1 nas.example.org both.example.org split.example.org\n",
    )?;
    let hosts = format!("hosts {} {{\nfallthrough\n}}\n", file.path().display());
    let publishers = mock.directive("webhook", "names all") + &mock.directive("webhook-2", "");
    let local =
        |id: &str| FakeContainer::new(id, "joyride.host.name", &format!("{id}.example.org"));
    let containers = [
        local("app"),
        local("both"),
        local("secret").with("portolan.publish", "false"),
        local("other").with("portolan.publish", "webhook-2"),
        container("split", "split.example.org", "10.0.0.2"),
    ];
    let PublisherFixture { site, engine } =
        &PublisherFixture::with(&(hosts + &publishers), containers)?;
    site.await_count("preflight check passed", 2)?;
    for (label, all, labelled) in [
        ("nas", "A 10.0.0.1", ""),
        ("app", "A 192.0.2.5", ""),
        ("both", "A 10.0.0.1", ""),
        ("secret", "", ""),
        ("other", "", "A 192.0.2.5"),
        ("split", "A 10.0.0.2", "A 10.0.0.2"),
    ] {
        ensure!(mock.values("webhook", label)? == all, "{label}");
        ensure!(mock.values("webhook-2", label)? == labelled, "{label}");
    }
    std::fs::write(&file, "10.0.0.1 nas.example.org\n")?;
    mock.await_values("webhook", "both", "A 192.0.2.5")?;
    engine.control().destroy("both");
    mock.await_values("webhook", "both", "")?;

    mock.control("webhook", "guard app.example.org")?;
    site.rewrite(&block(engine, &publishers))?;
    site.process.signal(Signal::SIGHUP)?;
    mock.await_values("webhook", "nas", "")?;
    ensure!(mock.control("webhook", "damage")?.is_empty());
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn files_are_published_without_containers_and_only_if_all_are_read() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let directory = tempfile::tempdir()?;
    let routers = "http:\n  routers:\n    web:\n      rule: Host(`web.example.org`)\n";
    std::fs::write(directory.path().join("web.yml"), routers)?;
    let corefile = format!(
        "example.org:@dns {{\nhosts {0}/hosts\n\
         traefik-externals {{\ndirectory {0}\nhost_ip 10.0.0.2\n}}\n{1}}}",
        directory.path().display(),
        mock.directive("webhook", "names all")
    );
    ensure!(
        publish(&corefile, &["--once"], 1)?
            .stderr
            .contains("a file is missing")
    );
    std::fs::write(directory.path().join("hosts"), "10.0.0.1 nas.example.org\n")?;
    publish(&corefile, &["--once"], 0)?;
    std::fs::write(directory.path().join("web.yml"), "http: [")?;
    publish(&corefile, &["--once"], 1)?;
    ensure!(mock.values("webhook", "nas")? == "A 10.0.0.1");
    ensure!(mock.values("webhook", "web")? == "A 10.0.0.2");
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn the_sites_of_each_proxy_are_published() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let directory = tempfile::tempdir()?;
    std::fs::write(
        directory.path().join("Caddyfile"),
        "wiki.example.org {\n}\n",
    )?;
    std::fs::write(
        directory.path().join("a.conf"),
        "server { server_name nas.example.org; }\n",
    )?;
    let corefile = format!(
        "example.org:@dns {{\nproxy-names {0}/Caddyfile {0}/a.conf {{\naddress 10.0.0.2\n}}\n{1}}}",
        directory.path().display(),
        mock.directive("webhook", "names all")
    );
    publish(&corefile, &["--once"], 0)?;
    for label in ["wiki", "nas"] {
        ensure!(mock.values("webhook", label)? == "A 10.0.0.2", "{label}");
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn publisher_with_new_zones_waits_until_their_names_are_collected() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let directory = tempfile::tempdir()?;
    let path = directory.path().display();
    std::fs::write(directory.path().join("hosts"), "10.0.0.1 nas.example.org\n")?;
    let directives = |zone: &str| {
        let publisher = mock.directive("webhook", &format!("names all\ninterval 10s\nzone {zone}"));
        format!("hosts {path}/hosts\n{publisher}")
    };
    let wide = directives("example.org");
    publish(&format!(".:@dns {{\n{wide}}}"), &["--once"], 0)?;
    mock.control("webhook", "guard nas.example.org")?;
    let publisher = PublisherFixture::with(&directives("sub.example.org"), [])?;
    let PublisherFixture { site, engine } = &publisher;
    site.await_count("preflight check passed", 1)?;

    let late = format!("{wide}traefik-externals {{\ndirectory {path}/late\nhost_ip 10.0.0.2\n}}");
    site.rewrite(&block(engine, &late))?;
    site.process.signal(Signal::SIGHUP)?;
    publisher.await_line(&["nothing is published until"])?;
    std::fs::create_dir(directory.path().join("late"))?;
    site.await_count("preflight check passed", 2)?;
    ensure!(mock.control("webhook", "damage")?.is_empty());
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn all_members_are_published_beside_another_block_of_the_cluster() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let publisher = mock.directive("webhook", "names all");
    let ports = [free_port(), free_port()];
    let mut members = Vec::new();
    for (name, port) in ["nas", "pi"].into_iter().zip(ports) {
        let engine = EngineFixture::start()?;
        engine.run(name, &format!("{name}.example.org"));
        let containers = format!(
            "bind 127.0.0.1\ndocker-cluster {{\n{}\nhost_ip 192.0.2.5\nlinger 0s\n{}\n}}",
            engine.0.property(),
            member(name, port, ports[0])
        );
        let corefile = format!(
            "example.org:@dns {{\n{containers}\n{publisher}}}\nlan:@dns {{\n{containers}\n}}"
        );
        members.push((name, TestServer::start(&corefile)?, engine));
    }
    for (name, ..) in &members {
        mock.await_values("webhook", name, "A 192.0.2.5")?;
    }
    for (name, _, engine) in &members {
        engine.0.control().destroy(&EngineFixture::id(name));
        mock.await_values("webhook", name, "")?;
    }
    Ok(())
}
