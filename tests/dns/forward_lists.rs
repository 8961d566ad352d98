//! Tests long forwarding lists, whose lines and blocks are merged.

use std::fmt::Write as _;

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;

use crate::cli::fixture::run;
use crate::server::TestServer;

/// The number of zones in a list.
const ZONES: usize = 3_000;

/// Starts an upstream that answers every name with `192.0.2.LAST`.
fn upstream(last: u8) -> anyhow::Result<TestServer> {
    TestServer::start(&format!(
        ".:@dns {{\nbind 127.0.0.1\ntemplate IN A {{\n\
         answer \"{{{{ .Name }}}} 60 IN A 192.0.2.{last}\"\n}}\n}}\n"
    ))
}

/// Checks that the zones of a list alternate between the upstreams 1 and 2, and that the server
/// needs far less memory than an unmerged list would.
fn ensure_list_is_served(server: &TestServer) -> anyhow::Result<()> {
    for (name, last) in [
        ("z0.example", 1),
        ("a.b.z1.example", 2),
        ("www.z2998.example", 1),
        ("z2999.example", 2),
    ] {
        server.ports.await_address(name, [192, 0, 2, last])?;
    }
    let kib = server.process.anonymous_kib()?;
    eprintln!("{kib} KiB");
    ensure!(kib < 20_000, "{kib} KiB");
    Ok(())
}

#[test]
fn a_list_of_lines_keeps_its_order_and_shares_its_upstreams() -> anyhow::Result<()> {
    let upstreams = [upstream(1)?, upstream(2)?, upstream(3)?];
    let to = |index: usize| upstreams[index].addr();
    let mut corefile = format!(
        ".:@dns {{\nbind 127.0.0.1\nforward own.z8.example {}\n",
        to(2)
    );
    for zone in 0..ZONES {
        writeln!(corefile, "forward z{zone}.example {}", to(zone % 2))?;
    }
    writeln!(
        corefile,
        "forward late.z8.example {}\nforward . {}\n}}",
        to(1),
        to(2)
    )?;
    let server = TestServer::start(&corefile)?;
    ensure_list_is_served(&server)?;
    for (name, last) in [
        ("own.z8.example", 3),
        ("late.z8.example", 1),
        ("z3000.example", 3),
    ] {
        server.ports.await_address(name, [192, 0, 2, last])?;
    }
    ensure!(server.count("is never reached") >= 1, "{}", server.output());
    let checked = run(
        &["check", "Corefile"],
        &[("Corefile", &server.ports.fill(&corefile))],
    )?;
    ensure!(
        checked.stdout.contains("z0.example. and 1499 more zones"),
        "{checked:?}"
    );
    Ok(())
}

#[test]
fn a_list_of_blocks_keeps_its_views_and_shares_its_upstreams() -> anyhow::Result<()> {
    let upstreams = [upstream(1)?, upstream(2)?, upstream(3)?];
    let mut corefile = String::new();
    for zone in 0..ZONES {
        let key = format!("z{zone}.example:@dns {{\nbind 127.0.0.1");
        if zone == 500 {
            let to = upstreams[2].addr();
            writeln!(
                corefile,
                "{key}\nview udp {{\nexpr proto() == 'udp'\n}}\nforward . {to}\n}}"
            )?;
        }
        let from = if zone % 3 == 0 {
            format!("z{zone}.example")
        } else {
            ".".to_owned()
        };
        writeln!(
            corefile,
            "{key}\nforward {from} {}\n}}",
            upstreams[zone % 2].addr()
        )?;
    }
    let server = TestServer::start(&corefile)?;
    ensure_list_is_served(&server)?;
    server.ports.await_address("z500.example", [192, 0, 2, 3])?;
    let response = server.udp().query("z3000.example", RecordType::A)?;
    ensure!(
        response.response_code == ResponseCode::Refused,
        "{response:?}"
    );
    Ok(())
}

#[test]
fn explain_cites_the_matching_line_of_a_merged_list() -> anyhow::Result<()> {
    let upstream = upstream(1)?;
    let mut corefile = ".:@dns {\nbind 127.0.0.1\n".to_owned();
    for line in 3..503 {
        writeln!(corefile, "forward z{line}.example {}", upstream.addr())?;
    }
    corefile.push_str("}\n");
    let server = TestServer::start(&corefile)?;
    let at = format!("portolan/{}", server.ports.dns);
    for line in [3, 250, 502] {
        let name = format!("www.z{line}.example");
        let ended = run(&["explain", &name, "--json", "--at", &at], &[])?;
        let location = format!("Corefile:{line}\"");
        ensure!(ended.stdout.contains(&location), "{ended:?}");
    }
    Ok(())
}
