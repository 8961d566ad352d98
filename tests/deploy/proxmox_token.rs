//! Tests of the block in the guide that creates a token on a Proxmox node.

use std::fs;
use std::process::Output;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use portolan_testkit::tls::PemIdentity;
use tempfile::TempDir;

use super::files::{deploy, succeed};
use super::setup::write_script;
use crate::cli::fixture::{BINARY, run_to_completion};

const GUIDE: &str = include_str!("../../docs/guides/machines.md");

const SECRET: &str = "3f2b8c1e-5d47-4a90-b6e3-7c1d9f0a2e58";

/// Like the real command, this refuses to add a role or a user twice.
const PVEUM: &str = r#"echo "$*" >>calls
case "$1 $2" in
"role add" | "user add") mkdir "$3" ;;
"user token")
    [ ! -e no-quorum ] || { echo "cluster not ready - no quorum?" >&2; exit 255; }
    printf '{"full-tokenid":"%s!%s","info":{"privsep":"0"},"value":"%s"}\n' "$4" "$5" "$SECRET"
    ;;
esac"#;

#[test]
#[ignore = "needs openssl"]
fn the_block_asks_only_for_the_read_rights_of_each_version() -> anyhow::Result<()> {
    let node = Node::new()?;
    for (version, change) in [
        ("8.4.1", "role add PortolanGuests --privs VM.Audit\n"),
        (
            "9.3.1",
            "role modify PortolanGuests --privs VM.Audit,VM.GuestAgent.Audit\n",
        ),
    ] {
        let lines = node.printed_lines(version)?;
        assert_eq!(lines[0], "PROXMOX_URL=https://192.0.2.11:8006");
        ensure!(lines[1].starts_with("PROXMOX_TOKEN=portolan@pve!dns-"));
        ensure!(lines[1].ends_with(&format!("={SECRET}")));
        assert_eq!(lines[2], node.fingerprint_line("pve-ssl.pem")?);
        let calls = fs::read_to_string(node.0.path().join("calls"))?;
        ensure!(calls.contains(change), "{calls}");

        let mut check = program::command("env");
        check
            .args(lines)
            .args([BINARY, "check"])
            .arg(deploy("home/Corefile"));
        run_to_completion(check, "")?.ensure_code(0)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs openssl"]
fn a_custom_certificate_gives_its_fingerprint_and_the_name_of_the_node() -> anyhow::Result<()> {
    let node = Node::new()?;
    for (names, host) in [
        (["example.org", "*.example.org"], "pve1.example.org"),
        (["localhost", "lab.example.org"], "lab.example.org"),
        (["localhost", "192.0.2.11"], "192.0.2.11"),
    ] {
        node.install_certificate("pveproxy-ssl.pem", &names)?;
        let lines = node.printed_lines("9.3.1")?;
        assert_eq!(lines[0], format!("PROXMOX_URL=https://{host}:8006"));
        assert_eq!(lines[2], node.fingerprint_line("pveproxy-ssl.pem")?);
    }
    Ok(())
}

#[test]
#[ignore = "needs openssl"]
fn an_error_prints_no_variable_and_leaves_the_shell_open() -> anyhow::Result<()> {
    let node = Node::new()?;
    fs::write(node.0.path().join("no-quorum"), "")?;
    let output = node.paste("9.3.1", "echo still open")?;
    assert_eq!(String::from_utf8(output.stdout)?, "still open\n");
    ensure!(String::from_utf8(output.stderr)?.contains("no quorum"));
    Ok(())
}

/// A directory with the commands and the certificates of a Proxmox node.
struct Node(TempDir);

impl Node {
    fn new() -> anyhow::Result<Self> {
        let node = Self(TempDir::new()?);
        let bin = node.0.path().join("bin");
        write_script(&bin.join("pveum"), PVEUM)?;
        write_script(&bin.join("pveversion"), "echo pve-manager/$VERSION/0a1b2c")?;
        write_script(
            &bin.join("hostname"),
            "case $1 in -s) echo pve1 ;; -i) echo 192.0.2.11 2001:db8::11 ;; esac",
        )?;
        node.install_certificate("pve-ssl.pem", &["localhost", "pve1.lan"])?;
        Ok(node)
    }

    fn install_certificate(&self, file: &str, names: &[&str]) -> anyhow::Result<()> {
        let identity = PemIdentity::self_signed(names)?;
        Ok(fs::write(self.0.path().join(file), identity.certificate)?)
    }

    fn fingerprint_line(&self, file: &str) -> anyhow::Result<String> {
        let printed = succeed(
            program::command("openssl")
                .args(["x509", "-noout", "-fingerprint", "-sha256", "-in", file])
                .current_dir(&self.0),
        )?;
        let (_, fingerprint) = printed.trim().split_once('=').context("no fingerprint")?;
        Ok(format!("PROXMOX_FINGERPRINT={fingerprint}"))
    }

    /// Runs the block, and then the command `next` in the same shell.
    fn paste(&self, version: &str, next: &str) -> anyhow::Result<Output> {
        let (_, rest) = GUIDE.split_once("~~~ sh\n").context("no block")?;
        let (block, _) = rest.split_once("~~~").context("no end of the block")?;
        let script = block.replace("/etc/pve/local/", "") + next;
        let path = format!("{}/bin:{}", self.0.path().display(), program::search_path());
        Ok(program::command("bash")
            .args(["-c", &script])
            .envs([("PATH", &*path), ("VERSION", version), ("SECRET", SECRET)])
            .current_dir(&self.0)
            .output()?)
    }

    /// Runs the block, which must print three lines and nothing else.
    fn printed_lines(&self, version: &str) -> anyhow::Result<Vec<String>> {
        let output = self.paste(version, "")?;
        ensure!(output.stderr.is_empty(), "{output:?}");
        let lines: Vec<_> = String::from_utf8(output.stdout)?
            .lines()
            .map(str::to_owned)
            .collect();
        ensure!(lines.len() == 3, "{lines:?}");
        Ok(lines)
    }
}
