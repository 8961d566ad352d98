//! Tests of files that are saved while the memory is short for a moment.

use anyhow::ensure;

use super::fixture::{LimitedServer, Outcome, REFUSAL, SOA};
use super::inputs::{Input, lines};
use crate::problems::{await_cleared, await_raised};

/// Returns a hosts file, a zone and a file of Traefik, with `count` names in the first two.
fn files(count: u32) -> Input {
    let hosts = lines(count, |number| format!("192.0.2.1 h{number}.example.org"));
    let zone = format!("{SOA}$GENERATE 1-{count} h$ A 192.0.2.1\n");
    let routers = lines(count / 10, |number| {
        format!("    r{number}: {{rule: 'Host(`h{number}.example.com`)'}}")
    });
    let blocks = "example.org:@dns {\nbind 127.0.0.1\nhosts @files/hosts\n}\n";
    Input::new(
        "file @files/zone example.net {;reload 1s;};\
         traefik-externals {;directory @files/traefik;host_ip 192.0.2.1;fallthrough;}",
    )
    .blocks(blocks.to_owned())
    .file("hosts", hosts)
    .file("zone", zone)
    .file("traefik/a.yml", format!("http:\n  routers:\n{routers}"))
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn files_that_were_refused_are_read_once_there_is_room() -> anyhow::Result<()> {
    const CODES: [&str; 3] = ["file_too_large", "bad_zone_file", "file_unreadable"];
    let mut site = LimitedServer::start("", &[])?;
    ensure!(site.load(&files(10).serving("h1.example.com"))? == Outcome::Served);

    let other = site.fill_memory(113 << 20)?;
    site.write_files(&files(20_000))?;
    for code in CODES {
        let problem = await_raised(&site.server, code, REFUSAL)?.to_string();
        ensure!(!problem.contains("has an error"), "{problem}");
    }
    site.server
        .ports
        .await_address("h10.example.net", [192, 0, 2, 1])?;

    drop(other);
    for name in [
        "h20000.example.org",
        "h20000.example.net",
        "h2000.example.com",
    ] {
        site.server.ports.await_address(name, [192, 0, 2, 1])?;
    }
    CODES
        .into_iter()
        .try_for_each(|code| await_cleared(&site.server, code))
}
