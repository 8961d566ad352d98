//! Inputs of every kind that grows, in any size.

use std::any::Any;
use std::net::Ipv4Addr;

use portolan_testkit::docker::{FakeContainer, FakeService};
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::kubernetes::objects::ingress;
use portolan_testkit::process::free_port;
use portolan_testkit::proxmox::{FakeProxmox, TOKEN};
use portolan_testkit::tls::private_key_pem;
use serde_json::{Value, json};

use super::fixture::{SOA, corefile};
use crate::backup::fixture::{file_with, rules};
use crate::docker::fake::FakeEngine;
use crate::server::{ServerPorts, TestServer};
use crate::support::portolan;

/// An input, with all that a server needs to read it. `@files` stands for the directory of its files.
#[derive(Default)]
pub(super) struct Input {
    /// The directives of the main block, separated by semicolons.
    pub(super) directives: String,
    /// The text that follows the main block.
    pub(super) blocks: String,
    pub(super) files: Vec<(String, Vec<u8>)>,
    /// The command that passes the input to the running server, if the directives do not.
    pub(super) command: Option<&'static str>,
    /// A name that has an address once the whole input is in effect. That of a blocked name is 0.0.0.0.
    last_name: Option<String>,
    /// The server that has the input.
    _origin: Option<Box<dyn Any>>,
}

const BLOCKING: &str = "custom-records;blocklist;forward . 127.0.0.1:9";

impl Input {
    pub(super) fn new(directives: &str) -> Self {
        Self {
            directives: directives.to_owned(),
            ..Self::default()
        }
    }

    pub(super) fn file(mut self, name: &str, content: impl Into<Vec<u8>>) -> Self {
        self.files.push((name.to_owned(), content.into()));
        self
    }

    pub(super) fn blocks(self, blocks: String) -> Self {
        Self { blocks, ..self }
    }

    pub(super) fn command(self, line: &'static str) -> Self {
        Self {
            command: Some(line),
            ..self
        }
    }

    pub(super) fn serving(self, name: &str) -> Self {
        Self {
            last_name: Some(name.to_owned()),
            ..self
        }
    }

    fn kept_in(self, origin: impl Any) -> Self {
        Self {
            _origin: Some(Box::new(origin)),
            ..self
        }
    }

    pub(super) fn is_served(&self, ports: ServerPorts) -> bool {
        let has_address = |name: &String| {
            ports
                .try_query(name)
                .is_some_and(|response| !response.answers.is_empty())
        };
        self.last_name.as_ref().is_none_or(has_address)
    }
}

pub(super) fn address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from(0x0a00_0000 + number)
}

/// Returns the name with a number, counting from 1.
fn name(number: u32) -> String {
    format!("h{number}.example.org")
}

/// Joins a line for each number from 1 to `count`.
pub(super) fn lines(count: u32, line: impl Fn(u32) -> String) -> String {
    (1..=count).map(|number| line(number) + "\n").collect()
}

fn zone_text(count: u32) -> String {
    SOA.to_owned() + &lines(count, |number| format!("h{number} A {}", address(number)))
}

pub(super) fn backup(settings: impl IntoIterator<Item = (String, String)>) -> Input {
    Input::new(BLOCKING)
        .file("backup.json", file_with(settings).to_string())
        .command("restore @server @files/backup.json")
}

pub(super) fn hosts(count: u32) -> Input {
    let text = lines(count, |number| {
        format!("{} {}", address(number), name(number))
    });
    Input {
        blocks: "example.org:@dns in-addr.arpa:@dns {\nbind 127.0.0.1\nhosts @files/hosts\n}\n"
            .to_owned(),
        ..Input::default().file("hosts", text).serving(&name(count))
    }
}

/// A block list of `count` names, which starts after the first `skipped` ones.
pub(super) fn block_list(skipped: u32, count: u32) -> Input {
    let name = |number: u32| format!("{:x}.io", skipped + number);
    Input::new("blocklist @files/list;forward . 127.0.0.1:9")
        .file("list", lines(count, name))
        .serving(&name(count))
}

pub(super) fn zone(count: u32) -> Input {
    Input::new("file @files/zone example.org")
        .file("zone", zone_text(count))
        .serving(&name(count))
}

pub(super) fn signed_zone(count: u32) -> anyhow::Result<Input> {
    let mut input = zone(count).file("key.pem", private_key_pem()?);
    input.directives += ";dnssec example.org {;pem_key @files/key.pem ECDSAP256SHA256;}";
    Ok(input)
}

pub(super) fn transferred_signed_zone(count: u32) -> anyhow::Result<Input> {
    let mut input = signed_zone(count)?;
    input.directives += ";transfer example.org {;to *;}";
    Ok(input)
}

/// A dynamic zone, whose records come from its seed file at first, and from its store after a restart.
pub(super) fn dynamic_zone(count: u32) -> Input {
    Input::new("dynupdate example.org {;file @files/seed;max_records 1000000;max_bytes 256MiB;}")
        .file("seed", zone_text(count))
        .serving(&name(count))
}

/// Running containers of Compose projects, each with a name in a label and three from patterns.
pub(super) fn containers(count: u32) -> anyhow::Result<Input> {
    labeled_containers(count, |_| Vec::new())
}

/// Like [`containers`], with further labels for each number.
pub(super) fn labeled_containers(
    count: u32,
    labels: impl Fn(u32) -> Vec<(&'static str, String)>,
) -> anyhow::Result<Input> {
    let engine = FakeEngine::in_temp_dir()?;
    let id = |number: u32| format!("{:012x}{:052x}", number, 0);
    for number in 1..=count {
        let mut container = FakeContainer::new(&id(number), "coredns.host.name", &name(number))
            .with("com.docker.compose.project", &format!("p{}", number / 5))
            .with("com.docker.compose.service", &format!("s{}", number % 5))
            .in_network("bridge", &address(number).to_string());
        for (key, value) in labels(number) {
            container = container.with(key, &value);
        }
        container.name = format!("c{number}");
        engine.control().put(container);
    }
    let directives = format!(
        "docker-cluster {{;docker_socket {};host_ip 192.0.2.10;node_name nas;\
         names {{container}}.home.arpa {{service}}.{{project}}.home.arpa {{container}}.{{node}}.home.arpa;fallthrough;}}",
        engine.host()
    );
    Ok(Input::new(&directives)
        .serving(&name(count))
        .kept_in(engine))
}

/// Services of a swarm, each with a name in a label and one task.
pub(super) fn services(count: u32) -> anyhow::Result<Input> {
    let engine = FakeEngine::in_temp_dir()?;
    for number in 1..=count {
        let id = format!("{number:012x}");
        engine
            .control()
            .put_service(FakeService::new(&id, "coredns.host.name", &name(number)));
    }
    let directives = format!(
        "docker-cluster {{;docker_socket {};host_ip 192.0.2.10;swarm;fallthrough;}}",
        engine.host()
    );
    Ok(Input::new(&directives)
        .serving(&name(count))
        .kept_in(engine))
}

/// The containers of another member of the cluster.
pub(super) fn member_containers(count: u32) -> anyhow::Result<Input> {
    let membership = |seed: &str, port: u16| {
        format!(
            "cluster_enabled true;cluster_bind_addr 127.0.0.1;cluster_port {port};cluster_secret_file @files/secret;{seed}"
        )
    };
    let secret = "0123456789abcdef0123456789abcdef";
    let seed_port = free_port();
    let remote = containers(count)?;
    let directives = remote
        .directives
        .replace("fallthrough", &membership("", seed_port))
        .replace("@files/", "");
    let member = TestServer::launch(
        portolan()
            .file("secret", secret)
            .file("large", "")
            .file("token", secret),
        &corefile(&directives),
    )?;
    member.ports.await_address(&name(count), [192, 0, 2, 10])?;

    let engine = FakeEngine::in_temp_dir()?;
    let directives = format!(
        "docker-cluster {{;docker_socket {};host_ip 192.0.2.11;node_name pi;{};fallthrough;}}",
        engine.host(),
        membership(&format!("cluster_seeds 127.0.0.1:{seed_port}"), free_port())
    );
    Ok(Input::new(&directives)
        .file("secret", secret)
        .serving(&name(count))
        .kept_in((member, remote, engine)))
}

pub(super) fn ingresses(count: u32) -> anyhow::Result<Input> {
    let api = FakeKubernetes::start()?;
    for number in 1..=count {
        api.put(&ingress(
            &format!("i{number:05}"),
            &name(number),
            "192.0.2.1",
        ));
    }
    Ok(ingresses_of(&api).serving(&name(count)).kept_in(api))
}

/// Returns ingresses with 60 names each.
pub(super) fn large_ingresses(count: u32) -> anyhow::Result<Input> {
    let api = FakeKubernetes::start()?;
    (1..=count).for_each(|number| api.put(&ingress_with_names(number, 60)));
    let last = format!("n59.i{count}.example.org");
    Ok(ingresses_of(&api).serving(&last).kept_in(api))
}

/// Returns an ingress with the names `n0.iNUMBER.example.org` and following.
pub(super) fn ingress_with_names(number: u32, names: u32) -> Value {
    let hosts: Vec<_> = (0..names)
        .map(|name| format!("n{name}.i{number}.example.org"))
        .collect();
    ingress(&format!("i{number}"), &hosts.join(" "), "192.0.2.1")
}

pub(super) fn ingresses_of(api: &FakeKubernetes) -> Input {
    Input::new("k8s_gateway example.org {;kubeconfig @files/kubeconfig;resources Ingress;}")
        .file("kubeconfig", api.kubeconfig())
}

pub(super) fn etcd_keys(count: u32) -> anyhow::Result<Input> {
    let etcd = EtcdCluster::start(1)?;
    let value = json!({"host": "192.0.2.1"}).to_string();
    for first in (1..=count).step_by(100) {
        let numbers = first..=count.min(first + 99);
        etcd.put_many(numbers.map(|number| (format!("/skydns/org/example/h{number}"), &value)))?;
    }
    let directives = format!("etcd example.org {{;{};}}", etcd.endpoint_property());
    Ok(Input::new(&directives).serving(&name(count)).kept_in(etcd))
}

/// Running containers of a Proxmox cluster, each with one name.
pub(super) fn guests(count: u32) -> anyhow::Result<Input> {
    let proxmox = FakeProxmox::start()?;
    for number in 1..=count {
        let address = address(number).to_string();
        proxmox.add_container(100 + number, &format!("h{number}"), &address);
    }
    Ok(guests_of(&proxmox).serving(&name(count)).kept_in(proxmox))
}

pub(super) fn guests_of(proxmox: &FakeProxmox) -> Input {
    let directives = format!(
        "proxmox {} {{;token_file @files/proxmox.token;fingerprint {};names {{name}}.example.org;}}",
        proxmox.url(),
        proxmox.fingerprint()
    );
    Input::new(&directives).file("proxmox.token", TOKEN)
}

/// Sites of nginx, in files of 100 each.
pub(super) fn sites(count: u32) -> Input {
    let mut input =
        Input::new("proxy-names @files/nginx {;address 192.0.2.1;}").serving(&name(count));
    for first in (0..count).step_by(100) {
        let text = lines(100.min(count - first), |number| {
            format!(
                "server {{ listen 80; server_name {}; }}",
                name(first + number)
            )
        });
        input = input.file(&format!("nginx/{first:06}.conf"), text);
    }
    input
}

/// Sites of nginx, each in its own file.
pub(super) fn site_files(count: u32) -> Input {
    (1..=count).fold(sites(0).serving(&name(count)), |input, number| {
        let text = format!("server {{ listen 80; server_name {}; }}\n", name(number));
        input.file(&format!("nginx/{number:06}.conf"), text)
    })
}

/// Server blocks that each forward and cache one zone.
pub(super) fn server_blocks(count: u32) -> Input {
    let block = |number| {
        format!("z{number}.example:@dns {{\nbind 127.0.0.1\nforward . 127.0.0.1:9\ncache\n}}")
    };
    Input::default().blocks(lines(count, block))
}

/// Rules whose regular expressions are nearly as large as one may be.
pub(super) fn large_expressions(count: u32) -> Input {
    let key = |number| format!(r"block/regex/^([a-z0-9-]{{1,63}}\.){{1,4}}x{number}\.com$");
    backup((1..=count).map(|number| (key(number), "deny".to_owned())))
        .serving(&format!("www.x{count}.com"))
}

/// Every kind of setting at its limit, as far as the limit on all settings allows.
pub(super) fn full_household() -> Input {
    let each = |count: u32, setting: fn(u32) -> (String, String)| (0..count).map(setting);
    let settings = rules(46_000, "example.net")
        .chain(each(2_000, |number| {
            (format!("block/regex/^r{number}x"), "deny".to_owned())
        }))
        .chain(each(2_000, |number| {
            (
                format!("block/weekly/deny/rule/w{number}.example.net."),
                "deny 21:00-07:00".to_owned(),
            )
        }))
        .chain(each(200, |number| {
            let list = json!({"url": format!("http://127.0.0.1:9/{number:0680}")});
            (format!("block/list/l{number}"), list.to_string())
        }))
        .chain(each(2_000, |number| {
            let ids: Vec<_> = (0..16).map(|id| address(16 * number + id)).collect();
            (
                format!("client/c{number}"),
                json!({"ids": ids, "group": format!("g{}", number % 63)}).to_string(),
            )
        }))
        .chain(each(256, |number| {
            (format!("client-offline/c{number}"), "offline".to_owned())
        }))
        .chain(each(10_000, |number| {
            let records = json!({"ttl": 60, "values": [address(number)]});
            (
                format!("record/h{number}.home.arpa. A"),
                records.to_string(),
            )
        }));
    backup(settings).serving("h9999.home.arpa")
}
