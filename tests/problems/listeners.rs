//! Tests of the problems reported for missing listen addresses, certificates and dnstap.

use std::fs;
use std::net::TcpListener;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::{ProcessBuilder, Signal, free_port};
use portolan_testkit::program::{require, require_root};
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority};

use super::files::await_healthy;
use super::forward::{corefile, reload};
use super::{await_cleared, await_raised};
use crate::console::lists::api_get;
use crate::server::TestServer;

const NAME: &str = "dns.example.org";

#[test]
#[ignore = "needs namespaces, ip"]
fn a_server_for_a_home_that_listens_only_on_loopback_is_a_problem() -> anyhow::Result<()> {
    isolated(|_| {
        let home = |bind: &str, console: &str| {
            format!(
                ".:53 {{\nbind {bind}\nblocklist\nforward . 127.0.0.1:9\nhealth {console}:@health\n}}\n"
            )
        };
        for (bind, console, is_problem) in [
            ("127.0.0.1", "", true),
            ("127.0.0.1", "127.0.0.1", false),
            ("0.0.0.0", "", false),
        ] {
            let mut site = TestServer::start(&home(bind, console))?;
            let status = api_get(&site, "status")?.to_string();
            ensure!(
                status.contains("\"loopback_only\"") == is_problem,
                "{status}"
            );
            site.end()?;
        }
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_floating_address_may_be_listed_beside_a_wildcard() -> anyhow::Result<()> {
    isolated(|ip| {
        let site = TestServer::start(&corefile("bind 0.0.0.0 :: 127.0.0.53\nwhoami"))?;
        ip("address add 127.0.0.53/32 dev lo")?;
        ensure_served(&site, "127.0.0.53")
    })
}

#[test]
#[ignore = "needs namespaces, ipv6, ip"]
fn an_address_is_served_once_the_host_has_it() -> anyhow::Result<()> {
    isolated(|ip| {
        let site = TestServer::start(&corefile(
            "bind 127.0.0.53 ::1\nready 127.0.0.53:@ready\nwhoami",
        ))?;
        await_raised(&site, "address_missing", "127.0.0.53")?;
        ip("address add 127.0.0.53/32 dev lo")?;
        ip("address add ::1/128 dev lo nodad")?;
        await_cleared(&site, "address_missing")?;
        ensure_served(&site, "127.0.0.53")?;
        ensure_served(&site, "[::1]")?;
        site.await_count("endpoint listening on 127.0.0.53", 1)?;

        ip("address del 127.0.0.53/32 dev lo")?;
        await_raised(&site, "address_missing", "standby")?;
        ensure!(api_get(&site, "status")?["state"] == "healthy");
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, ip"]
fn an_interface_is_served_once_it_exists_and_has_an_address() -> anyhow::Result<()> {
    isolated(|ip| {
        let site =
            TestServer::start(".:@dns {\n bind lan0\n health 127.0.0.1:@health\n whoami\n}\n")?;
        await_raised(&site, "interface_missing", "lan0")?;
        await_raised(&site, "no_listener", "lan0")?;
        ip("link add lan0 up type veth peer name lan1")?;
        await_cleared(&site, "interface_missing")?;
        await_raised(&site, "address_missing", "lan0")?;
        ip("address add 127.0.0.53/32 dev lan0")?;
        await_cleared(&site, "no_listener")?;
        site.await_count("listening on the new addresses", 1)?;
        ensure_served(&site, "127.0.0.53")?;

        ip("address add 127.0.0.54/32 dev lan1")?;
        let rival = TcpListener::bind(("127.0.0.54", site.ports.dns))?;
        ip("address add 127.0.0.54/32 dev lan0")?;
        await_raised(&site, "bind_failed", "already in use")?;
        drop(rival);
        await_cleared(&site, "bind_failed")?;
        ensure_served(&site, "127.0.0.54")
    })
}

#[test]
fn changed_socket_options_are_a_notice() -> anyhow::Result<()> {
    let site = TestServer::start(&corefile("multisocket 1\nwhoami"))?;
    site.rewrite(&corefile("multisocket 2\nwhoami"))?;
    reload(&site)?;
    await_raised(&site, "socket_options_pending", "Restart")?;
    site.rewrite(&corefile("multisocket 1\nwhoami"))?;
    reload(&site)?;
    await_cleared(&site, "socket_options_pending")
}

#[test]
fn the_server_starts_with_a_half_renewed_certificate() -> anyhow::Result<()> {
    let old = PemIdentity::self_signed(&[NAME])?;
    let new = PemIdentity::self_signed(&[NAME])?;
    let cut: String = new.key.chars().take(60).collect();
    for (key, cause) in [
        (Some(&old.key), "does not match the key"),
        (Some(&cut), "key.pem"),
        (None, "Create the file"),
    ] {
        let site = TestServer::start_with(&encrypted(free_port(), "key.pem"), |launch, _| {
            let launch = launch.file("cert.pem", &new.certificate);
            key.iter()
                .fold(launch, |launch, key| launch.file("key.pem", key))
        })?;
        await_raised(&site, "no_certificate", cause)?;
        ensure_served(&site, "127.0.0.1")?;
        install(&site, &new)?;
        await_cleared(&site, "no_certificate")?;
        site.await_count("certificate loaded", 1)?;
    }
    Ok(())
}

#[test]
fn a_certificate_is_a_problem_while_it_is_unreadable_or_not_valid() -> anyhow::Result<()> {
    let authority = TestAuthority::new()?;
    let port = free_port();
    let good = authority.issue(&[NAME], CertificateValidity::Current)?;
    let site = TestServer::start_with(&encrypted(port, "key.pem"), |launch, _| {
        launch
            .file("cert.pem", &good.certificate)
            .file("key.pem", &good.key)
    })?;
    fs::File::create(site.process.directory().join("cert.pem"))?.set_len(17 << 20)?;
    await_raised(&site, "bad_certificate_file", "16 MiB")?;
    install(
        &site,
        &authority.issue(&[NAME], CertificateValidity::Expired)?,
    )?;
    await_cleared(&site, "bad_certificate_file")?;
    await_raised(&site, "certificate_expired", NAME)?;
    install(
        &site,
        &authority.issue(&[NAME], CertificateValidity::Future)?,
    )?;
    await_cleared(&site, "certificate_expired")?;
    await_raised(&site, "certificate_not_yet_valid", "clock")?;
    install(
        &site,
        &authority.issue(&[NAME], CertificateValidity::Expiring)?,
    )?;
    await_cleared(&site, "certificate_not_yet_valid")?;
    await_raised(&site, "certificate_expiring", NAME)?;
    install(&site, &good)?;
    await_cleared(&site, "certificate_expiring")?;

    // A wrong path must not remove the certificate from a working listener.
    site.rewrite(&encrypted(port, "typo.pem"))?;
    site.process.signal(Signal::SIGUSR1)?;
    site.await_count("the old configuration stays", 1)
}

#[test]
fn a_certificate_without_its_chain_is_mentioned_but_healthy() -> anyhow::Result<()> {
    let known = TestAuthority::new()?;
    let unknown = TestAuthority::new()?;
    let leaf = unknown.issue(&[NAME], CertificateValidity::Current)?;
    let site = TestServer::start_with(&encrypted(free_port(), "key.pem"), |launch, _| {
        launch
            .env("SSL_CERT_FILE", "roots.pem")
            .file("roots.pem", known.pem())
            .file("cert.pem", &leaf.certificate)
            .file("key.pem", &leaf.key)
    })?;
    let with_chain = PemIdentity {
        certificate: format!("{}{}", leaf.certificate, unknown.pem()),
        key: leaf.key.clone(),
    };
    for complete in [
        with_chain,
        known.issue(&[NAME], CertificateValidity::Current)?,
        PemIdentity::self_signed(&[NAME])?,
    ] {
        install(&site, &leaf)?;
        await_raised(&site, "certificate_untrusted", "full chain")?;
        await_healthy(&site)?;
        install(&site, &complete)?;
        await_cleared(&site, "certificate_untrusted")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs fstrm"]
fn a_missing_dnstap_collector_is_a_problem_until_it_listens() -> anyhow::Result<()> {
    require(&["fstrm_capture"])?;
    let port = free_port();
    let site = TestServer::start(&corefile(&format!("dnstap tcp://127.0.0.1:{port}\nwhoami")))?;
    await_raised(&site, "dnstap_fails", "a collector listens")?;
    let arguments = format!("-t protobuf:dnstap.Dnstap -w tap -a 127.0.0.1 -p {port}");
    let _collector = ProcessBuilder::program("fstrm_capture")?
        .args(arguments.split(' '))
        .start()?;
    await_cleared(&site, "dnstap_fails")
}

/// Runs `test` in a network namespace whose only address is 127.0.0.1, and passes it a function
/// that runs `ip` there.
fn isolated(
    test: impl FnOnce(&dyn Fn(&str) -> anyhow::Result<()>) -> anyhow::Result<()> + Send,
) -> anyhow::Result<()> {
    require_root()?;
    let namespace = NetworkNamespace::new()?;
    let ip = |line: &str| {
        let command: Vec<&str> = ["ip"].into_iter().chain(line.split(' ')).collect();
        namespace.run(&command, "").map(drop)
    };
    ip("link set lo up")?;
    ip("address flush dev lo")?;
    ip("address add 127.0.0.1/32 dev lo")?;
    namespace.enter(|| test(&ip))
}

fn ensure_served(site: &TestServer, host: &str) -> anyhow::Result<()> {
    let address = format!("{host}:{}", site.ports.dns).parse()?;
    for client in [DnsClient::udp(address), DnsClient::tcp(address)] {
        client.query("www.example.org", RecordType::A)?;
    }
    Ok(())
}

fn encrypted(port: u16, key: &str) -> String {
    format!(
        "tls://.:{port} {}",
        corefile(&format!("tls cert.pem {key}\nwhoami"))
    )
}

fn install(site: &TestServer, identity: &PemIdentity) -> anyhow::Result<()> {
    let directory = site.process.directory();
    fs::write(directory.join("cert.pem"), &identity.certificate)?;
    Ok(fs::write(directory.join("key.pem"), &identity.key)?)
}
