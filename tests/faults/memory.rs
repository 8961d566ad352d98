//! Gives a server the worst shape of each input at its stated limit, under the memory limit of the
//! shipped containers. The input must work or be refused, and DNS must keep answering.
//! `docker::image::blocklist` does so for block lists.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::process::{ProcessBuilder, Signal};
use portolan_testkit::program::require_root;
use serde_json::json;
use tempfile::TempDir;

use crate::backup::fixture::{file_with, rules};
use crate::blocklist::import::teleporter::archive;
use crate::problems::await_raised;
use crate::server::TestServer;
use crate::support::portolan;

/// The memory limits of most shipped containers, and of `deploy/home`.
const LIMIT: usize = 128 << 20;
const HOME_LIMIT: usize = 256 << 20;

const REFUSAL: &str = "not enough memory";

const SOA: &str = "@ 60 SOA ns admin 1 60 60 600 60\n@ NS ns.example.net.\n";

/// A server in a cgroup, which its commands share as they do with `docker exec`.
struct LimitedServer {
    server: TestServer,
    group: MemoryGroup,
    state: TempDir,
}

struct MemoryGroup(PathBuf);

impl MemoryGroup {
    fn new(bytes: usize) -> anyhow::Result<Self> {
        require_root()?;
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let own = groups.lines().find_map(|line| line.split_once(":memory:"));
        // In version 2, a group that has processes cannot limit groups below it.
        let (parent, limit, swap) = match own {
            Some((_, path)) => (
                format!("/sys/fs/cgroup/memory{path}"),
                "memory.limit_in_bytes",
                "memory.swappiness",
            ),
            None => ("/sys/fs/cgroup".to_owned(), "memory.max", "memory.swap.max"),
        };
        let group =
            Self(Path::new(&parent).join(format!("portolan-test-{:x}", rand::random::<u64>())));
        fs::create_dir(&group.0)?;
        fs::write(group.0.join(limit), bytes.to_string())
            .context("this test needs the memory controller")?;
        // A kernel without swap has no such file.
        drop(fs::write(group.0.join(swap), "0"));
        Ok(group)
    }

    /// Returns a command that runs the binary under test in the group.
    fn portolan(&self) -> anyhow::Result<ProcessBuilder> {
        let script = format!(
            r#"echo $$ >{}/cgroup.procs && exec "$0" "$@""#,
            self.0.display()
        );
        Ok(ProcessBuilder::program("sh")?.args(["-c", &script, env!("CARGO_BIN_EXE_portolan")]))
    }
}

impl Drop for MemoryGroup {
    fn drop(&mut self) {
        drop(fs::remove_dir(&self.0));
    }
}

fn corefile(directives: &str) -> String {
    let directives = directives.replace(';', "\n");
    format!(
        ".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\nhosts large {{\n192.0.2.7 local.test\nfallthrough\n}}\n{directives}\n}}\n"
    )
}

/// Repeats `piece` to just below `size` bytes.
fn repeated(piece: &str, size: usize) -> String {
    piece.repeat((size - 200) / piece.len())
}

impl LimitedServer {
    fn start(directives: &str, files: &[(&str, &str)]) -> anyhow::Result<Self> {
        Self::start_with(LIMIT, directives, files)
    }

    fn start_with(limit: usize, directives: &str, files: &[(&str, &str)]) -> anyhow::Result<Self> {
        let group = MemoryGroup::new(limit)?;
        let state = TempDir::new()?;
        let command = group
            .portolan()?
            .file("large", "")
            .env("STATE_DIRECTORY", &state.path().to_string_lossy());
        let command = files
            .iter()
            .fold(command, |command, (name, text)| command.file(name, text));
        Ok(Self {
            server: TestServer::launch(command, &corefile(directives))?,
            group,
            state,
        })
    }

    /// Writes a file that is not in the server's working directory, and returns its path.
    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> anyhow::Result<String> {
        let path = self.state.path().join(name);
        fs::write(&path, content)?;
        Ok(path.display().to_string())
    }

    /// Runs a command, and returns whether it has succeeded, with its output. DNS must still answer.
    fn run(&self, line: &str) -> anyhow::Result<(bool, String)> {
        let line = line.replace(
            "@server",
            &format!("--at portolan/{}", self.server.ports.dns),
        );
        let mut command = self.group.portolan()?.args(line.split(' ')).start()?;
        let status = command.wait()?;
        ensure!(status.code().is_some(), "{line}: {status}");
        self.ensure_answers()?;
        Ok((status.success(), command.lines().join("\n")))
    }

    /// Restores a backup with as many rules below `zone` as the limits allow.
    fn restore_rules(&self, zone: &str) -> anyhow::Result<(bool, String)> {
        let path = self.write("backup.json", file_with(rules(50_000, zone)).to_string())?;
        self.run(&format!("restore @server {path}"))
    }

    fn ensure_refused(&self, line: &str, cause: &str) -> anyhow::Result<()> {
        let (has_succeeded, output) = self.run(line)?;
        ensure!(
            !has_succeeded && output.contains(cause),
            "{line}: {output:.2000}"
        );
        Ok(())
    }

    /// Checks that a reload with `directives` fails with `cause`.
    fn ensure_reload_refused(&self, directives: &str, cause: &str) -> anyhow::Result<()> {
        let failures = self.server.count(cause);
        self.server.rewrite(&corefile(directives))?;
        self.server.process.signal(Signal::SIGUSR1)?;
        self.server.await_count(cause, failures + 1)?;
        self.ensure_answers()
    }

    fn ensure_answers(&self) -> anyhow::Result<()> {
        self.server
            .ports
            .await_address("local.test", [192, 0, 2, 7])
            .with_context(|| format!("{:.5000}", self.server.output()))
    }
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn hosts_files_that_do_not_fit_are_refused() -> anyhow::Result<()> {
    let deep = "a.".repeat(100);
    for prefix in ["", &deep] {
        let line_count = (64 << 20) / (prefix.len() + 22);
        let text: String = (0..line_count)
            .map(|number| format!("0.0.0.0 {prefix}h{number}.org\n"))
            .collect();
        let site = LimitedServer::start("", &[("large", &text)])?;
        await_raised(&site.server, "file_too_large", REFUSAL)?;
        site.ensure_answers()?;
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups"]
fn oversized_zone_files_and_keys_are_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start("", &[])?;
    let long = site.write("long", SOA)?;
    File::options()
        .write(true)
        .open(&long)?
        .set_len(256 << 20)?;
    site.ensure_reload_refused(&format!("file {long} example.org"), REFUSAL)?;
    let signed = format!(
        "zone example.org {{;ns ns.example.net;}};\
         dnssec example.org {{;pem_key {long} ECDSAP256SHA256;}}"
    );
    site.ensure_reload_refused(&signed, "the limit is 1 MiB")
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_zone_file_that_generates_too_many_records_is_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start("", &[])?;
    let many = site.write("many", format!("{SOA}$GENERATE 1-999990 h$ A 192.0.2.1\n"))?;
    site.ensure_reload_refused(&format!("file {many} example.org"), REFUSAL)
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn zones_that_do_not_fit_at_the_start_leave_the_other_names_answered() -> anyhow::Result<()> {
    let zone = format!("{SOA}$GENERATE 1-999990 h$ A 192.0.2.1\n");
    let site = LimitedServer::start(
        "file many example.org;file many example.net",
        &[("many", &zone)],
    )?;
    await_raised(&site.server, "zone_missing", REFUSAL)?;
    site.ensure_answers()
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_reload_keeps_a_hosts_file_that_does_not_fit_beside_its_loaded_copy() -> anyhow::Result<()> {
    let text: String = (0..17_000)
        .map(|number| format!("192.0.2.9 {}h{number}.org\n", "a.".repeat(20)))
        .collect();
    let site = LimitedServer::start("", &[("large", &text)])?;
    let name = format!("{}h7.org", "a.".repeat(20));
    site.server.ports.await_address(&name, [192, 0, 2, 9])?;
    site.server
        .rewrite(&corefile("").replace("fallthrough", "ttl 5\nfallthrough"))?;
    site.server.process.signal(Signal::SIGUSR1)?;
    // The reload fails if it is still waiting for the file. Otherwise the file is read again.
    site.server.await_count("file_too_large", 1)?;
    site.server.ports.await_address(&name, [192, 0, 2, 9])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_transfer_that_does_not_fit_is_refused() -> anyhow::Result<()> {
    let text = (0..16)
        .map(|_| "x".repeat(250))
        .collect::<Vec<_>>()
        .join(" ");
    let zone: String = (0..16_000)
        .map(|number| format!("h{number} TXT {text}\n"))
        .collect();
    let command = portolan().file("zone", &(SOA.to_owned() + &zone));
    let primary = TestServer::launch(
        command,
        "example.org:@dns {\nbind 127.0.0.1\nfile zone\ntransfer {\nto *\n}\n}\n",
    )?;
    let site = LimitedServer::start(
        &format!(
            "secondary example.org {{;transfer from {};}}",
            primary.addr()
        ),
        &[],
    )?;
    await_raised(&site.server, "zone_missing", REFUSAL)?;
    site.ensure_answers()
}

#[test]
#[ignore = "needs cgroups, idle-cores, etcd"]
fn keys_in_etcd_that_do_not_fit_are_refused() -> anyhow::Result<()> {
    let etcd = EtcdCluster::start(1)?;
    let value = json!({"text": "x".repeat(47_000)}).to_string();
    for batch in 0..70 {
        etcd.put_many(
            (0..20).map(|number| (format!("/skydns/org/example/h{batch}-{number}"), &value)),
        )?;
    }
    let site = LimitedServer::start(
        &format!("etcd example.org {{;{};}}", etcd.endpoint_property()),
        &[],
    )?;
    await_raised(&site.server, "etcd_too_large", REFUSAL)?;
    site.ensure_answers()
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn oversized_files_of_traefik_are_skipped() -> anyhow::Result<()> {
    let good = "http:\n  routers:\n    www:\n      rule: Host(`www.example.org`)\n";
    let files = [
        ("routers/good.yml", good),
        (
            "routers/brackets.yml",
            &format!("[{}]", repeated("[],", 1 << 20)),
        ),
        (
            "routers/fewer-brackets.yml",
            &format!("[{}]", repeated("[],", 390_000)),
        ),
        ("routers/dashes.yml", &repeated("- ", 1 << 20)),
        (
            "routers/tables.toml",
            &format!("a = [{}]", repeated("{a.a.a.a=1},", 1 << 20)),
        ),
        (
            "routers/fewer-tables.toml",
            &format!("a = [{}]", repeated("{a.a.a.a=1},", 290_000)),
        ),
    ];
    let site = LimitedServer::start(
        "traefik-externals {;directory routers;host_ip 192.0.2.1;fallthrough;}",
        &files,
    )?;
    site.server
        .ports
        .await_address("www.example.org", [192, 0, 2, 1])?;
    for cause in [REFUSAL, "400000 brackets", "256 levels", "100000 tables"] {
        site.server.await_count(cause, 1)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn oversized_configurations_are_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start("", &[])?;
    site.ensure_reload_refused(&repeated("a\n", 7 << 20), REFUSAL)?;
    let imported = site.write(
        "imported",
        repeated(&format!("{}\n", "a".repeat(60_000)), 64 << 20),
    )?;
    site.ensure_reload_refused(&format!("import {imported}"), REFUSAL)?;
    site.ensure_reload_refused(&"rewrite name regex (a{300}){300} b;".repeat(30), REFUSAL)?;
    let tables = site.write(
        "tables.toml",
        format!("a = [{}]", repeated("{a=1},", 16 << 20)),
    )?;
    site.ensure_refused(&format!("check {tables}"), "split the file")?;
    let values = site.write(
        "values.toml",
        format!("a = [{}]", repeated("1,", 1_900_000)),
    )?;
    site.ensure_refused(&format!("check {values}"), REFUSAL)
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn oversized_kubeconfigs_and_imports_are_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start("blocklist;forward . 127.0.0.1:9", &[])?;
    for (size, cause) in [(4 << 20, "400000 brackets"), (390_000, REFUSAL)] {
        let path = site.write(
            "nested.yml",
            format!("schema_version: 29\ndns:\n  - [{}]", repeated("[],", size)),
        )?;
        site.ensure_reload_refused(
            &format!("k8s_gateway example.org {{;kubeconfig {path};}}"),
            cause,
        )?;
        for command in [
            "import external-dns",
            "import adguard-home",
            "restore @server",
        ] {
            site.ensure_refused(&format!("{command} {path}"), cause)?;
        }
    }
    let sql = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 50000)
        INSERT INTO domainlist (id, type, domain, enabled, comment) \
        SELECT i, 1, 'n' || i || '.example.net', 1, hex(zeroblob(100)) FROM n;";
    let path = site.write("teleporter.zip", archive("[dns]\n", sql)?)?;
    site.ensure_refused(&format!("restore @server {path}"), REFUSAL)
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn backups_with_the_most_settings_replace_each_other_at_home() -> anyhow::Result<()> {
    let site = LimitedServer::start_with(HOME_LIMIT, "blocklist;forward . 127.0.0.1:9", &[])?;
    for zone in ["a.example", "b.example", "c.example", "d.example"] {
        let (has_succeeded, output) = site.restore_rules(zone)?;
        ensure!(has_succeeded, "{zone}: {output}");
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn a_backup_with_the_most_settings_is_restored_again_and_again() -> anyhow::Result<()> {
    let site = LimitedServer::start("blocklist;forward . 127.0.0.1:9", &[])?;
    for round in 0..3 {
        let (has_succeeded, output) = site.restore_rules("a.example")?;
        ensure!(has_succeeded, "round {round}: {output}");
    }
    // Each replaced rule leaves a tombstone, so other backups do not fit for ever.
    for zone in ["b.example", "c.example"] {
        let (has_succeeded, output) = site.restore_rules(zone)?;
        ensure!(
            has_succeeded || output.contains(REFUSAL),
            "{zone}: {output}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn backups_that_do_not_fit_are_refused() -> anyhow::Result<()> {
    let site = LimitedServer::start(
        "blocklist;dynupdate example.org {;max_records 500000;};forward . 127.0.0.1:9",
        &[],
    )?;
    let comment = |(key, _): (String, String)| {
        (
            key.replace("block/", "block/comment/"),
            "\u{1f600}".repeat(200),
        )
    };
    let commented =
        file_with(rules(33_000, "example.net").chain(rules(33_000, "example.net").map(comment)));
    let mut zone = file_with([]);
    let records = (0..500_000).map(|number| format!("h{number}.example.org. 60 IN A 192.0.2.1"));
    zone["zones"] = json!([{"name": "example.org.", "records": Vec::from_iter(records)}]);
    for backup in [commented, zone] {
        let path = site.write("backup.json", backup.to_string())?;
        site.ensure_refused(&format!("restore @server {path}"), REFUSAL)?;
    }
    Ok(())
}
