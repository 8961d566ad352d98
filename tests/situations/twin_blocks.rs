//! Tests of two server blocks for one zone and port, which differ only in `view` or only in `bind`.

use std::fs;

use anyhow::ensure;
use portolan_testkit::wait::eventually;

use super::scenarios::SELECTORS;
use crate::dns::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::{dig, portolan};

#[test]
#[ignore = "needs dig"]
fn an_incremental_transfer_has_no_records_of_the_other_block() -> anyhow::Result<()> {
    for ([inside, outside], outside_ip) in SELECTORS {
        let corefile = block(inside, "file inside") + &block(outside, "file outside");
        let command = portolan()
            .file("inside", &zone(1, "10.0.0.1"))
            .file("outside", &zone(1, "192.0.2.1"));
        let server = TestServer::launch(command, &corefile)?;
        // The journals begin with the first version that can be transferred.
        for (ip, client) in [("127.0.0.1", "127.0.0.10"), (outside_ip, "127.0.0.20")] {
            eventually(|| {
                let text = query(&server, ip, client, &["example.org", "axfr"])?;
                ensure!(text.contains("host1"), "{text}");
                Ok(())
            })?;
        }
        // Each block's serial moves on before the other block changes.
        let mut text = String::new();
        for (file, serial, address, ip, client) in [
            ("inside", 2, "10.0.0.2", "127.0.0.1", "127.0.0.10"),
            ("outside", 3, "192.0.2.2", outside_ip, "127.0.0.20"),
        ] {
            fs::write(server.process.directory().join(file), zone(serial, address))?;
            text = eventually(|| {
                let text = query(&server, ip, client, &["example.org", "ixfr=1"])?;
                ensure!(text.contains(address), "{text}");
                // Until the journal has caught up with the zone, the whole zone is sent.
                ensure!(!text.contains("host1"), "not incremental: {text}");
                Ok(text)
            })?;
        }
        ensure!(!text.contains("10.0.0."), "{inside}: {text}");
    }
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn a_new_secondary_does_not_start_with_the_zone_of_the_other_block() -> anyhow::Result<()> {
    let command = portolan().file("inside", &zone(1, "10.0.0.1"));
    let primary = TestServer::launch(command, &block("bind 127.0.0.1", "file inside"))?;
    let silent = ScriptedUpstream::silent()?;
    let secondary = |primary| format!("secondary {{\ntransfer from {primary}\n}}");
    for ([inside, outside], outside_ip) in SELECTORS {
        let inside = block(inside, &secondary(primary.addr()));
        let server = TestServer::start(&inside)?;
        await_address(&server, "127.0.0.1", "127.0.0.10", "10.0.0.1")?;
        server.reload(&(inside.clone() + &block(outside, &secondary(silent.addr()))))?;
        let text = query(&server, outside_ip, "127.0.0.20", &["www.example.org"])?;
        ensure!(text.contains("SERVFAIL"), "{inside}: {text}");
    }
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn secondaries_with_one_store_keep_their_own_zones_after_a_restart() -> anyhow::Result<()> {
    for ([inside, outside], outside_ip) in SELECTORS {
        let store = tempfile::tempdir()?;
        let mut corefile = String::new();
        let mut primaries = Vec::new();
        for (selector, address) in [(inside, "10.0.0.1"), (outside, "192.0.2.1")] {
            let command = portolan().file("zone", &zone(1, address));
            let primary = TestServer::launch(command, &block("bind 127.0.0.1", "file zone"))?;
            let from = primary.addr();
            let store = store.path().display();
            corefile += &block(
                selector,
                &format!("secondary {{\ntransfer from {from}\nstore {store}\n}}"),
            );
            primaries.push(primary);
        }
        let server = TestServer::start(&corefile)?;
        for primary in &primaries {
            let copy = store
                .path()
                .join(format!("{}/example.org.zone", primary.addr()));
            ensure!(eventually(|| copy.exists()), "{}", server.output());
        }
        drop((server, primaries));

        let server = TestServer::start(&corefile)?;
        await_address(&server, "127.0.0.1", "127.0.0.10", "10.0.0.1")?;
        await_address(&server, outside_ip, "127.0.0.20", "192.0.2.1")?;
    }
    Ok(())
}

fn block(selector: &str, source: &str) -> String {
    format!("example.org:@dns {{\n{selector}\n{source}\ntransfer {{\nto *\n}}\n}}\n")
}

/// Returns a zone in which only `www` changes. Its other records make an IXFR smaller than the
/// zone.
fn zone(serial: u32, address: &str) -> String {
    format!(
        "@ 60 SOA ns admin {serial} 60 60 600 60\n@ NS ns.example.net.\nwww A {address}\n\
         $GENERATE 1-50 host$ A 198.51.100.$\n"
    )
}

/// Sends a query from `client` to the server's port at `ip`.
fn query(server: &TestServer, ip: &str, client: &str, question: &[&str]) -> anyhow::Result<String> {
    dig(server.at(ip)?, &[&["-b", client], question].concat())
}

fn await_address(server: &TestServer, ip: &str, client: &str, address: &str) -> anyhow::Result<()> {
    eventually(|| {
        let text = query(server, ip, client, &["+short", "www.example.org"])?;
        ensure!(text.trim() == address, "{text}\n{}", server.output());
        Ok(())
    })
}
