//! Takes each limit of `docs/operate/limits.md` to its maximum, with the static binary under 128 MiB.

use std::io::Write as _;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{Query, stream_from};
use portolan_testkit::process::allow_open_files;
use portolan_testkit::wait::pause;
use serde_json::json;

use super::fixture::{LIMIT, LimitedServer, Outcome, SOA, repeated};
use super::inputs::{self, Input, lines};
use crate::backup::fixture::file_with;
use crate::blocklist::import::teleporter::archive;
use crate::server::ServerPorts;
use crate::support::static_binary;

const MIB: usize = 1 << 20;

fn start(directives: &str) -> anyhow::Result<LimitedServer> {
    LimitedServer::launch(static_binary()?, LIMIT, directives, &[])
}

/// Runs `work`, and fails if a query for the small local name gets no answer meanwhile.
fn while_querying<T>(
    ports: ServerPorts,
    work: impl FnOnce() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        let queries = scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                ports
                    .address("local.test")?
                    .context("the local name has no address")?;
                pause(Duration::from_millis(20));
            }
            anyhow::Ok(())
        });
        let result = work();
        is_done.store(true, Ordering::Relaxed);
        let answered = queries.join().expect("a query does not panic");
        result.and_then(|value| answered.map(|()| value))
    })
}

/// Fails unless an input is served or refused while the server answers, and the server starts again.
fn survive(label: &str, input: &Input) -> anyhow::Result<Outcome> {
    let mut site = start("")?;
    let outcome =
        while_querying(site.server.ports, || site.load(input)).context(label.to_owned())?;
    let peak = site.server.process.peak_kib()? / 1024;
    println!("{label}: {outcome:?}, with a peak of {peak} MiB");
    site.restart(LIMIT).context(label.to_owned())?;
    let expected = if outcome == Outcome::Served {
        input
    } else {
        &Input::default()
    };
    let after_restart = site.await_outcome(expected).context(label.to_owned())?;
    ensure!(
        outcome == Outcome::Refused || after_restart == Outcome::Served,
        "{label} is refused after a restart"
    );
    Ok(outcome)
}

fn survive_all<const N: usize>(inputs: [(&str, Input); N]) -> anyhow::Result<()> {
    inputs
        .iter()
        .try_for_each(|(label, input)| survive(label, input).map(drop))
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_sizes_that_the_manual_promises_are_served() -> anyhow::Result<()> {
    for (label, input) in [
        ("names in a hosts file", inputs::hosts(300_000)),
        ("records of a zone", inputs::zone(300_000)),
        ("records of a signed zone", inputs::signed_zone(150_000)?),
        (
            "records of a signed zone with secondaries",
            inputs::transferred_signed_zone(80_000)?,
        ),
        ("dynamic records", inputs::dynamic_zone(150_000)),
        ("names on block lists", inputs::block_list(0, 7_500_000)),
        ("containers", inputs::containers(15_000)?),
        ("Kubernetes objects", inputs::ingresses(40_000)?),
        ("sites", inputs::sites(50_000)),
        ("server blocks", inputs::server_blocks(1_500)),
    ] {
        ensure!(survive(label, &input)? == Outcome::Served, "{label}");
    }
    Ok(())
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_list_of_half_the_limit_loads_and_is_refreshed() -> anyhow::Result<()> {
    const COUNT: u32 = 7_500_000;
    let mut site = start("")?;
    ensure!(site.load(&inputs::block_list(0, COUNT))? == Outcome::Served);
    // The second refresh would show memory that the first did not give back.
    for skipped in [COUNT / 10, COUNT / 5] {
        let version = inputs::block_list(skipped, COUNT);
        site.write_files(&version)?;
        let outcome = while_querying(site.server.ports, || site.await_outcome(&version))?;
        ensure!(outcome == Outcome::Served, "after {skipped} names");
    }
    Ok(())
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_most_settings_are_served_or_refused() -> anyhow::Result<()> {
    survive_all([
        ("all settings", inputs::full_household()),
        ("expressions", inputs::large_expressions(2_000)),
    ])
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_largest_block_lists_are_served_or_refused() -> anyhow::Result<()> {
    let blocking =
        |sources: &str| Input::new(&format!("blocklist {sources};forward . 127.0.0.1:9"));
    let names = |count| lines(count, |number| format!("a{number:07}.example.net"));
    let services: Vec<_> = (0..2_000)
        .map(|service| {
            let rules: Vec<_> = (0..65)
                .map(|number| format!("||n{number}.s{service}.example.net^"))
                .collect();
            json!({"id": format!("s{service}"), "name": "Service", "rules": rules})
        })
        .collect();
    let catalog = json!({"blocked_services": services}).to_string();
    let many_sources: Vec<_> = (0..100)
        .map(|number| format!("@files/list{number}"))
        .collect();
    let many_lists = (0..100).fold(blocking(&many_sources.join(" ")), |input, number| {
        input.file(&format!("list{number}"), names(50_000))
    });
    let patterns = lines(5_000, |number| format!("||ad*.p{number}.example.net^"));
    survive_all([
        (
            "one list",
            blocking("@files/list")
                .file("list", names(6_390_000))
                .serving("a6390000.example.net"),
        ),
        ("lists", many_lists.serving("a0050000.example.net")),
        (
            "patterns",
            blocking("@files/list")
                .file("list", patterns)
                .serving("ads.p5000.example.net"),
        ),
        (
            "services",
            blocking("{;services @files/catalog;}").file("catalog", catalog),
        ),
    ])
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_largest_zones_and_files_are_served_or_refused() -> anyhow::Result<()> {
    let text = "x".repeat(250);
    let long_zone = SOA.to_owned() + &lines(999_990, |number| format!("h{number} TXT {text}"));
    let one_site = |number| format!("server {{ server_name h{number}.example.org; }}");
    let router = |number| format!("    r{number}: {{rule: 'Host(`h{number}.example.org`)'}}");
    survive_all([
        ("records", inputs::zone(999_990)),
        ("signed records", inputs::signed_zone(300_000)?),
        (
            "transferred signatures",
            inputs::transferred_signed_zone(150_000)?,
        ),
        (
            "size of a zone",
            inputs::zone(1)
                .file("zone", long_zone)
                .serving("h0.example.org"),
        ),
        ("dynamic records", inputs::dynamic_zone(999_990)),
        ("hosts", inputs::hosts(1_950_000)),
        ("sites", inputs::sites(100_000)),
        ("files of sites", inputs::site_files(25_000)),
        (
            "file of nginx",
            inputs::sites(1)
                .file("nginx/large.conf", lines(95_000, one_site))
                .serving("h95000.example.org"),
        ),
        (
            "file of Traefik",
            Input::new(
                "traefik-externals {;directory @files/traefik;host_ip 192.0.2.1;fallthrough;}",
            )
            .file(
                "traefik/large.yml",
                format!("http:\n  routers:\n{}", lines(21_000, router)),
            )
            .serving("h21000.example.org"),
        ),
    ])
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_most_containers_objects_and_keys_are_served_or_refused() -> anyhow::Result<()> {
    survive("containers", &inputs::containers(65_536)?)?;
    survive("services", &inputs::services(16_384)?)?;
    survive("Kubernetes objects", &inputs::ingresses(65_536)?)?;
    survive("Proxmox guests", &inputs::guests(3_000)?)?;
    survive("keys in etcd", &inputs::etcd_keys(250_000)?).map(drop)
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_largest_backups_and_imports_are_served_or_refused() -> anyhow::Result<()> {
    let restoring = |file: Vec<u8>| {
        Input::new("blocklist;dynupdate example.org {;max_records 500000;max_bytes 256MiB;};forward . 127.0.0.1:9")
            .file("upload", file)
            .command("restore @server @files/upload")
    };
    let mut backup = file_with([]);
    let records: Vec<_> = (0..500_000)
        .map(|number| format!("{number:030}.example.org. 60 IN A 192.0.2.1"))
        .collect();
    backup["zones"] = json!([{"name": "example.org.", "records": records}]);
    let sql = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 50000) \
        INSERT INTO domainlist (id, type, domain, enabled, comment) \
        SELECT i, 1, 'n' || i || '.example.net', 1, hex(zeroblob(100)) FROM n;";
    let user_rules = lines(50_000, |number| {
        format!("  - '||{number:055}.example.net^'")
    });
    let adguard = format!("schema_version: 29\ndns:\n  port: 53\nuser_rules:\n{user_rules}");
    let arguments = lines(100_000, |number| {
        format!("    - --domain-filter=z{number}.example.org")
    });
    let pod =
        format!("kind: Pod\nspec:\n  containers:\n  - image: external-dns\n    args:\n{arguments}");
    survive_all([
        ("backup", restoring(backup.to_string().into())),
        ("Pi-hole", restoring(archive("[dns]\n", sql)?)),
        ("AdGuard Home", restoring(adguard.into())),
    ])?;
    let site = start("")?;
    let path = site.write("pod.yml", pod)?;
    site.run(&format!("import external-dns {path}")).map(drop)
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_largest_configurations_are_served_or_refused() -> anyhow::Result<()> {
    let with_blocks = |blocks: String| Input::default().blocks(blocks);
    let importing = |text: String| Input::new("import @files/imported").file("imported", text);
    let long_word = format!("local_word {}\n", "a".repeat(60_000));
    survive_all([
        ("server blocks", inputs::server_blocks(5_000)),
        (
            "size of the file",
            with_blocks(repeated("# A comment.\n", 16 * MIB - 1_000)),
        ),
        (
            "words",
            importing(lines(1_333_000, |number| {
                format!("forward z{number}.example 127.0.0.1:9")
            })),
        ),
        (
            "size of the words",
            importing(repeated(&long_word, 64 * MIB)),
        ),
    ])
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_most_connections_and_waiting_queries_are_served() -> anyhow::Result<()> {
    allow_open_files(4_096)?;
    let silent = UdpSocket::bind("127.0.0.1:0")?;
    let mut site = start(&format!("forward . {}", silent.local_addr()?))?;
    let server = site.server.addr();
    while_querying(site.server.ports, || {
        let mut connections = Vec::new();
        for number in 0..1_100_u32 {
            let source = Ipv4Addr::from(0x7f00_0100 + number % 200);
            let mut connection = stream_from(source, server, None)?;
            let query = Query::new(&format!("n{number}.example.com"), RecordType::A).encode()?;
            let length = u16::try_from(query.len())?.to_be_bytes();
            connection.write_all(&[&length, &query[..]].concat())?;
            connections.push(connection);
        }
        pause(Duration::from_secs(5));
        Ok(())
    })?;
    site.restart(LIMIT)?;
    site.ensure_answers()
}
