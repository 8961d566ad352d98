//! Tests of the facts that `proxy-names` gets from the proxy's container, with a fake engine.

use std::fs;
use std::net::Ipv4Addr;

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::write;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

const HOST: [u8; 4] = [192, 0, 2, 10];

/// The directory with the files of Caddy, and the engine that runs it.
struct ProxyHost {
    directory: TempDir,
    engine: FakeEngine,
}

#[test]
fn names_use_the_variables_of_the_container_and_no_other_is_kept() -> anyhow::Result<()> {
    let host = ProxyHost::with_caddyfile("{$APP}.{$DOMAIN} {\nreverse_proxy app\n}\n")?;
    let caddy = host
        .caddy("c1")
        .with_port(443, 443)
        .with_variable("APP=wiki")
        .with_variable("DOMAIN=example.org")
        .with_variable("API_TOKEN=hunter2");
    host.engine.control().put(caddy);

    let server = host.serve()?;
    server.ports.await_address("wiki.example.org", HOST)?;
    let stored = host.await_stored(r#""DOMAIN":"example.org""#)?;
    ensure!(!stored.contains("hunter2") && !server.output().contains("hunter2"));
    Ok(())
}

#[test]
fn an_import_is_found_in_a_directory_that_is_mounted_under_another_name() -> anyhow::Result<()> {
    let host = ProxyHost::with_caddyfile("import /etc/caddy/enabled/*\n")?;
    let files = host.directory.path().join("caddy");
    let site = "wiki.example.org {\nreverse_proxy wiki\n}\n";
    write(&files, "sites/wiki", site)?;
    let caddy = host
        .caddy("c1")
        .with_port(443, 443)
        .with_mount(files.join("sites"), "/etc/caddy/enabled");
    host.engine.control().put(caddy);

    host.serve()?.ports.await_address("wiki.example.org", HOST)
}

#[test]
fn a_public_site_needs_a_port_that_is_published_as_80() -> anyhow::Result<()> {
    let host = ProxyHost::with_caddyfile(
        "http://wiki.example.org:8080, http://wiki.home.arpa:8080 {\nreverse_proxy wiki\n}\n",
    )?;
    let control = host.engine.control();
    control.put(host.caddy("closed"));
    let server = host.serve()?;
    server.ports.await_address("wiki.home.arpa", HOST)?;
    eventually(|| {
        ensure!(server.ports.address("wiki.example.org")?.is_none());
        Ok(())
    })?;

    control.destroy("closed");
    control.run(host.caddy("open").with_port(80, 8080));
    server.ports.await_address("wiki.example.org", HOST)
}

#[test]
fn the_last_facts_apply_until_the_container_has_been_replaced() -> anyhow::Result<()> {
    let site = |name: &str| format!("http://{name}.{{$DOMAIN}}:8080 {{\nreverse_proxy app\n}}\n");
    let host = ProxyHost::with_caddyfile(&site("wiki"))?;
    let caddy = |id, domain| host.caddy(id).with_port(80, 8080).with_variable(domain);
    let control = host.engine.control();
    control.put(caddy("old", "DOMAIN=example.org"));
    let server = host.serve()?;
    server.ports.await_address("wiki.example.org", HOST)?;

    // The name of a later container shows that the server knows of the removal.
    control.destroy("old");
    control.run(FakeContainer::new(
        "c1",
        "coredns.host.name",
        "later.home.arpa",
    ));
    server.ports.await_address("later.home.arpa", HOST)?;
    host.write_caddyfile(&(site("wiki") + &site("photos")))?;
    server.ports.await_address("photos.example.org", HOST)?;
    ensure!(server.ports.address("wiki.example.org")? == Some(Ipv4Addr::from(HOST)));

    control.run(caddy("new", "DOMAIN=example.net"));
    server.ports.await_address("wiki.example.net", HOST)
}

#[test]
fn the_last_facts_apply_after_a_restart_without_the_engine() -> anyhow::Result<()> {
    let site = |name: &str| format!("{name}.{{$DOMAIN}}, {name}.example.org {{\nrespond 200\n}}\n");
    let mut host = ProxyHost::with_caddyfile(&site("wiki"))?;
    let caddy = host.caddy("c1").with_variable("DOMAIN=home.arpa");
    host.engine.control().put(caddy);
    let mut server = host.serve()?;
    host.await_stored(r#""DOMAIN":"home.arpa""#)?;
    server.end()?;

    host.engine.end();
    host.write_caddyfile(&site("photos"))?;
    let server = host.serve()?;
    server.ports.await_address("photos.home.arpa", HOST)?;
    ensure!(server.ports.address("photos.example.org")?.is_none());
    Ok(())
}

impl ProxyHost {
    fn with_caddyfile(text: &str) -> anyhow::Result<Self> {
        let host = Self {
            directory: TempDir::new()?,
            engine: FakeEngine::in_temp_dir()?,
        };
        host.write_caddyfile(text)?;
        Ok(host)
    }

    fn write_caddyfile(&self, text: &str) -> anyhow::Result<()> {
        write(self.directory.path(), "caddy/Caddyfile", text)
    }

    /// Returns a container of Caddy in a bridge network, which publishes no port.
    fn caddy(&self, id: &str) -> FakeContainer {
        FakeContainer::new(id, "team", "web")
            .with_command("caddy run --config /etc/caddy/Caddyfile")
            .with_mount(self.directory.path().join("caddy"), "/etc/caddy")
            .in_network("web", "172.18.0.2")
    }

    fn serve(&self) -> anyhow::Result<TestServer> {
        let socket = self.engine.property();
        let path = self.directory.path().display();
        let corefile = format!(
            ".:@dns {{
                bind 127.0.0.1
                docker-cluster {{
                    {socket}
                    host_ip 192.0.2.10
                    fallthrough
                }}
                proxy-names {path}/caddy
            }}"
        );
        TestServer::start_with(&corefile, |launch, _| {
            launch.env("STATE_DIRECTORY", &format!("{path}/state"))
        })
    }

    /// Waits until the stored facts about the proxy contain `part`, and returns them.
    fn await_stored(&self, part: &str) -> anyhow::Result<String> {
        eventually(|| {
            let mut text = String::new();
            for entry in fs::read_dir(self.directory.path().join("state/recovery"))? {
                let path = entry?.path();
                if path.extension() == Some("proxy".as_ref()) {
                    text += &String::from_utf8_lossy(&fs::read(path)?);
                }
            }
            ensure!(text.contains(part), "{text}");
            Ok(text)
        })
    }
}
