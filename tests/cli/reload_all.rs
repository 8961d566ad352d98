//! Tests of reloading a configuration that uses every directive.

use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use portolan_proto::Rtype;
use portolan_testkit::client::{LoadGenerator, LoadPlan, LoadResponse};
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::process::Signal;
use portolan_testkit::program::require;
use portolan_testkit::proxmox::FakeProxmox;
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder};

use super::fixture::BINARY;
use crate::dns::dnssec::keys::DnssecKeyFiles;
use crate::server::TestServer;

const RELOAD_COUNT: usize = 100;

const ZONE: &str = "@ 60 IN SOA ns hostmaster 1 3600 600 86400 60\n@ 60 IN NS ns\n\
                    ns 60 IN A 192.0.2.2\nwww 60 IN A 192.0.2.3\n";

/// Returns a stanza for the directive `name` with the arguments that this test needs.
fn stanza_for(name: &str, upstream: &str, key: &DnssecKeyFiles, etcd: &EtcdCluster) -> String {
    let block = |lines: &str| format!("{name} {{\n{lines}\n}}");
    match name {
        "acl" => block("block net 198.51.100.0/24"),
        "allow_private" => "allow_private local".to_owned(),
        "auto" => block("directory ."),
        "bind" => "bind 127.0.0.1".to_owned(),
        "blocklist" => block("deny blocked.example"),
        "docker-cluster" => block("docker_socket unix:///nowhere\nhost_ip 192.0.2.9\nfallthrough"),
        "dnssec" => format!("dnssec file.example {{\nkey file {}\n}}", key.stem),
        "dnstap" => "dnstap file://queries.tap".to_owned(),
        "dynupdate" => "dynupdate dynamic.example {\ndatabase records.redb\n}".to_owned(),
        "erratic" => block("delay 2 1ms"),
        "etcd" => format!("etcd etcd.example {{\n{}\n}}", etcd.endpoint_property()),
        "file" => "file zone file.example".to_owned(),
        "forward" => format!("forward . {upstream}"),
        "header" => block("response set ra"),
        "health" => "health 127.0.0.1:@health".to_owned(),
        "hosts" => block("192.0.2.1 hosts.example\nfallthrough"),
        "k8s_gateway" => "k8s_gateway cluster.example {\nkubeconfig kubeconfig\n}".to_owned(),
        // Logging every query would produce too much output for the test.
        "log" => block("class error"),
        "pool" => "pool pool.example {\ntarget 192.0.2.6\n}".to_owned(),
        "wan-address" => block("interface lo"),
        "prometheus" => "prometheus 127.0.0.1:@metrics".to_owned(),
        "publish" => {
            format!("publish rfc2136 {upstream} {{\nowner home\nzone published.example\n}}")
        }
        "querylog" => block("max_size 256KiB\nstore querylog"),
        "ready" => "ready 127.0.0.1:@ready".to_owned(),
        "reload" => "reload 1h".to_owned(),
        "rewrite" => "rewrite name rewritten.example hosts.example".to_owned(),
        "root" => "root .".to_owned(),
        "secondary" => format!("secondary copied.example {{\ntransfer from {upstream}\n}}"),
        "template" => {
            "template IN A template.example {\nanswer \"{{ .Name }} 60 IN A 192.0.2.4\"\n}"
                .to_owned()
        }
        "timeouts" => block("idle 10s"),
        "tls" => "tls self".to_owned(),
        "transfer" => block("to *"),
        "proxmox" => block("names {name}.example"),
        "proxy-names" => "proxy-names . {\naddress 192.0.2.9\n}".to_owned(),
        "traefik-externals" => block("host_ip 192.0.2.9\ndirectory .\nfallthrough"),
        "view" => "view all {\nexpr client_ip() != '192.0.2.255'\n}".to_owned(),
        "zone" => "zone made.example".to_owned(),
        _ => name.to_owned(),
    }
}

#[test]
#[ignore = "needs bind, etcd"]
fn timing_a_hundred_reloads_of_every_directive_lose_nothing() -> anyhow::Result<()> {
    require(&["dnssec-keygen"])?;
    let key = DnssecKeyFiles::new("-a 13 -f KSK file.example")?;
    let etcd = EtcdCluster::start(1)?;
    etcd.put("/skydns/example/etcd/www", r#"{"host":"192.0.2.7"}"#)?;
    let runtime = tokio::runtime::Runtime::new()?;
    let upstream = runtime.block_on(FakeUpstream::start(|query| match query.qtype {
        Rtype::A => ReplyBuilder::to(query).a([192, 0, 2, 5], 1).send(),
        _ => ReplyBuilder::to(query).soa(60, 60).send(),
    }))?;
    let output = Command::new(BINARY).arg("-plugins").output()?;
    let lines: Vec<String> = String::from_utf8(output.stdout)?
        .split_whitespace()
        .map(|name| {
            stanza_for(
                name.trim_start_matches("dns."),
                &upstream.addr().to_string(),
                &key,
                &etcd,
            )
        })
        .collect();
    ensure!(lines.len() > 30, "{lines:?}");
    let corefile = format!(".:@dns {{\n{}\n}}\n", lines.join("\n"));
    let kubernetes = FakeKubernetes::start()?;
    let proxmox = FakeProxmox::start()?;
    proxmox.add_container(100, "guest", "192.0.2.8");
    let server = TestServer::start_with(&corefile, |mut launch, _| {
        for (name, value) in proxmox.variables() {
            launch = launch.env(name, &value);
        }
        launch
            .args(["-log-format", "text"])
            .file("zone", ZONE)
            .file("kubeconfig", &kubernetes.kubeconfig())
            .file("db.auto.example", ZONE)
    })?;
    server
        .ports
        .await_address("forwarded.example", [192, 0, 2, 5])?;
    server
        .ports
        .await_address("www.etcd.example", [192, 0, 2, 7])?;
    server
        .ports
        .await_address("guest.example", [192, 0, 2, 8])?;
    let names = [
        "hosts",
        "pool",
        "rewritten",
        "template",
        "www.file",
        "www.auto",
        "www.etcd",
        "guest",
        "forwarded",
    ];
    let plan = LoadPlan {
        names: names.iter().map(|name| format!("{name}.example")).collect(),
        ..LoadPlan::new("", 200, Duration::from_mins(4))
    };
    let validator = |_: &str, answer: &LoadResponse| match answer.addresses.as_slice() {
        [one] if one.to_string().starts_with("192.0.2.") => Ok(()),
        other => Err(format!("{} {other:?}", answer.rcode)),
    };
    let load = LoadGenerator::start(server.ports.server(), &plan, validator)?;
    for number in 1..=RELOAD_COUNT {
        server.process.signal(Signal::SIGUSR1)?;
        server.await_count("Reloading complete", number)?;
    }
    let report = load.stop();
    println!(
        "{} sent, p50 {:?}, p99 {:?}, max {:?}",
        report.sent, report.p50, report.p99, report.max
    );
    report.ensure_all_correct(RELOAD_COUNT)
}
