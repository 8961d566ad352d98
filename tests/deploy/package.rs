//! Tests the Debian package in a container with a minimal Debian and systemd. The container has no
//! route out.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use portolan_testkit::program::{self, require, require_docker, require_root};
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::files::{import_debian, succeed};
use crate::support::static_binary;

/// The name of the image, which is kept for later runs.
const IMAGE: &str = "portolan-test-debian:1";

const SOCKET: &str = "/var/run/docker.sock";

/// The address that the names resolve to.
const HOST_IP: &str = "192.0.2.10";

/// The container's init script, which mounts cgroup v2 if the engine uses v1 and then starts
/// systemd.
const INIT: &str = "if ! [ -e /sys/fs/cgroup/cgroup.procs ]; then
    umount -R /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup
fi
exec /lib/systemd/systemd";

/// A Debian container with systemd on its own internal network. Both are removed on drop.
struct DebianContainer {
    /// The name of both the container and its network.
    name: String,
    /// The container's IP address.
    address: String,
}

impl DebianContainer {
    /// Starts the container with `packages` mounted at /packages.
    fn start(packages: &Path) -> anyhow::Result<Self> {
        let name = format!("portolan-test-debian-{}", std::process::id());
        docker(&["network", "create", "--internal", &name])?;
        let mut debian = Self {
            name,
            address: String::new(),
        };
        let name = debian.name.as_str();
        let packages = format!("{}:/packages:ro", packages.display());
        let socket = format!("{SOCKET}:/run/docker.sock");
        docker(&[
            "run",
            "--detach",
            "--tty",
            "--name",
            name,
            "--hostname",
            "nas",
            "--network",
            name,
            // Grant all capabilities except `SYS_RESOURCE`, which the host itself may lack.
            "--cap-add",
            "ALL",
            "--cap-drop",
            "SYS_RESOURCE",
            "--cgroupns",
            "private",
            "--security-opt",
            "seccomp=unconfined",
            "--security-opt",
            "apparmor=unconfined",
            "--env",
            "container=docker",
            "--tmpfs",
            "/run",
            "--tmpfs",
            "/tmp",
            "--volume",
            &packages,
            "--volume",
            &socket,
            IMAGE,
            "sh",
            "-c",
            INIT,
        ])?;
        let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
        debian.address = docker(&["inspect", "--format", format, name])?
            .trim()
            .parse()?;
        let is_up = || debian.run("systemctl is-active multi-user.target").ok();
        eventually(is_up).context("systemd does not start")?;
        Ok(debian)
    }

    /// Runs a shell command in the container and returns its stdout.
    fn run(&self, line: &str) -> anyhow::Result<String> {
        docker(&["exec", &self.name, "sh", "-c", line])
    }

    /// Returns the journal of the portolan service.
    fn log(&self) -> String {
        self.run("journalctl --unit portolan --no-pager --output cat")
            .unwrap_or_else(|error| error.to_string())
    }

    /// Returns the option of `nsenter` that enters the container's network namespace.
    fn network_option(&self) -> anyhow::Result<String> {
        let process = docker(&["inspect", "--format", "{{.State.Pid}}", &self.name])?;
        Ok(format!("--net=/proc/{}/ns/net", process.trim()))
    }

    /// Waits until `name` resolves to `HOST_IP`. The query is sent from the container's network
    /// namespace to `server`.
    fn await_name(&self, server: &str, port: &str, name: &str) -> anyhow::Result<()> {
        let network = self.network_option()?;
        let server = format!("@{server}");
        let arguments = [
            &network, "dig", &server, "-p", port, "+short", "+time=1", "+tries=1", name,
        ];
        let resolves = || {
            let output = program::command("nsenter").args(arguments).output().ok()?;
            (output.stdout == format!("{HOST_IP}\n").into_bytes()).then_some(())
        };
        eventually(resolves).with_context(|| format!("{name} has no address\n{}", self.log()))
    }
}

impl Drop for DebianContainer {
    fn drop(&mut self) {
        drop(docker(&["rm", "--force", "--volumes", &self.name]));
        drop(docker(&["network", "rm", &self.name]));
    }
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_package_serves_containers_and_an_upgrade_keeps_its_corefile() -> anyhow::Result<()> {
    let directory = packages()?;
    let debian = DebianContainer::start(directory.path())?;
    debian.run("dpkg --install /packages/portolan_*-1_*.deb")?;
    for (line, expected) in [
        ("systemctl is-enabled portolan", "enabled"),
        (
            "systemctl show --property ExecStart --value portolan",
            "/usr/bin/portolan -conf",
        ),
        (
            "portolan check /etc/portolan/Corefile 2>&1",
            "/etc/portolan/Corefile: valid",
        ),
        (
            "portolan check /usr/share/portolan/home/Corefile 2>&1",
            "home/Corefile: valid",
        ),
        (
            "zcat /usr/share/man/man1/portolan-explain.1.gz",
            ".TH portolan-explain 1",
        ),
        (
            "cat /usr/share/bash-completion/completions/portolan",
            "_portolan()",
        ),
    ] {
        let output = debian.run(line)?;
        ensure!(output.contains(expected), "{line}: {output}");
    }

    // The package creates the group. On a host with Docker, it would be the socket's group.
    let group = fs::metadata(SOCKET)?.gid();
    debian.run(&format!(
        "groupmod --non-unique --gid {group} docker; echo HOSTIP={HOST_IP} >/etc/portolan/env; \
         systemctl restart portolan"
    ))?;
    let label = format!("joyride.host.name=app-{}.example.org", std::process::id());
    let app = [
        "run",
        "--detach",
        "--rm",
        "--network",
        "none",
        "--label",
        &label,
        IMAGE,
        "sleep",
        "600",
    ];
    let app = docker(&app)?;
    let name = label.split('=').next_back().context("a name")?;
    let found = debian.await_name("127.0.0.1", "54", name);
    docker(&["rm", "--force", app.trim()])?;
    found?;

    // systemd-resolved occupies port 53.
    let corefile = "/etc/portolan/Corefile";
    debian.run(&format!(
        "echo '{HOST_IP} mine.example.org' >>/etc/hosts.d/hosts; sed -i s/^.:54/.:53/ {corefile}; \
         ! systemctl restart portolan"
    ))?;
    let is_logged = || {
        debian
            .log()
            .contains("is used by systemd-resolved")
            .then_some(())
    };
    eventually(is_logged).with_context(|| debian.log())?;
    debian.run(&format!(
        "sed -i '/^.:53/a bind {}' {corefile}; systemctl reset-failed; systemctl restart portolan",
        debian.address
    ))?;
    debian.await_name(&debian.address, "53", "mine.example.org")?;

    resolves_over_tls(&debian)?;

    let before = debian.run(&format!("cat {corefile}"))?;
    restart_and_upgrade_without_loss(&debian)?;
    ensure!(
        debian.run(&format!("cat {corefile}"))? == before,
        "the Corefile is another one"
    );
    debian.await_name(&debian.address, "53", "mine.example.org")?;
    only_a_purge_removes_the_configuration_and_the_state(&debian)?;
    let socket = debian.run("systemctl is-active portolan.socket || true")?;
    ensure!(socket.trim() == "inactive", "{socket}");
    Ok(())
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_service_takes_commands_right_after_a_restart_and_reloads() -> anyhow::Result<()> {
    let directory = packages()?;
    let debian = DebianContainer::start(directory.path())?;
    let script = "set -e; dpkg --install /packages/portolan_*-1_*.deb
         (echo BIND=127.0.0.1; echo UPSTREAMS=127.0.0.1:9) >/etc/portolan/env
         cp /usr/share/portolan/home/Corefile /etc/portolan/Corefile
         systemctl restart portolan
         grep -q @portolan/53 /proc/net/unix
         portolan block deny ads.example.net
         test ! -e /bin/kill
         systemctl reload portolan";
    debian.run(script).with_context(|| debian.log())?;
    eventually(|| {
        let log = debian.log();
        ensure!(log.contains("Reloading complete"), "{log}");
        Ok(())
    })
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_variable_selects_the_corefile_for_a_proxy_machine() -> anyhow::Result<()> {
    let directory = packages()?;
    let debian = DebianContainer::start(directory.path())?;
    let script = format!(
        "set -e; dpkg --install /packages/portolan_*-1_*.deb
         mkdir /etc/caddy
         printf 'wiki.example.org {{\\nreverse_proxy app\\n}}\\n' >/etc/caddy/Caddyfile
         chmod -R a+rX /etc/caddy
         echo PORTOLAN_COREFILE=/usr/share/portolan/proxy/Corefile >/etc/portolan/env
         echo CLUSTER_SECRET=0123456789abcdef >>/etc/portolan/env
         echo PROXY_FILES=/etc/caddy >>/etc/portolan/env
         echo HOSTIP={HOST_IP} >>/etc/portolan/env
         systemctl restart portolan"
    );
    debian.run(&script).with_context(|| debian.log())?;
    debian.await_name("127.0.0.1", "54", "wiki.example.org")?;
    debian.await_name("127.0.0.1", "54", "nas.home.arpa")
}

fn only_a_purge_removes_the_configuration_and_the_state(
    debian: &DebianContainer,
) -> anyhow::Result<()> {
    let paths = "/etc/portolan/Corefile /var/lib/portolan /var/lib/private/portolan";
    debian.run("touch /var/lib/portolan/kept && dpkg --remove portolan")?;
    debian.run(&format!("ls -d {paths} /var/lib/portolan/kept"))?;
    debian.run("dpkg --purge portolan")?;
    let left = debian.run(&format!("ls -d {paths} || true"))?;
    ensure!(left.trim().is_empty(), "{left}");
    Ok(())
}

/// Enables the socket unit as the manual describes. Fails unless ten restarts and an upgrade then
/// lose none of 500 queries a second.
fn restart_and_upgrade_without_loss(debian: &DebianContainer) -> anyhow::Result<()> {
    debian.run(&format!(
        "set -e; sed 's/=54$/={}:53/' /usr/share/portolan/portolan.socket >/etc/systemd/system/portolan.socket
         systemctl daemon-reload; systemctl reset-failed
         systemctl stop portolan && systemctl enable --now portolan.socket && systemctl start portolan",
        debian.address
    ))?;
    debian.await_name(&debian.address, "53", "mine.example.org")?;
    let queries = tempfile::NamedTempFile::new()?;
    fs::write(&queries, "mine.example.org A\n")?;
    let load = program::command("nsenter")
        .args([&debian.network_option()?, "dnsperf", "-s", &debian.address])
        .args(["-Q", "500", "-q", "10000", "-t", "20", "-l", "240", "-d"])
        .arg(queries.path())
        .stdout(Stdio::piped())
        .spawn()?;
    // Without `reset-failed`, systemd would refuse so many starts in a row.
    let script = "set -e; for round in $(seq 10); do systemctl reset-failed portolan; systemctl restart portolan; sleep 0.5; done
         systemctl reset-failed portolan; dpkg --install /packages/portolan_*-2_*.deb";
    let restarted = debian.run(script);
    let is_served = debian.await_name(&debian.address, "53", "mine.example.org");
    kill(Pid::from_raw(load.id().try_into()?), Signal::SIGINT)?;
    let report = String::from_utf8(load.wait_with_output()?.stdout)?;
    restarted.and(is_served)?;
    let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(
        report.contains("Queries lost: 0 ") && report.contains("(100.00%) Average packet"),
        "{report}\n{}",
        debian.log()
    );
    Ok(())
}

/// Fails unless systemd-resolved resolves a name over TLS, using the configuration that we ship for
/// it.
fn resolves_over_tls(debian: &DebianContainer) -> anyhow::Result<()> {
    let authority = TestAuthority::new()?;
    let PemIdentity { certificate, key } =
        authority.issue(&["dns.example.org"], CertificateValidity::Current)?;
    let client =
        include_str!("../../deploy/clients/resolved.conf").replace("192.0.2.10", &debian.address);
    let root = authority.pem();
    debian.run(&format!(
        "set -e; mkdir -p /etc/systemd/resolved.conf.d /etc/ssl/certs /usr/lib/ssl; cd /etc/portolan
         echo '{client}' >/etc/systemd/resolved.conf.d/portolan.conf
         echo '{root}' | tee /usr/lib/ssl/cert.pem >/etc/ssl/certs/ca-certificates.crt
         echo '{certificate}{key}' >dns.pem
         sed -i -e 's,^.:53,& tls://.,' -e \"/^.:53/a tls $PWD/dns.pem $PWD/dns.pem\" Corefile
         systemctl restart portolan systemd-resolved"
    ))?;
    debian.await_name(&debian.address, "53", "mine.example.org")?;
    let query = || debian.run("resolvectl query --type=A mine.example.org");
    let output = eventually(|| query().ok()).map_or_else(query, Ok)?;
    ensure!(
        output.contains(HOST_IP) && output.contains("encrypted transport: yes"),
        "{output}"
    );
    Ok(())
}

/// Builds the package and a second revision of it in a temporary directory.
fn packages() -> anyhow::Result<TempDir> {
    require_root()?;
    require_docker()?;
    require(&["dig", "dnsperf", "nsenter"])?;
    static_binary()?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    succeed(Command::new(env!("CARGO")).args(["deb", "--version"]))
        .context("cargo-deb is missing: `scripts/setup packaged` installs it")?;
    if docker(&["image", "inspect", IMAGE]).is_err() {
        import_debian(IMAGE, &["--include=systemd,systemd-resolved,dbus,passwd"])?;
    }
    let directory = TempDir::new()?;
    let target = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    let mut package = Command::new(source.join("scripts/package"));
    // The build script of `ring` depends on variables that cargo sets for tests, which would cause
    // a full rebuild.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            package.env_remove(&name);
        }
    }
    let made = succeed(
        package
            .args(["dist/portolan", &target])
            .arg(directory.path())
            .arg("--fast")
            .current_dir(source),
    )?;
    let first = PathBuf::from(made.trim());
    let content = directory.path().join("content");
    let next = first.to_string_lossy().replace("-1_", "-2_");
    succeed(
        program::command("dpkg-deb")
            .arg("--raw-extract")
            .args([&first, &content]),
    )?;
    let control = content.join("DEBIAN/control");
    let text = fs::read_to_string(&control)?;
    ensure!(text.contains("-1\n"), "{text}");
    fs::write(&control, text.replace("-1\n", "-2\n"))?;
    succeed(
        program::command("dpkg-deb")
            .args(["-Zgzip", "-z1", "--build"])
            .arg(&content)
            .arg(next),
    )?;
    Ok(directory)
}

/// Runs the Docker CLI and returns its stdout.
fn docker(arguments: &[&str]) -> anyhow::Result<String> {
    succeed(program::command("docker").args(arguments))
}
