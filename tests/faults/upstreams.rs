//! The last known upstreams.

use std::fs;

use anyhow::ensure;

use super::host::Host;
use super::stores::Store;
use crate::dns::upstream::ScriptedUpstream;
use crate::upstreams::host::resolver;

/// The upstream of the Corefile, and the one that is chosen in its place.
pub(super) struct Upstreams {
    chosen: ScriptedUpstream,
    _replaced: ScriptedUpstream,
}

impl Store for Upstreams {
    const FILES: &str = "/recovery/upstreams";
    const IN_BACKUP: Option<&str> = Some("upstreams/.");

    fn fill() -> anyhow::Result<(Self, Host)> {
        let replaced = resolver(1)?;
        let host = Host::start(&format!("forward . {} {{;settings;}}", replaced.addr()))?;
        let store = Self {
            chosen: resolver(2)?,
            _replaced: replaced,
        };
        host.output(&store.command("."))?;
        host.await_files(Self::FILES, 1)?;
        Ok((store, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        ensure!(host.address("www.example.net")? == Some([192, 0, 2, 2].into()));
        Ok(())
    }

    /// On a full disk, the settings themselves may still have room for the change.
    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        let ended = host.run(&self.command("unwritten.example.org"), "")?;
        if ended.code == Some(0) {
            host.server
                .await_count("cannot store the last known upstreams", 1)?;
        }
        ensure!(!is_stored(host, "unwritten.example.org"));
        Ok(())
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        host.output(&self.command("later.example.org"))?;
        await_stored(host, "later.example.org")
    }

    /// The server writes the file again from its settings.
    fn recover(&mut self, host: &Host) -> anyhow::Result<()> {
        await_stored(host, &self.chosen.addr().to_string())
    }
}

impl Upstreams {
    fn command(&self, zone: &str) -> String {
        format!("upstreams set {} --zone {zone}", self.chosen.addr())
    }
}

fn await_stored(host: &Host, text: &str) -> anyhow::Result<()> {
    host.until(|host| {
        ensure!(is_stored(host, text), "{text} is not stored");
        Ok(())
    })
}

fn is_stored(host: &Host, text: &str) -> bool {
    fs::read_to_string(host.disk.path().join("recovery/upstreams"))
        .is_ok_and(|content| content.contains(text))
}
