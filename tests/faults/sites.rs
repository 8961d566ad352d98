//! The stored sites of a reverse proxy.

use std::fs;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::wait::pause;
use tempfile::TempDir;

use super::host::Host;
use super::stores::Store;

/// The directory of a Caddyfile that is intact only while the server is to write, and the number of its versions.
pub(super) struct ProxySites(TempDir, usize);

const WIKI: &str = "wiki.example.org";
const ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 10);

/// A time in which the server writes a change.
const WRITE_TIME: Duration = Duration::from_secs(1);

impl Store for ProxySites {
    const FILES: &str = ".items";
    const OWN_PROBLEMS: &[&str] = &["bad_proxy_file"];

    fn fill() -> anyhow::Result<(Self, Host)> {
        let mut store = Self(TempDir::new()?, 0);
        let directory = store.0.path().display();
        let host = Host::start(&format!(
            "custom-records;proxy-names {directory} {{;address {ADDRESS};}}"
        ))?;
        store.write(&host)?;
        Ok((store, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        ensure!(host.address(WIKI)? == Some(ADDRESS));
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        let name = self.add_site(host)?;
        pause(WRITE_TIME);
        ensure!(!is_stored(host, &name)?);
        Ok(())
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        let name = self.add_site(host)?;
        host.until(|host| {
            ensure!(is_stored(host, &name)?);
            Ok(())
        })?;
        Ok(fs::write(self.0.path().join("Caddyfile"), "}\n")?)
    }
}

impl ProxySites {
    /// Writes the Caddyfile with a new site, and returns its name once that is served.
    fn add_site(&mut self, host: &Host) -> anyhow::Result<String> {
        self.1 += 1;
        let name = format!("n{}.example.org", self.1);
        fs::write(
            self.0.path().join("Caddyfile"),
            format!("{WIKI}, {name} {{\n}}\n"),
        )?;
        host.server.ports.await_address(&name, ADDRESS.octets())?;
        Ok(name)
    }
}

fn is_stored(host: &Host, name: &str) -> anyhow::Result<bool> {
    let has_name = |entry: fs::DirEntry| {
        entry
            .file_name()
            .to_string_lossy()
            .ends_with(ProxySites::FILES)
            && fs::read_to_string(entry.path()).is_ok_and(|text| text.contains(name))
    };
    Ok(fs::read_dir(host.disk.path().join("recovery"))?
        .flatten()
        .any(has_name))
}
