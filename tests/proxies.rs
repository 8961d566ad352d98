//! Tests of `proxy-names`. Those of the two formats compare it with the real Caddy and nginx.

mod agreement;
mod caddy;
mod container;
mod explained;
mod members;
mod nginx;
mod oracle;
mod variables;

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use serde_json::Value;

use crate::cli::fixture::run;
use crate::server::TestServer;

/// Starts a server that reads the files of a proxy in `directory`.
fn serve(directory: &Path) -> anyhow::Result<TestServer> {
    let directory = directory.display();
    TestServer::start(&format!(
        ".:@dns {{\nbind 127.0.0.1\nproxy-names {directory} {{\naddress 192.0.2.1\n}}\n}}"
    ))
}

/// Returns the sites that the server lists, once it has read its files. Fails if it has skipped any.
fn sites(server: &TestServer) -> anyhow::Result<Vec<Value>> {
    // A query for an unknown name waits until the names are in the table.
    server.ports.address("unknown.invalid")?;
    for problem in ["bad_proxy_file", "skipped_proxy_names"] {
        ensure!(server.line(problem).is_none(), "{}", server.output());
    }
    let at = format!("portolan/{}", server.ports.dns);
    let output = run(&["containers", "--json", "--at", &at], &[])?.stdout;
    let list: Value = serde_json::from_str(&output)?;
    list["sites"].as_array().cloned().context("no sites")
}

/// Writes a file below `directory`, and creates the directories in between.
fn write(directory: &Path, path: &str, text: &str) -> anyhow::Result<()> {
    let path = directory.join(path);
    fs::create_dir_all(path.parent().context("a parent")?)?;
    Ok(fs::write(path, text)?)
}
