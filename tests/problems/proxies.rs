//! Tests of the problems reported for the files of reverse proxies.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::UNIX_EPOCH;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::program::require_root;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::files::{await_healthy, corefile, serve, write};
use super::{await_cleared, await_raised};
use crate::console::lists::api_get;
use crate::server::TestServer;

const DIRECTIVE: &str = "proxy-names . {\naddress 192.0.2.10\n}";

const SITE: &str = "wiki.example.org {\n}\n";

#[test]
fn a_broken_file_is_a_problem_and_keeps_its_names() -> anyhow::Result<()> {
    let site = serve(DIRECTIVE, &[("Caddyfile", SITE)])?;
    await_healthy(&site)?;
    write(&site, "Caddyfile", "\ndocs.example.org {\n")?;
    await_raised(&site, "bad_proxy_file", "Caddyfile:2")?;
    ensure!(site.ports.address("wiki.example.org")?.is_some());
    ensure!(site.ports.address("docs.example.org")?.is_none());
    write(&site, "Caddyfile", SITE)?;
    await_cleared(&site, "bad_proxy_file")?;
    await_healthy(&site)
}

#[test]
fn a_path_without_sites_is_a_problem() -> anyhow::Result<()> {
    let site = serve(DIRECTIVE, &[])?;
    await_raised(&site, "no_proxy_sites", "PROXY_FILES")?;
    write(&site, "Caddyfile", SITE)?;
    await_cleared(&site, "no_proxy_sites")
}

#[test]
fn an_unknown_variable_is_a_problem_and_the_other_names_are_served() -> anyhow::Result<()> {
    let text = format!("{SITE}docs.{{$DOMAIN}} {{\n}}\n");
    let site = serve(DIRECTIVE, &[("Caddyfile", &text)])?;
    await_raised(&site, "skipped_proxy_names", "PROXY_ENV=DOMAIN=")?;
    let explained = api_get(&site, "explain?name=docs.example.org")?;
    ensure!(
        explained["problems"][0]["code"] == "skipped_proxy_names",
        "{explained:#}"
    );
    site.ports
        .await_address("wiki.example.org", [192, 0, 2, 10])?;
    write(&site, "Caddyfile", SITE)?;
    await_cleared(&site, "skipped_proxy_names")
}

#[test]
#[ignore = "needs root"]
fn a_directory_that_becomes_private_keeps_its_names_and_the_problem_has_a_command()
-> anyhow::Result<()> {
    require_root()?;
    let directory = TempDir::new()?;
    let sites = directory.path().join("proxy_host");
    fs::create_dir(&sites)?;
    fs::write(
        sites.join("1.conf"),
        "server { server_name wiki.example.org; }\n",
    )?;
    fs::set_permissions(&directory, Permissions::from_mode(0o755))?;
    let path = directory.path().display();
    let site = serve_unprivileged(directory.path())?;
    await_healthy(&site)?;

    fs::set_permissions(&sites, Permissions::from_mode(0o700))?;
    await_raised(
        &site,
        "file_unreadable",
        &format!("u:65534:rX {path}/proxy_host"),
    )?;
    let reply = site.udp().query("wiki.example.org", RecordType::A)?;
    ensure!(
        reply.answers.iter().map(|record| record.ttl).eq([60]),
        "{reply}"
    );
    fs::set_permissions(&sites, Permissions::from_mode(0o755))?;
    await_cleared(&site, "file_unreadable")
}

#[test]
#[ignore = "needs root"]
fn a_file_that_only_root_can_read_is_reported_after_the_switch_of_users() -> anyhow::Result<()> {
    require_root()?;
    let directory = TempDir::new()?;
    let file = directory.path().join("Caddyfile");
    fs::write(&file, SITE)?;
    fs::set_permissions(&file, Permissions::from_mode(0o600))?;
    fs::set_permissions(&directory, Permissions::from_mode(0o755))?;
    // A file that is new would be read a second time anyway.
    fs::File::open(&file)?.set_modified(UNIX_EPOCH)?;
    let site = serve_unprivileged(directory.path())?;
    await_raised(&site, "file_unreadable", "Caddyfile").map(drop)
}

#[test]
#[ignore = "needs root"]
fn a_private_subdirectory_leaves_the_other_sites_their_names() -> anyhow::Result<()> {
    require_root()?;
    let routers = "http:\n  routers:\n    a:\n      rule: Host(`wiki.example.org`)\n";
    for files in [
        [("Caddyfile", "import */site\n"), ("wiki/site", SITE)],
        [("traefik.yml", "log: {}\n"), ("wiki/routers.yml", routers)],
    ] {
        let directory = TempDir::new()?;
        fs::set_permissions(&directory, Permissions::from_mode(0o755))?;
        let private = directory.path().join("data");
        fs::create_dir(&private)?;
        fs::set_permissions(&private, Permissions::from_mode(0o700))?;
        let site = serve_unprivileged(directory.path())?;
        fs::create_dir(directory.path().join("wiki"))?;
        for (name, text) in files {
            fs::write(directory.path().join(name), text)?;
        }
        let command = format!("u:65534:rX {}", private.display());
        await_raised(&site, "file_unreadable", &command)?;
        eventually(|| {
            site.ports
                .address("wiki.example.org")?
                .context("no address")
        })?;
    }
    Ok(())
}

/// Starts a server as root, which then switches to a user without privileges.
fn serve_unprivileged(directory: &Path) -> anyhow::Result<TestServer> {
    let directive = DIRECTIVE.replacen('.', &directory.to_string_lossy(), 1);
    TestServer::start_with(&corefile(&directive), |launch, _| {
        launch.args(["--user", "65534:65534"])
    })
}
