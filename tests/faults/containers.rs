//! The stored names of containers, and a host that has just booted without them.

use std::fs;
use std::net::Ipv4Addr;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_runtime::clock::unix_time;
use portolan_testkit::wait::{eventually, eventually_within, pause};

use super::clock::DAY;
use super::host::Host;
use super::stores::Store;
use crate::console::fixture::EngineFixture;
use crate::console::lists::api_get;
use crate::dns::upstream::ScriptedUpstream;
use crate::docker::server::stored_items;
use crate::server::TestServer;
use crate::support::portolan_after_boot;

/// An engine that runs only while the server is to write, and the number of its later containers.
pub(super) struct ContainerNames(EngineFixture, usize);

/// The same engine, for the file with the names that were local lately.
pub(super) struct EarlierNames(ContainerNames);

const WIKI: &str = "wiki.example.org";
const HOST_IP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 10);

/// A time in which the server writes a change.
const WRITE_TIME: Duration = Duration::from_secs(3);

impl Store for ContainerNames {
    const FILES: &str = ".items";
    const EXPIRES: bool = true;

    fn fill() -> anyhow::Result<(Self, Host)> {
        let mut store = Self(EngineFixture::start()?, 0);
        store.0.run("wiki", WIKI);
        let socket = store.0.0.property();
        let host = Host::start(&format!(
            "custom-records;docker-cluster {{;{socket};host_ip {HOST_IP};fallthrough;}}"
        ))?;
        store.write(&host)?;
        Ok((store, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        // Under a clock that is far ahead, the records look old. They are kept, but not served.
        if problems(&host.server)?.contains(&"clock_ahead".to_owned()) {
            ensure!(has_record(host, WIKI));
        } else {
            ensure!(host.address(WIKI)? == Some(HOST_IP));
        }
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        let name = self.add_container(host)?;
        pause(WRITE_TIME);
        ensure!(!has_record(host, &name));
        Ok(())
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        let name = self.add_container(host)?;
        host.until(|host| {
            ensure!(has_record(host, &name));
            ensure!(stored_names(host)?.contains(&name));
            Ok(())
        })?;
        self.0.0.end();
        Ok(())
    }
}

impl Store for EarlierNames {
    const FILES: &str = "/containers";
    const EXPIRES: bool = true;

    fn fill() -> anyhow::Result<(Self, Host)> {
        let (store, host) = ContainerNames::fill()?;
        Ok((Self(store), host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        ensure!(stored_names(host)?.contains(WIKI));
        ContainerNames::ensure_served(host)
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        let before = stored_names(host)?;
        self.0.fail_to_write(host)?;
        ensure!(stored_names(host)? == before);
        Ok(())
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        self.0.write(host)
    }
}

impl ContainerNames {
    /// Starts the engine with one more container, and returns its name once that is served.
    fn add_container(&mut self, host: &Host) -> anyhow::Result<String> {
        self.1 += 1;
        let name = format!("n{}.example.org", self.1);
        self.0.run(&format!("n{}", self.1), &name);
        self.0.0.restart()?;
        host.server.ports.await_address(&name, HOST_IP.octets())?;
        Ok(name)
    }
}

#[test]
#[ignore = "needs mounts, faketime"]
fn stored_records_are_held_until_the_engine_lists_its_containers() -> anyhow::Result<()> {
    let (mut store, mut host) = ContainerNames::fill()?;
    await_ttl(&host.server, WIKI, 5)?;
    host.kill()?;
    host.start_again()?;
    ensure!(host.address(WIKI)? == Some(HOST_IP));
    ensure!(ttl(&host.server, WIKI)? == 5);
    let explanation = host.output(&format!("explain {WIKI}"))?;
    ensure!(explanation.contains("last known names"), "{explanation}");

    store.0.0.control().forget(&EngineFixture::id("wiki"));
    store.add_container(&host)?;
    await_ttl(&host.server, "n1.example.org", 60)?;
    await_ttl(&host.server, WIKI, 30)?;
    ensure!(host.address(WIKI)? != Some(HOST_IP));
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn records_are_found_after_a_reload_has_changed_their_block() -> anyhow::Result<()> {
    let (mut store, mut host) = ContainerNames::fill()?;
    host.corefile = host
        .corefile
        .replace("bind 127.0.0.1", "bind 127.0.0.1 127.0.0.2");
    host.server.reload(&host.corefile)?;
    store.write(&host)?;
    host.restart()?;
    ContainerNames::ensure_served(&host)
}

#[test]
#[ignore = "needs mounts, faketime"]
fn the_records_of_another_host_are_not_served() -> anyhow::Result<()> {
    let (_store, mut host) = ContainerNames::fill()?;
    host.corefile = host
        .corefile
        .replace("fallthrough", "fallthrough\nnode_name another");
    host.restart()?;
    let address = host.address(WIKI)?;
    ensure!(
        address.is_some_and(|address| address != HOST_IP),
        "{address:?}"
    );
    Ok(())
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_name_from_just_before_an_outage_is_stored_when_the_engine_is_back() -> anyhow::Result<()> {
    let (mut store, host) = ContainerNames::fill()?;
    let name = store.add_container(&host)?;
    store.0.0.end();
    pause(WRITE_TIME);
    store.0.0.restart()?;
    // The periodic check would come after a minute.
    eventually_within(Duration::from_secs(40), || {
        ensure!(has_record(&host, &name));
        Ok(())
    })
}

#[test]
#[ignore = "needs mounts, faketime"]
fn an_old_file_only_shortens_the_ttl_of_its_names() -> anyhow::Result<()> {
    let (mut store, mut host) = ContainerNames::fill()?;
    host.kill()?;
    host.clock.shift(10 * DAY)?;
    host.start_again()?;
    ensure!(host.address(WIKI)? != Some(HOST_IP));
    store.0.0.control().forget(&EngineFixture::id("wiki"));
    store.add_container(&host)?;
    await_ttl(&host.server, "www.example.com", 60)?;
    await_ttl(&host.server, WIKI, 30)
}

#[test]
#[ignore = "needs mounts, faketime"]
fn a_restart_without_a_change_writes_nothing() -> anyhow::Result<()> {
    let today = || unix_time().as_secs() / DAY.unsigned_abs();
    let day = today();
    let (mut store, mut host) = ContainerNames::fill()?;
    let written = write_times(&host)?;
    store.0.0.restart()?;
    host.restart()?;
    pause(WRITE_TIME);
    // The files have the date, which changes at midnight.
    ensure!(write_times(&host)? == written || today() != day);
    Ok(())
}

#[test]
#[ignore = "needs time-namespaces"]
fn without_a_state_directory_forwarded_ttls_are_short_only_after_a_boot() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(1_800)?;
    let engine = EngineFixture::start()?;
    let corefile = format!(
        ".:@dns {{\nhealth 127.0.0.1:@health\ndocker-cluster {{\n{}\ntarget container lan\nfallthrough\n}}\nforward . {}\n}}\n",
        engine.0.property(),
        upstream.addr()
    );
    for (seconds_since_boot, directory, expected) in [
        (20, "", 30),
        (20, "/proc/unusable", 30),
        (20, "state", 1_800),
        (595, "", 1_800),
    ] {
        let command = portolan_after_boot(seconds_since_boot)?.env("STATE_DIRECTORY", directory);
        let server = TestServer::launch(command, &corefile)?;
        await_ttl(&server, "www.example.com", expected)
            .with_context(|| format!("{seconds_since_boot} s, {directory:?}"))?;
        let problems = problems(&server)?;
        ensure!(problems.is_empty(), "{problems:?}");
    }
    Ok(())
}

fn write_times(host: &Host) -> anyhow::Result<Vec<SystemTime>> {
    let mut paths = host.disk.files(ContainerNames::FILES)?;
    paths.extend(host.disk.files(EarlierNames::FILES)?);
    paths
        .iter()
        .map(|path| Ok(path.metadata()?.modified()?))
        .collect()
}

fn has_record(host: &Host, name: &str) -> bool {
    stored_items(host.disk.path()).contains(name)
}

fn stored_names(host: &Host) -> anyhow::Result<String> {
    Ok(fs::read_to_string(
        host.disk.path().join("recovery/containers"),
    )?)
}

/// Returns the codes of the current problems.
pub(super) fn problems(server: &TestServer) -> anyhow::Result<Vec<String>> {
    let status = api_get(server, "status")?;
    let problems = status["problems"].as_array().context("no problems")?;
    Ok(problems
        .iter()
        .filter_map(|problem| Some(problem["code"].as_str()?.to_owned()))
        .collect())
}

fn ttl(server: &TestServer, name: &str) -> anyhow::Result<u32> {
    let response = server.udp().query(name, RecordType::A)?;
    Ok(response.answers.first().context("no answer")?.ttl)
}

fn await_ttl(server: &TestServer, name: &str, expected: u32) -> anyhow::Result<()> {
    eventually(|| {
        let ttl = ttl(server, name)?;
        ensure!(ttl == expected, "{name} has a TTL of {ttl}, not {expected}");
        Ok(())
    })
}
