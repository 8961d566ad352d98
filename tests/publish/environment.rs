//! Tests of publishing configured only by the environment variables of external-dns-docker.

use anyhow::{Context as _, ensure};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::http;
use portolan_testkit::process::{ProcessBuilder, Signal, free_port};
use portolan_testkit::wait::eventually;

use super::fixture::container;
use super::peer::{SECRET, UpdateServerKind};
use crate::cli::fixture::{BINARY, run};
use crate::docker::fake::FakeEngine;
use crate::server::{ServerPorts, TestServer};

/// A Corefile without a `publish` directive.
const COREFILE: &str =
    ".:@dns {\n bind 127.0.0.1\n docker-cluster {\n host_ip 192.0.2.5\n linger 0s\n }\n}\n";

/// The records that external-dns-docker wrote for a running container and for a removed one.
const BEFORE: &str = "\
update add app.example.org 300 A 198.51.100.7
update add external-dns-docker-owner.app.example.org 300 TXT \"heritage=external-dns-docker,external-dns-docker/owner=dock\"
update add old.example.org 300 A 198.51.100.8
update add external-dns-docker-owner.old.example.org 300 TXT \"heritage=external-dns-docker,external-dns-docker/owner=dock\"";

#[test]
#[ignore = "needs bind, dig, knot, powerdns"]
fn the_variables_of_external_dns_docker_are_enough() -> anyhow::Result<()> {
    for kind in UpdateServerKind::all() {
        let peer = kind.start()?;
        peer.update(BEFORE)?;
        let engine = FakeEngine::in_temp_dir()?;
        let run = |id, name: &str, target| engine.control().run(container(id, name, target));
        run("a", "app.example.org", "198.51.100.7");
        let port = peer.addr().port().to_string();
        let health = free_port();
        let site = TestServer::start_with(COREFILE, |launch, _| {
            launch
                .file("tsig_secret", SECRET)
                .env("EXTERNAL_DNS_RFC2136_HOST", "127.0.0.1")
                .env("EXTERNAL_DNS_RFC2136_PORT", &port)
                .env("EXTERNAL_DNS_RFC2136_ZONE", "example.org.")
                .env("EXTERNAL_DNS_RFC2136_TSIG_KEY", "portolan")
                .env("EXTERNAL_DNS_RFC2136_TSIG_SECRET_FILE", "tsig_secret")
                .env("EXTERNAL_DNS_OWNER_ID", "dock")
                .env("EXTERNAL_DNS_DEBOUNCE", "1s")
                .env("EXTERNAL_DNS_DOCKER_HOST", &engine.host())
                .env("EXTERNAL_DNS_HEALTH_PORT", &health.to_string())
        })?;
        let context = || format!("{kind:?}:\n{}", site.output());

        // The publisher has adopted the record without interrupting it.
        let ownership_record = "\"heritage=external-dns,external-dns/owner=dock\"";
        let is = |name: &str, rtype: &str, wanted: &str| {
            peer.await_values(&format!("{name}.example.org"), rtype, wanted)
                .with_context(context)
        };
        is("_portolan-a.app", "TXT", ownership_record)?;
        is("external-dns-docker-owner.app", "TXT", "")?;
        is("app", "A", "198.51.100.7")?;
        // The orphaned name stays because it may belong to another host.
        is("old", "A", "198.51.100.8")?;

        run("b", "new.example.org", "198.51.100.9");
        is("new", "A", "198.51.100.9")?;
        engine.control().destroy("a");
        is("app", "A", "")?;

        let is_ready = || http::get(health, "/readyz").ok().filter(|it| it.0 == 200);
        eventually(is_ready).with_context(context)?;
        ensure!(http::get(health, "/healthz")?.0 == 200);
        let metrics = || Some(http::get(health, "/metrics").ok()?.1);
        let managed = "external_dns_docker_records_managed 1";
        eventually(|| metrics().filter(|text| text.contains(managed)))
            .with_context(|| format!("{:?}", metrics()))?;
    }
    Ok(())
}

#[test]
fn explicit_default_owner_causes_a_warning() -> anyhow::Result<()> {
    let variables = [
        ("EXTERNAL_DNS_RFC2136_HOST", "127.0.0.1"),
        ("EXTERNAL_DNS_RFC2136_ZONE", "example.org"),
        ("EXTERNAL_DNS_OWNER_ID", "external-dns-docker"),
    ];
    let mut command = std::process::Command::new(BINARY);
    let output = command.arg("check").env_clear().envs(variables).output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(text.contains("hosts that share a zone"), "{text}");
    Ok(())
}

#[test]
fn a_value_that_cannot_be_read_is_an_error() -> anyhow::Result<()> {
    let run = |name: &str, value: &str| {
        let mut command = std::process::Command::new(BINARY);
        command.args(["check"]);
        let variables = [
            ("EXTERNAL_DNS_RFC2136_HOST", "127.0.0.1"),
            ("EXTERNAL_DNS_RFC2136_ZONE", "example.org"),
            ("EXTERNAL_DNS_RFC2136_TSIG_KEY", "k"),
            ("EXTERNAL_DNS_RFC2136_TSIG_SECRET", "c2VjcmV0"),
            (name, value),
        ];
        let output = command.env_clear().envs(variables).output()?;
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        Ok::<_, anyhow::Error>((output.status.success(), text))
    };
    for (name, value, wanted) in [
        (
            "EXTERNAL_DNS_INTERVAL",
            "often",
            "EXTERNAL_DNS_INTERVAL env var",
        ),
        (
            "EXTERNAL_DNS_RFC2136_PORT",
            "dns",
            "EXTERNAL_DNS_RFC2136_PORT env var",
        ),
        (
            "EXTERNAL_DNS_RFC2136_TSIG_SECRET",
            "secret!",
            "is not valid base64",
        ),
        (
            "EXTERNAL_DNS_RFC2136_ZONE",
            "",
            "EXTERNAL_DNS_RFC2136_ZONE is not set",
        ),
        (
            "EXTERNAL_DNS_RFC2136_ZONE_A_HOST",
            "127.0.0.1",
            "are both set",
        ),
    ] {
        let (is_good, text) = run(name, value)?;
        ensure!(!is_good && text.contains(wanted), "{name}={value}: {text}");
        ensure!(!text.contains("secret!"), "{text}");
    }
    let (is_good, text) = run("EXTERNAL_DNS_ONCE", "false")?;
    ensure!(is_good, "{text}");
    Ok(())
}

#[test]
fn the_log_level_and_the_shutdown_timeout_apply_while_the_dns_server_is_down() -> anyhow::Result<()>
{
    let engine = FakeEngine::in_temp_dir()?;
    // A container that is found at the start is logged at DEBUG.
    let web = FakeContainer::new("a", "joyride.host.name", "web.example.org");
    engine.control().run(web);
    let corefile = COREFILE.replace(
        " bind",
        " health 127.0.0.1:@health {\n lameduck 1h\n }\n bind",
    );
    for (level, wanted) in [
        ("debug", "DEBUG INFO WARN ERROR"),
        ("WARN", "WARN ERROR"),
        ("error", "ERROR"),
    ] {
        let ports = ServerPorts::choose();
        let mut process = ProcessBuilder::new(BINARY)
            .corefile(&ports.fill(&corefile))
            .env("EXTERNAL_DNS_RFC2136_HOST", "127.0.0.1")
            .env("EXTERNAL_DNS_RFC2136_PORT", &free_port().to_string())
            .env("EXTERNAL_DNS_RFC2136_ZONE", "example.org")
            .env("EXTERNAL_DNS_DOCKER_HOST", &engine.host())
            .env("EXTERNAL_DNS_HEALTH_PORT", "0")
            .env("EXTERNAL_DNS_DEBOUNCE", "0s")
            .env("EXTERNAL_DNS_LOG_LEVEL", level)
            .env("EXTERNAL_DNS_SHUTDOWN_TIMEOUT", "100ms")
            .env("EXTERNAL_DNS_SKIP_PREFLIGHT", "true")
            .start()?;
        process.wait_for_line("reconciliation failed")?;
        ports.await_address("web.example.org", [192, 0, 2, 5])?;
        process.signal(Signal::SIGTERM)?;
        ensure!(process.wait()?.success());
        let log = process.lines().join("\n");
        let found = ["DEBUG", "INFO", "WARN", "ERROR"]
            .into_iter()
            .filter(|name| log.contains(&format!("\"level\":\"{name}\"")));
        ensure!(Vec::from_iter(found).join(" ") == wanted, "{level}: {log}");
        ensure!(
            log.contains("shutdown timeout exceeded") == (level != "error"),
            "{log}"
        );
        ensure!(!log.contains("is not known"), "{log}");
    }
    Ok(())
}

#[test]
fn a_flag_of_external_dns_docker_is_answered_with_its_equivalent() -> anyhow::Result<()> {
    for (line, advice) in [
        ("--rfc2136-host=192.0.2.53", "EXTERNAL_DNS_RFC2136_HOST"),
        ("-health-port 8080", "EXTERNAL_DNS_HEALTH_PORT"),
        (
            "--rfc2136-tsig-secret c2VjcmV0 --dry-run",
            "EXTERNAL_DNS_DRY_RUN=true",
        ),
        ("serve --once", "portolan publish --once"),
        ("--docker-tls-ca=ca.pem", "DOCKER_CERT_PATH"),
    ] {
        let line = format!("-conf missing {line}");
        let ended = run(&line.split(' ').collect::<Vec<_>>(), &[])?;
        ended.ensure_code(2)?;
        ensure!(
            ended.stderr.contains(advice) && !ended.stderr.contains("c2VjcmV0"),
            "{ended:?}"
        );
    }
    Ok(())
}
