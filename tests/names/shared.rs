//! Tests of the names that the members of a cluster know from each other.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::ensure;
use hickory_proto::rr::RecordType::A;
use portolan_testkit::client::DnsClient;
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::fixture::{
    Expectation, NXDOMAIN, NameSite, PUBLIC_ADDRESS, await_answers, start_upstream, traefik_file,
};
use crate::cli::fixture::{BINARY, run};
use crate::gossip::upgrade::released_binary;

/// The address that the names of the proxy on each member point to.
const PROXIES: [&str; 2] = ["10.0.1.1", "10.0.1.2"];

/// The address of the containers on the second member.
const SECOND_HOST: &str = "192.0.2.2";

/// Two members with a secret, each with a directory for its files and its state.
struct Members {
    cluster: TestCluster,
    directories: [TempDir; 2],
}

#[test]
fn the_names_of_traefiks_files_are_served_and_withdrawn_on_another_member() -> anyhow::Result<()> {
    let mut members = Members::new()?;
    members.add_traefik(0, &["nas.example.org", "*.apps.example.org"])?;
    members.cluster.start()?;
    let expectations = [
        ("nas.example.org", A, PROXIES[0]),
        ("wiki.apps.example.org", A, PROXIES[0]),
        ("a.wiki.apps.example.org", A, NXDOMAIN),
    ];
    members.expect(1, &expectations)?;
    let explained = members.output(1, "explain nas.example.org")?;
    ensure!(explained.contains("routers.yml on node1"), "{explained}");

    members.write_routers(0, &["nas.example.org"])?;
    let expectations = [
        ("nas.example.org", A, PROXIES[0]),
        ("wiki.apps.example.org", A, NXDOMAIN),
    ];
    members.expect(1, &expectations)
}

#[test]
fn the_shared_names_follow_the_reloads_of_both_members() -> anyhow::Result<()> {
    let mut members = Members::new()?;
    members.cluster.start()?;
    members.add_traefik(0, &["nas.example.org"])?;
    members.reload(0)?;
    members.expect(1, &[("nas.example.org", A, PROXIES[0])])?;

    for number in [0, 1] {
        members.directives(number).push("loadbalance".to_owned());
        members.reload(number)?;
        let reply = members.cluster.node(1).query("nas.example.org")?;
        ensure!(reply.addresses.len() == 1, "reload {number}: {reply:?}");
    }

    let directive = &mut members.directives(0)[0];
    *directive = directive.replace(PROXIES[0], "10.0.1.9");
    members.reload(0)?;
    members.expect(1, &[("nas.example.org", A, "10.0.1.9")])?;

    members.directives(0).clear();
    members.reload(0)?;
    members.expect(1, &[("nas.example.org", A, NXDOMAIN)])
}

#[test]
fn a_member_that_has_a_name_itself_keeps_its_own_answer() -> anyhow::Result<()> {
    let mut members = Members::new()?;
    let names = ["file.example.org", "label.example.org", "hosts.example.org"];
    members.add_traefik(0, &names)?;
    members.add_traefik(1, &names[..1])?;
    members.add_hosts_line(1, "10.0.0.1 hosts.example.org");
    members.cluster.start()?;
    members.cluster.node_mut(1).run("app", &[names[1]]);
    members.await_later_name()?;

    members.expect(0, &[("file.example.org", A, PROXIES[0])])?;
    let expectations = [
        ("file.example.org", A, PROXIES[1]),
        ("label.example.org", A, SECOND_HOST),
        ("hosts.example.org", A, "10.0.0.1"),
    ];
    members.expect(1, &expectations)
}

#[test]
fn a_site_of_a_proxy_is_explained_listed_and_withdrawn_on_another_member() -> anyhow::Result<()> {
    let mut members = Members::new()?;
    members.add_caddy(0, &["nas.example.org", "wiki.example.org"])?;
    members.cluster.start()?;
    members.expect(1, &[("wiki.example.org", A, PROXIES[0])])?;
    let explained = members.output(1, "explain wiki.example.org")?;
    let directory = members.directories[0].path().display();
    let origin = format!("the Caddy site at {directory}/Caddyfile:3 on node1");
    ensure!(explained.contains(&origin), "{explained}");
    let listed = members.output(1, "containers --json")?;
    ensure!(listed.contains("https://wiki.example.org/"), "{listed}");

    members.write_sites(0, &["wiki.example.org"])?;
    members.expect(
        1,
        &[
            ("nas.example.org", A, NXDOMAIN),
            ("wiki.example.org", A, PROXIES[0]),
        ],
    )
}

#[test]
fn a_site_on_two_hosts_has_both_addresses_on_both() -> anyhow::Result<()> {
    let both = PROXIES.join(" ");
    let mut members = Members::new()?;
    members.add_caddy(0, &["wiki.example.org", "nas.example.org"])?;
    members.add_caddy(1, &["wiki.example.org"])?;
    members.cluster.start()?;
    let expect_on_both = |members: &Members, wiki: &str, nas: &str| {
        let expectations = [("wiki.example.org", A, wiki), ("nas.example.org", A, nas)];
        members.expect(0, &expectations)?;
        members.expect(1, &expectations)
    };
    expect_on_both(&members, &both, PROXIES[0])?;
    let explained = members.output(1, "explain wiki.example.org")?;
    ensure!(
        explained.contains("on node1") && !explained.contains("shadowed"),
        "{explained}"
    );

    members.write_sites(1, &["nas.example.org"])?;
    expect_on_both(&members, PROXIES[0], &both)?;

    let directive = &mut members.directives(1)[0];
    *directive = directive.replace("address", "ttl 30\naddress");
    members.reload(1)?;
    expect_on_both(&members, PROXIES[0], &both)?;

    members.directives(1).clear();
    members.reload(1)?;
    expect_on_both(&members, PROXIES[0], PROXIES[0])
}

#[test]
fn sites_outlast_a_restart_while_their_files_cannot_be_read() -> anyhow::Result<()> {
    let mut members = Members::new()?;
    members.add_caddy(0, &["nas.example.org", "wiki.example.org"])?;
    members.cluster.start()?;
    let directory = members.directories[0].path().to_owned();
    let is_stored = |entry: fs::DirEntry| entry.path().extension() == Some("items".as_ref());
    ensure!(eventually(|| {
        fs::read_dir(directory.join(".state/recovery"))
            .is_ok_and(|entries| entries.flatten().any(is_stored))
    }));

    let caddyfile = directory.join("Caddyfile");
    for is_missing in [false, true] {
        members.cluster.node_mut(0).stop()?;
        if is_missing {
            fs::remove_file(&caddyfile)?;
        } else {
            fs::write(&caddyfile, "}\n")?;
        }
        members.cluster.node_mut(0).start()?;
        members.cluster.node(0).await_ready()?;
        // The rows that the other member holds for the former process would be said to be on node1.
        eventually(|| {
            let explained = members.output(0, "explain wiki.example.org")?;
            ensure!(
                explained.contains("Caddyfile:3.") && !explained.contains("held"),
                "{explained}"
            );
            Ok(())
        })?;
        members.expect(1, &[("wiki.example.org", A, PROXIES[0])])?;
    }

    members.write_sites(0, &["nas.example.org"])?;
    members.expect(
        1,
        &[
            ("wiki.example.org", A, NXDOMAIN),
            ("nas.example.org", A, PROXIES[0]),
        ],
    )
}

#[test]
fn hosts_files_stay_local() -> anyhow::Result<()> {
    let mut members = Members::new()?;
    members.add_hosts_line(0, "10.0.0.1 router.example.org");
    members.cluster.start()?;
    members.expect(0, &[("router.example.org", A, "10.0.0.1")])?;
    members.await_later_name()?;
    members.expect(1, &[("router.example.org", A, NXDOMAIN)])
}

#[test]
fn a_name_that_is_kept_public_is_public_on_all_members() -> anyhow::Result<()> {
    let upstream = start_upstream(0)?;
    let mut members = Members::new()?;
    members.add_records_and_forwarding(upstream.addr());
    members.cluster.start()?;
    members.cluster.node_mut(1).run("app", &["*.example.org"]);
    members.expect(1, &[("www.example.org", A, SECOND_HOST)])?;

    members.output(0, "record set www.example.org --public")?;
    for number in [0, 1] {
        let expectations = [
            ("www.example.org", A, PUBLIC_ADDRESS),
            ("wiki.example.org", A, SECOND_HOST),
        ];
        members.expect(number, &expectations)?;
    }
    members.output(1, "record delete www.example.org")?;
    members.expect(0, &[("www.example.org", A, SECOND_HOST)])
}

#[test]
#[ignore = "needs the released version: just old-member"]
fn a_released_member_serves_and_withdraws_the_names_of_traefiks_files() -> anyhow::Result<()> {
    let mut members = Members::new()?;
    members.add_traefik(0, &["nas.example.org"])?;
    members.set_program(1, &released_binary()?)?;
    members.cluster.start()?;
    members.expect(1, &[("nas.example.org", A, PROXIES[0])])?;

    members.write_routers(0, &["wiki.example.org"])?;
    let expectations = [
        ("wiki.example.org", A, PROXIES[0]),
        ("nas.example.org", A, NXDOMAIN),
    ];
    members.expect(1, &expectations)
}

#[test]
#[ignore = "needs namespaces, ip"]
fn traefiks_names_point_to_the_detected_address_of_the_host() -> anyhow::Result<()> {
    let namespace = NetworkNamespace::new()?;
    let commands = "link set lo up\n\
                    link add eth0 type veth peer name eth1\n\
                    address add 192.168.1.10/24 dev eth0\n\
                    link set eth0 up\n\
                    link set eth1 up\n\
                    route add default via 192.168.1.1\n";
    namespace.run(&["ip", "-batch", "-"], commands)?;
    namespace.enter(|| {
        let routers = traefik_file(&["nas.example.org"]);
        let site = NameSite::start(
            "traefik-externals {;directory .;}",
            &[],
            &[("routers.yml", &routers)],
        )?;
        site.expect(&[("nas.example.org", A, "192.168.1.10")])
    })
}

impl Members {
    /// Configures the members without starting them.
    fn new() -> anyhow::Result<Self> {
        let mut cluster = TestCluster::on_loopback(Path::new(BINARY), 2)?;
        let directories = [TempDir::new()?, TempDir::new()?];
        for (node, directory) in cluster.nodes_mut().iter_mut().zip(&directories) {
            // The port names the socket for commands, so it must differ from those of other tests.
            node.move_to(free_port())?;
            node.settings.set("CLUSTER_SECRET", "0123456789abcdef");
            let state = directory.path().join(".state");
            node.settings
                .set("STATE_DIRECTORY", &state.to_string_lossy());
        }
        Ok(Self {
            cluster,
            directories,
        })
    }

    fn directives(&mut self, number: usize) -> &mut Vec<String> {
        &mut self.cluster.node_mut(number).settings.directives
    }

    /// Makes a member that is not running use another program.
    fn set_program(&mut self, number: usize, program: &Path) -> anyhow::Result<()> {
        let node = self.cluster.node_mut(number);
        *node = TestNode::new(program, node.host().clone(), node.settings.clone())?;
        Ok(())
    }

    fn add_records_and_forwarding(&mut self, upstream: SocketAddr) {
        for number in [0, 1] {
            self.directives(number)
                .extend(["custom-records".to_owned(), format!("forward . {upstream}")]);
        }
    }

    fn add_hosts_line(&mut self, number: usize, line: &str) {
        let directive = format!("hosts /dev/null {{\n{line}\nfallthrough\n}}");
        self.directives(number).push(directive);
    }

    fn add_traefik(&mut self, number: usize, names: &[&str]) -> anyhow::Result<()> {
        let directive = format!(
            "traefik-externals {{\ndirectory {}\nhost_ip {}\nfallthrough\n}}",
            self.directories[number].path().display(),
            PROXIES[number]
        );
        self.directives(number).push(directive);
        self.write_routers(number, names)
    }

    fn write_routers(&self, number: usize, names: &[&str]) -> anyhow::Result<()> {
        let path = self.directories[number].path().join("routers.yml");
        Ok(fs::write(path, traefik_file(names))?)
    }

    fn add_caddy(&mut self, number: usize, names: &[&str]) -> anyhow::Result<()> {
        let directory = self.directories[number].path().display();
        let directive = format!(
            "proxy-names {directory} {{\naddress {}\n}}",
            PROXIES[number]
        );
        self.directives(number).push(directive);
        self.write_sites(number, names)
    }

    fn write_sites(&self, number: usize, names: &[&str]) -> anyhow::Result<()> {
        let sites: String = names
            .iter()
            .map(|name| format!("{name} {{\n}}\n"))
            .collect();
        Ok(fs::write(
            self.directories[number].path().join("Caddyfile"),
            sites,
        )?)
    }

    fn reload(&self, number: usize) -> anyhow::Result<()> {
        let node = self.cluster.node(number);
        ensure!(node.reload()?, "{}", node.output());
        Ok(())
    }

    /// Waits until a new name of the first member is on the second, which then has the earlier ones too.
    fn await_later_name(&mut self) -> anyhow::Result<()> {
        self.cluster
            .node_mut(0)
            .run("later", &["later.example.net"]);
        self.expect(1, &[("later.example.net", A, "192.0.2.1")])
    }

    fn expect(&self, number: usize, expectations: &[Expectation<'_>]) -> anyhow::Result<()> {
        let address = self.cluster.node(number).host().dns;
        await_answers(&DnsClient::udp(address), expectations)?;
        await_answers(&DnsClient::tcp(address), expectations)
    }

    /// Runs a command that must succeed on one member, and returns its output with single spaces.
    fn output(&self, number: usize, line: &str) -> anyhow::Result<String> {
        let port = self.cluster.node(number).host().dns.port();
        let line = format!("{line} --at portolan/{port}");
        let ended = run(&line.split(' ').collect::<Vec<_>>(), &[])?;
        ended.ensure_code(0)?;
        let words: Vec<_> = ended.stdout.split_whitespace().collect();
        Ok(words.join(" "))
    }
}
