//! The names of patterns, sites and Traefik's files in a cluster with members of both programs.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use portolan_testkit::cluster::TestNode;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::{BRIEF, MEMBERS, RollingUpgrade, released_binary, tag};
use crate::gossip::fixture::{LONG_HOLD, on_hosts, on_loopback, with_dead_hold};

/// A site that every member has.
const SHARED_SITE: &str = "shared.site.test";

#[test]
#[ignore = "needs the released version: just old-member"]
fn patterns_sites_and_traefik_names_are_served_and_explained_at_every_stage() -> anyhow::Result<()>
{
    let mut upgrade = RollingUpgrade::new(on_loopback(MEMBERS)?)?;
    upgrade.enable_commands()?;
    let mut files = ProxyFiles::configure(&mut upgrade)?;
    upgrade.start()?;
    files.await_explanations(&upgrade)?;
    for stage in upgrade.stages() {
        let loads = upgrade.run(&stage, |upgrade, member| {
            files.change(upgrade, stage.number, member)
        })?;
        files.await_explanations(&upgrade)?;
        upgrade.finish(loads)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs the released version: just old-member"]
fn a_late_member_completes_the_set_that_a_released_member_has_passed_on() -> anyhow::Result<()> {
    const OWNER: usize = 0;
    const RELEASED: usize = 1;
    const LATE: usize = 2;
    const SITE: &str = "wiki.site.test";

    let directory = TempDir::new()?;
    let mut cluster = with_dead_hold(on_hosts(MEMBERS)?, LONG_HOLD);
    for (member, scheme) in [(OWNER, "https"), (LATE, "http")] {
        let path = directory.path().join(scheme).join("Caddyfile");
        write(&path, &caddy_site(&format!("{scheme}://{SITE}")))?;
        read_sites(cluster.node_mut(member), &path);
    }
    let released = cluster.node_mut(RELEASED);
    *released = TestNode::new(
        &released_binary()?,
        released.host().clone(),
        released.settings.clone(),
    )?;
    let await_addresses = |node: &TestNode, expected: &BTreeSet<_>| {
        eventually(|| {
            let reply = node.query(SITE)?;
            ensure!(reply.addresses == *expected, "{reply:?}\n{}", node.output());
            Ok(())
        })
    };
    let with_tls = cluster.node(OWNER).settings.host_ip;
    let without_tls = cluster.node(LATE).settings.host_ip;

    cluster.network()?.cut(OWNER, LATE)?;
    cluster.node_mut(OWNER).start()?;
    cluster.node_mut(RELEASED).start()?;
    await_addresses(cluster.node(RELEASED), &[with_tls].into())?;

    // The set can only come from the released member, so nothing says that its site has TLS.
    cluster.node_mut(LATE).start()?;
    await_addresses(cluster.node(LATE), &[with_tls, without_tls].into())?;

    cluster.network()?.heal()?;
    await_addresses(cluster.node(LATE), &[with_tls].into())?;
    await_addresses(cluster.node(OWNER), &[with_tls].into())?;
    for node in cluster.nodes() {
        let unread = node.metric("portolan_cluster_bad_messages_total", &[])?;
        ensure!(unread == 0.0, "{}", node.output());
    }
    Ok(())
}

/// The files of Caddy and Traefik on each member.
struct ProxyFiles {
    directory: TempDir,
    /// The first labels of the names in each member's files.
    labels: [Vec<String>; MEMBERS],
}

impl ProxyFiles {
    /// Gives each member a pattern, a site of its own, the shared site and a name in a file of Traefik.
    fn configure(upgrade: &mut RollingUpgrade) -> anyhow::Result<Self> {
        let mut files = Self {
            directory: TempDir::new()?,
            labels: Default::default(),
        };
        upgrade.shared_names.push(SHARED_SITE);
        for member in 0..MEMBERS {
            let node = upgrade.cluster.node_mut(member);
            read_sites(node, &files.caddyfile(member));
            let settings = &mut node.settings;
            settings.property("names {container}.{node}.pattern.test");
            settings.directives.push(format!(
                "traefik-externals {{\ndirectory {}\nhost_ip {}\n}}",
                files.traefik_directory(member).display(),
                settings.host_ip
            ));

            let host = settings.name.clone();
            upgrade.expected.add(SHARED_SITE, settings.host_ip);
            upgrade
                .expected
                .add(&format!("name-own.{host}.pattern.test"), settings.host_ip);
            files.add(upgrade, member, host);
            files.save(member)?;
        }
        Ok(files)
    }

    /// Adds a lasting and a brief name to each file of a member, and removes the previous brief one.
    fn change(
        &mut self,
        upgrade: &mut RollingUpgrade,
        stage: usize,
        member: usize,
    ) -> anyhow::Result<()> {
        for label in self.labels[member].extract_if(.., |label| label.starts_with(BRIEF)) {
            for name in names_of(&label) {
                upgrade.expected.withdraw(&name);
            }
        }
        let current = tag(stage, member);
        // The stage has also started a container with this ID.
        let settings = &upgrade.cluster.node(member).settings;
        let from_pattern = format!("name-{current}.{}.pattern.test", settings.name);
        upgrade.expected.add(&from_pattern, settings.host_ip);

        self.add(upgrade, member, format!("{BRIEF}{current}"));
        self.add(upgrade, member, current);
        self.save(member)
    }

    fn add(&mut self, upgrade: &mut RollingUpgrade, member: usize, label: String) {
        let address = upgrade.cluster.node(member).settings.host_ip;
        for name in names_of(&label) {
            upgrade.expected.add(&name, address);
        }
        self.labels[member].push(label);
    }

    fn save(&self, member: usize) -> anyhow::Result<()> {
        let mut sites = String::new();
        let mut routers = "http:\n  routers:\n".to_owned();
        for label in &self.labels[member] {
            let [site, routed] = names_of(label);
            sites.push_str(&caddy_site(&site));
            writeln!(routers, "    {label}: {{rule: Host(`{routed}`)}}")?;
        }
        sites.push_str(&caddy_site(SHARED_SITE));
        write(&self.caddyfile(member), &sites)?;
        write(
            &self.traefik_directory(member).join("routers.yml"),
            &routers,
        )
    }

    /// Waits until each member describes the container, the site and the file of each other member.
    fn await_explanations(&self, upgrade: &RollingUpgrade) -> anyhow::Result<()> {
        for viewer in 0..MEMBERS {
            for owner in upgrade.cluster.all_but(viewer) {
                for (line, words) in self.expected_output(upgrade, viewer, owner)? {
                    eventually(|| {
                        let output = upgrade.command(viewer, &line)?;
                        let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
                        ensure!(
                            output.contains(&words),
                            "member {viewer} lacks {words:?}: {output}"
                        );
                        Ok(())
                    })?;
                }
            }
        }
        Ok(())
    }

    /// Returns commands for `viewer`, each with the words that it prints about a source of `owner`.
    fn expected_output(
        &self,
        upgrade: &RollingUpgrade,
        viewer: usize,
        owner: usize,
    ) -> anyhow::Result<Vec<(String, String)>> {
        let host = &upgrade.cluster.node(owner).settings.name;
        let caddyfile = self.caddyfile(owner);
        let caddyfile = caddyfile.display();
        let [site, routed] = names_of(host);
        let explain_container = format!("explain name-own.{host}.pattern.test");
        let explain_site = format!("explain {site}");

        let mut expected = vec![(
            format!("explain {routed}"),
            format!("routers.yml on {host}"),
        )];
        if upgrade.is_upgraded(viewer)? && !upgrade.is_upgraded(owner)? {
            // The release sends only titles.
            let title = format!("Caddy site {caddyfile}:1 (https, port 443) on {host}");
            expected.extend([
                (explain_container, "container name-own (".to_owned()),
                (explain_site, title),
            ]);
        } else {
            expected.extend([
                (explain_container, format!("container name-own on {host}")),
                (
                    explain_site,
                    format!("the Caddy site at {caddyfile}:1 on {host}"),
                ),
                ("containers --json".to_owned(), format!("https://{site}/")),
            ]);
        }
        Ok(expected)
    }

    fn caddyfile(&self, member: usize) -> PathBuf {
        self.directory
            .path()
            .join(format!("caddy{member}/Caddyfile"))
    }

    fn traefik_directory(&self, member: usize) -> PathBuf {
        self.directory.path().join(format!("traefik{member}"))
    }
}

/// Returns the name of a site and the name of a router that begin with `label`.
fn names_of(label: &str) -> [String; 2] {
    ["site", "traefik"].map(|zone| format!("{label}.{zone}.test"))
}

fn caddy_site(address: &str) -> String {
    format!("{address} {{\nreverse_proxy app\n}}\n")
}

/// Makes the sites in `caddyfile` lead to the address of `node`.
fn read_sites(node: &mut TestNode, caddyfile: &Path) {
    let directive = format!(
        "proxy-names {} {{\naddress {}\n}}",
        caddyfile.display(),
        node.settings.host_ip
    );
    node.settings.directives.push(directive);
}

/// Replaces a file in one step, so that no server reads a part of it.
fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    let draft = path.with_file_name(".draft");
    fs::create_dir_all(path.with_file_name(""))?;
    fs::write(&draft, text)?;
    Ok(fs::rename(draft, path)?)
}
