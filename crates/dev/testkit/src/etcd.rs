//! A real etcd cluster on free loopback ports.

mod gateway;

use std::fs;

use anyhow::{Context as _, ensure};
use tempfile::{NamedTempFile, TempDir};

use crate::process::{ProcessBuilder, Signal, TestProcess, free_port};
use crate::tls::{CertificateValidity, TestAuthority};
use crate::wait::eventually;

/// An etcd cluster whose members stop when it is dropped.
///
/// Each member has one port for the server under test, and another for the methods of this type.
#[derive(Debug)]
pub struct EtcdCluster {
    members: Vec<EtcdMember>,
    directory: TempDir,
    uses_tls: bool,
    /// The password of `root`, once authentication is enabled.
    password: Option<String>,
}

#[derive(Debug)]
struct EtcdMember {
    client_port: u16,
    control_port: u16,
    peer_port: u16,
    process: Option<TestProcess>,
    is_frozen: bool,
}

impl EtcdCluster {
    /// Starts a cluster of `members` members, and waits until it has a leader.
    ///
    /// # Errors
    ///
    /// Fails if etcd is not installed or does not start.
    pub fn start(members: usize) -> anyhow::Result<Self> {
        let mut cluster = Self::new(members, false)?;
        cluster.start_all()?;
        Ok(cluster)
    }

    /// Starts one member that requires TLS and a client certificate. See [`Self::tls_property`].
    ///
    /// # Errors
    ///
    /// Fails if etcd is not installed or does not start.
    pub fn start_with_tls() -> anyhow::Result<Self> {
        let mut cluster = Self::new(1, true)?;
        let authority = TestAuthority::new()?;
        fs::write(cluster.path("ca.pem"), authority.pem())?;
        for name in ["server", "client"] {
            let names = ["127.0.0.1", "localhost"];
            let identity = authority.issue(&names, CertificateValidity::Current)?;
            fs::write(cluster.path(&format!("{name}.pem")), identity.certificate)?;
            fs::write(cluster.path(&format!("{name}.key")), identity.key)?;
        }
        cluster.start_all()?;
        Ok(cluster)
    }

    /// Returns the client URL of each member.
    pub fn urls(&self) -> Vec<String> {
        let scheme = if self.uses_tls { "https" } else { "http" };
        self.members
            .iter()
            .map(|member| format!("{scheme}://127.0.0.1:{}", member.client_port))
            .collect()
    }

    /// Returns the Corefile line `endpoint URL...` with all members.
    pub fn endpoint_property(&self) -> String {
        format!("endpoint {}", self.urls().join(" "))
    }

    /// Returns the Corefile line `tls CERT KEY CA` for a cluster from [`Self::start_with_tls`].
    pub fn tls_property(&self) -> String {
        let files = ["client.pem", "client.key", "ca.pem"].map(|name| self.path(name));
        format!("tls {}", files.join(" "))
    }

    /// Kills a member with SIGKILL. Its data remains.
    pub fn kill(&mut self, member: usize) {
        self.members[member].process = None;
    }

    /// Starts a member again, after killing it if it runs. Waits for a leader if enough members
    /// run to elect one.
    ///
    /// # Errors
    ///
    /// Fails if the member does not start.
    pub fn restart(&mut self, member: usize) -> anyhow::Result<()> {
        self.spawn(member, true)?;
        self.wait_for(member)
    }

    /// Restarts a member without its client URL, so that only the methods of this type reach it.
    /// [`Self::restart`] undoes this.
    ///
    /// # Errors
    ///
    /// Fails if the member does not start.
    pub fn hide(&mut self, member: usize) -> anyhow::Result<()> {
        self.spawn(member, false)?;
        self.wait_for(member)
    }

    /// Stops a member with SIGSTOP. Its connections stay open.
    ///
    /// # Errors
    ///
    /// Fails if the member does not run.
    pub fn freeze(&mut self, member: usize) -> anyhow::Result<()> {
        self.signal(member, Signal::SIGSTOP)
    }

    /// Lets a frozen member continue.
    ///
    /// # Errors
    ///
    /// Fails if the member does not run.
    pub fn thaw(&mut self, member: usize) -> anyhow::Result<()> {
        self.signal(member, Signal::SIGCONT)
    }

    /// Restarts all members without their data. The cluster keeps its ID, and its revision starts
    /// again, as after restoring an old backup.
    ///
    /// # Errors
    ///
    /// Fails if a member does not start.
    pub fn erase(&mut self) -> anyhow::Result<()> {
        for member in 0..self.members.len() {
            self.kill(member);
            fs::remove_dir_all(self.path(&format!("m{member}")))?;
        }
        self.password = None;
        self.start_all()
    }

    /// Saves a snapshot of a cluster of one member.
    ///
    /// # Errors
    ///
    /// Fails if `etcdctl` does.
    pub fn back_up(&self) -> anyhow::Result<NamedTempFile> {
        let file = NamedTempFile::new()?;
        let endpoint = format!("--endpoints=127.0.0.1:{}", self.members[0].control_port);
        let path = file.path().display().to_string();
        run_etcdctl(&[&endpoint, "snapshot", "save", &path])?;
        Ok(file)
    }

    /// Replaces the data of a cluster of one member with a snapshot, and starts it as
    /// [`Self::hide`] does.
    ///
    /// # Errors
    ///
    /// Fails if `etcdctl` does, or if the member does not start.
    pub fn restore_hidden(&mut self, snapshot: &NamedTempFile) -> anyhow::Result<()> {
        self.kill(0);
        let data = self.path("m0");
        let port = self.members[0].peer_port;
        fs::remove_dir_all(&data)?;
        run_etcdctl(&[
            "snapshot",
            "restore",
            &snapshot.path().display().to_string(),
            "--name=m0",
            &format!("--data-dir={data}"),
            &format!("--initial-advertise-peer-urls=http://127.0.0.1:{port}"),
            &format!("--initial-cluster=m0=http://127.0.0.1:{port}"),
        ])?;
        self.hide(0)
    }

    fn new(members: usize, uses_tls: bool) -> anyhow::Result<Self> {
        let member = |_| EtcdMember {
            client_port: free_port(),
            control_port: free_port(),
            peer_port: free_port(),
            process: None,
            is_frozen: false,
        };
        Ok(Self {
            members: (0..members).map(member).collect(),
            directory: data_directory()?,
            uses_tls,
            password: None,
        })
    }

    fn start_all(&mut self) -> anyhow::Result<()> {
        (0..self.members.len()).try_for_each(|member| self.spawn(member, true))?;
        (0..self.members.len()).try_for_each(|member| self.wait_for(member))
    }

    fn spawn(&mut self, index: usize, is_reachable: bool) -> anyhow::Result<()> {
        self.kill(index);
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let peers: Vec<_> = self
            .members
            .iter()
            .enumerate()
            .map(|(n, member)| format!("m{n}={}", url(member.peer_port)))
            .collect();
        let member = &self.members[index];
        let mut clients = url(member.control_port);
        if is_reachable {
            clients = format!("{clients},{}", self.urls()[index]);
        }
        // A single member needs no time for an election.
        let election = if peers.len() == 1 { 100 } else { 1000 };
        let mut arguments = vec![
            format!("--name=m{index}"),
            format!("--data-dir={}", self.path(&format!("m{index}"))),
            format!("--listen-client-urls={clients}"),
            format!("--advertise-client-urls={clients}"),
            format!("--listen-peer-urls={}", url(member.peer_port)),
            format!("--initial-advertise-peer-urls={}", url(member.peer_port)),
            format!("--initial-cluster={}", peers.join(",")),
            format!("--election-timeout={election}"),
            format!("--heartbeat-interval={}", election / 10),
            "--bcrypt-cost=4".to_owned(),
        ];
        if self.uses_tls {
            arguments.extend([
                format!("--cert-file={}", self.path("server.pem")),
                format!("--key-file={}", self.path("server.key")),
                format!("--trusted-ca-file={}", self.path("ca.pem")),
                "--client-cert-auth".to_owned(),
            ]);
        }
        let builder = ProcessBuilder::program("etcd")?;
        let process = builder.args(arguments.iter().map(String::as_str)).start()?;
        let member = &mut self.members[index];
        member.process = Some(process);
        member.is_frozen = false;
        Ok(())
    }

    fn wait_for(&self, index: usize) -> anyhow::Result<()> {
        if self.responsive().count() * 2 <= self.members.len() {
            return Ok(());
        }
        let member = &self.members[index];
        let is_healthy = eventually(|| gateway::has_leader(member.control_port));
        let lines = member.process.iter().flat_map(TestProcess::lines);
        ensure!(
            is_healthy,
            "etcd did not start:\n{}",
            lines.collect::<Vec<_>>().join("\n")
        );
        Ok(())
    }

    fn signal(&mut self, member: usize, signal: Signal) -> anyhow::Result<()> {
        let member = &mut self.members[member];
        member.is_frozen = signal == Signal::SIGSTOP;
        let process = member.process.as_ref().context("the member does not run")?;
        process.signal(signal)
    }

    fn responsive(&self) -> impl Iterator<Item = &EtcdMember> {
        self.members
            .iter()
            .filter(|it| it.process.is_some() && !it.is_frozen)
    }

    fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }
}

fn run_etcdctl(arguments: &[&str]) -> anyhow::Result<()> {
    let mut command = std::process::Command::new(crate::program::find("etcdctl")?);
    let output = command.args(arguments).env("ETCDCTL_API", "3").output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

/// Creates a directory in memory, which spares the tests the flushes of a busy disk, or else on the
/// disk. Each member reserves 128 MB, and an ordinary container has 64 MiB of shared memory.
fn data_directory() -> std::io::Result<TempDir> {
    const MIN_FREE_MEBIBYTES: u128 = 2_048;
    let free = nix::sys::statvfs::statvfs("/dev/shm")
        .map(|space| u128::from(space.blocks_available()) * u128::from(space.fragment_size()));
    if free.is_ok_and(|bytes| bytes >> 20 >= MIN_FREE_MEBIBYTES) {
        TempDir::new_in("/dev/shm").or_else(|_| TempDir::new())
    } else {
        TempDir::new()
    }
}
