//! Tests of what the commands say about a name that sources on two members have.

use std::fs;
use std::path::Path;

use anyhow::ensure;
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use crate::cli::fixture::{BINARY, run};
use crate::gossip::upgrade::released_binary;

#[test]
fn a_generated_name_that_yields_to_a_site_is_explained_on_both_members() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let mut cluster = two_members()?;
    let caddyfile = add_caddy(&mut cluster, 0, &directory, "name-app.example.org")?;
    let patterns = "names {container}.example.org {container}.{node}.example.org";
    cluster.node_mut(1).settings.property(patterns);
    cluster.start()?;
    cluster.node_mut(1).run("app", &[]);

    for (member, site_host, container_host) in [(0, "", "node2"), (1, " on node1", "this host")] {
        let expected = format!(
            "name-app.example.org is 10.0.1.1. The answer comes from the Caddy site at \
             {caddyfile}:1{site_host}. It takes precedence over the name that is generated for \
             container name-app on {container_host}, which still has the name \
             name-app.node2.example.org."
        );
        let node = cluster.node(member);
        let explained = await_output(node, "explain name-app.example.org", &expected)?;
        ensure!(!explained.contains("A 192.0.2.2"), "{explained}");
        ensure!(!explained.contains("What to do"), "{explained}");
    }
    let node = cluster.node(1);
    let explained = await_output(node, "explain name-app.example.org", "A 10.0.1.1")?;
    ensure!(!explained.contains("A 192.0.2.2"), "{explained}");
    let hidden = "name-app on this host hidden: a source of a higher rank has the name";
    await_output(node, "records name-app.example.org", hidden)?;
    let listed = "name-app running name-app.node2.example.org 192.0.2.2";
    await_output(node, "containers", listed)?;
    Ok(())
}

#[test]
fn a_site_without_tls_is_explained_and_listed_as_no_fault() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let mut cluster = two_members()?;
    add_caddy(&mut cluster, 0, &directory, "wiki.example.org")?;
    add_caddy(&mut cluster, 1, &directory, "http://wiki.example.org")?;
    cluster.start()?;

    for node in [cluster.node(0), cluster.node(1)] {
        let yields = "has no TLS, so it yields to the site that has.";
        let explained = await_output(node, "explain wiki.example.org", yields)?;
        ensure!(
            explained.starts_with("wiki.example.org is 10.0.1.1."),
            "{explained}"
        );
        ensure!(!explained.contains("What to do"), "{explained}");
        let hidden = "hidden: it has no TLS, and another site with the name has";
        await_output(node, "records", hidden)?;
        await_output(node, "records --json", "without_tls")?;
        await_output(node, "containers", "It has no TLS, so the name points to")?;
        await_output(node, "status --all", "All is well")?;
        for page in ["/records", "/services"] {
            let (_, body) = node.get(page)?;
            ensure!(
                body.contains("has no TLS") && !body.contains("class=\"bad\""),
                "{body}"
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs the released version: just old-member"]
fn the_sources_of_a_released_member_are_described_and_its_containers_listed() -> anyhow::Result<()>
{
    let directory = TempDir::new()?;
    let mut cluster = two_members()?;
    let caddyfile = add_caddy(&mut cluster, 0, &directory, "wiki.example.org")?;
    let old = cluster.node_mut(0);
    *old = TestNode::new(
        &released_binary()?,
        old.host().clone(),
        old.settings.clone(),
    )?;
    cluster.start()?;
    cluster.node_mut(0).run("app", &["app.example.org"]);

    let node = cluster.node(1);
    let container = "The answer comes from container name-app (app) on node1.";
    await_output(node, "explain app.example.org", container)?;
    let site = format!("Caddy site {caddyfile}:1 (https, port 443) on node1 served");
    await_output(node, "records", &site)?;
    let row = "node1 - name-app running app.example.org 192.0.2.1";
    let listed = await_output(node, "containers", row)?;
    ensure!(
        !listed.contains("has no name") && !listed.contains("Caddy"),
        "{listed}"
    );
    Ok(())
}

fn two_members() -> anyhow::Result<TestCluster> {
    let mut cluster = TestCluster::on_loopback(Path::new(BINARY), 2)?;
    for node in cluster.nodes_mut() {
        // The port names the socket for commands, so it must differ from those of other tests.
        node.move_to(free_port())?;
        node.settings.set("CLUSTER_SECRET", "0123456789abcdef");
    }
    Ok(cluster)
}

/// Gives a member a proxy with one site, and returns the path of its Caddyfile.
fn add_caddy(
    cluster: &mut TestCluster,
    member: usize,
    directory: &TempDir,
    site: &str,
) -> anyhow::Result<String> {
    let folder = directory.path().join(member.to_string());
    fs::create_dir(&folder)?;
    let path = folder.join("Caddyfile").display().to_string();
    fs::write(&path, format!("{site} {{\nreverse_proxy app:80\n}}\n"))?;
    let directive = format!("proxy-names {path} {{\naddress 10.0.1.{}\n}}", member + 1);
    cluster.node_mut(member).settings.directives.push(directive);
    Ok(path)
}

/// Runs a command until its output, with single spaces, contains `text`. Returns that output.
fn await_output(node: &TestNode, line: &str, text: &str) -> anyhow::Result<String> {
    let line = format!("{line} --at portolan/{}", node.host().dns.port());
    let arguments: Vec<_> = line.split(' ').collect();
    eventually(|| {
        let printed = run(&arguments, &[])?.stdout;
        let output = printed.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(output.contains(text), "no {text:?} in:\n{printed}");
        Ok(output)
    })
}
