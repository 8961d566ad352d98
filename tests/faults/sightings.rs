//! The stored sightings of devices.

use std::fs;
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::wait::pause;

use super::host::Host;
use super::stores::Store;

pub(super) struct Sightings;

const DEVICE: &str = "127.0.0.7";

impl Store for Sightings {
    const FILES: &str = "/sightings";
    const EXPIRES: bool = true;

    fn fill() -> anyhow::Result<(Self, Host)> {
        let host = Host::start("querylog")?;
        Self.write(&host).map(|()| (Self, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        ensure!(is_stored(host, DEVICE));
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        query_from(host, "127.0.0.8")?;
        pause(Duration::from_secs(7));
        ensure!(!is_stored(host, "127.0.0.8"));
        Ok(())
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        host.until(|host| query_from(host, DEVICE).and_then(|()| Self::ensure_served(host)))
    }
}

#[test]
#[ignore = "needs mounts, faketime"]
fn sightings_outlive_a_restart_and_follow_the_privacy_of_the_query_log() -> anyhow::Result<()> {
    let mut host = Host::start("querylog {;except_clients 127.0.0.9;}")?;
    Sightings.write(&host)?;
    host.restart()?;
    host.until(|host| {
        query_from(host, "127.0.0.9")?;
        query_from(host, "127.0.0.8")?;
        ensure!(is_stored(host, "127.0.0.8"));
        Ok(())
    })?;
    ensure!(is_stored(&host, DEVICE) && !is_stored(&host, "127.0.0.9"));
    host.output("queries clear")?;
    host.await_files(Sightings::FILES, 0)
}

fn query_from(host: &Host, address: &str) -> anyhow::Result<()> {
    host.server
        .udp()
        .source(address.parse()?)
        .query("www.example.com", RecordType::A)
        .map(drop)
}

fn is_stored(host: &Host, address: &str) -> bool {
    let text = fs::read_to_string(host.disk.path().join("recovery/sightings"));
    text.is_ok_and(|text| text.contains(address) && text.ends_with("}]"))
}
