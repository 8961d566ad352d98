//! Gives random items to three members, and requires the same answers from all.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::random::{SeededRng, case_count};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::write;
use crate::cli::fixture::BINARY;

/// Something on one member that asks for a name.
#[derive(Clone, Debug)]
struct Claim {
    member: usize,
    kind: Kind,
    name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Label,
    TraefikFile,
    Caddy { has_tls: bool },
    Nginx { has_tls: bool },
    ContainerName,
}

const MEMBERS: usize = 3;

/// The number of domains in each round. The names of one domain compete with each other.
const DOMAINS: usize = 80;

const KINDS: [Kind; 7] = [
    Kind::Label,
    Kind::TraefikFile,
    Kind::Caddy { has_tls: true },
    Kind::Caddy { has_tls: false },
    Kind::Nginx { has_tls: true },
    Kind::Nginx { has_tls: false },
    Kind::ContainerName,
];

#[test]
fn three_members_with_random_items_give_the_same_answers() -> anyhow::Result<()> {
    for seed in 0..case_count(2, 20) {
        // The last member has no directives for proxies in every second case.
        let proxy_hosts = MEMBERS - usize::from(seed % 2 == 1);
        let directory = TempDir::new()?;
        let mut cluster = start(directory.path(), proxy_hosts)?;
        let mut random = SeededRng::new(seed);
        // In the second round, names move between members and kinds.
        for round in 0..2 {
            let claims = random_claims(&mut random, proxy_hosts);
            for (member, node) in cluster.nodes_mut().iter_mut().enumerate() {
                apply(node, member, &claims, directory.path())?;
            }
            eventually(|| (0..DOMAINS).try_for_each(|domain| check(&cluster, domain, &claims)))
                .map_err(|error| error.context(format!("seed {seed}, round {round}")))?;
        }
    }
    Ok(())
}

#[test]
fn a_member_answers_its_own_traefik_names_with_its_own_address() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let mut cluster = start(directory.path(), 2)?;
    let claims = [0, 1].map(|member| claim(member, Kind::TraefikFile, "name-d0.example.org"));
    for member in [0, 1] {
        apply(cluster.node_mut(member), member, &claims, directory.path())?;
    }
    eventually(|| {
        for (member, owners) in [(0, &claims[..1]), (1, &claims[1..]), (2, &claims[..])] {
            let expected = owners.iter().map(Claim::address).collect();
            let reply = cluster.node(member).query("name-d0.example.org")?;
            ensure!(reply.addresses == expected, "member {member}: {reply:?}");
        }
        Ok(())
    })
}

#[test]
fn a_held_site_yields_neither_to_its_container_nor_to_an_inner_proxy() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let mut cluster = start(directory.path(), 2)?;
    let claims = [
        claim(0, Kind::Caddy { has_tls: true }, "name-d0.example.org"),
        claim(1, Kind::ContainerName, "name-d0.example.org"),
        claim(0, Kind::Caddy { has_tls: true }, "name-d1.example.org"),
        claim(1, Kind::Nginx { has_tls: false }, "name-d1.example.org"),
    ];
    for member in [0, 1] {
        apply(cluster.node_mut(member), member, &claims, directory.path())?;
    }
    eventually(|| (0..2).try_for_each(|domain| check(&cluster, domain, &claims)))?;

    cluster.node_mut(0).stop()?;
    let survivor = cluster.node(1);
    for name in ["name-d0.example.org", "name-d1.example.org"] {
        let explanation = eventually(|| {
            let (_, explanation) = survivor.get(&format!("/api/v1/explain?name={name}"))?;
            ensure!(explanation.contains("cannot be reached"), "{explanation}");
            Ok(explanation)
        })?;
        ensure!(!explanation.contains("Docker"), "{explanation}");
        let reply = survivor.query(name)?;
        ensure!(reply.addresses == [claims[0].address()].into(), "{reply:?}");
    }
    Ok(())
}

/// Starts the members, of which the first `proxy_hosts` read the files of proxies.
fn start(directory: &Path, proxy_hosts: usize) -> anyhow::Result<TestCluster> {
    let mut cluster = TestCluster::on_loopback(Path::new(BINARY), MEMBERS)?;
    for (member, node) in cluster.nodes_mut().iter_mut().enumerate() {
        apply_files(member, &[], directory)?;
        node.settings.property("names {container}.example.org");
        if member < proxy_hosts {
            let files = files_of(directory, member);
            let files = files.display();
            let site_address = address(member, Kind::Caddy { has_tls: true });
            let traefik_address = address(member, Kind::TraefikFile);
            node.settings.directives.extend([
                format!("proxy-names {files}/caddy {files}/nginx {{\naddress {site_address}\n}}"),
                format!(
                    "traefik-externals {{\ndirectory {files}/traefik\nhost_ip {traefik_address}\n}}"
                ),
            ]);
        }
    }
    cluster.start()?;
    Ok(cluster)
}

fn random_claims(random: &mut SeededRng, proxy_hosts: usize) -> Vec<Claim> {
    let mut claims = Vec::new();
    for domain in 0..DOMAINS {
        // Members that have the same name in the files of `traefik-externals` are meant to differ.
        let traefik_host = random.below(proxy_hosts);
        for _ in 0..random.below(8) {
            let kind = random.pick(&KINDS);
            let member = match kind {
                Kind::Label | Kind::ContainerName => random.below(MEMBERS),
                Kind::TraefikFile => traefik_host,
                Kind::Caddy { .. } | Kind::Nginx { .. } => random.below(proxy_hosts),
            };
            let prefix = match kind {
                Kind::ContainerName => "",
                _ => random.pick(&["", "", "*.", "a."]),
            };
            claims.push(claim(
                member,
                kind,
                &format!("{prefix}name-d{domain}.example.org"),
            ));
        }
    }
    claims
}

/// Replaces the containers and the files of a member with those that it has in `claims`.
fn apply(
    node: &mut TestNode,
    member: usize,
    claims: &[Claim],
    directory: &Path,
) -> anyhow::Result<()> {
    let earlier: Vec<_> = node.containers().keys().cloned().collect();
    for id in earlier {
        node.destroy(&id);
    }
    for (number, claim) in claims.iter().enumerate() {
        match claim.kind {
            _ if claim.member != member => {}
            Kind::Label => node.run(&format!("labelled{number}"), &[&claim.name]),
            Kind::ContainerName => {
                // The engine calls a container `name-ID`.
                let id = claim.name.trim_prefix("name-").trim_suffix(".example.org");
                node.run(id, &["unused.example.net"]);
            }
            Kind::TraefikFile | Kind::Caddy { .. } | Kind::Nginx { .. } => {}
        }
    }
    apply_files(member, claims, directory)
}

fn apply_files(member: usize, claims: &[Claim], directory: &Path) -> anyhow::Result<()> {
    let mut caddy = "caddy.example.net {\nreverse_proxy app\n}\n".to_owned();
    let mut nginx = "server { server_name nginx.example.net; }\n".to_owned();
    let mut traefik =
        "http:\n  routers:\n    own: {rule: Host(`traefik.example.net`)}\n".to_owned();
    for (number, claim) in claims.iter().enumerate() {
        let name = &claim.name;
        match claim.kind {
            _ if claim.member != member => {}
            Kind::Caddy { has_tls } => {
                let scheme = if has_tls { "https" } else { "http" };
                writeln!(caddy, "{scheme}://{name} {{\nreverse_proxy app\n}}")?;
            }
            Kind::Nginx { has_tls } => {
                let port = if has_tls { "443 ssl" } else { "80" };
                let location = "location / { proxy_pass http://app; }";
                writeln!(
                    nginx,
                    "server {{ listen {port}; server_name {name}; {location} }}"
                )?;
            }
            Kind::TraefikFile => writeln!(traefik, "    r{number}: {{rule: Host(`{name}`)}}")?,
            Kind::Label | Kind::ContainerName => {}
        }
    }
    let files = files_of(directory, member);
    write(&files, "caddy/Caddyfile", &caddy)?;
    write(&files, "nginx/sites.conf", &nginx)?;
    write(&files, "traefik/routers.yml", &traefik)
}

/// Checks that all members agree on the names of a domain, and give its own name to the right claims.
fn check(cluster: &TestCluster, domain: usize, claims: &[Claim]) -> anyhow::Result<()> {
    let apex = format!("name-d{domain}.example.org");
    let of_domain: Vec<_> = claims
        .iter()
        .filter(|claim| claim.name.ends_with(&apex))
        .collect();
    for prefix in ["", "a.", "b.", "b.a.", "c.b."] {
        let name = format!("{prefix}{apex}");
        let answers = cluster
            .nodes()
            .iter()
            .map(|node| Ok(node.query(&name)?.addresses))
            .collect::<anyhow::Result<Vec<_>>>()?;
        let expected = exact_answer(&name, &of_domain).unwrap_or_else(|| answers[0].clone());
        ensure!(
            answers.iter().all(|answer| *answer == expected),
            "{name} has {answers:?}, and not {expected:?}, from {of_domain:?}"
        );
    }
    Ok(())
}

/// Returns the addresses of the claims with the best rank, if any claim has exactly this name.
fn exact_answer(name: &str, claims: &[&Claim]) -> Option<BTreeSet<Ipv4Addr>> {
    let exact = || claims.iter().filter(|claim| claim.name == name);
    let best = exact().map(|claim| claim.kind.rank()).min()?;
    let winners = exact().filter(|claim| claim.kind.rank() == best);
    Some(winners.map(|claim| claim.address()).collect())
}

fn claim(member: usize, kind: Kind, name: &str) -> Claim {
    Claim {
        member,
        kind,
        name: name.to_owned(),
    }
}

fn files_of(directory: &Path, member: usize) -> PathBuf {
    directory.join(member.to_string())
}

fn address(member: usize, kind: Kind) -> Ipv4Addr {
    let last = [1, 2, 3][member];
    match kind {
        Kind::Label | Kind::ContainerName => Ipv4Addr::new(192, 0, 2, last),
        Kind::TraefikFile => Ipv4Addr::new(10, 0, 2, last),
        Kind::Caddy { .. } | Kind::Nginx { .. } => Ipv4Addr::new(10, 0, 1, last),
    }
}

impl Claim {
    fn address(&self) -> Ipv4Addr {
        address(self.member, self.kind)
    }
}

impl Kind {
    fn rank(self) -> u8 {
        match self {
            Self::Label => 0,
            Self::TraefikFile => 1,
            Self::Caddy { has_tls: true } | Self::Nginx { has_tls: true } => 2,
            Self::Caddy { has_tls: false } | Self::Nginx { has_tls: false } => 3,
            Self::ContainerName => 4,
        }
    }
}
