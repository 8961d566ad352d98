//! Tests of dynamic updates over TLS, HTTPS and QUIC.

use std::fs;
use std::io::{Read as _, Write as _};

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, ResponseCode};
use portolan_runtime::clock::unix_time;
use portolan_testkit::program::require;
use portolan_testkit::tls::TestAuthority;
use tokio::runtime::Runtime;

use super::fixture::{EncryptedFixture, NAME, TLS};
use super::quic;
use crate::dynupdate::client::{Update, sign};
use crate::dynupdate::fixture::{ALLOW_ADMIN, ZONE, key_file, values};

/// A function that sends a message over one transport and returns the response.
type SendMessage = fn(&EncryptedFixture, &[u8]) -> anyhow::Result<Vec<u8>>;

#[test]
#[ignore = "needs curl"]
fn a_large_update_is_applied_and_logged_on_each_transport() -> anyhow::Result<()> {
    require(&["curl"])?;
    let directives = format!(
        "{TLS}\ntsig {{\nsecrets keys.conf\n}}\ndynupdate {ZONE} {{\n{ALLOW_ADMIN}\n}}\n\
         log . {{proto}}-opcode{{>opcode}}-{{rcode}}"
    );
    let fixture = EncryptedFixture::start_with(TestAuthority::new()?, &directives, |launch| {
        launch.file("keys.conf", &key_file())
    })?;
    let transports: [(&str, SendMessage); 3] = [
        ("tls", over_tls),
        ("https", over_https),
        ("quic", over_quic),
    ];
    for (proto, send) in transports {
        let add = |update: Update, index| {
            update.add(&format!("{index}.{proto}"), 60, "TXT", &"x".repeat(250))
        };
        let mut message = (0..215).fold(Update::new(ZONE), add).encode()?;
        ensure!(message.len() > 60_000, "{}", message.len());
        // RFC 9250 §4.2.1: the ID is 0.
        message[..2].fill(0);
        let mut exchange = sign(&mut message, "admin")?;
        let mut response = send(&fixture, &message).context(proto)?;
        exchange
            .verify(&mut response, unix_time().as_secs())
            .context(proto)?;
        let rcode = Message::from_vec(&response)?.metadata.response_code;
        ensure!(rcode == ResponseCode::NoError, "{proto}: {rcode:?}");
        let added = values(fixture.site.addr(), &format!("214.{proto}"), "TXT")?;
        ensure!(added.len() == 1, "{proto}: {added:?}");
        fixture
            .site
            .process
            .wait_for_line(&format!("{proto}-opcode5-NOERROR"))?;
    }
    Ok(())
}

fn over_tls(fixture: &EncryptedFixture, message: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut stream = fixture.connect(NAME)?;
    stream.write_all(&with_length(message)?)?;
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut response = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut response)?;
    Ok(response)
}

fn over_https(fixture: &EncryptedFixture, message: &[u8]) -> anyhow::Result<Vec<u8>> {
    fs::write(fixture.path("update"), message)?;
    let output = fixture.run(&format!(
        "curl -fsS --cacert ca.pem -H content-type:application/dns-message --data-binary @update \
         -o response {}",
        fixture.url()
    ))?;
    fs::read(fixture.path("response")).context(output)
}

fn over_quic(fixture: &EncryptedFixture, message: &[u8]) -> anyhow::Result<Vec<u8>> {
    let stream = Runtime::new()?.block_on(async {
        let connection = quic::connect(fixture, fixture.tls).await?;
        quic::exchange(&connection, &with_length(message)?).await
    })?;
    Ok(stream.get(2..).context("no response")?.to_vec())
}

fn with_length(message: &[u8]) -> anyhow::Result<Vec<u8>> {
    Ok([&u16::try_from(message.len())?.to_be_bytes(), message].concat())
}
