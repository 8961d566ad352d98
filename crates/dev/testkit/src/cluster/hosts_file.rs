//! The `/etc/hosts` of a test node.

use std::io::Write as _;
use std::net::Ipv4Addr;

use anyhow::Context as _;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use tempfile::NamedTempFile;

/// A temporary file that stands in for `/etc/hosts`.
#[derive(Debug)]
pub(super) struct HostsFile(NamedTempFile);

impl HostsFile {
    /// Writes the file of the host `own_name`, to which Debian gives the address 127.0.1.1. The other
    /// `hosts` have their real addresses.
    pub(super) fn as_on_debian(
        own_name: &str,
        hosts: &[(String, Ipv4Addr)],
    ) -> anyhow::Result<Self> {
        let mut file = NamedTempFile::new()?;
        writeln!(file, "127.0.0.1\tlocalhost")?;
        writeln!(file, "127.0.1.1\t{own_name}")?;
        writeln!(file, "::1\tlocalhost ip6-localhost ip6-loopback")?;
        for (name, address) in hosts.iter().filter(|(name, _)| name != own_name) {
            writeln!(file, "{address}\t{name}")?;
        }
        Ok(Self(file))
    }

    /// Makes the file the `/etc/hosts` of this thread, and of the programs that it starts.
    pub(super) fn mount_for_this_thread(&self) -> anyhow::Result<()> {
        const NONE: Option<&str> = None;
        unshare(CloneFlags::CLONE_NEWNS).context("a mount namespace")?;
        // Without this, the next mount could reach the machine's own namespace.
        mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;
        let file = Some(self.0.path());
        mount(file, "/etc/hosts", NONE, MsFlags::MS_BIND, NONE).context("mounting /etc/hosts")
    }
}
