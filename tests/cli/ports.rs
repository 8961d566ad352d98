//! Tests of ports that are in use or privileged.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::http::get;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::program::{self, require};
use portolan_testkit::wait::{clock, eventually, time_limit};

use super::fixture::{BINARY, CommandOutput, run, run_to_completion};
use crate::server::{ServerPorts, TestServer};

#[test]
#[ignore = "needs namespaces, ip"]
fn timing_a_privileged_port_is_refused_at_once_with_the_remedies() -> anyhow::Result<()> {
    require(&["setpriv"])?;
    // In a new network namespace, the ports below 1024 are privileged whatever the host's setting.
    let host = NetworkNamespace::new()?;
    host.run(&["ip", "link", "set", "lo", "up"], "")?;
    // Another user, and root without the capability, as in a container.
    for setpriv_arguments in [
        &["--reuid=65534", "--regid=65534", "--clear-groups"][..],
        &[
            "--bounding-set=-net_bind_service",
            "--inh-caps=-net_bind_service",
        ],
    ] {
        let start = clock();
        let ended = host.enter(|| run_unprivileged(setpriv_arguments))?;
        let taken = start.elapsed();
        ended.ensure_code(1)?;
        ensure!(taken < time_limit(Duration::from_secs(1)), "{taken:?}");
        for remedy in [
            "plugin/bind: /dev/stdin:2:2: Listen: listen udp 127.0.0.1:54: ",
            "permission denied",
            "start as root",
            "CAP_NET_BIND_SERVICE",
            "-dns.port",
        ] {
            ensure!(ended.stderr.contains(remedy), "{remedy}: {ended:?}");
        }
        ensure!(!ended.stdout.contains("Portolan-"), "{ended:?}");
    }
    Ok(())
}

#[test]
fn a_port_in_use_by_another_program_is_an_error() -> anyhow::Result<()> {
    for transport in ["udp", "tcp"] {
        let ports = ServerPorts::choose();
        let taken = (Ipv4Addr::LOCALHOST, ports.dns);
        let udp = (transport == "udp")
            .then(|| UdpSocket::bind(taken))
            .transpose()?;
        let tcp = (transport == "tcp")
            .then(|| TcpListener::bind(taken))
            .transpose()?;
        for (bind, position) in [
            ("bind 127.0.0.1", "plugin/bind: Corefile:2:2: "),
            ("bind 127.0.0.2\n bind lo", "plugin/bind: Corefile:3:2: "),
            ("", "Corefile:1:1: "),
        ] {
            let corefile = ports.fill(&format!(".:@dns {{\n {bind}\n whoami\n}}\n"));
            let ended = run(&[], &[("Corefile", &corefile)])?;
            ended.ensure_code(1)?;
            let expected = format!("{position}Listen: listen {transport} ");
            ensure!(ended.stderr.starts_with(&expected), "{bind}: {ended:?}");
            ensure!(
                ended.stderr.contains("bind: address already in use"),
                "{bind}: {ended:?}"
            );
            let remedy = format!("ss -lntup 'sport = :{}'", ports.dns);
            ensure!(ended.stderr.contains(&remedy), "{bind}: {ended:?}");
        }
        drop((udp, tcp));
    }
    Ok(())
}

#[test]
fn an_admin_port_in_use_is_bound_once_it_is_free() -> anyhow::Result<()> {
    let directives = ["health", "ready", "prometheus"];
    let mut taken = Vec::new();
    let mut properties = String::new();
    for directive in directives {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let _ = writeln!(properties, " {directive} {}", listener.local_addr()?);
        taken.push(listener);
    }
    let corefile = format!(".:@dns {{\n bind 127.0.0.1\n{properties} whoami\n}}\n");
    let server = TestServer::start(&corefile)?;
    server.ports.client().query("a.example", RecordType::A)?;
    let ports: Vec<u16> = taken
        .iter()
        .map(|listener| Ok(listener.local_addr()?.port()))
        .collect::<std::io::Result<_>>()?;
    for (line, (directive, port)) in (3..).zip(directives.iter().zip(&ports)) {
        let position = format!("plugin/{directive}: Corefile:{line}:2: cannot listen on ");
        let log_line = server.process.wait_for_line(&position)?;
        for part in ["ERROR", "in use", &format!("ss -lntup 'sport = :{port}'")] {
            ensure!(log_line.contains(part), "{part}: {log_line}");
        }
    }
    drop(taken);
    let health = ports[0];
    let metrics = ports[2];
    eventually(|| get(health, "/health").ok()).with_context(|| server.output())?;
    // The ports are opened one after the other.
    let none_waits = || {
        let (_, exposed) = get(metrics, "/metrics").ok()?;
        exposed
            .contains("\nportolan_admin_endpoints_waiting 0\n")
            .then_some(())
    };
    eventually(none_waits).with_context(|| server.output())
}

#[test]
fn a_changed_file_is_read_while_an_admin_port_is_taken() -> anyhow::Result<()> {
    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let corefile = format!(
        ".:@dns {{\n bind 127.0.0.1\n health {}\n reload 6s 0s\n hosts {{\n 192.0.2.1 a.example\n }}\n}}\n",
        taken.local_addr()?
    );
    let server = TestServer::start(&corefile)?;
    server.rewrite(&corefile.replace("192.0.2.1", "192.0.2.2"))?;
    server.ports.await_address("a.example", [192, 0, 2, 2])
}

#[test]
fn an_admin_endpoint_on_the_dns_port_is_an_error() -> anyhow::Result<()> {
    let ports = ServerPorts::choose();
    let corefile = ports.fill(".:@dns {\n bind 127.0.0.1\n health :@dns\n whoami\n}\n");
    let ended = run(&[], &[("Corefile", &corefile)])?;
    ended.ensure_code(1)?;
    let expected = "plugin/health: Corefile:3:2 - Error during parsing: port ";
    ensure!(ended.stderr.starts_with(expected), "{ended:?}");
    ensure!(ended.stderr.contains("is also the DNS port"), "{ended:?}");
    Ok(())
}

#[test]
fn an_admin_endpoint_on_the_dns_port_of_an_interface_is_an_error() -> anyhow::Result<()> {
    let corefile =
        ServerPorts::choose().fill(".:@dns {\n bind lo\n health 127.0.0.1:@dns\n whoami\n}\n");
    let ended = run(&[], &[("Corefile", &corefile)])?;
    ended.ensure_code(1)?;
    ensure!(
        ended
            .stderr
            .contains("plugin/health: Corefile:3:2: cannot listen on 127.0.0.1:"),
        "{ended:?}"
    );
    ensure!(
        ended.stderr.contains("already uses that port for DNS"),
        "{ended:?}"
    );
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_conflict_with_systemd_resolved_suggests_another_address() -> anyhow::Result<()> {
    let host = NetworkNamespace::new()?;
    host.run(&["ip", "link", "set", "lo", "up"], "")?;
    let ended = host.enter(|| {
        let stub = (Ipv4Addr::new(127, 0, 0, 53), 53);
        let _stub = (UdpSocket::bind(stub)?, TcpListener::bind(stub)?);
        run(&[], &[("Corefile", ".:53 {\n whoami\n}\n")])
    })?;
    ended.ensure_code(1)?;
    for part in [
        "address already in use",
        "systemd-resolved",
        "`bind ADDRESS`",
    ] {
        ensure!(ended.stderr.contains(part), "{part}: {ended:?}");
    }
    ensure!(!ended.stderr.contains("another port"), "{ended:?}");
    Ok(())
}

#[test]
fn a_second_server_on_the_same_port_fails_and_the_first_keeps_serving() -> anyhow::Result<()> {
    let corefile = ".:@dns {\n bind 127.0.0.1\n hosts {\n 192.0.2.1 a.example\n }\n}\n";
    let server = TestServer::start(corefile)?;
    let text = server.ports.fill(corefile);
    let all = text.replace("bind 127.0.0.1", "");
    for second in [&text, &all] {
        let ended = run(&[], &[("Corefile", second)])?;
        ended.ensure_code(1)?;
        ensure!(ended.stderr.contains("address already in use"), "{ended:?}");
    }
    server.ports.await_address("a.example", [192, 0, 2, 1])
}

/// Runs the server through `setpriv` with these arguments, so that it cannot bind a privileged
/// port.
fn run_unprivileged(setpriv_arguments: &[&str]) -> anyhow::Result<CommandOutput> {
    let mut command = program::command("setpriv");
    command
        .args(setpriv_arguments)
        .arg("--")
        .arg(BINARY)
        .args(["-conf", "stdin"]);
    command.current_dir("/");
    let corefile = format!(".:{PRIVILEGED_PORT} {{\n bind 127.0.0.1\n whoami\n}}\n");
    run_to_completion(command, &corefile)
}

const PRIVILEGED_PORT: u16 = 54;
