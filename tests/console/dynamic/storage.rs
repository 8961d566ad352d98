//! Tests of the API while the store of a dynamic zone does not work.

use std::fs::File;
use std::io;
use std::net::TcpListener;

use anyhow::{Context as _, ensure};
use portolan_testkit::http;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::program::{require, require_root};
use serde_json::json;

use super::fixture::{BEARER, TOKEN, WITH_TOKEN};
use crate::cli::fixture::BINARY;
use crate::dynupdate::fixture::{UpdateServer, corefile, key_file};
use crate::server::TestServer;
use crate::support::portolan;

#[test]
#[ignore = "needs mounts"]
fn a_change_that_does_not_fit_on_the_disk_gets_status_507() -> anyhow::Result<()> {
    require_root()?;
    require(&["unshare"])?;
    let script = r#"mkdir disk && mount -t tmpfs -o size=4m tmpfs disk && exec "$0""#;
    let command = ProcessBuilder::program("unshare")?
        .args(["--mount", "sh", "-c", script, BINARY])
        .file("token", TOKEN);
    let server = UpdateServer::launch(command, &corefile("database disk/records.db", WITH_TOKEN))?;
    let filler = format!("/proc/{}/cwd/disk/filler", server.process.pid());
    let filled = io::copy(&mut io::repeat(1), &mut File::create(filler)?);
    ensure!(filled.is_err_and(|error| error.kind() == io::ErrorKind::StorageFull));

    // The first changes may fit into pages that the file already has.
    let body = json!({"values": ["x".repeat(30_000)]}).to_string();
    let mut names = (0..200).map(|number| format!("h{number}"));
    loop {
        let name = names.next().context("no change has failed")?;
        let path = format!("/api/v1/records/{name}.example.org/TXT");
        let response = http::send(server.ports.health, "PUT", &path, &[BEARER], &body)?;
        if response.status != 200 {
            ensure!(response.status == 507, "{response:?}");
            return server.ensure_values(&name, "TXT", &[]);
        }
    }
}

#[test]
fn a_zone_that_is_not_loaded_gets_status_503_and_is_not_exported_as_empty() -> anyhow::Result<()> {
    let silent = TcpListener::bind("127.0.0.1:0")?;
    let properties = format!("store etcd\nendpoint http://{}", silent.local_addr()?);
    let command = portolan()
        .file("token", TOKEN)
        .file("keys.conf", &key_file());
    let server = TestServer::launch(command, &corefile(&properties, WITH_TOKEN))?;
    for (method, path, body) in [
        ("GET", "zones/example.org/export", ""),
        ("GET", "records/a.example.org/A", ""),
        (
            "PUT",
            "records/a.example.org/A",
            r#"{"values":["192.0.2.9"]}"#,
        ),
    ] {
        let path = format!("/api/v1/{path}");
        let response = http::send(server.ports.health, method, &path, &[BEARER], body)?;
        ensure!(response.status == 503, "{method} {path}: {response:?}");
    }
    Ok(())
}
