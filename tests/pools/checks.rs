//! Tests of the pass criteria of health checks, against nginx and Knot DNS.

use anyhow::ensure;
use portolan_testkit::process::free_port;
use portolan_testkit::servers;
use portolan_testkit::tls::{CertificateValidity, TestAuthority};
use portolan_testkit::wait::eventually;

use super::fixture::{corefile, json};
use super::service::FakeHttpService;
use crate::publish::peer::UpdateServerKind;
use crate::server::TestServer;

#[test]
fn port_that_closes_at_once_is_down() -> anyhow::Result<()> {
    let good = free_port();
    let bad = free_port();
    let services = [
        FakeHttpService::start("127.0.0.1", good)?,
        FakeHttpService::start("127.0.0.1", bad)?,
    ];
    services[1].hang_up();
    await_check_results(
        "",
        &[
            (format!("tcp {good}"), ""),
            (format!("tcp {good}; check tcp {bad}"), "closed immediately"),
        ],
    )
}

#[test]
#[ignore = "needs root, nginx"]
fn http_check_evaluates_status_body_and_certificate() -> anyhow::Result<()> {
    let authority = TestAuthority::new()?;
    let good = free_port();
    let expired = free_port();
    let mut launch = servers::nginx().config(
        "location / { return 200 'this is $host'; }
         location /moved { return 302 /broken; }
         location /broken { return 500; }",
    );
    for (port, validity) in [
        (good, CertificateValidity::Current),
        (expired, CertificateValidity::Expired),
    ] {
        let identity = authority.issue(&["*.example.org"], validity)?;
        launch = launch.file(
            &format!("{port}.pem"),
            &(identity.certificate + &identity.key),
        );
        launch = launch.options(&format!(
            "server {{ listen 127.0.0.1:{port} ssl; ssl_certificate {port}.pem; ssl_certificate_key {port}.pem; return 204; }}"
        ));
    }
    let nginx = launch.start()?;
    let plain = nginx.addr.port();
    await_check_results(
        authority.pem(),
        &[
            (format!("http {plain} body \"is p0.example.org\""), ""),
            (format!("http {plain} host other.test body other.test"), ""),
            (
                format!("http {plain} body healthy"),
                "does not contain the expected text",
            ),
            (format!("http {plain}/moved"), ""),
            (format!("http {plain}/moved status 200"), "status 302"),
            (format!("http {plain}/broken"), "status 500"),
            (format!("https {good}"), ""),
            (
                format!("https {good} host other.test"),
                "not valid for name",
            ),
            (format!("https {expired}"), "expired"),
            (format!("https {expired} insecure"), ""),
        ],
    )
}

#[test]
#[ignore = "needs dig, knot"]
fn dns_check_evaluates_the_response_code() -> anyhow::Result<()> {
    let knot = UpdateServerKind::Knot.start()?;
    let silent = std::net::UdpSocket::bind("127.0.0.1:0")?;
    let port = knot.addr().port();
    await_check_results(
        "",
        &[
            (format!("dns {port} example.org SOA"), ""),
            (format!("dns {port}"), ""),
            (format!("dns {port} no-such.example.org"), "NXDOMAIN"),
            (
                format!("dns {} example.org", silent.local_addr()?.port()),
                "timed out",
            ),
        ],
    )
}

/// Runs each check against 127.0.0.1 and waits until it fails with the given cause, or passes if
/// the cause is empty.
fn await_check_results(authority: &str, checks: &[(String, &str)]) -> anyhow::Result<()> {
    let pools: String = checks
        .iter()
        .enumerate()
        .map(|(number, (check, _))| {
            format!(
                "pool p{number}.example.org {{; target 127.0.0.1; check {check}; \
                 interval 1s; timeout 950ms; rise 1; fall 1; }};"
            )
        })
        .collect();
    let site = TestServer::start_with(&corefile(&pools), |launch, _| {
        launch
            .file("ca.pem", authority)
            .env("SSL_CERT_FILE", "ca.pem")
    })?;
    for (number, (check, cause)) in checks.iter().enumerate() {
        eventually(|| {
            let target = &json(&site, "/api/v1/pools")?["items"][number]["targets"][0];
            let state = if cause.is_empty() { "up" } else { "down" };
            ensure!(
                target["state"] == state && target["cause"].to_string().contains(cause),
                "{check}: {target}"
            );
            Ok(())
        })?;
    }
    Ok(())
}
