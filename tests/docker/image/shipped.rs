//! Tests of the Compose files in `deploy/`, run on simulated machines.

use std::fs;
use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::super::engine::TestContainer;
use super::super::machine::{SimulatedHost, SimulatedLan};

/// The image names that the tests use: the files' default, and a name for `PORTOLAN_IMAGE`. The
/// simulated machines cannot reach a registry.
const NAMES: [&str; 2] = ["portolan.invalid/portolan:latest", OWN_NAME];

const OWN_NAME: &str = "registry.example.org/portolan:1";

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn each_compose_file_of_one_host_answers_for_its_containers() -> anyhow::Result<()> {
    let (site, directory) = ready(1)?;
    let machine = &site.machines[0];
    let host = machine.address();
    let _app = named(machine, "app.example.org")?;
    for (file, variables) in [
        ("single.yml", &[][..]),
        ("host.yml", &[("HOSTIP", ""), ("PORTOLAN_IMAGE", OWN_NAME)]),
        (
            "socket-directory.yml",
            &[("DOCKER_SOCKET_DIRECTORY", "/run")],
        ),
    ] {
        let variables = [&settings(machine)?[..], &owned(variables)].concat();
        up(machine, directory.path(), file, &variables)?;
        site.await_answer(host, "app.example.org", host)
            .with_context(|| format!("{file}\n{}", logs(machine)))?;
        // Check the server the way the runbook does.
        let health = site.fetch(&format!("http://{host}:8080/health"))?;
        ensure!(health == "OK", "{file}: {health}");
        let stored = writable_state(machine).context(file)?;
        ensure!(stored.trim().is_empty(), "{file}: {stored}");
        down(machine, directory.path(), file, &variables)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_compose_file_of_a_cluster_joins_hosts_by_their_own_addresses() -> anyhow::Result<()> {
    let (site, directory) = ready(2)?;
    let one = &site.machines[0];
    let two = &site.machines[1];
    let seeds = format!("{},{}", one.address(), two.address());
    let settings = |machine: &SimulatedHost, name: &str| -> anyhow::Result<Vec<(String, String)>> {
        let cluster = [
            ("NODE_NAME", name),
            ("CLUSTER_SEEDS", seeds.as_str()),
            ("CLUSTER_SECRET", "0123456789abcdef"),
        ];
        Ok([&settings(machine)?[..], &owned(&cluster)].concat())
    };
    let machines = [(one, "host-a"), (two, "host-b")];
    for (machine, name) in machines {
        let variables = settings(machine, name)?;
        up(machine, directory.path(), "cluster.yml", &variables)?;
    }
    let _one = named(one, "one.example.org")?;
    let _two = named(two, "two.example.org")?;
    for (machine, _) in machines {
        for (name, owner) in [("one.example.org", one), ("two.example.org", two)] {
            site.await_answer(machine.address(), name, owner.address())
                .with_context(|| logs(one) + &logs(two))?;
        }
    }
    for (machine, name) in machines {
        let variables = settings(machine, name)?;
        down(machine, directory.path(), "cluster.yml", &variables)?;
    }
    Ok(())
}

/// Fails unless user 1000 can write to the state directory of the container `portolan`. Returns
/// the files there, apart from those with the names of containers.
pub(super) fn writable_state(machine: &SimulatedHost) -> anyhow::Result<String> {
    let script = "cd \"${STATE_DIRECTORY:?}\" && busybox touch test && busybox rm test \
                  && busybox find . -type f ! -path './recovery/containers*' \
                  ! -path './recovery/*.items*'";
    let command = ["exec", "--user=1000:1000", "portolan", "sh", "-c", script];
    machine.engine().docker(&command)
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_compose_file_for_blocking_applies_a_rule_on_both_hosts_and_also_runs_alone()
-> anyhow::Result<()> {
    let (site, directory) = ready(2)?;
    let directory = directory.path();
    let one = &site.machines[0];
    let two = &site.machines[1];
    let token = directory.join("console.token");
    fs::write(&token, "0123456789abcdef0123456789abcdef\n")?;
    chown(&token, Some(0), Some(1000))?;
    fs::set_permissions(&token, Permissions::from_mode(0o440))?;
    fs::write(directory.join("blocking/deny.txt"), "listed.example.org\n")?;
    let seeds = format!("{},{}", one.address(), two.address());
    let settings = |name| {
        owned(&[
            ("NODE_NAME", name),
            ("CLUSTER_SEEDS", &seeds),
            ("CLUSTER_SECRET", "0123456789abcdef"),
            ("UPSTREAMS", "127.0.0.1:9"),
        ])
    };
    let machines = [(one, settings("dns-a")), (two, settings("dns-b"))];
    for (machine, variables) in &machines {
        up(machine, directory, "blocking.yml", variables)?;
    }
    let portolan = |machine: &SimulatedHost, arguments: &[&str]| {
        machine
            .engine()
            .docker(&[&["exec", "portolan", "portolan"], arguments].concat())
    };
    portolan(one, &["block", "deny", "denied.example.org"])?;
    for name in [
        "listed.example.org",
        "denied.example.org",
        "mask.icloud.com",
    ] {
        eventually(|| {
            let output = site.dig(&[&format!("@{}", two.address()), "+tries=1", name])?;
            let response = String::from_utf8(output.stdout)?;
            ensure!(response.contains("EDE: 15"), "{response}");
            Ok(())
        })
        .with_context(|| logs(one) + &logs(two))?;
    }
    eventually(|| {
        let queries = portolan(one, &["queries"])?;
        let clients = portolan(two, &["clients"])?;
        ensure!(queries.contains("denied.example.org"), "{queries}");
        ensure!(clients.contains("10.99.0.3"), "{clients}");
        Ok(())
    })?;
    for (machine, variables) in &machines {
        down(machine, directory, "blocking.yml", variables)?;
    }

    let alone = owned(&[("UPSTREAMS", "127.0.0.1:9")]);
    up(one, directory, "blocking.yml", &alone)?;
    eventually(|| {
        let members = portolan(one, &["members"])?;
        ensure!(members.contains("no cluster"), "{members}");
        Ok(())
    })?;
    down(one, directory, "blocking.yml", &alone)
}

/// Starts `count` machines with the image and copies the Compose files.
fn ready(count: usize) -> anyhow::Result<(SimulatedLan, TempDir)> {
    let (site, image) = super::machines(count)?;
    for machine in &site.machines {
        for name in NAMES {
            machine.engine().docker(&["tag", image.name(), name])?;
        }
    }
    let directory = TempDir::new()?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/compose");
    let copied = program::command("cp")
        .args(["-r", "--no-preserve=mode"])
        .arg(source.join("."))
        .arg(directory.path())
        .status()?;
    ensure!(copied.success(), "cp: {copied}");
    let open = program::command("chmod")
        .args(["-R", "a+rX"])
        .arg(directory.path())
        .status()?;
    ensure!(open.success(), "chmod: {open}");
    Ok((site, directory))
}

/// Returns the variables that every Compose file requires.
fn settings(machine: &SimulatedHost) -> anyhow::Result<Vec<(String, String)>> {
    let host = machine.engine().host().to_owned();
    let socket = host.strip_prefix("unix://").map(PathBuf::from);
    let group = fs::metadata(socket.context("no socket")?)?.gid();
    Ok(owned(&[
        ("HOSTIP", machine.address()),
        ("DOCKER_GID", &group.to_string()),
    ]))
}

fn owned(variables: &[(&str, &str)]) -> Vec<(String, String)> {
    variables
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

/// Starts a Compose file and waits until the server is healthy.
fn up(
    machine: &SimulatedHost,
    directory: &Path,
    file: &str,
    variables: &[(String, String)],
) -> anyhow::Result<()> {
    let arguments = ["-f", file, "up", "--detach", "--no-build"];
    compose(machine, directory, variables, &arguments)?;
    machine
        .await_healthy("portolan")
        .with_context(|| file.to_owned())
}

fn down(
    machine: &SimulatedHost,
    directory: &Path,
    file: &str,
    variables: &[(String, String)],
) -> anyhow::Result<()> {
    compose(machine, directory, variables, &["-f", file, "down"])
}

fn compose(
    machine: &SimulatedHost,
    directory: &Path,
    variables: &[(String, String)],
    arguments: &[&str],
) -> anyhow::Result<()> {
    let variables: Vec<(&str, &str)> = variables
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect();
    machine.compose(directory, &variables, arguments)
}

/// Runs a container labeled with `name`.
fn named(machine: &SimulatedHost, name: &str) -> anyhow::Result<TestContainer> {
    machine
        .engine()
        .run_labelled(&[("joyride.host.name", name)])
}

/// Returns the server's last 20 log lines.
fn logs(machine: &SimulatedHost) -> String {
    machine
        .engine()
        .docker(&["logs", "--tail", "20", "portolan"])
        .unwrap_or_default()
}
