//! Limits that the server enforces when it starts, or when it reads a file.

use anyhow::ensure;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;

use super::inputs::{InputFiles, LimitCase, block, numbered, with_file, zone};
use crate::support::portolan;

const SOA: &str = "@ 60 SOA ns admin 1 60 60 60 60\n";

pub(super) const CASES: &[LimitCase] = &[
    (
        "a file of certificates or of a private key",
        "the limit is 16 MiB",
        || {
            with_file(
                "forward . tls://127.0.0.1 {\ntls data\n}",
                " ".repeat((16 << 20) + 1),
            )
        },
    ),
    ("a file of weights", "the limit is 16 MiB", || {
        with_file("loadbalance weighted data", " ".repeat((16 << 20) + 1))
    }),
    (
        "a kubeconfig, or a file that it names",
        "the limit is 4 MiB",
        || {
            with_file(
                "k8s_gateway {\nkubeconfig data\n}",
                " ".repeat((4 << 20) + 1),
            )
        },
    ),
    (
        "a file of upstreams, such as `resolv.conf`",
        "the limit is 64 KiB",
        || with_file("forward . data", " ".repeat((64 << 10) + 1)),
    ),
    ("files of one *hosts* path", "more than 4096 files", || {
        with_files("hosts lists", 4_097, "lists/@")
    }),
    ("zone files of one auto", "more than 10000 files", || {
        with_files("auto {\ndirectory zones\n}", 10_001, "zones/db.z@.test")
    }),
    (
        "included files of one *file* or *auto*",
        "too_many_includes",
        || {
            let mut files = with_files("auto {\ndirectory zones\n}", 10_450, "parts/@");
            for zone in 0..11 {
                let parts = (1..=950).map(|it| format!("$INCLUDE ../parts/{}", zone * 950 + it));
                let text = SOA.to_owned() + &parts.collect::<Vec<_>>().join("\n");
                files.push((format!("zones/db.z{zone}.example"), text));
            }
            files
        },
    ),
    (
        "size of an RRset of a zone",
        "than fit in a DNS message",
        || zone("$GENERATE 1-3000 many AAAA 2001:db8::$"),
    ),
    ("nodes of a YAML file", "more than 262144 nodes", || {
        traefik(format!("a: [{}]", "1,".repeat(270_000)))
    }),
    ("the output of a template", "longer than 4 MiB", || {
        traefik(format!(
            "{{{{range until 100}}}}#{}\n{{{{end}}}}",
            "a".repeat(50_000)
        ))
    }),
    ("seeds of a cluster", "only the first 64 of 65", || {
        let port = free_port();
        let discovery = free_port();
        let seeds = numbered(65, &format!("127.0.0.@:{port} "));
        block(&format!(
            "docker-cluster {{\ndocker_socket unix:///dev/null\nhost_ip 192.0.2.1\n\
             cluster_enabled true\ncluster_bind_addr 127.0.0.1\ncluster_port {port}\n\
             discovery_port {discovery}\ncluster_seeds {seeds}\n}}"
        ))
    }),
];

#[test]
#[ignore = "needs idle-cores"]
fn an_input_beyond_a_limit_is_logged_with_the_limit() -> anyhow::Result<()> {
    for (row, expected, files) in CASES {
        let port = free_port().to_string();
        let mut launch = portolan().args(["-dns.port", &port, "-log-format", "text"]);
        for (name, content) in files() {
            launch = match &*name {
                "Corefile" => launch.corefile(&content.replacen('\n', "\nbind 127.0.0.1\n", 1)),
                _ => launch.file(&name, &content),
            };
        }
        let server = launch.start()?;
        let is_logged = || server.lines().iter().any(|line| line.contains(expected));
        ensure!(
            eventually(is_logged),
            "{row}:\n{:.2000}",
            server.lines().join("\n")
        );
    }
    Ok(())
}

/// Returns a block and `count` empty files, which have a number in place of the `@` in `name`.
fn with_files(lines: &str, count: usize, name: &str) -> InputFiles {
    let empty_files =
        (1..=count).map(|number| (name.replace('@', &number.to_string()), String::new()));
    block(lines).into_iter().chain(empty_files).collect()
}

fn traefik(text: String) -> InputFiles {
    let mut files = block("traefik-externals {\ndirectory routers\nhost_ip 192.0.2.1\n}");
    files.push(("routers/a.yml".to_owned(), text));
    files
}
