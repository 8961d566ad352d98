//! The stored hosts of a cluster.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::pause;

use super::host::Host;
use super::stores::Store;
use crate::server::TestServer;

/// The server's cluster port.
pub(super) struct KnownHosts(u16);

impl Store for KnownHosts {
    const FILES: &str = ".hosts";
    const OWN_PROBLEMS: &[&str] = &["alone", "member_absent"];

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

impl KnownHosts {
    fn directive(&self, name: &str, port: u16) -> String {
        format!(
            "docker-cluster {{;docker_socket off;host_ip 192.0.2.1;fallthrough;node_name {name};cluster_enabled true;\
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
            ensure!(host.output("members")?.contains(&address));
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
