//! The stored hosts of a cluster, and their stored names.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::http;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::pause;

use super::host::Host;
use super::stores::Store;
use crate::server::TestServer;

/// The server's cluster port.
pub(super) struct KnownHosts(u16);

impl Store for KnownHosts {
    const FILES: &str = ".hosts";
    const OWN_PROBLEMS: &[&str] = &["alone", "member_absent", "member_missing"];

    fn fill() -> anyhow::Result<(Self, Host)> {
        let mut store = Self(free_port());
        let host = Host::start(&format!(
            "custom-records;{}",
            store.directive("nas", store.0)
        ))?;
        store.write(&host)?;
        Ok((store, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        let table = host.output("members")?;
        ensure!(table.contains("\nattic "), "{table}");
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        let address = self.join_and_stop(host)?;
        pause(Duration::from_secs(2));
        ensure!(!self.stored_text(host)?.contains(&address));
        Ok(())
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        let entry = format!(r#""{}","has_stopped":true"#, self.join_and_stop(host)?);
        host.until(|host| {
            ensure!(self.stored_text(host)?.contains(&entry));
            Ok(())
        })
    }
}

/// The names of the same hosts.
pub(super) struct HostNames(KnownHosts);

impl Store for HostNames {
    const FILES: &str = ".names";
    const OWN_PROBLEMS: &[&str] = KnownHosts::OWN_PROBLEMS;

    fn fill() -> anyhow::Result<(Self, Host)> {
        let (hosts, host) = KnownHosts::fill()?;
        let mut store = Self(hosts);
        store.write(&host)?;
        Ok((store, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        let (_, body) = http::get(host.server.ports.health, "/api/v1/explain?name=attic.test")?;
        ensure!(body.contains("configuration of attic"), "{body}");
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        let before = self.stored_text(host);
        self.0.join_and_stop(host)?;
        pause(Duration::from_secs(2));
        ensure!(self.stored_text(host) == before);
        Ok(())
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        // The records name the process that had them.
        let before = self.stored_text(host);
        self.0.write(host)?;
        host.until(|host| {
            let stored = self.stored_text(host);
            ensure!(stored != before && stored.contains("attic"), "{stored}");
            Ok(())
        })
    }
}

impl HostNames {
    fn stored_text(&self, host: &Host) -> String {
        let file = format!("recovery/cluster-{}.names", self.0.0);
        fs::read_to_string(host.disk.path().join(file)).unwrap_or_default()
    }
}

impl KnownHosts {
    fn directive(&self, name: &str, port: u16) -> String {
        format!(
            "docker-cluster {{;docker_socket off;host_ip 192.0.2.1;fallthrough;node_name {name};cluster_enabled true;\
             host_name {name}.test;\
             cluster_bind_addr 127.0.0.1;cluster_port {port};cluster_seeds 127.0.0.1:{};}}",
            self.0
        )
    }

    /// Runs the member `attic` at a new address until the server lists it, and returns that address.
    fn join_and_stop(&self, host: &Host) -> anyhow::Result<String> {
        let port = free_port();
        let corefile = format!(".:@dns {{;{};}}", self.directive("attic", port));
        let mut other = TestServer::start(&corefile.replace(';', "\n"))?;
        other.process.wait_for_line("member joined")?;
        let address = format!("127.0.0.1:{port}");
        host.until(|host| {
            let members = host.output("members")?;
            let row = members.lines().find(|row| row.contains(&address));
            // Until its records have arrived, their revision is 0.0.
            ensure!(row.is_some_and(|row| !row.ends_with(" 0.0")), "{members}");
            Ok(())
        })?;
        other.end().map(|()| address)
    }

    fn stored_text(&self, host: &Host) -> std::io::Result<String> {
        fs::read_to_string(
            host.disk
                .path()
                .join(format!("recovery/cluster-{}.hosts", self.0)),
        )
    }
}
