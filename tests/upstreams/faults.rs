//! Tests that no name goes to a replaced provider while the settings cannot be read or applied.

use std::fs::{self, Permissions};
use std::net::UdpSocket;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::{ProcessBuilder, Signal};
use portolan_testkit::program::require_root;
use portolan_testkit::wait::pause;
use serde_json::json;

use super::host::{Host, WWW, ensure_has, forward, names_seen, resolver};
use super::house::Machine::{Attic, Nas};
use super::house::{GOOGLE, House, QUAD9};
use crate::backup::fixture::file_with;
use crate::cli::fixture::BINARY;
use crate::deploy::files::files_below;
use crate::dns::upstream::ScriptedUpstream;

const DAMAGE: &str = "not a database";

const OFFICE: &str = "wiki.office.example.org";

/// The answers of the server that the tests choose last.
const CHOSEN: [(&str, &str); 2] = [(WWW, "192.0.2.2"), (OFFICE, "192.0.2.3")];

#[test]
fn the_last_known_upstreams_apply_while_the_settings_are_damaged() -> anyhow::Result<()> {
    let servers = Servers::start()?;
    let mut host = Host::forwarding_to(&servers.replaced)?;
    let earlier = host.run("backup -", "")?.stdout;
    servers.choose(&host)?;
    let backup = host.run("backup -", "")?.stdout;
    host.server.end()?;
    for path in databases(&host)? {
        fs::write(path, DAMAGE)?;
    }
    servers.ensure_remembered(&mut host)?;
    host.server.end()?;
    servers.ensure_remembered(&mut host)?;

    let preview = host.run("restore - --dry-run", &earlier)?;
    ensure_has(&preview.stdout, &["last known"])?;
    host.run("restore -", &backup)?.ensure_code(0)?;
    host.await_cleared("upstreams_remembered")?;
    servers.ensure_used(&host)
}

#[test]
fn the_last_known_upstreams_outlive_a_crash_and_deleted_settings_until_a_reset()
-> anyhow::Result<()> {
    let servers = Servers::start()?;
    let mut host = Host::forwarding_to(&servers.replaced)?;
    servers.choose(&host)?;
    host.server.process.signal(Signal::SIGKILL)?;
    host.server.process.wait()?;
    databases(&host)?.iter().try_for_each(fs::remove_file)?;
    servers.ensure_remembered(&mut host)?;

    host.output("upstreams reset")?;
    host.restart()?;
    host.ensure_answers(&[(WWW, "192.0.2.1"), (OFFICE, "192.0.2.3")])?;
    host.await_raised("upstreams_remembered", "")?;
    host.output("upstreams reset --zone office.example.org")?;
    host.ensure_answers(&[(OFFICE, "192.0.2.1")])?;
    host.await_cleared("upstreams_remembered")
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_reset_reaches_a_member_that_only_remembers_the_setting() -> anyhow::Result<()> {
    let house = House::start()?;
    let mut hosts = [house.home(Nas)?, house.home(Attic)?];
    hosts[0].output("upstreams set google")?;
    hosts[1].await_answers(&[(WWW, GOOGLE.answer)])?;
    for host in &mut hosts {
        host.server.end()?;
        databases(host)?.iter().try_for_each(fs::remove_file)?;
    }
    for host in &mut hosts {
        host.start_again()?;
        host.ensure_answers(&[(WWW, GOOGLE.answer)])?;
    }

    hosts[0].output("upstreams reset")?;
    for host in &hosts {
        host.await_answers(&[(WWW, QUAD9.answer)])?;
    }
    Ok(())
}

#[test]
fn an_older_automatic_backup_does_not_bring_a_replaced_provider_back() -> anyhow::Result<()> {
    let servers = Servers::start()?;
    let mut host = Host::forwarding_to(&servers.replaced)?;
    host.output(&format!("upstreams set {}", servers.replaced.addr()))?;
    host.restart()?;
    let older = databases(&host)?;
    servers.choose(&host)?;
    host.server.end()?;
    for path in databases(&host)? {
        if !older.contains(&path) || path.ends_with("settings.redb") {
            fs::write(path, DAMAGE)?;
        }
    }
    servers.ensure_remembered(&mut host)?;
    host.await_raised("settings_recovered", "automatic backup")?;
    host.server.end()?;
    servers.ensure_remembered(&mut host)?;

    servers.choose(&host)?;
    host.await_cleared("upstreams_remembered")
}

#[test]
#[ignore = "needs root"]
fn a_server_that_starts_as_root_has_the_chosen_servers_before_it_answers() -> anyhow::Result<()> {
    require_root()?;
    let servers = Servers::start()?;
    // With these capabilities of a container, only the final user can read the state directory.
    let capabilities = "--bounding-set=-all,+setuid,+setgid,+net_bind_service,+chown";
    let command = ProcessBuilder::program("setpriv")?
        .args([capabilities, BINARY])
        .env("PORTOLAN_USER", "1000:1000");
    let mut host = Host::start(command, &forward(&servers.replaced))?;
    chown(host.state.path(), Some(1000), Some(1000))?;
    fs::set_permissions(host.state.path(), Permissions::from_mode(0o700))?;
    host.restart()?;
    servers.choose(&host)?;
    host.server.end()?;
    start_under_queries(&mut host)?;
    servers.ensure_used(&host)?;
    host.await_cleared("upstreams_remembered")?;

    host.server.end()?;
    databases(&host)?.iter().try_for_each(fs::remove_file)?;
    servers.ensure_remembered(&mut host)
}

#[test]
fn a_setting_that_this_host_cannot_apply_leaves_the_previous_servers_and_stops_no_start()
-> anyhow::Result<()> {
    let servers = Servers::start()?;
    let mut host = Host::forwarding_to(&servers.replaced)?;
    servers.choose(&host)?;
    // A host that has this interface has made the backup.
    let setting = |zone: &str, server: &str| {
        let value = json!({"servers": [server]});
        (format!("upstreams/{zone}"), value.to_string())
    };
    let backup = file_with([
        setting(".", "fe80::1%absent0"),
        setting("office.example.org", &servers.office.addr().to_string()),
    ]);
    host.run("restore -", &backup.to_string())?.ensure_code(0)?;
    host.await_raised("upstreams_not_applied", "absent0")?;
    servers.ensure_used(&host)?;

    host.restart()?;
    host.await_raised("upstreams_not_applied", "absent0")?;
    host.ensure_answers(&[(OFFICE, "192.0.2.3")])?;
    servers.choose(&host)?;
    host.await_cleared("upstreams_not_applied")
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_setting_whose_interface_has_gone_does_not_block_a_reload() -> anyhow::Result<()> {
    let house = House::start()?;
    house.ip(Nas, "link add tunnel0 type bridge\n")?;
    let nas = house.home(Nas)?;
    nas.output("upstreams set fe80::1%tunnel0 --zone corp --force")?;
    house.ip(Nas, "link delete tunnel0\n")?;
    nas.output("reload")?;
    nas.await_raised("upstreams_not_applied", "tunnel0")?;
    nas.ensure_answers(&[(WWW, QUAD9.answer)])
}

/// The upstream of the Corefile, and those that take its place.
struct Servers {
    replaced: ScriptedUpstream,
    provider: ScriptedUpstream,
    office: ScriptedUpstream,
}

impl Servers {
    fn start() -> anyhow::Result<Self> {
        Ok(Self {
            replaced: resolver(1)?,
            provider: resolver(2)?,
            office: resolver(3)?,
        })
    }

    fn choose(&self, host: &Host) -> anyhow::Result<()> {
        for (zone, server) in [(".", &self.provider), ("office.example.org", &self.office)] {
            host.output(&format!("upstreams set {} --zone {zone}", server.addr()))?;
        }
        Ok(())
    }

    /// Starts a stopped server, which must use the chosen servers from its memory and say so.
    fn ensure_remembered(&self, host: &mut Host) -> anyhow::Result<()> {
        start_under_queries(host)?;
        self.ensure_used(host)?;
        host.await_raised("upstreams_remembered", "").map(drop)
    }

    /// Checks that the chosen servers answer, and that the replaced one has got no name of a client.
    fn ensure_used(&self, host: &Host) -> anyhow::Result<()> {
        host.ensure_answers(&CHOSEN)?;
        let seen = names_seen(&self.replaced);
        ensure!(
            !seen.iter().any(|name| name == WWW || name == OFFICE),
            "{seen:?}"
        );
        Ok(())
    }
}

/// Starts a stopped server while a client keeps asking, so that queries arrive as soon as it listens.
fn start_under_queries(host: &mut Host) -> anyhow::Result<()> {
    let server = host.server.addr();
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let query = Query::new(WWW, RecordType::A).encode()?;
    let has_started = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !has_started.load(Ordering::Relaxed) {
                drop(socket.send_to(&query, server));
                pause(Duration::from_millis(2));
            }
        });
        let result = host.start_again();
        has_started.store(true, Ordering::Relaxed);
        result
    })
}

/// Returns the paths of the settings and of their automatic backups.
fn databases(host: &Host) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = files_below(host.state.path())?;
    files.retain(|path| path.extension().is_some_and(|ending| ending == "redb"));
    Ok(files)
}
