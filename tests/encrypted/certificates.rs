//! Which certificate is shown, and what happens when it is renewed.

use std::fs;
use std::fs::Permissions;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use anyhow::ensure;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_testkit::process::Signal;
use portolan_testkit::process::clock;
use portolan_testkit::tls::Authority;
use portolan_testkit::tls::Identity;
use portolan_testkit::tls::Validity;
use serde_json::json;

use super::home::ADDRESS;
use super::home::Home;
use super::home::NAME;
use super::home::TLS;
use super::home::WEB;
use super::home::ask;
use super::home::encrypt;
use super::home::has;
use crate::cli::site::run;
use crate::observe::http;
use crate::support::needs;
use crate::support::needs_root;

#[test]
fn timing_a_certificate_is_renewed_under_load_without_a_failed_query() -> anyhow::Result<()> {
    let home = Home::start("")?;
    let mut open = home.connect(NAME)?;
    ask(&mut open)?;
    let renewed = home
        .authority
        .issue(&[NAME, "new.example"], Validity::Current)?;
    let took = thread::scope(|scope| {
        let renewal = scope.spawn(|| {
            home.renew(&renewed)?;
            let start = clock();
            home.await_certificate("new.example")
                .map(|()| start.elapsed())
        });
        while !renewal.is_finished() {
            ask(&mut open)?;
            ask(&mut home.connect(NAME)?)?;
        }
        renewal.join().ok().context("the renewal has panicked")?
    })?;
    println!("shown after {took:?}");
    ensure!(took < Duration::from_secs(1), "{took:?}");
    ask(&mut open)
}

#[test]
fn the_key_of_another_changes_nothing_and_an_expired_certificate_is_shown() -> anyhow::Result<()> {
    let home = Home::start("health 127.0.0.1:@health")?;
    let expired = home.authority.issue(&[NAME], Validity::Expired)?;
    fs::write(home.path("key.pem"), &expired.key)?;
    has(
        &home.site.process.wait_for_line("keeping the last")?,
        "does not match the key",
    )?;
    ask(&mut home.connect(NAME)?)?;
    let left = format!("portolan_tls_certificate_expiry_seconds{{name=\"{NAME}\"}}");
    ensure!(home.site.metric(&left)? > 86_400.0);

    home.renew(&expired)?;
    has(
        &home
            .site
            .process
            .wait_for_line("certificate is not valid")?,
        "ERROR",
    )?;
    has(&format!("{:?}", ask(&mut home.connect(NAME)?)), "expired")?;
    home.await_metric(&left, 0.0)?;
    let (_, status) = http::get(home.site.ports.health, "/api/v1/status")?;
    has(&status, "certificate_expired")
}

#[test]
fn the_name_chooses_the_certificate_and_without_one_the_address() -> anyhow::Result<()> {
    let authority = Authority::new()?;
    let stored = acme(&[
        authority.issue(&["*.example.com"], Validity::Expired)?,
        authority.issue(&["*.example.com"], Validity::Current)?,
        authority.issue(&["127.0.0.2"], Validity::Current)?,
    ]);
    let directive = "tls {\n traefik acme.json\n file cert.pem key.pem\n}";
    let home = Home::start_with(authority, directive, |launch| {
        launch.file("acme.json", &stored)
    })?;
    for name in [NAME, "dns.example.com", "127.0.0.2"] {
        let stream = TcpStream::connect(("127.0.0.2", home.tls))?;
        ask(&mut encrypt(home.client(None)?, name, stream)?).context(name)?;
    }
    Ok(())
}

#[test]
fn a_file_that_is_for_root_alone_is_followed_by_an_ordinary_user() -> anyhow::Result<()> {
    if !needs_root() {
        return Ok(());
    }
    let private = tempfile::tempdir()?;
    let path = private.path().join("acme.json");
    fs::write(&path, "")?;
    fs::set_permissions(&path, Permissions::from_mode(0o600))?;
    fs::set_permissions(&private, Permissions::from_mode(0o700))?;
    let directive = format!("tls {{\n traefik {0}\n keylog {0}.keys\n}}", path.display());
    let home = Home::start_with(Authority::new()?, &directive, |launch| {
        launch.args(["--user", "1000:1000"])
    })?;
    home.site
        .process
        .wait_for_line("waiting for a certificate")?;
    for (reloads, name) in (1..).zip(["first.example", "second.example"]) {
        fs::write(
            &path,
            acme(&[home.authority.issue(&[name], Validity::Current)?]),
        )?;
        home.await_certificate(name)?;
        home.site.process.signal(Signal::SIGUSR1)?;
        home.site.await_count("Reloading complete", reloads)?;
    }

    fs::copy(&path, private.path().join("new"))?;
    fs::rename(private.path().join("new"), &path)?;
    home.site.process.wait_for_line("--user root")?;
    home.await_certificate("second.example")
}

#[test]
fn a_certificate_of_its_own_making_is_enough_for_who_checks_none() -> anyhow::Result<()> {
    if !needs(&["kdig"]) {
        return Ok(());
    }
    let home = Home::start_with(Authority::new()?, "tls self {\n keylog keys\n}", |launch| {
        launch
    })?;
    has(&home.kdig(&format!("+tls {WEB}"))?, ADDRESS)?;
    ensure!(ask(&mut home.connect(NAME)?).is_err());
    has(
        &fs::read_to_string(home.path("keys"))?,
        "SERVER_TRAFFIC_SECRET_0",
    )
}

#[test]
fn client_auth_keeps_out_who_shows_no_certificate() -> anyhow::Result<()> {
    if !needs(&["kdig"]) {
        return Ok(());
    }
    let directive = format!("{TLS} {{\n client_ca ca.pem\n client_auth require_and_verify\n}}");
    let home = Home::start_with(Authority::new()?, &directive, |launch| launch)?;
    ensure!(ask(&mut home.connect(NAME)?).is_err());
    has(
        &home.kdig(&format!(
            "+tls +tls-certfile=cert.pem +tls-keyfile=key.pem {WEB}"
        ))?,
        ADDRESS,
    )
}

#[test]
fn check_says_which_clients_will_refuse_a_certificate() -> anyhow::Result<()> {
    let authority = Authority::new()?;
    let other = authority.issue(&[NAME], Validity::Current)?;
    for (names, validity, line, expected) in [
        (
            &[NAME][..],
            Validity::Current,
            "file gone key.pem",
            "would wait for a certificate: gone: No such",
        ),
        (
            &[NAME],
            Validity::Current,
            "file cert.pem other.pem",
            "would wait for a certificate: cert.pem: its certificate does not match the key in \
             other.pem",
        ),
        (
            &[NAME],
            Validity::Current,
            "caddy gone",
            "would wait for a certificate",
        ),
        (
            &[NAME],
            Validity::Expired,
            "",
            "all clients that check certificates refuse it",
        ),
        (
            &[NAME],
            Validity::Current,
            "",
            "Android's Private DNS refuses it",
        ),
        (
            &[NAME],
            Validity::Current,
            "",
            "825 days: iOS and macOS refuse it",
        ),
        (&[], Validity::Current, "", "has no subjectAltName"),
        (
            &[NAME],
            Validity::Current,
            "designated other.example",
            "no certificate covers other.example",
        ),
        (
            &[NAME],
            Validity::Current,
            "designated dns.example.org 192.0.2.10",
            "lacks the address 192.0.2.10",
        ),
    ] {
        let Identity { certificate, key } = authority.issue(names, validity)?;
        let corefile = format!("tls://. {{\n {TLS} {{\n {line}\n }}\n whoami\n}}");
        let files = [
            ("Corefile", &*corefile),
            ("cert.pem", &certificate),
            ("key.pem", &key),
            ("other.pem", &other.key),
        ];
        has(&run(&["check"], &files)?.stderr, expected)?;
    }
    Ok(())
}

/// An `acme.json` of Traefik's.
fn acme(identities: &[Identity]) -> String {
    let stored = identities.iter().map(|it| {
        let [chain, key] = [&it.certificate, &it.key].map(|pem| STANDARD.encode(pem));
        json!({"certificate": chain, "key": key})
    });
    json!({"le": {"Certificates": stored.collect::<Vec<_>>()}}).to_string()
}
