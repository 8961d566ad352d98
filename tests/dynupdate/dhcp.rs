//! Tests of the guide to DHCP, with Kea, ISC DHCP and real DHCP clients.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess};
use portolan_testkit::wait::{eventually, time_limit};

use super::fixture::{await_line, container, key_file};
use super::guide::{GuideHost, GuideNetwork, block, shell};
use crate::server::TestServer;

const GUIDE: &str = "dhcp.md";
const PRINTER: &str = "printer.lan.example.org.";
const APP: &str = "app.lan.example.org.";

/// The script with which udhcpc configures its address, which it needs to release the lease.
const CLIENT_SCRIPT: &str = "#!/bin/sh\n\
    [ \"$1\" = bound ] && ip addr add \"$ip/24\" dev eth0 && echo \"bound to $ip\"\n";

/// Portolan with the guide's Corefile and the container `app`, and a host for the DHCP server.
struct DhcpFixture {
    network: GuideNetwork,
    dns: GuideHost,
    server: TestServer,
    router: GuideHost,
}

/// A running DHCP client that has a lease.
struct Lease {
    client: TestProcess,
    address: String,
}

#[test]
#[ignore = "needs namespaces, busybox, ip, kea"]
fn timing_kea_registers_devices_keeps_names_with_their_owners_and_removes_them()
-> anyhow::Result<()> {
    let fixture = DhcpFixture::start(&["kea-dhcp4", "kea-dhcp-ddns", "busybox"])?;
    let timeout = time_limit(Duration::from_millis(500)).as_millis();
    let configuration = block(GUIDE, "DhcpDdns")?.replace(": 500,", &format!(": {timeout},"));
    let updater = fixture
        .router
        .start(kea("kea-dhcp-ddns", &configuration)?)?;
    updater.wait_for_line("DHCP_DDNS_STARTED")?;
    let configuration = block(GUIDE, "Dhcp4")?.replace("\"persist\": true", "\"persist\": false");
    let dhcp = eventually(|| {
        // Kea does not open an interface whose link is still coming up.
        let link = fixture.router.namespace.run(&["ip", "link"], "")?;
        ensure!(link.contains("state UP"), "{link}");
        fixture.router.start(kea("kea-dhcp4", &configuration)?)
    })?;
    dhcp.wait_for_line("DHCP4_STARTED")?;

    let printer = fixture.lease(2, "printer")?;
    updater.wait_for_line("DHCP_DDNS_ADD_SUCCEEDED")?;
    fixture.await_registered(&printer)?;

    // Kea sends its second attempt only after YXDOMAIN, and 8 is NXRRSET (RFC 4703 §5.3).
    for (host, name) in [(3, "printer"), (4, "app")] {
        let rival = fixture.lease(host, name)?;
        let texts = ["FORWARD_REPLACE_REJECTED", name, "RCODE: 8"];
        await_line(&updater, &texts)?;
        ensure!(fixture.dns.values(&rival.reverse_name(), "PTR")?.is_empty());
    }
    ensure!(fixture.dns.values(PRINTER, "A")? == [printer.address.as_str()]);
    ensure!(fixture.dns.values(APP, "A")? == ["192.0.2.53"]);
    ensure!(fixture.dns.values(APP, "DHCID")?.is_empty());

    fixture.release(&printer)?;
    updater.wait_for_line("DHCP_DDNS_REMOVE_SUCCEEDED")?;
    let log = updater.lines().join("\n");
    ensure!(
        !log.contains("TIMEOUT") && !log.contains("CORRUPT"),
        "{log}"
    );
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ipv6, busybox, dhcpd, ip"]
fn isc_dhcp_registers_a_device_and_removes_it() -> anyhow::Result<()> {
    let fixture = DhcpFixture::start(&["dhcpd", "busybox"])?;
    let configuration = block(GUIDE, "ddns-update-style")?.replace("/etc/dhcp/", "");
    let command = ProcessBuilder::program("dhcpd")?
        .unconfined()
        .args(["-d", "-cf", "dhcpd.conf", "-lf", "leases", "--no-pid"])
        .file("dhcpd.conf", &format!("ping-check false;\n{configuration}"))
        .file("ddns.key", &key_file())
        .file("leases", "");
    let dhcp = fixture.router.start(command)?;
    dhcp.wait_for_line("Server starting service")?;

    let printer = fixture.lease(2, "printer")?;
    dhcp.wait_for_line("Added reverse map")?;
    fixture
        .dns
        .await_values(PRINTER, "A", &[&printer.address])?;
    ensure!(fixture.dns.values(&printer.reverse_name(), "PTR")? == [PRINTER]);

    let _rival = fixture.lease(3, "app")?;
    await_line(&dhcp, &["app.lan.example.org", "FAILED"])?;
    ensure!(fixture.dns.values(APP, "A")? == ["192.0.2.53"]);
    fixture.release(&printer)
}

impl DhcpFixture {
    fn start(programs: &[&str]) -> anyhow::Result<Self> {
        let network = GuideNetwork::start(5, programs)?;
        let dns = network.host(0, Some("192.0.2.53"))?;
        let router = network.host(1, Some("192.0.2.1"))?;
        dns.engine.control().run(container("app.lan"));
        let server = dns.serve(&block(GUIDE, "dynupdate")?)?;
        dns.await_values(APP, "A", &["192.0.2.53"])?;
        Ok(Self {
            network,
            dns,
            server,
            router,
        })
    }

    /// Starts a DHCP client with a host name, and waits until it has an address.
    fn lease(&self, host: usize, name: &str) -> anyhow::Result<Lease> {
        let script = format!(
            "chmod +x script; exec busybox udhcpc -f -i eth0 -T 1 -t 60 -s ./script -x hostname:{name}"
        );
        let command = shell(&script).file("script", CLIENT_SCRIPT);
        let client = self.network.host(host, None)?.start(command)?;
        let line = client.wait_for_line("bound to ")?;
        let address = line.rsplit(' ').next().context("no address")?.to_owned();
        Ok(Lease { client, address })
    }

    /// Waits for the four records with which Kea registers the printer.
    fn await_registered(&self, lease: &Lease) -> anyhow::Result<()> {
        let reverse = lease.reverse_name();
        self.dns.await_values(PRINTER, "A", &[&lease.address])?;
        self.dns.await_values(&reverse, "PTR", &[PRINTER])?;
        let identifier = self.dns.values(PRINTER, "DHCID")?;
        ensure!(identifier.len() == 1 && self.dns.values(&reverse, "DHCID")? == identifier);
        Ok(())
    }

    /// Releases the printer's lease, and waits until all its records are gone.
    fn release(&self, lease: &Lease) -> anyhow::Result<()> {
        lease.client.signal(Signal::SIGUSR2)?;
        let reverse = lease.reverse_name();
        for (name, rtype) in [
            (PRINTER, "A"),
            (PRINTER, "DHCID"),
            (&reverse, "PTR"),
            (&reverse, "DHCID"),
        ] {
            self.dns
                .await_values(name, rtype, &[])
                .with_context(|| self.server.output())?;
        }
        Ok(())
    }
}

impl Lease {
    fn reverse_name(&self) -> String {
        let labels: Vec<_> = self.address.rsplit('.').collect();
        format!("{}.in-addr.arpa.", labels.join("."))
    }
}

/// Returns the command for one of Kea's services, which keeps its files in its working directory.
fn kea(program: &str, configuration: &str) -> anyhow::Result<ProcessBuilder> {
    Ok(ProcessBuilder::program(program)?
        .unconfined()
        .args(["-c", "kea.conf"])
        .file("kea.conf", configuration)
        .env("KEA_PIDFILE_DIR", ".")
        .env("KEA_LOCKFILE_DIR", "."))
}
