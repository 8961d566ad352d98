//! Tests of engines that are reached through a real OpenSSH client and server.

use std::fs;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use portolan_testkit::wait::eventually;

use super::dockerd::Dockerd;
use super::engine::names_label;
use super::fake::{FakeEngine, container};
use super::server::launch_server;
use super::sshd::{NOBODY, Sshd};
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;
use crate::support::portolan;

const APP: &str = "app.example.org";

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, ssh"]
fn docker_host_reaches_a_real_engine_with_a_bounded_number_of_logins() -> anyhow::Result<()> {
    let dockerd = Dockerd::start(false)?;
    let engine = dockerd.engine();
    let sshd = Sshd::start(engine.host())?;
    // These names are in variables, so each container must be inspected.
    let run = |number| engine.run(&["--env", &format!("VIRTUAL_HOST=n{number}.example.org")]);
    let _early: Vec<_> = (0..4).map(run).collect::<anyhow::Result<_>>()?;
    let launch = sshd.portolan().env("DOCKER_HOST", &sshd.url());
    let mut server = launch_server(launch, &corefile("names_of nginx-proxy"))?;
    server.process.wait_for_line("synced 4 containers")?;
    let late = run(4)?;
    for number in 0..5 {
        server.await_host(&format!("n{number}.example.org"))?;
    }
    late.remove()?;
    server.await_rcode("n4.example.org", ResponseCode::NXDomain)?;

    // On a busy machine, a request may time out and cost another login. A login for each request
    // would make at least nine.
    let runs = sshd.runs()?.len();
    ensure!((3..9).contains(&runs), "{runs} logins:\n{}", sshd.log());
    server.end()?;
    await_no_processes(&sshd)
}

#[test]
#[ignore = "needs docker, mounts, ssh, busybox"]
fn a_path_in_the_url_selects_the_socket() -> anyhow::Result<()> {
    let engine = engine_with_app()?;
    let sshd = Sshd::start("unix:///nonexistent")?;
    let socket = engine.host().replace("unix://", "");
    let property = format!("docker_socket {}{socket}", sshd.url());
    launch_server(sshd.portolan(), &corefile(&property))?.await_host(APP)
}

#[test]
#[ignore = "needs docker, mounts, ssh, busybox"]
fn ssh_runs_only_as_the_user_that_the_server_switches_to() -> anyhow::Result<()> {
    let engine = engine_with_app()?;
    let sshd = Sshd::start(&engine.host())?;
    let user = format!("{NOBODY}:{NOBODY}");
    let launch = sshd.portolan().args(["--user", &user]);
    let server = launch_server(launch.env("DOCKER_HOST", &sshd.url()), &corefile(""))?;
    server.await_host(APP)?;
    let runs = sshd.runs()?;
    ensure!(runs.iter().all(|run| run.uid == NOBODY), "{runs:?}");
    Ok(())
}

#[test]
#[ignore = "needs docker, mounts, ssh, busybox"]
fn ssh_is_restarted_if_it_dies_and_killed_if_it_hangs_at_a_reload() -> anyhow::Result<()> {
    let engine = engine_with_app()?;
    let sshd = Sshd::start(&engine.host())?;
    let property = format!("docker_socket {}", sshd.url());
    let server = launch_server(sshd.portolan(), &corefile(&property))?;
    server.await_host(APP)?;
    eventually(|| signal_all(&sshd, &server, Signal::SIGKILL))?;
    engine.control().run(container("c2", "late.example.org"));
    server.await_host("late.example.org")?;

    // A stopped process does not notice that its input is closed.
    eventually(|| signal_all(&sshd, &server, Signal::SIGSTOP))?;
    server.reload(&corefile(&engine.property()))?;
    await_no_processes(&sshd)
}

#[test]
#[ignore = "needs docker, mounts, ssh, busybox"]
fn an_unknown_host_key_is_reported_until_it_is_added() -> anyhow::Result<()> {
    ensure_reported(
        "known_hosts",
        |_| String::new(),
        ["Host key verification failed", "known_hosts"],
    )
}

#[test]
#[ignore = "needs docker, mounts, ssh, busybox"]
fn a_refused_key_is_reported_until_it_is_authorized() -> anyhow::Result<()> {
    ensure_reported(
        "authorized_keys",
        |_| String::new(),
        ["Permission denied", "without a prompt"],
    )
}

#[test]
#[ignore = "needs docker, mounts, ssh, busybox"]
fn a_failing_docker_command_is_reported_with_its_output() -> anyhow::Result<()> {
    ensure_reported(
        "authorized_keys",
        |key| format!("command=\"docker -H unix:///nonexistent system dial-stdio\" {key}"),
        ["/nonexistent", "`docker version`"],
    )
}

#[test]
#[ignore = "needs docker, mounts, ssh, busybox"]
fn a_shell_that_prints_text_is_reported() -> anyhow::Result<()> {
    ensure_reported(
        "authorized_keys",
        |key| format!("command=\"read request; echo Welcome; cat\" {key}"),
        ["invalid HTTP version parsed", "startup files"],
    )
}

#[test]
fn a_missing_ssh_program_is_reported() -> anyhow::Result<()> {
    let launch = portolan().env("PATH", "/nonexistent");
    let server = launch_server(launch, &corefile("docker_socket ssh://127.0.0.1:@ready"))?;
    let problem = await_raised(&server, "docker_away", "cannot run the program ssh")?.to_string();
    ensure!(problem.contains("Install the OpenSSH client"), "{problem}");
    Ok(())
}

#[test]
fn a_password_in_the_url_is_rejected_and_not_printed() -> anyhow::Result<()> {
    let url = "ssh://dns:hunter2@127.0.0.1:1";
    for (launch, property) in [
        (portolan(), format!("docker_socket {url}")),
        (portolan().env("DOCKER_SOCKET", url), String::new()),
        (portolan().env("DOCKER_HOST", url), String::new()),
    ] {
        let corefile =
            format!(".:0 {{\n bind 127.0.0.1\n docker-cluster {{\n {property}\n }}\n}}\n");
        let mut process = launch.corefile(&corefile).start()?;
        ensure!(process.wait()?.code() == Some(1), "{:?}", process.lines());
        process.wait_for_line("cannot contain a password")?;
        let output = process.lines().join("\n");
        ensure!(!output.contains("hunter2"), "{output}");
    }
    Ok(())
}

/// Checks that a change to one file of the SSH setup is reported with `error` and `remedy`, and
/// that the server recovers once the file is restored.
fn ensure_reported(
    file: &str,
    change: fn(&str) -> String,
    [error, remedy]: [&str; 2],
) -> anyhow::Result<()> {
    let engine = engine_with_app()?;
    let sshd = Sshd::start(&engine.host())?;
    let original = fs::read_to_string(sshd.file(file))?;
    fs::write(sshd.file(file), change(&original))?;
    let launch = sshd.portolan().env("DOCKER_HOST", &sshd.url());
    let server = launch_server(launch, &corefile(""))?;
    let problem = await_raised(&server, "docker_away", error)?;
    ensure!(problem["remedy"].to_string().contains(remedy), "{problem}");
    fs::write(sshd.file(file), original)?;
    server.await_host(APP)?;
    await_cleared(&server, "docker_away")
}

fn engine_with_app() -> anyhow::Result<FakeEngine> {
    let engine = FakeEngine::in_temp_dir()?;
    engine.control().put(container("c1", APP));
    Ok(engine)
}

fn corefile(property: &str) -> String {
    let label = names_label();
    format!(
        ".:@dns {{\n bind 127.0.0.1\n health 127.0.0.1:@health\n docker-cluster {{\n {property}\n \
         host_ip 192.168.16.61\n label {label}\n linger 0s\n unknown_action nxdomain\n }}\n}}\n"
    )
}

/// Sends a signal to the `ssh` processes of the server. Fails if it has none.
fn signal_all(sshd: &Sshd, server: &TestServer, signal: Signal) -> anyhow::Result<()> {
    let parent = format!("\nPPid:\t{}\n", server.process.pid());
    let mut is_sent = false;
    for run in sshd.runs()? {
        let status = fs::read_to_string(format!("/proc/{}/status", run.pid));
        if status.is_ok_and(|status| status.contains(&parent)) {
            is_sent |= kill(Pid::from_raw(run.pid.try_into()?), signal).is_ok();
        }
    }
    ensure!(is_sent, "ssh is not running");
    Ok(())
}

/// Waits until every `ssh` process has ended and has been reaped.
fn await_no_processes(sshd: &Sshd) -> anyhow::Result<()> {
    eventually(|| {
        for run in sshd.runs()? {
            let name = fs::read_to_string(format!("/proc/{}/comm", run.pid));
            ensure!(!name.is_ok_and(|name| name == "ssh\n"), "{run:?} remains");
        }
        Ok(())
    })
}
