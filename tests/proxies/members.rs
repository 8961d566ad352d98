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
fn of_two_wildcards_the_one_with_tls_or_else_the_deeper_one_answers() -> anyhow::Result<()> {
    for (scheme, winner) in [("https", CADDY), ("http", NGINX)] {
        let directory = TempDir::new()?;
        let caddyfile = format!("{scheme}://*.w.example.org {{\nreverse_proxy app\n}}\n");
        let cluster = start(directory.path(), &caddyfile)?;
        for node in cluster.nodes() {
            eventually(|| {
                for (name, expected) in [("b.a.w.example.org", NGINX), ("a.w.example.org", winner)]
                {
                    let reply = node.query(name)?;
                    ensure!(
                        reply.addresses == [expected.into()].into(),
                        "{name}: {reply:?}"
                    );
                }
                Ok(())
            })?;
            let (_, explanation) = node.get("/api/v1/explain?name=a.w.example.org")?;
            let names_tls = explanation.contains("has no TLS");
            ensure!(names_tls == (winner == CADDY), "{explanation}");
        }
    }
    Ok(())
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
