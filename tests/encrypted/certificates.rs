//! Tests of certificate selection and renewal.

use std::fs::Permissions;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_testkit::http;
use portolan_testkit::process::Signal;
use portolan_testkit::program::{require, require_root};
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority};
use portolan_testkit::wait::{clock, time_limit};
use serde_json::json;

use super::fixture::{
    ADDRESS, EncryptedFixture, NAME, TLS, WEB, encrypt, ensure_contains, ensure_resolves,
};
use crate::cli::fixture::run;
use crate::problems::{await_cleared, await_raised};

#[test]
#[ignore = "needs idle-cores"]
fn timing_a_certificate_is_renewed_under_load_without_a_failed_query() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("")?;
    let mut open = fixture.connect(NAME)?;
    ensure_resolves(&mut open)?;
    let renewed = fixture
        .authority
        .issue(&[NAME, "new.example"], CertificateValidity::Current)?;
    let took = thread::scope(|scope| {
        let renewal = scope.spawn(|| {
            fixture.renew(&renewed)?;
            let start = clock();
            fixture
                .await_certificate("new.example")
                .map(|()| start.elapsed())
        });
        while !renewal.is_finished() {
            ensure_resolves(&mut open)?;
            ensure_resolves(&mut fixture.connect(NAME)?)?;
        }
        renewal.join().ok().context("the renewal has panicked")?
    })?;
    println!("shown after {took:?}");
    ensure!(took < time_limit(Duration::from_secs(1)), "{took:?}");
    ensure_resolves(&mut open)
}

#[test]
fn mismatched_key_is_ignored_and_expired_certificate_is_served() -> anyhow::Result<()> {
    let fixture = EncryptedFixture::start("health 127.0.0.1:@health")?;
    let expired = fixture
        .authority
        .issue(&[NAME], CertificateValidity::Expired)?;
    fs::write(fixture.path("key.pem"), &expired.key)?;
    ensure_contains(
        &fixture.site.process.wait_for_line("keeping the last")?,
        "does not match the key",
    )?;
    ensure_resolves(&mut fixture.connect(NAME)?)?;
    let left = format!("portolan_tls_certificate_expiry_seconds{{name=\"{NAME}\"}}");
    ensure!(fixture.site.metric(&left)? > 86_400.0);

    fixture.renew(&expired)?;
    ensure_contains(
        &fixture
            .site
            .process
            .wait_for_line("certificate is not valid")?,
        "ERROR",
    )?;
    ensure_contains(
        &format!("{:?}", ensure_resolves(&mut fixture.connect(NAME)?)),
        "expired",
    )?;
    fixture.await_metric(&left, 0.0)?;
    let (_, status) = http::get(fixture.site.ports.health, "/api/v1/status")?;
    ensure_contains(&status, "certificate_expired")
}

#[test]
fn certificate_is_selected_by_sni_or_else_by_address() -> anyhow::Result<()> {
    let authority = TestAuthority::new()?;
    let stored = acme(&[
        authority.issue(&["*.example.com"], CertificateValidity::Expired)?,
        authority.issue(&["*.example.com"], CertificateValidity::Current)?,
        authority.issue(&["127.0.0.2"], CertificateValidity::Current)?,
    ]);
    let directive = "tls {\n traefik acme.json\n file cert.pem key.pem\n}";
    let fixture = EncryptedFixture::start_with(authority, directive, |launch| {
        launch.file("acme.json", &stored)
    })?;
    for name in [NAME, "dns.example.com", "127.0.0.2"] {
        let stream = TcpStream::connect(("127.0.0.2", fixture.tls))?;
        ensure_resolves(&mut encrypt(fixture.client(None)?, name, stream)?).context(name)?;
    }
    Ok(())
}

#[test]
fn an_expired_proxy_certificate_is_a_warning_only_once_a_client_needs_it() -> anyhow::Result<()> {
    let authority = TestAuthority::new()?;
    let old = "old.example.com";
    let stored = acme(&[
        authority.issue(&[old], CertificateValidity::Expired)?,
        authority.issue(&[NAME], CertificateValidity::Current)?,
    ]);
    let fixture = EncryptedFixture::start_with(
        authority,
        "health 127.0.0.1:@health\ntls {\n traefik acme.json\n}",
        |launch| launch.file("acme.json", &stored),
    )?;
    await_raised(&fixture.site, "unused_certificate_expired", old)?;
    await_cleared(&fixture.site, "certificate_expired")?;
    ensure!(ensure_resolves(&mut fixture.connect(old)?).is_err());
    await_raised(&fixture.site, "certificate_expired", old).map(drop)
}

#[test]
#[ignore = "needs root"]
fn root_only_file_is_still_followed_after_dropping_privileges() -> anyhow::Result<()> {
    require_root()?;
    let private = tempfile::tempdir()?;
    let path = private.path().join("acme.json");
    fs::write(&path, "")?;
    fs::set_permissions(&path, Permissions::from_mode(0o600))?;
    fs::set_permissions(&private, Permissions::from_mode(0o700))?;
    let directive = format!("tls {{\n traefik {0}\n keylog {0}.keys\n}}", path.display());
    let fixture = EncryptedFixture::start_with(TestAuthority::new()?, &directive, |launch| {
        launch.args(["--user", "1000:1000"])
    })?;
    fixture
        .site
        .process
        .wait_for_line("waiting for a certificate")?;
    for (reloads, name) in (1..).zip(["first.example", "second.example"]) {
        fs::write(
            &path,
            acme(&[fixture
                .authority
                .issue(&[name], CertificateValidity::Current)?]),
        )?;
        fixture.await_certificate(name)?;
        fixture.site.process.signal(Signal::SIGUSR1)?;
        fixture.site.await_count("Reloading complete", reloads)?;
    }

    fs::copy(&path, private.path().join("new"))?;
    fs::rename(private.path().join("new"), &path)?;
    fixture.site.process.wait_for_line("--user root")?;
    fixture.await_certificate("second.example")
}

#[test]
#[ignore = "needs knot"]
fn self_signed_certificate_works_for_clients_that_do_not_verify() -> anyhow::Result<()> {
    require(&["kdig"])?;
    let fixture = EncryptedFixture::start_with(
        TestAuthority::new()?,
        "tls self {\n keylog keys\n}",
        |launch| launch,
    )?;
    ensure_contains(&fixture.kdig(&format!("+tls {WEB}"))?, ADDRESS)?;
    ensure!(ensure_resolves(&mut fixture.connect(NAME)?).is_err());
    ensure_contains(
        &fs::read_to_string(fixture.path("keys"))?,
        "SERVER_TRAFFIC_SECRET_0",
    )
}

#[test]
#[ignore = "needs knot"]
fn client_auth_rejects_clients_without_a_certificate() -> anyhow::Result<()> {
    require(&["kdig"])?;
    let directive = format!("{TLS} {{\n client_ca ca.pem\n client_auth require_and_verify\n}}");
    let fixture = EncryptedFixture::start_with(TestAuthority::new()?, &directive, |launch| launch)?;
    ensure!(ensure_resolves(&mut fixture.connect(NAME)?).is_err());
    ensure_contains(
        &fixture.kdig(&format!(
            "+tls +tls-certfile=cert.pem +tls-keyfile=key.pem {WEB}"
        ))?,
        ADDRESS,
    )
}

#[test]
fn check_warns_about_certificates_that_clients_will_reject() -> anyhow::Result<()> {
    let authority = TestAuthority::new()?;
    let other = authority.issue(&[NAME], CertificateValidity::Current)?;
    for (names, validity, line, expected) in [
        (
            &[NAME][..],
            CertificateValidity::Current,
            "file gone key.pem",
            "would wait for a certificate: gone: No such",
        ),
        (
            &[NAME],
            CertificateValidity::Current,
            "file cert.pem other.pem",
            "would wait for a certificate: cert.pem: its certificate does not match the key in \
             other.pem",
        ),
        (
            &[NAME],
            CertificateValidity::Current,
            "caddy gone",
            "would wait for a certificate",
        ),
        (
            &[NAME],
            CertificateValidity::Expired,
            "",
            "all clients that check certificates refuse it",
        ),
        (
            &[NAME],
            CertificateValidity::Current,
            "",
            "Android's Private DNS refuses it",
        ),
        (
            &[NAME],
            CertificateValidity::Current,
            "",
            "825 days: iOS and macOS refuse it",
        ),
        (
            &[],
            CertificateValidity::Current,
            "",
            "has no subjectAltName",
        ),
        (
            &[NAME],
            CertificateValidity::Current,
            "designated other.example",
            "no certificate covers other.example",
        ),
        (
            &[NAME],
            CertificateValidity::Current,
            "designated dns.example.org 192.0.2.10",
            "lacks the address 192.0.2.10",
        ),
    ] {
        let PemIdentity { certificate, key } = authority.issue(names, validity)?;
        let corefile = format!("tls://. {{\n {TLS} {{\n {line}\n }}\n whoami\n}}");
        let files = [
            ("Corefile", &*corefile),
            ("cert.pem", &certificate),
            ("key.pem", &key),
            ("other.pem", &other.key),
        ];
        ensure_contains(&run(&["check"], &files)?.stderr, expected)?;
    }
    Ok(())
}

/// Returns a Traefik `acme.json` that contains `identities`.
fn acme(identities: &[PemIdentity]) -> String {
    let stored = identities.iter().map(|it| {
        let [chain, key] = [&it.certificate, &it.key].map(|pem| STANDARD.encode(pem));
        json!({"certificate": chain, "key": key})
    });
    json!({"le": {"Certificates": stored.collect::<Vec<_>>()}}).to_string()
}
