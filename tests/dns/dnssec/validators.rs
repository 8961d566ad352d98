//! DNSSEC validators (delv, Unbound, ldns and BIND) that check a signed `example.org`.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use tempfile::NamedTempFile;

use super::keys::{DnssecKeyFiles, run};
use crate::dns::unbound::Unbound;
use crate::support::dig;

/// delv and Unbound, both set up to trust one key and to query one server.
pub(super) struct Validators {
    /// The server under test.
    server: SocketAddr,
    /// The trust anchor of delv.
    anchor: NamedTempFile,
    unbound: Unbound,
}

impl Validators {
    /// Starts Unbound and writes delv's trust anchor. Unbound sends mixed-case queries and uses
    /// cached NSEC records to deny names.
    pub(super) fn new(server: SocketAddr, key: &DnssecKeyFiles) -> anyhow::Result<Self> {
        program::require(&["delv", "dig"])?;
        let ds = key.ds()?;
        let anchor = NamedTempFile::new()?;
        let (head, digest) = ds.rsplit_once(' ').context("no digest")?;
        let head = head.replace("IN DS", "static-ds");
        fs::write(
            &anchor,
            format!("trust-anchors {{ {head} \"{digest}\"; }};\n"),
        )?;
        let options = "use-caps-for-id: yes\naggressive-nsec: yes\ntrust-anchor-signaling: no\n";
        let unbound = Unbound::validating_with(server, &[ds], options)?;
        Ok(Self {
            server,
            anchor,
            unbound,
        })
    }

    /// Checks that delv and Unbound both validate the answer to `NAME TYPE`, and that Unbound's
    /// answer contains `expected`.
    pub(super) fn secure(&self, question: &str, expected: &str) -> anyhow::Result<()> {
        let text = self.delv(question)?;
        ensure!(
            text.contains("fully validated") && !text.contains("unsigned"),
            "{question}: {text}"
        );
        let text = self.unbound(question)?;
        ensure!(
            text.contains(" ad;") && text.contains(expected),
            "{question}: {expected}: {text}"
        );
        Ok(())
    }

    /// Runs delv for `NAME TYPE` and returns its stdout and stderr.
    pub(super) fn delv(&self, question: &str) -> anyhow::Result<String> {
        let output = program::command("delv")
            .args([
                "@127.0.0.1",
                "-p",
                &self.server.port().to_string(),
                "+root=example.org",
                "-a",
            ])
            .arg(self.anchor.path())
            .args(arguments(question))
            .output()?;
        Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    }

    /// Queries Unbound for `NAME TYPE` and returns dig's output.
    pub(super) fn unbound(&self, question: &str) -> anyhow::Result<String> {
        dig_in_zone(self.unbound.addr(), question)
    }
}

/// Runs dig for `NAME TYPE OPTION...` and returns its output with whitespace collapsed. The name is
/// relative to the zone.
pub(super) fn dig_in_zone(server: SocketAddr, question: &str) -> anyhow::Result<String> {
    let arguments = arguments(question);
    let text = dig(
        server,
        &arguments.iter().map(String::as_str).collect::<Vec<_>>(),
    )?;
    Ok(text
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ") + "\n")
        .collect())
}

/// Transfers the zone from `server`, verifies it with ldns and BIND, and returns its text.
pub(super) fn transfer_and_verify(server: SocketAddr) -> anyhow::Result<String> {
    let (text, file) = transfer_zone(server)?;
    verify_zone(file.path()).context(text.clone())?;
    Ok(text)
}

/// Verifies a zone file with ldns and BIND.
pub(super) fn verify_zone(file: &Path) -> anyhow::Result<()> {
    program::require(&["ldns-verify-zone", "dnssec-verify"])?;
    run(program::command("ldns-verify-zone").arg(file))?;
    run(program::command("dnssec-verify")
        .args(["-z", "-o", "example.org"])
        .arg(file))
    .map(drop)
}

/// Transfers the zone from `server` and returns its text and a temporary file that contains it.
pub(super) fn transfer_zone(server: SocketAddr) -> anyhow::Result<(String, NamedTempFile)> {
    let text = dig_in_zone(server, "@ AXFR +onesoa +noall +answer")?;
    let file = NamedTempFile::new()?;
    ensure!(
        text.contains(" RRSIG SOA ") && !text.contains("communications error"),
        "{text}"
    );
    fs::write(&file, &text)?;
    Ok((text, file))
}

/// Splits `NAME TYPE OPTION...` into command-line arguments, appending the zone to the name.
fn arguments(question: &str) -> Vec<String> {
    let whole = question.replacen(' ', ".example.org ", 1).replace("@.", "");
    whole.split(' ').map(str::to_owned).collect()
}
