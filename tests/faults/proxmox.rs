//! The remembered CA of a Proxmox cluster.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::proxmox::{FakeProxmox, TOKEN};
use portolan_testkit::wait::{eventually, pause};
use tempfile::TempDir;

use super::containers::problems;
use super::host::Host;
use super::stores::Store;
use crate::problems::await_raised;

/// A cluster whose certificate has been renewed, so that only its CA makes the server trust it.
pub(super) struct ProxmoxCa {
    proxmox: FakeProxmox,
    /// The fingerprint in the Corefile.
    fingerprint: String,
    _token_directory: TempDir,
}

/// A time in which the server writes a change.
const WRITE_TIME: Duration = Duration::from_secs(1);

impl Store for ProxmoxCa {
    const FILES: &str = ".ca";

    fn fill() -> anyhow::Result<(Self, Host)> {
        let proxmox = FakeProxmox::start()?;
        proxmox.add_container(104, "wiki", "192.0.2.104");
        let directory = TempDir::new()?;
        let token_file = directory.path().join("token");
        fs::write(&token_file, TOKEN)?;
        let fingerprint = proxmox.fingerprint();
        let host = Host::start(&format!(
            "custom-records;proxmox {} {{;token_file {};fingerprint {fingerprint};}}",
            proxmox.url(),
            token_file.display()
        ))?;
        host.await_files(Self::FILES, 1)?;
        proxmox.renew_certificates()?;
        let store = Self {
            proxmox,
            fingerprint,
            _token_directory: directory,
        };
        Ok((store, host))
    }

    fn ensure_served(host: &Host) -> anyhow::Result<()> {
        // A name that is only held has a shorter TTL.
        let response = host.server.udp().query("wiki.home.arpa", RecordType::A)?;
        ensure!(response.answers.first().context("no address")?.ttl == 60);
        ensure!(!problems(&host.server)?.contains(&"proxmox_untrusted".to_owned()));
        Ok(())
    }

    fn fail_to_write(&mut self, host: &Host) -> anyhow::Result<()> {
        let stored = count_stored(host)?;
        self.pin_new_certificate(host)?;
        pause(WRITE_TIME);
        ensure!(count_stored(host)? == stored);
        restore_corefile(host)
    }

    fn write(&mut self, host: &Host) -> anyhow::Result<()> {
        let stored = count_stored(host)?;
        self.pin_new_certificate(host)?;
        host.until(|host| {
            ensure!(count_stored(host)? > stored);
            Ok(())
        })?;
        restore_corefile(host)
    }

    /// The manual says to make the fingerprint match again. Here the certificate changes instead
    /// of the Corefile, which the next start uses too.
    fn recover(&mut self, host: &Host) -> anyhow::Result<()> {
        await_raised(&host.server, "proxmox_untrusted", "")?;
        self.proxmox.restore_certificates();
        host.until(|host| {
            ensure!(count_stored(host)? == 1);
            Self::ensure_served(host)
        })?;
        self.proxmox.renew_certificates()
    }
}

impl ProxmoxCa {
    /// Reloads with the fingerprint of a new certificate, for which the CA needs another file.
    fn pin_new_certificate(&self, host: &Host) -> anyhow::Result<()> {
        let count_requests = || self.proxmox.requests("/certificates/info").len();
        let before = count_requests();
        self.proxmox.renew_certificates()?;
        let corefile = host
            .corefile
            .replace(&self.fingerprint, &self.proxmox.fingerprint());
        host.server.reload(&corefile)?;
        ensure!(eventually(|| count_requests() > before));
        Ok(())
    }
}

fn restore_corefile(host: &Host) -> anyhow::Result<()> {
    host.server.reload(&host.corefile)?;
    host.until(ProxmoxCa::ensure_served)
}

/// Counts the files that have a whole certificate.
fn count_stored(host: &Host) -> anyhow::Result<usize> {
    Ok(host
        .disk
        .files(ProxmoxCa::FILES)?
        .iter()
        .filter(|path| fs::read_to_string(path).is_ok_and(|text| text.contains("END CERTIFICATE")))
        .count())
}
