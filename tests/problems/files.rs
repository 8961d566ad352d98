//! Tests of the problems reported for hosts files, Traefik files and weights files.

use std::fs::{
    File, Permissions, {self},
};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::{ProcessBuilder, Signal, free_port};
use portolan_testkit::program::{self, require, require_root};
use portolan_testkit::tls::PemIdentity;
use portolan_testkit::wait::{clock, eventually};
use tempfile::TempDir;

use super::{await_cleared, await_raised};
use crate::cli::fixture::BINARY;
use crate::console::lists::api_get;
use crate::server::{ServerPorts, TestServer};

const HOST: &str = "192.0.2.1 nas.example.org\n";

const TRAEFIK: &str = "traefik-externals {\ndirectory routers\nenv_file env\nhost_ip 192.0.2.10\n}";

/// Starts a server with these directives, and these files in its directory.
pub(super) fn serve(directives: &str, files: &[(&str, &str)]) -> anyhow::Result<TestServer> {
    TestServer::start_with(&corefile(directives), |launch, _| {
        files
            .iter()
            .fold(launch, |launch, (name, text)| launch.file(name, text))
    })
}

/// Returns a Corefile with these directives.
pub(super) fn corefile(directives: &str) -> String {
    format!(".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\n{directives}\n}}\n")
}

/// Replaces a file in the directory of a server.
pub(super) fn write(site: &TestServer, name: &str, text: &str) -> anyhow::Result<()> {
    let directory = site.process.directory();
    fs::write(directory.join(".draft"), text)?;
    Ok(fs::rename(directory.join(".draft"), directory.join(name))?)
}

/// Waits until `status` reports the server as healthy.
pub(super) fn await_healthy(site: &TestServer) -> anyhow::Result<()> {
    eventually(|| (api_get(site, "status").ok()?["state"] == "healthy").then_some(()))
        .with_context(|| format!("{:#?}", api_get(site, "status")))
}

fn router(rule: &str) -> String {
    format!("http:\n  routers:\n    nas:\n      rule: '{rule}'\n")
}

fn set_mode(path: &Path, mode: u32) -> anyhow::Result<()> {
    Ok(fs::set_permissions(path, Permissions::from_mode(mode))?)
}

/// Starts a server that reads a hosts file as a user without privileges.
fn serve_unprivileged(file: &Path) -> anyhow::Result<TestServer> {
    let corefile = corefile(&format!("hosts {} {{\nreload 100ms\n}}", file.display()));
    TestServer::start_with(&corefile, |launch, _| {
        launch.args(["--user", "65534:65534"])
    })
}

#[test]
fn a_missing_hosts_file_is_a_problem_and_explain_names_it() -> anyhow::Result<()> {
    let site = serve("hosts my-hosts.txt", &[])?;
    await_raised(&site, "file_missing", "my-hosts.txt does not exist")?;
    let explained = api_get(&site, "explain?name=nas.example.org")?;
    ensure!(
        explained["problems"][0]["code"] == "file_missing",
        "{explained:#}"
    );
    write(&site, "my-hosts.txt", HOST)?;
    await_cleared(&site, "file_missing")?;
    await_healthy(&site)?;
    fs::remove_file(site.process.directory().join("my-hosts.txt"))?;
    await_raised(&site, "file_missing", "earlier is still in effect").map(drop)
}

#[test]
fn a_reload_that_corrects_a_path_clears_its_problem() -> anyhow::Result<()> {
    let site = serve("hosts lnies", &[("lines", HOST)])?;
    await_raised(&site, "file_missing", "lnies")?;
    site.rewrite(&corefile("hosts lines"))?;
    site.process.signal(Signal::SIGUSR1)?;
    await_cleared(&site, "file_missing")
}

#[test]
fn the_remedy_includes_a_restart_if_files_are_read_once() -> anyhow::Result<()> {
    let site = serve("hosts lines {\nreload 0s\n}", &[])?;
    await_raised(&site, "file_missing", "restart the server").map(drop)
}

#[test]
fn stock_paths_and_the_null_device_are_healthy_without_files() -> anyhow::Result<()> {
    let directives = "hosts /dev/null /etc/hosts.d {\n192.0.2.1 nas.example.org\n}\n\
                      traefik-externals {\nhost_ip 192.0.2.10\n}";
    let site = serve(directives, &[])?;
    site.ports
        .await_address("nas.example.org", [192, 0, 2, 1])?;
    await_healthy(&site)
}

#[test]
fn a_pattern_without_matches_is_mentioned_but_healthy() -> anyhow::Result<()> {
    let site = serve("hosts lists/*.host", &[("lists/lan.hosts", HOST)])?;
    await_raised(&site, "no_files", "No hosts file matches lists/*.host")?;
    await_healthy(&site)?;
    write(&site, "lists/lan.host", HOST)?;
    await_cleared(&site, "no_files")
}

#[test]
fn a_file_that_is_too_large_is_a_problem_until_it_is_removed() -> anyhow::Result<()> {
    let site = serve("hosts lists", &[("lists/own", HOST)])?;
    let blocked = site.process.directory().join("lists/blocked");
    File::create(&blocked)?.set_len(65 << 20)?;
    await_raised(
        &site,
        "file_too_large",
        "lists/blocked is larger than 64 MiB",
    )?;
    fs::remove_file(blocked)?;
    await_cleared(&site, "file_too_large")
}

#[test]
#[ignore = "needs root"]
fn a_file_that_the_server_may_not_read_is_a_problem() -> anyhow::Result<()> {
    require_root()?;
    let directory = TempDir::new()?;
    let file = directory.path().join("lines");
    fs::write(&file, HOST)?;
    set_mode(directory.path(), 0o700)?;
    let site = serve_unprivileged(&file)?;
    await_raised(&site, "file_unreadable", "Allow the user")?;
    set_mode(directory.path(), 0o755)?;
    await_cleared(&site, "file_unreadable")
}

#[test]
#[ignore = "needs root"]
fn a_directory_that_cannot_be_watched_is_mentioned() -> anyhow::Result<()> {
    require_root()?;
    let directory = TempDir::new()?;
    let file = directory.path().join("lines");
    let replace = || {
        let draft = directory.path().join("draft");
        fs::write(&draft, HOST)?;
        fs::rename(draft, &file)
    };
    // Watching a directory requires permission to list it.
    set_mode(directory.path(), 0o711)?;
    let site = serve_unprivileged(&file)?;
    replace()?;
    await_raised(&site, "file_watch_fails", "every 100ms")?;
    set_mode(directory.path(), 0o755)?;
    replace()?;
    await_cleared(&site, "file_watch_fails")
}

#[test]
#[ignore = "needs perl"]
fn a_file_that_takes_long_to_load_is_a_problem_meanwhile() -> anyhow::Result<()> {
    require(&["perl"])?;
    let directory = TempDir::new()?;
    let path = directory.path().join("lines");
    fs::write(&path, HOST)?;
    // A write lease (F_SETLEASE, F_WRLCK) makes `open` in other processes wait, as a slow file
    // system does. Perl holds it until its input is closed.
    let script = r#"$SIG{IO} = "IGNORE"; open F, "<", shift; fcntl F, 1024, 1 or die $!;
                    syswrite STDOUT, "."; <STDIN>"#;
    let mut lease = program::command("perl")
        .args(["-e", script])
        .arg(&path)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let output = lease.stdout.as_mut().context("no output")?;
    output.read_exact(&mut [0]).context("no lease")?;
    let started = clock();
    let site = serve(&format!("hosts {}", path.display()), &[])?;
    ensure!(
        started.elapsed().as_secs() >= 1,
        "the server did not wait for the file before it opened its ports"
    );
    await_raised(&site, "file_loading", "lines")?;
    // This closes its input.
    lease.wait()?;
    await_cleared(&site, "file_loading")?;
    site.ports.await_address("nas.example.org", [192, 0, 2, 1])
}

#[test]
fn bad_hosts_lines_are_a_notice_that_quotes_the_first() -> anyhow::Result<()> {
    let site = serve("hosts lines", &[("lines", "# LAN\n192.0.2 nas\nc d\n")])?;
    let text = "lines:2: does not begin with an IP address: '192.0.2'";
    let problem = await_raised(&site, "bad_hosts_lines", text)?;
    ensure!(problem["severity"] == "notice", "{problem}");
    write(&site, "lines", "127.0.1.1 nas.example.org\n")?;
    await_cleared(&site, "bad_hosts_lines")?;
    await_raised(&site, "doubtful_file", "lines:1")?;
    await_healthy(&site)?;
    write(&site, "lines", HOST)?;
    await_cleared(&site, "doubtful_file")
}

#[test]
fn broken_traefik_files_are_problems_until_they_are_fixed_or_removed() -> anyhow::Result<()> {
    let files = [
        ("routers/nas.yml", "http: [\n"),
        ("routers/tv.yml", "http: [\n"),
        ("env", ""),
    ];
    let site = serve(TRAEFIK, &files)?;
    await_raised(
        &site,
        "bad_traefik_file",
        "routers/nas.yml cannot be parsed",
    )?;
    await_raised(&site, "bad_traefik_file", "routers/tv.yml cannot be parsed")?;
    fs::remove_file(site.process.directory().join("routers/tv.yml"))?;
    write(&site, "routers/nas.yml", "http: {}\n")?;
    await_cleared(&site, "bad_traefik_file")?;
    await_healthy(&site)
}

#[test]
fn ignored_routers_and_env_lines_are_notices_with_their_causes() -> anyhow::Result<()> {
    let site = serve(
        TRAEFIK,
        &[("routers/nas.yml", &router("Host(`nas.example.org`"))],
    )?;
    await_raised(&site, "file_missing", "env does not exist")?;
    await_raised(&site, "bad_traefik_routers", "a parenthesis is not closed")?;
    write(
        &site,
        "routers/nas.yml",
        &router(r#"Host(`{{ env "NAS" }}`)"#),
    )?;
    await_raised(
        &site,
        "bad_traefik_routers",
        "\"NAS\": this variable is not set",
    )?;
    write(&site, "env", "a secret password\nNAS=nas.example.org\n")?;
    let problem = await_raised(&site, "bad_env_lines", "env:1")?;
    ensure!(!problem.to_string().contains("password"), "{problem}");
    await_cleared(&site, "bad_traefik_routers")?;
    write(&site, "env", "NAS=nas.example.org\n")?;
    await_cleared(&site, "bad_env_lines")?;
    await_healthy(&site)
}

#[test]
fn a_weights_file_that_breaks_is_a_problem() -> anyhow::Result<()> {
    let weights = "nas.example.org\n192.0.2.1 1\n";
    let directives = "hosts lines\nloadbalance weighted weights {\nreload 100ms\n}";
    let site = serve(directives, &[("lines", HOST), ("weights", weights)])?;
    write(&site, "weights", "nas.example.org\n192.0.2.1 heavy\n")?;
    await_raised(&site, "bad_weights_file", "Correct weights")?;
    fs::remove_file(site.process.directory().join("weights"))?;
    await_raised(&site, "bad_weights_file", "Make the file readable")?;
    write(&site, "weights", weights)?;
    await_cleared(&site, "bad_weights_file")
}

#[test]
fn routers_at_the_top_level_are_a_notice_unless_they_are_anchors() -> anyhow::Result<()> {
    let nas = "nas:\n    rule: Host(`nas.example.org`)\n";
    let indented = format!("http:\nrouters:\n  {nas}");
    let toml = "[routers.tv]\nrule = 'Host(`tv.example.org`)'\n";
    let site = serve(
        TRAEFIK,
        &[
            ("routers/nas.yml", &indented),
            ("routers/tv.toml", toml),
            ("env", ""),
        ],
    )?;
    await_raised(&site, "bad_traefik_routers", "routers/tv.toml")?;
    write(
        &site,
        "routers/tv.toml",
        &toml.replace("[routers", "[http.routers"),
    )?;
    let problem = await_raised(&site, "bad_traefik_routers", "routers/nas.yml")?;
    ensure!(
        problem["remedy"].to_string().contains("indent 'routers:'"),
        "{problem}"
    );
    write(
        &site,
        "routers/nas.yml",
        &format!("http:\n  routers:\n{nas}"),
    )?;
    await_raised(&site, "bad_traefik_routers", "\"nas\" is at the top level")?;
    let anchored =
        "base: &base\n  rule: Host(`nas.example.org`)\nhttp:\n  routers:\n    nas: *base\n";
    write(&site, "routers/nas.yml", anchored)?;
    await_cleared(&site, "bad_traefik_routers")
}

#[test]
#[ignore = "needs mounts"]
fn a_mounted_file_that_is_replaced_on_the_host_is_a_problem() -> anyhow::Result<()> {
    require_root()?;
    require(&["unshare", "nsenter", "mount", "umount"])?;
    let ports = ServerPorts::choose();
    let directives = format!(
        "hosts lists {{\nreload 100ms\nfallthrough\n}}\nfile db example.net {{\nreload 100ms\n}}\n{TRAEFIK}"
    );
    let identity = PemIdentity::self_signed(&["dns.example.org"])?;
    let encrypted = format!(
        "tls://.:{} {{\nbind 127.0.0.1\ntls cert key\nwhoami\n}}\n",
        free_port()
    );
    let corefile = ports.fill(&corefile(&directives)) + &encrypted;
    let router = router("Host(`tv.example.org`)");
    let files = [
        ("lists/lan", HOST),
        (
            "db",
            "$TTL 60\n@ SOA ns host 1 3600 60 3600 60\n@ NS ns\nns A 192.0.2.1\n",
        ),
        ("routers/tv.yml", &router),
        ("conf", &corefile),
        ("cert", &identity.certificate),
        ("key", &identity.key),
    ];
    let names = files.map(|(name, _)| name).join(" ");
    let script =
        format!(r#"for f in {names}; do mount --bind host/$f $f; done; exec "$0" -conf conf"#);
    let launch =
        ProcessBuilder::program("unshare")?.args(["--mount", "/bin/sh", "-ec", &script, BINARY]);
    let launch = files.iter().fold(launch, |launch, (name, text)| {
        launch.file(name, "").file(&format!("host/{name}"), text)
    });
    let process = launch.file("lists/plain", "").file("env", "").start()?;
    process.wait_for_line("Portolan-")?;
    let site = TestServer { ports, process };

    // Neither a rename without a mount nor an edit in place is a problem.
    write(&site, "lists/plain", "192.0.2.2 plain.example.org\n")?;
    fs::write(
        site.process.directory().join("host/lists/lan"),
        "192.0.2.3 nas.example.org\n",
    )?;
    ports.await_address("plain.example.org", [192, 0, 2, 2])?;
    ports.await_address("nas.example.org", [192, 0, 2, 3])?;
    await_healthy(&site)?;

    for (name, text) in files {
        write(&site, &format!("host/{name}"), text)?;
    }
    for (name, _) in files {
        await_raised(&site, "stale_mount", &format!("{name} has been replaced"))?;
    }
    let script =
        format!(r#"cd "$0"; for f in {names}; do umount -l $f; mount --bind host/$f $f; done"#);
    let remounted = program::command("nsenter")
        .args([
            "--mount",
            "--target",
            &site.process.pid().to_string(),
            "/bin/sh",
            "-ec",
            &script,
        ])
        .arg(site.process.directory())
        .status()?;
    ensure!(remounted.success());
    await_cleared(&site, "stale_mount")
}
