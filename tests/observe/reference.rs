//! Compares `docs/reference/metrics.md` with the metrics of a server that uses every feature.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::kubernetes::objects::service;
use portolan_testkit::process::free_port;
use portolan_testkit::program::{self, require};
use portolan_testkit::tls::TestAuthority;
use portolan_testkit::upstream::FakeUpstream;
use portolan_testkit::wait::eventually;

use super::exposition::Exposition;
use crate::dns::dnssec::keys::DnssecKeyFiles;
use crate::server::TestServer;

/// The type and label names of each metric family, by family name.
pub(crate) type MetricCatalog = BTreeMap<String, (String, Vec<String>)>;

/// Returns a Corefile that uses every feature with metrics: blocks that drop and refuse, a
/// single-member cluster, and plain and TLS upstreams.
fn corefile(engine: &str, upstream: &str) -> String {
    let cluster_port = free_port();
    let discovery_port = free_port();
    format!(
        "{DENYING}{POOL}dns64.example:@dns {{
    bind 127.0.0.1
    prometheus 127.0.0.1:@metrics
    dns64 {{
        allow_ipv4
    }}
    hosts {{
        192.0.2.1 v4.dns64.example
    }}
}}
zone.example:@dns {{
    bind 127.0.0.1
    prometheus 127.0.0.1:@metrics
    file zone.db
    transfer {{
        to 127.0.0.2:@dns 127.0.0.0/8
    }}
}}
zone.example:@dns {{
    bind 127.0.0.2
    secondary {{
        transfer from 127.0.0.1:@dns
    }}
}}
published.example:@dns {{
    bind 127.0.0.1
    docker-cluster {{
        docker_socket unix://{engine}
        host_ip 192.0.2.5
    }}
    publish rfc2136 127.0.0.1:@dns {{
        owner one
        name one
        zone zone.example
    }}
    publish rfc2136 127.0.0.1:@dns {{
        owner two
        name two
        zone zone.example
        exclude published.zone.example
    }}
}}
.:@dns {{
    bind 127.0.0.1
    log
    errors
    querylog {{
        store off
    }}
    health 127.0.0.1:@health
    ready 127.0.0.1:@ready
    prometheus 127.0.0.1:@metrics
    reload
    hosts names {{
        fallthrough
    }}
    docker-cluster {{
        docker_socket unix://{engine}
        host_ip 192.0.2.5
        cluster_enabled true
        cluster_bind_addr 127.0.0.1
        cluster_port {cluster_port}
        discovery_port {discovery_port}
        cluster_seeds 127.0.0.1
        fallthrough
    }}
    traefik-externals {{
        directory .
        host_ip 192.0.2.5
        fallthrough
    }}
    dynupdate dynamic.example
    blocklist list.txt
    forward tls.example tls://127.0.0.1%dns.example {{
        tls authority.pem
    }}
    forward . {upstream}
    cache 300
}}
"
    )
}

/// Server blocks that drop and refuse queries.
const DENYING: &str = "dropped.example:@dns {
    bind 127.0.0.1
    prometheus 127.0.0.1:@metrics
    hosts {
        192.0.2.1 a.dropped.example
        unknown_action drop
    }
}
acl.example:@dns {
    bind 127.0.0.1
    prometheus 127.0.0.1:@metrics
    acl blocked.acl.example {
        block
    }
    acl filtered.acl.example {
        filter
    }
    acl silent.acl.example {
        drop
    }
    whoami
}
";

/// A server block with DNSSEC signing.
const SIGNED: &str = "
signed.example:@dns {
    bind 127.0.0.1
    file zone.db
    dnssec {
        key file KEY
    }
    transfer {
        to 127.0.0.0/8
    }
}
";

/// A server block with a pool that targets the public address.
const POOL: &str = "pool.example:@dns {
    bind 127.0.0.1
    pool pool.example {
        target wan4
        check tcp @dns
    }
    wan-address {
        interface lo
        allow_private
    }
}
";

/// A server block with a Kubernetes source.
const KUBERNETES: &str = "k8s.example:@dns {
    bind 127.0.0.1
    k8s_gateway {
        kubeconfig kubeconfig
    }
}
";

const ZONE: &str = "@ 60 SOA ns admin 1 60 60 60 60\n@ NS ns\nns A 192.0.2.1\n";

/// Parses the metric tables of `docs/reference/metrics.md`.
pub(crate) fn documented() -> anyhow::Result<MetricCatalog> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/metrics.md");
    let text = fs::read_to_string(path)?;
    let mut reference = MetricCatalog::new();
    for line in text.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [_, name, kind, labels, meaning, _] = cells.as_slice() else {
            anyhow::bail!("not four cells: {line}");
        };
        ensure!(!meaning.is_empty(), "no meaning: {line}");
        let labels = labels.split(", ").filter(|label| *label != "-");
        let family = (kind.to_string(), labels.map(str::to_owned).collect());
        let again = reference.insert(name.trim_matches('`').to_owned(), family);
        ensure!(again.is_none(), "twice: {line}");
    }
    ensure!(!reference.is_empty(), "no tables in {path}");
    Ok(reference)
}

/// Returns the families in a scrape. Families without series do not appear in it.
fn exposed(text: &str) -> anyhow::Result<MetricCatalog> {
    let found = Exposition::read(text)?;
    let mut reference = MetricCatalog::new();
    for (name, family) in &found.families {
        let labels = found.labels_of(name)?.into_iter().map(str::to_owned);
        reference.insert(name.clone(), (family.kind.clone(), labels.collect()));
    }
    Ok(reference)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs bind, etcd, knot"]
async fn the_page_names_the_families_that_are_there_and_no_others() -> anyhow::Result<()> {
    require(&["kdig", "dnssec-keygen"])?;
    let documented = documented()?;
    let upstream = FakeUpstream::answering().await?;
    let directory = tempfile::tempdir()?;
    let engine = FakeDocker::start(directory.path().join("docker.sock"))?;
    let authority = TestAuthority::new()?;
    let key = DnssecKeyFiles::new("-a 13 signed.example")?;
    let encrypted = free_port();
    let corefile =
        corefile(
            &engine.path().display().to_string(),
            &upstream.addr().to_string(),
        ) + &format!("https://.:{encrypted} quic://.:{encrypted} {{\nbind 127.0.0.1\ntls self\n}}");
    let corefile = corefile + &SIGNED.replace("KEY", &key.stem) + KUBERNETES;
    let etcd = EtcdCluster::start(1)?;
    let endpoint = etcd.endpoint_property();
    let corefile =
        format!("{corefile}\netcd.example:@dns {{\nbind 127.0.0.1\netcd {{\n{endpoint}\n}}\n}}\n");
    let api = FakeKubernetes::start()?;
    api.install("TLSRoute", None);
    let site = TestServer::start_with(&corefile, |launch, _| {
        launch
            .file("names", "192.0.2.1 a.example\n")
            .file("authority.pem", authority.pem())
            .file("list.txt", "blocked.example\n")
            .file("zone.db", ZONE)
            .file("kubeconfig", &api.kubeconfig())
    })?;
    // Trigger the events whose series appear only on first use.
    engine
        .control()
        .run(FakeContainer::new("c1", "joyride.host.name", "c.example"));
    eventually(|| api.requests("services?watch").pop()).context("no watch")?;
    api.put(&service("web", "192.0.2.1"));
    // The server refuses the update, which is also counted.
    let published = FakeContainer::new("c2", "external-dns.io/hostname", "published.zone.example");
    engine.control().run(published);
    site.ports.await_address("c.example", [192, 0, 2, 5])?;
    site.ports.client().query("b.example", RecordType::A)?;
    for name in [
        "x.acl.example",
        "blocked.acl.example",
        "filtered.acl.example",
    ] {
        site.ports.client().query(name, RecordType::A)?;
    }
    for way in ["+https", "+quic"] {
        program::command("kdig")
            .args(["@127.0.0.1", "-p", &encrypted.to_string(), way, "a.example"])
            .output()?;
    }
    let client = site.ports.client();
    client.query("v4.dns64.example", RecordType::AAAA)?;
    for name in ["b.dropped.example", "silent.acl.example"] {
        ensure!(site.ports.try_query(name).is_none(), "not dropped: {name}");
    }
    let names = |reference: &MetricCatalog| reference.keys().cloned().collect::<BTreeSet<_>>();
    let wanted = names(&documented);
    let all = || {
        let found = exposed(&site.metrics().ok()?).ok()?;
        wanted.is_subset(&names(&found)).then_some(())
    };
    let is_complete = eventually(all).is_some();
    let found = exposed(&site.metrics()?)?;
    let absent: Vec<_> = wanted.difference(&names(&found)).cloned().collect();
    ensure!(is_complete && absent.is_empty(), "not there: {absent:?}");
    let undocumented: Vec<_> = names(&found).difference(&wanted).cloned().collect();
    ensure!(
        undocumented.is_empty(),
        "not in docs/reference/metrics.md: {undocumented:?}"
    );
    for (name, family) in &documented {
        let real = found.get(name).context("looked for above")?;
        ensure!(real == family, "{name}: {real:?}, not {family:?}");
    }
    Ok(())
}
