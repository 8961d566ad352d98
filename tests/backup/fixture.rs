//! A server with all kinds of settings and a dynamic zone, and helpers for backup files.

use std::net::Ipv4Addr;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::ProcessBuilder;
use serde_json::{Value, json};

use crate::cli::fixture::{CommandOutput, run_with_input};
use crate::dynupdate::fixture::{ALLOW_ADMIN, UpdateServer, corefile};
use crate::server::TestServer;
use crate::support::portolan;

/// A backup of format version 1, which every later release must restore.
pub(crate) const SAMPLE: &str = include_str!("backup-v1.json");

/// A name that [`SAMPLE`] blocks.
pub(super) const ADS: &str = "ads.example.net";

pub(super) const TOKEN: &str = "0123456789abcdef0123456789abcdef";

pub(super) struct Household {
    pub(super) server: UpdateServer,
    pub(super) corefile: String,
    _upstream: TestServer,
}

impl Household {
    pub(super) fn start() -> anyhow::Result<Self> {
        Self::launch(portolan(), "")
    }

    /// Starts `command` with more `properties` in `dynupdate`.
    pub(super) fn launch(command: ProcessBuilder, properties: &str) -> anyhow::Result<Self> {
        let upstream = TestServer::start(".:@dns {\n erratic {\n drop 0\n }\n}\n")?;
        let zone = corefile(
            &format!("{ALLOW_ADMIN}\n{properties}"),
            "console {\ntoken_file token\n}",
        );
        let corefile = format!(
            "{zone}.:@dns {{\nbind 127.0.0.1\ncustom-records\nquerylog\n\
             blocklist {{\nblock_response null\n}}\nforward . {}\n}}\n",
            upstream.addr()
        );
        let server = UpdateServer::launch(command.file("token", TOKEN), &corefile)?;
        Ok(Self {
            server,
            corefile,
            _upstream: upstream,
        })
    }
}

/// Runs the words of `line` through the command socket.
pub(super) fn command(
    server: &TestServer,
    line: &str,
    input: &str,
) -> anyhow::Result<CommandOutput> {
    let line = format!("{line} --at portolan/{}", server.ports.dns);
    run_with_input(&line.split(' ').collect::<Vec<_>>(), &[], input)
}

/// Runs a command that must succeed, and returns its output.
pub(super) fn output(server: &TestServer, line: &str, input: &str) -> anyhow::Result<String> {
    let ended = command(server, line, input)?;
    ended.ensure_code(0).map(|()| ended.stdout)
}

pub(super) fn restore(server: &TestServer, file: impl ToString) -> anyhow::Result<String> {
    output(server, "restore -", &file.to_string())
}

pub(super) fn ensure_refused(
    server: &TestServer,
    file: impl ToString,
    cause: &str,
) -> anyhow::Result<()> {
    let ended = command(server, "restore -", &file.to_string())?;
    ensure!(
        ended.code == Some(1) && ended.stderr.contains(cause),
        "no {cause:?} in {ended:?}"
    );
    Ok(())
}

/// Returns a backup without its time.
pub(super) fn backup(server: &TestServer) -> anyhow::Result<Value> {
    let mut file: Value = serde_json::from_str(&output(server, "backup -", "")?)?;
    ensure!(file["created"].take().is_string());
    Ok(file)
}

pub(super) fn is_blocked(server: &TestServer, name: &str) -> anyhow::Result<bool> {
    Ok(server.ports.address(name)?.context("no address")? == Ipv4Addr::UNSPECIFIED)
}

/// Fails unless the server answers with the rules and records of [`SAMPLE`].
pub(super) fn ensure_sample(server: &TestServer) -> anyhow::Result<()> {
    for (name, address) in [
        (ADS, [0; 4]),
        ("exact.example.net", [0; 4]),
        ("track7.example.net", [0; 4]),
        ("games.example.net", [0; 4]),
        ("www.exact.example.net", [192, 0, 2, 53]),
        ("nas.home.arpa", [192, 0, 2, 7]),
        ("printer.example.org", [192, 0, 2, 9]),
    ] {
        let found = server.ports.address(name)?;
        ensure!(found == Some(address.into()), "{name} is {found:?}");
    }
    Ok(())
}

/// Returns a backup with `settings` and without zones.
pub(crate) fn file_with(settings: impl IntoIterator<Item = (String, String)>) -> Value {
    let settings: Vec<_> = settings
        .into_iter()
        .map(|(key, value)| json!({"key": key, "value": value}))
        .collect();
    json!({"format": "portolan-backup", "version": 1, "settings": settings, "zones": []})
}

/// Returns the rules that block `n0`, `n1` and so on in `zone`.
pub(crate) fn rules(count: usize, zone: &str) -> impl Iterator<Item = (String, String)> {
    (0..count).map(move |number| (format!("block/rule/n{number}.{zone}."), "deny".to_owned()))
}
