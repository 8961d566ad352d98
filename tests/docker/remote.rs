//! Tests of connecting to an engine over TLS, configured like the Docker CLI.

use std::fs;

use anyhow::{Context as _, ensure};
use portolan_testkit::tls::{CertificateValidity, TestAuthority};
use tempfile::TempDir;

use super::machine::SimulatedLan;
use crate::support::portolan;

/// A Corefile without `docker_socket`, so that `DOCKER_HOST` applies.
const COREFILE: &str = "\
.:54 {
    docker-cluster {
        host_ip 192.168.16.61
        label names
    }
}
";

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, dig, ip, iptables"]
fn docker_variables_configure_a_tls_connection() -> anyhow::Result<()> {
    let ours = TempDir::new()?;
    let theirs = TempDir::new()?;
    write_certificates(&ours)?;
    write_certificates(&theirs)?;
    let path = |name: &str| ours.path().join(name).display().to_string();
    let arguments = [
        "--host=tcp://127.0.0.1:2376".to_owned(),
        "--tlsverify".to_owned(),
        format!("--tlscacert={}", path("ca.pem")),
        format!("--tlscert={}", path("server.pem")),
        format!("--tlskey={}", path("server-key.pem")),
    ];
    let site = SimulatedLan::with(1, &arguments)?;
    let machine = &site.machines[0];
    let _app = machine
        .engine()
        .run_labelled(&[("names", "app.example.org")])?;
    let start = |certificates: &TempDir, corefile: &str| {
        let launch = portolan()
            .env("DOCKER_HOST", "tcp://127.0.0.1:2376")
            .env("DOCKER_TLS_VERIFY", "1")
            .env(
                "DOCKER_CERT_PATH",
                certificates.path().to_str().unwrap_or_default(),
            )
            .corefile(corefile);
        machine.enter(|| launch.start())
    };
    let process = start(&ours, COREFILE)?;
    let server = machine.address();
    let output = || process.lines().join("\n");
    site.await_answer(server, "app.example.org", "192.168.16.61")
        .with_context(output)?;
    // This name arrives through an event, whereas the first came from the initial list.
    let _late = machine
        .engine()
        .run_labelled(&[("names", "late.example.org")])?;
    site.await_answer(server, "late.example.org", "192.168.16.61")
        .with_context(output)?;

    // An engine with an untrusted certificate is rejected.
    let stranger = start(&theirs, &COREFILE.replace(":54", ":55"))?;
    let line = stranger.wait_for_line("cannot connect to Docker daemon")?;
    ensure!(line.contains("certificate"), "{line}");
    Ok(())
}

/// Writes a CA certificate, and certificates and keys for an engine and its client.
fn write_certificates(directory: &TempDir) -> anyhow::Result<()> {
    let authority = TestAuthority::new()?;
    let server = authority.issue(&["127.0.0.1"], CertificateValidity::Current)?;
    let client = authority.issue(&["client.example.org"], CertificateValidity::Current)?;
    for (name, text) in [
        ("ca.pem", authority.pem()),
        ("server.pem", &server.certificate),
        ("server-key.pem", &server.key),
        ("cert.pem", &client.certificate),
        ("key.pem", &client.key),
    ] {
        fs::write(directory.path().join(name), text)?;
    }
    Ok(())
}
