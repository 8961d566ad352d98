//! The table of all stores. A line in it gives a store all tests of [`rows`](super::rows).

use std::fmt::Write as _;
use std::fs;

use anyhow::ensure;
use portolan_testkit::process::Signal;
use portolan_testkit::wait::eventually;

use super::containers::{ContainerNames, EarlierNames};
use super::host::Host;
use super::known_hosts::{HostNames, KnownHosts};
use super::proxmox::ProxmoxCa;
use super::proxy_facts::ProxyFacts;
use super::sightings::Sightings;
use super::sites::ProxySites;
use super::upstreams::Upstreams;
use crate::blocklist::nginx::ListServer;
use crate::console::lists::api_get;
use crate::problems::{await_cleared, await_raised};
use crate::querylog::fixture::api;
use crate::server::{ServerPorts, TestServer};
use crate::support::portolan;

macro_rules! stores {
    ($($module:ident => $store:ident $needs:literal,)*) => {
        $(mod $module {
            stores!(@tests $store $needs:
                it_is_served_and_backed_up_from_a_read_only_disk
                it_is_served_from_a_full_disk_and_written_when_there_is_room
                it_recovers_from_zeros
                it_recovers_from_truncation
                it_recovers_from_deletion
                it_outlives_a_clock_that_is_behind
                it_outlives_a_clock_that_is_ahead
                three_weeks_switched_off_are_no_fault
                a_suspend_overnight_is_no_fault
                a_restart_during_a_doubt_changes_nothing
            );
        })*
    };
    (@tests $store:ident $needs:literal: $($row:ident)*) => {
        $(#[test]
        #[ignore = $needs]
        fn $row() -> anyhow::Result<()> {
            crate::faults::rows::$row::<super::$store>()
        })*
    };
}

stores! {
    settings => Settings "needs mounts, faketime",
    lists => Lists "needs mounts, faketime, nginx",
    query_log => QueryLog "needs mounts, faketime",
    statistics => Statistics "needs mounts, faketime",
    sightings => Sightings "needs mounts, faketime",
    dynamic_zones => DynamicZones "needs mounts, faketime",
    secondary_zones => SecondaryZones "needs mounts, faketime",
    known_hosts => KnownHosts "needs mounts, faketime",
    host_names => HostNames "needs mounts, faketime",
    container_names => ContainerNames "needs mounts, faketime",
    earlier_names => EarlierNames "needs mounts, faketime",
    proxy_facts => ProxyFacts "needs mounts, faketime",
    proxy_sites => ProxySites "needs mounts, faketime",
    proxmox_ca => ProxmoxCa "needs mounts, faketime",
    upstreams => Upstreams "needs mounts, faketime",
}

/// Something that the server keeps on a disk.
pub(super) trait Store: Sized {
    /// The end of the paths of its files.
    const FILES: &str;

    /// A text that a backup has of its data, if it has any.
    const IN_BACKUP: Option<&str> = None;

    /// Whether its data is meant to expire within three weeks.
    const EXPIRES: bool = false;

    /// Further problems that the absence of its peers causes.
    const OWN_PROBLEMS: &[&str] = &[];

    /// Starts a server and gives it data. Any peer that could supply the data again is then away.
    fn fill() -> anyhow::Result<(Self, Host)>;

    /// Checks that the server has the data.
    fn ensure_served(host: &Host) -> anyhow::Result<()>;

    /// Makes the server write, which must fail. That must be reported if the user loses data.
    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()>;

    /// Makes the server write, which must succeed.
    fn write(&mut self, host: &Host) -> anyhow::Result<()>;

    /// Does what the manual says after a loss, which takes no shell. The data must then be served,
    /// or new data if nothing can bring it back.
    fn recover(&mut self, host: &Host) -> anyhow::Result<()> {
        self.write(host)
    }
}

const ADS: &str = "ads.example.net";

/// Checks that a command is refused, and that `problem` is raised.
fn ensure_refused(host: &Host, line: &str, problem: &str) -> anyhow::Result<()> {
    let ended = host.run(line, "")?;
    let causes = ["Read-only file system", "No space left"];
    ensure!(
        ended.code != Some(0) && causes.iter().any(|cause| ended.stderr.contains(cause)),
        "{ended:?}"
    );
    await_raised(&host.server, problem, "").map(drop)
}

fn ensure_blocked(host: &Host, name: &str) -> anyhow::Result<()> {
    ensure!(host.address("www.example.com")?.is_some());
    ensure!(
        host.address(name)?
            .is_none_or(|address| address.is_unspecified()),
        "{name} is not blocked"
    );
    Ok(())
}

struct Settings;

impl Store for Settings {
    const FILES: &str = "/settings.redb";
    const IN_BACKUP: Option<&str> = Some(ADS);

    fn fill() -> anyhow::Result<(Self, Host)> {
        let host = Host::start("blocklist")?;
        host.output(&format!("block deny {ADS}"))?;
        host.await_files(".redb", 2)?;
        Ok((Self, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        ensure_blocked(host, ADS)
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        // The file has free pages for some changes.
        let mut lines = (0..).map(|number| {
            format!(
                "block deny n{number}.example.net --comment {}",
                "x".repeat(200)
            )
        });
        eventually(|| {
            ensure_refused(
                host,
                &lines.next().unwrap_or_default(),
                "settings_not_stored",
            )
        })
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        host.output("block deny later.example.net").map(drop)
    }

    fn recover(&mut self, host: &Host) -> anyhow::Result<()> {
        await_raised(&host.server, "settings_recovered", "automatic backup")?;
        self.write(host)
    }
}

struct Lists(ListServer);

impl Lists {
    /// Starts the web server with the list, whose last name is [`ADS`], and lets the server download it.
    fn refresh(&mut self, host: &Host, names: usize) -> anyhow::Result<()> {
        let list = (0..names).fold(String::new(), |mut list, number| {
            _ = writeln!(list, "n{number}.example.net");
            list
        });
        self.0.put("ads.txt", list + ADS + "\n")?;
        self.0.restart()?;
        host.run("block refresh", "").map(drop)
    }
}

impl Store for Lists {
    const FILES: &str = ".list";

    fn fill() -> anyhow::Result<(Self, Host)> {
        let mut lists = Self(ListServer::start()?);
        let host = Host::start(&format!("blocklist {}", lists.0.url("ads.txt")))?;
        lists.refresh(&host, 500)?;
        host.await_files(Self::FILES, 1)?;
        lists.0.stop();
        Ok((lists, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        ensure_blocked(host, ADS)
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        self.refresh(host, 600)?;
        host.await_answers("n599.example.net", "")?;
        self.0.stop();
        let status = api_get(&host.server, "status")?["problems"].to_string();
        ensure!(
            status.contains("list_not_stored") || status.contains("state_directory_unusable"),
            "{status}"
        );
        Ok(())
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        self.refresh(host, 700)?;
        host.await_answers("n699.example.net", "")?;
        self.0.stop();
        Ok(())
    }

    /// The list has not changed, so the web server confirms any validator that is sent.
    fn recover(&mut self, host: &Host) -> anyhow::Result<()> {
        await_raised(&host.server, "list_missing", "")?;
        self.0.restart()?;
        host.output("block refresh")?;
        host.until(Self::ensure_served)?;
        self.0.stop();
        Ok(())
    }
}

struct QueryLog;

impl Store for QueryLog {
    const FILES: &str = ".segment";
    const EXPIRES: bool = true;

    fn fill() -> anyhow::Result<(Self, Host)> {
        let host = Host::start("querylog")?;
        Self.write(&host)?;
        Ok((Self, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        let entries = host.output("queries")?;
        ensure!(entries.contains(ADS), "{entries}");
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        host.address("later.example.net")?;
        // A reload saves the log.
        host.server.process.signal(Signal::SIGUSR1)?;
        await_raised(&host.server, "querylog_not_stored", "").map(drop)
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        host.address(ADS)?;
        host.until(Self::ensure_served)
    }
}

struct Statistics;

impl Store for Statistics {
    const FILES: &str = "/statistics";

    fn fill() -> anyhow::Result<(Self, Host)> {
        let (_, mut host) = QueryLog::fill()?;
        // The server would count the entries of the log again.
        host.server.end()?;
        host.disk
            .files(QueryLog::FILES)?
            .iter()
            .try_for_each(fs::remove_file)?;
        host.start_again()?;
        Ok((Self, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        let statistics = api(&host.server, "GET", "queries/statistics?period=90d")?;
        ensure!(statistics["queries"].as_u64() > Some(0), "{statistics}");
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        QueryLog.fail_to_write(host)
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        QueryLog.write(host)
    }
}

/// The backup that brings the records back.
struct DynamicZones(String);

impl Store for DynamicZones {
    const FILES: &str = "/example.org.redb";
    const IN_BACKUP: Option<&str> = Some("nas.example.org");

    fn fill() -> anyhow::Result<(Self, Host)> {
        let host = Host::start("dynupdate example.org")?;
        host.output("record set nas.example.org A 192.0.2.20")?;
        Ok((Self(host.output("backup -")?), host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        ensure!(host.address("nas.example.org")? == Some([192, 0, 2, 20].into()));
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        let mut lines =
            (0..).map(|number| format!("record set n{number}.example.org TXT {}", "x".repeat(900)));
        eventually(|| {
            ensure_refused(
                host,
                &lines.next().unwrap_or_default(),
                "dynupdate_store_failed",
            )
        })
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        host.output("record set later.example.org A 192.0.2.21")
            .map(drop)
    }

    fn recover(&mut self, host: &Host) -> anyhow::Result<()> {
        host.until(|host| {
            let problems = api_get(&host.server, "status")?["problems"].to_string();
            ensure!(
                problems.contains("dynupdate_store_failed")
                    || problems.contains("dynupdate_database_deleted"),
                "{problems}"
            );
            Ok(())
        })?;
        host.restore(&self.0)?;
        await_cleared(&host.server, "dynupdate_database_deleted")
    }
}

/// The primary, which answers only while it is not stopped.
struct SecondaryZones(TestServer);

impl SecondaryZones {
    /// Gives the primary's zone a new address for `later`, and waits until the server has it.
    fn transfer(&mut self, host: &Host, later: u8) -> anyhow::Result<()> {
        self.0 = start_primary(self.0.ports, later)?;
        host.server
            .ports
            .await_address("later.example.org", [192, 0, 2, later])?;
        self.0.end()
    }
}

fn start_primary(ports: ServerPorts, later: u8) -> anyhow::Result<TestServer> {
    let zone = format!(
        "@ 60 SOA ns admin {later} 1 1 86400 60\n@ NS ns.example.net.\nnas A 192.0.2.20\nlater A 192.0.2.{later}\n"
    );
    let corefile = "example.org:@dns {\nbind 127.0.0.1\nfile zone\ntransfer {\nto *\n}\n}\n";
    TestServer::spawn(portolan().file("zone", &zone), ports, corefile)
}

impl Store for SecondaryZones {
    const FILES: &str = ".zone";
    const EXPIRES: bool = true;

    fn fill() -> anyhow::Result<(Self, Host)> {
        let mut primary = start_primary(ServerPorts::choose(), 1)?;
        primary.process.wait_for_line("Portolan-")?;
        let host = Host::start(&format!(
            "secondary example.org {{;transfer from {};store @disk/copies;}}",
            primary.addr()
        ))?;
        host.await_files(Self::FILES, 1)?;
        primary.end()?;
        Ok((Self(primary), host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        DynamicZones::ensure_served(host)
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        self.transfer(host, 2)?;
        await_raised(&host.server, "store_fails", "").map(drop)
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        self.transfer(host, 3)?;
        host.until(|host| {
            let copy = fs::read_to_string(host.disk.path().join("copies/example.org.zone"))?;
            ensure!(copy.contains("192.0.2.3"), "{copy}");
            Ok(())
        })
    }
}
