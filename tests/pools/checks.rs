//! What passes a check, at nginx and Knot DNS.

use anyhow::ensure;
use portolan_testkit::process::{Launch, free_port};
use portolan_testkit::tls::{Authority, Validity};

use super::service::Service;
use super::site::{corefile, json};
use crate::cli::site::Site;
use crate::publish::peer::Kind;
use crate::publish::site::eventually;
use crate::support::needs;

#[test]
fn p5_a_port_that_closes_at_once_is_down() -> anyhow::Result<()> {
    let (good, bad) = (free_port(), free_port());
    let services = [
        Service::start("127.0.0.1", good)?,
        Service::start("127.0.0.1", bad)?,
    ];
    services[1].hang_up();
    judge(
        "",
        &[
            (format!("tcp {good}"), ""),
            (format!("tcp {good}; check tcp {bad}"), "closed immediately"),
        ],
    )
}

#[test]
fn p6_status_body_and_certificate_of_nginx_decide() -> anyhow::Result<()> {
    if !needs(&["nginx"]) {
        return Ok(());
    }
    let (authority, plain, good, expired) =
        (Authority::new()?, free_port(), free_port(), free_port());
    let (mut launch, mut servers) = (Launch::new("nginx"), String::new());
    for (port, validity) in [(good, Validity::Current), (expired, Validity::Expired)] {
        let identity = authority.issue(&["*.example.org"], validity)?;
        launch = launch.file(
            &format!("{port}.pem"),
            &(identity.certificate + &identity.key),
        );
        servers += &format!(
            "server {{ listen 127.0.0.1:{port} ssl; ssl_certificate {port}.pem; ssl_certificate_key {port}.pem; return 204; }}"
        );
    }
    let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|it| format!("{it}_temp_path tmp;"))
        .concat();
    let conf = format!(
        "daemon off; master_process off; pid pid; events {{}}
         http {{ access_log off; {paths} {servers} server {{
             listen 127.0.0.1:{plain};
             location / {{ return 200 'this is $host'; }}
             location /moved {{ return 302 /broken; }}
             location /broken {{ return 500; }}
         }} }}"
    );
    let _nginx = launch
        .file("conf", &conf)
        .args(["-p", ".", "-c", "conf", "-e", "stderr"])
        .start()?;
    judge(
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
fn the_response_code_of_knot_decides() -> anyhow::Result<()> {
    if !needs(&["knotd"]) {
        return Ok(());
    }
    let (knot, silent) = (
        Kind::Knot.start()?,
        std::net::UdpSocket::bind("127.0.0.1:0")?,
    );
    let port = knot.addr().port();
    judge(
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

/// Waits until each check of 127.0.0.1 fails for its cause, or passes if that is empty.
fn judge(authority: &str, checks: &[(String, &str)]) -> anyhow::Result<()> {
    let pools = checks.iter().enumerate().map(|(number, (check, _))| format!("pool p{number}.example.org {{; target 127.0.0.1; check {check}; interval 1s; timeout 950ms; rise 1; fall 1; }};"));
    let site = Site::start_with(&corefile(&pools.collect::<String>()), |launch, _| {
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
