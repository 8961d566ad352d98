//! Tests of the wildcards of proxies on two members of a cluster.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::ensure;
use portolan_testkit::cluster::TestCluster;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::write;
use crate::cli::fixture::{BINARY, run};

const CADDY: [u8; 4] = [10, 0, 1, 1];
const NGINX: [u8; 4] = [10, 0, 1, 2];

#[test]
fn the_sites_that_another_member_leaves_out_are_listed() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let cluster = start(directory.path(), "*.example.org {\nabort\n}\n")?;
    let at = format!("portolan/{}", cluster.node(1).host().dns.port());
    let expected = format!(
        "*.example.org on node1 is the Caddy site at {}/Caddyfile:1. It is left out because",
        directory.path().display()
    );
    eventually(|| {
        let printed = run(&["containers", "--at", &at], &[])?.stdout;
        ensure!(printed.contains(&expected), "{printed}");
        ensure!(printed.contains("On node1, portolan explain"), "{printed}");
        Ok(())
    })
}

#[test]
fn wildcards_of_different_depths_give_only_addresses_that_serve_the_name() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let cluster = start(
        directory.path(),
        "*.w.example.org {\nreverse_proxy app\n}\n",
    )?;
    eventually(|| {
        for (member, name, expected) in [
            (0, "b.a.w.example.org", NGINX),
            (1, "b.a.w.example.org", NGINX),
            (0, "a.w.example.org", CADDY),
            (1, "a.w.example.org", NGINX),
        ] {
            let reply = cluster.node(member).query(name)?;
            ensure!(
                reply.addresses == [expected.into()].into(),
                "{member}, {name}: {reply:?}"
            );
        }
        Ok(())
    })
}

/// Starts a member that reads `caddyfile`, and one whose nginx serves `*.w.example.org`.
fn start(directory: &Path, caddyfile: &str) -> anyhow::Result<TestCluster> {
    let nginx =
        "server {\nserver_name *.w.example.org;\nlocation / { proxy_pass http://app; }\n}\n";
    let files = [("Caddyfile", caddyfile, CADDY), ("site.conf", nginx, NGINX)];
    let mut cluster = TestCluster::on_loopback(Path::new(BINARY), 2)?;
    for (node, (file, text, address)) in cluster.nodes_mut().iter_mut().zip(files) {
        write(directory, file, text)?;
        // The port names the socket for commands, so it must differ from those of other tests.
        node.move_to(free_port())?;
        node.settings.set("CLUSTER_SECRET", "0123456789abcdef");
        node.settings.directives.push(format!(
            "proxy-names {} {{\naddress {}\n}}",
            directory.join(file).display(),
            Ipv4Addr::from(address)
        ));
    }
    cluster.start()?;
    Ok(cluster)
}
