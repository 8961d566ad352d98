//! A private OpenSSH server in front of an engine, and an `ssh` command that is set up for it.
//!
//! The server listens on the loopback interface. It has its own `/etc/passwd` and `/run` in a mount
//! namespace, so it uses neither the accounts nor the engine of the machine.

use std::fs;
use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::program;
use tempfile::TempDir;

use crate::support::portolan;

/// The user ID of `nobody`, who owns the client's key.
pub(super) const NOBODY: u32 = 65534;

/// The server's configuration. `DIR` and `PORT` are placeholders.
const SERVER_CONFIG: &str = "\
ListenAddress 127.0.0.1:PORT
HostKey DIR/host
AuthorizedKeysFile DIR/authorized_keys
PidFile none
PermitRootLogin yes
StrictModes no
UsePAM no
";

const CLIENT_CONFIG: &str = "\
IdentityFile DIR/client
IdentityAgent none
UserKnownHostsFile DIR/known_hosts
GlobalKnownHostsFile /dev/null
UpdateHostKeys no
";

const ACCOUNTS: &str = "\
sshd:*:65534:65534::/run/sshd:/bin/false
dns:*:0:0::DIR:/bin/sh
";

/// Records each run, and selects the configuration. `ssh` ignores `HOME`, and would otherwise read
/// the files of the user who runs the tests.
const CLIENT: &str = "\
#!/bin/sh
echo $$ $(id -u) >> DIR/runs
exec CLIENT -F DIR/ssh_config \"$@\"
";

const START: &str = "\
mount --bind DIR/passwd /etc/passwd && mount -t tmpfs -o mode=755 none /run && mkdir -m 755 /run/sshd &&
ln -s \"$0\" /run/docker.sock && exec SERVER -D -e -f DIR/sshd_config
";

/// A running OpenSSH server with the account `dns`.
pub(super) struct Sshd {
    process: TestProcess,
    port: u16,
    directory: TempDir,
}

/// One run of the `ssh` command.
#[derive(Debug)]
pub(super) struct SshRun {
    pub(super) pid: u32,
    pub(super) uid: u32,
}

impl Sshd {
    /// Starts a server on which the default Docker socket leads to `engine`, a `unix://` URL.
    pub(super) fn start(engine: &str) -> anyhow::Result<Self> {
        program::require_root()?;
        program::require(&["ssh-keygen", "docker", "unshare", "mount"])?;
        let client = program::find("ssh")?;
        let server = program::find("sshd")?;
        let directory = TempDir::new()?;
        let port = free_port();
        let path = |name: &str| directory.path().join(name);
        let fill = |text: &str| {
            text.replace("PORT", &port.to_string())
                .replace("DIR", &directory.path().display().to_string())
                .replace("CLIENT", &client.display().to_string())
                .replace("SERVER", &server.display().to_string())
        };
        let public_key = |name: &str| {
            let mut keygen = program::command("ssh-keygen");
            keygen.args(["-q", "-t", "ed25519", "-N", "", "-f"]);
            ensure!(keygen.arg(path(name)).status()?.success(), "ssh-keygen");
            Ok(fs::read_to_string(path(name).with_extension("pub"))?)
        };
        let known_host = format!("[127.0.0.1]:{port} {}", public_key("host")?);
        for (name, text, mode) in [
            ("known_hosts", known_host, 0o644),
            ("authorized_keys", public_key("client")?, 0o644),
            ("sshd_config", fill(SERVER_CONFIG), 0o644),
            ("ssh_config", fill(CLIENT_CONFIG), 0o644),
            ("passwd", fill(ACCOUNTS), 0o644),
            ("ssh", fill(CLIENT), 0o755),
            ("runs", String::new(), 0o644),
        ] {
            fs::write(path(name), text)?;
            fs::set_permissions(path(name), Permissions::from_mode(mode))?;
        }
        fs::set_permissions(directory.path(), Permissions::from_mode(0o755))?;
        for name in ["client", "runs"] {
            chown(path(name), Some(NOBODY), None)?;
        }
        let socket = engine.strip_prefix("unix://").context("not a socket")?;
        let process = ProcessBuilder::program("unshare")?
            .args(["--mount", "--propagation", "private", "sh", "-c"])
            .args([fill(START).as_str(), socket])
            .start()?;
        process.wait_for_line("Server listening")?;
        Ok(Self {
            process,
            port,
            directory,
        })
    }

    /// Returns the URL of the engine behind the server.
    pub(super) fn url(&self) -> String {
        format!("ssh://dns@127.0.0.1:{}", self.port)
    }

    /// Returns a command that starts Portolan with this server's `ssh` command in its `PATH`.
    pub(super) fn portolan(&self) -> ProcessBuilder {
        let path = format!(
            "{}:{}",
            self.directory.path().display(),
            program::search_path()
        );
        portolan().env("PATH", &path)
    }

    /// Returns the path of a file such as `known_hosts` or `authorized_keys`.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the runs of the `ssh` command so far.
    pub(super) fn runs(&self) -> anyhow::Result<Vec<SshRun>> {
        let parse = |line: &str| {
            let (pid, uid) = line.split_once(' ').context("an incomplete line")?;
            Ok(SshRun {
                pid: pid.parse()?,
                uid: uid.parse()?,
            })
        };
        let runs = fs::read_to_string(self.file("runs"))?;
        runs.lines().map(parse).collect()
    }

    /// Returns the server's log.
    pub(super) fn log(&self) -> String {
        self.process.lines().join("\n")
    }
}
