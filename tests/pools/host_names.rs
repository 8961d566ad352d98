//! Host names as targets. The server resolves them only through a hosts file of the test.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use anyhow::ensure;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::{ProcessBuilder, Signal};
use portolan_testkit::program::{require, require_root};
use serde_json::json;

use super::fixture::{QUICK, addresses, await_addresses, corefile, ensure_described, json};
use super::service::FakeHttpService;
use crate::cli::fixture::BINARY;
use crate::server::{ServerPorts, TestServer};

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn a_pool_follows_and_checks_the_addresses_of_a_host_name() -> anyhow::Result<()> {
    let pool = corefile(&format!(
        "pool www.example.org {{; target web; backup spare; check tcp 80; {QUICK}; }}"
    ));
    with_hosts(
        "127.0.0.2 web\n127.0.0.3 web\n127.0.0.9 spare",
        &pool,
        |site| {
            ensure!(addresses(site, "www")? == "127.0.0.2 127.0.0.3");
            let _second = FakeHttpService::start("127.0.0.2", 80)?;
            let _spare = FakeHttpService::start("127.0.0.9", 80)?;
            await_addresses(site, "www", "127.0.0.2")?;
            site.await_output("pools", &["127.0.0.3 (web) 1 down"])?;

            let fourth = FakeHttpService::start("127.0.0.4", 80)?;
            write_hosts(site, "127.0.0.4 web\n127.0.0.9 spare")?;
            await_addresses(site, "www", "127.0.0.4")?;
            site.await_count("target addresses changed", 1)?;
            site.await_output("status", &["All is well"])?;
            let hosts = &json(site, "/api/v1/pools")?["items"][0]["hosts"];
            ensure!(
                hosts[0] == json!({ "name": "web", "addresses": ["127.0.0.4"], "error": null })
            );
            ensure_described(site, "/pools")?;

            drop(fourth);
            await_addresses(site, "www", "127.0.0.9")
        },
    )
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn the_last_addresses_outlast_a_failed_lookup_and_a_reload() -> anyhow::Result<()> {
    let pool = |ttl| {
        corefile(&format!(
            "pool www.example.org {{; target web; interval 1s; ttl {ttl}; }}"
        ))
    };
    with_hosts("192.0.2.1 web\n2001:db8::1 web", &pool(30), |site| {
        write_hosts(site, "")?;
        ensure!(site.await_output("pools", &["web - unresolved"])? == Some(4));
        site.await_output("explain www.example.org", &["web cannot be resolved"])?;

        site.rewrite(&pool(40))?;
        site.process.signal(Signal::SIGUSR1)?;
        site.await_count("Reloading complete", 1)?;
        ensure!(addresses(site, "www")? == "192.0.2.1 2001:db8::1");
        ensure!(site.count("without 'check'") == 0);
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn weights_off_and_all_down_apply_to_host_names() -> anyhow::Result<()> {
    let pools = corefile(
        "pool www.example.org {; target big weight 9; target small; answer 1; }; \
         pool off.example.org {; target big small; target 192.0.2.1 stopped off; }; \
         pool none.example.org {; target missing; all_down 192.0.2.99; }",
    );
    with_hosts("192.0.2.1 big\n192.0.2.2 small", &pools, |site| {
        let mut small = 0;
        for _ in 0..300 {
            match &*addresses(site, "www")? {
                "192.0.2.2" => small += 1,
                other => ensure!(other == "192.0.2.1", "{other}"),
            }
        }
        ensure!((1..90).contains(&small), "{small} of 300");
        ensure!(addresses(site, "off")? == "192.0.2.2");
        ensure!(addresses(site, "none")? == "192.0.2.99");
        site.await_count("Cannot resolve the target missing", 1)?;
        ensure!(site.count("stopped") == 0, "{}", site.output());
        Ok(())
    })
}

/// Runs `test` against a server whose `/etc/hosts` contains `hosts`. Both are in a network
/// namespace that has only loopback, so no lookup can leave it.
pub(crate) fn with_hosts(
    hosts: &str,
    corefile: &str,
    test: impl FnOnce(&TestServer) -> anyhow::Result<()> + Send,
) -> anyhow::Result<()> {
    require(&["ip", "mount", "unshare"])?;
    require_root()?;
    let namespace = NetworkNamespace::new()?;
    namespace.run(&["ip", "link", "set", "lo", "up"], "")?;
    namespace.enter(|| {
        let script = "set -e; for file in hosts resolv.conf; \
                      do mount --bind $file /etc/$file; done; exec \"$0\" -log-format text";
        let ports = ServerPorts::choose();
        let process = ProcessBuilder::program("unshare")?
            .args(["--mount", "sh", "-c", script, BINARY])
            .file("hosts", &padded(hosts))
            .file(
                "resolv.conf",
                "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n",
            )
            .corefile(&ports.fill(corefile))
            .start()?;
        let site = TestServer { ports, process };
        site.await_count("Portolan-", 1)?;
        test(&site)
    })
}

/// Replaces the hosts file of a server with a single write, since a bind mount hides a rename.
pub(crate) fn write_hosts(site: &TestServer, hosts: &str) -> anyhow::Result<()> {
    let path = site.process.directory().join("hosts");
    let file = File::options().write(true).open(path)?;
    Ok(file.write_all_at(padded(hosts).as_bytes(), 0)?)
}

fn padded(hosts: &str) -> String {
    format!("{hosts:\n<2048}")
}
