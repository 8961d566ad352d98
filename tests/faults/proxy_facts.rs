//! The stored facts about the container of a reverse proxy.

use std::fs;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::pause;
use tempfile::TempDir;

use super::host::Host;
use super::stores::Store;
use crate::docker::fake::FakeEngine;

/// A Caddy whose names come from its variables, on an engine that runs only while the server is to write.
pub(super) struct ProxyFacts {
    directory: TempDir,
    engine: FakeEngine,
    /// The number of times that the container has been replaced.
    version: usize,
}

const WIKI: &str = "wiki.example.org";
const HOST_IP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 10);

/// A time in which the server writes a change.
const WRITE_TIME: Duration = Duration::from_secs(1);

impl Store for ProxyFacts {
    const FILES: &str = ".proxy";

    fn fill() -> anyhow::Result<(Self, Host)> {
        let mut store = Self {
            directory: TempDir::new()?,
            engine: FakeEngine::in_temp_dir()?,
            version: 0,
        };
        let directory = store.directory.path();
        fs::write(directory.join("Caddyfile"), "{$SITES} {\n}\n")?;
        let host = Host::start(&format!(
            "custom-records;docker-cluster {{;{};host_ip {HOST_IP};fallthrough;}};proxy-names {}",
            store.engine.property(),
            directory.display()
        ))?;
        store.write(&host)?;
        Ok((store, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        ensure!(host.address(WIKI)? == Some(HOST_IP));
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        let name = self.replace_container(host)?;
        pause(WRITE_TIME);
        ensure!(!is_stored(host, &name)?);
        Ok(())
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        let name = self.replace_container(host)?;
        host.until(|host| {
            ensure!(is_stored(host, &name)?);
            Ok(())
        })?;
        self.engine.end();
        Ok(())
    }
}

impl ProxyFacts {
    /// Starts the engine with a container that has a new site, and returns its name once that is served.
    fn replace_container(&mut self, host: &Host) -> anyhow::Result<String> {
        let control = self.engine.control();
        control.forget(&format!("c{}", self.version));
        self.version += 1;
        let name = format!("n{}.example.org", self.version);
        let caddy = FakeContainer::new(&format!("c{}", self.version), "team", "web")
            .with_command("caddy run --config /etc/caddy/Caddyfile")
            .with_mount(self.directory.path(), "/etc/caddy")
            .with_port(443, 443)
            .with_variable(&format!("SITES={WIKI} {name}"));
        control.put(caddy);
        self.engine.restart()?;
        host.server.ports.await_address(&name, HOST_IP.octets())?;
        Ok(name)
    }
}

fn is_stored(host: &Host, name: &str) -> anyhow::Result<bool> {
    let files = host.disk.files(ProxyFacts::FILES)?;
    Ok(files
        .iter()
        .any(|file| fs::read_to_string(file).is_ok_and(|text| text.contains(name))))
}
