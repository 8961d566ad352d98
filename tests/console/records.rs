//! Tests of the API's record list: search, owners and counts.

use anyhow::{Context as _, ensure};
use portolan_testkit::http;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use super::fixture::{EngineFixture, member};
use super::lists::api_get;
use crate::cli::fixture::run;
use crate::server::TestServer;

#[test]
fn records_are_found_by_name_value_owner_type_and_host() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("web", "app.example.org,*.apps.example.org");
    let hosts = "192.0.2.1 nas.home.arpa\n2001:db8::1 nas.home.arpa\n";
    let server = engine.serve("hosts lines {\nfallthrough\n}", &[("lines", hosts)])?;
    server
        .ports
        .await_address("app.example.org", [192, 0, 2, 10])?;
    for (query, expected) in [
        ("q=NAS.home&type=AAAA", &["nas.home.arpa."][..]),
        ("q=db8::", &["nas.home.arpa."]),
        ("q=*.apps.example.org.", &["*.apps.example.org."]),
        (
            "q=2.10&type=A",
            &["app.example.org.", "*.apps.example.org."],
        ),
        ("q=web&type=A", &["app.example.org.", "*.apps.example.org."]),
        ("host=elsewhere", &[]),
        ("state=hidden", &[]),
    ] {
        await_rows(&server, query, "/name", expected)?;
    }
    await_rows(&server, "q=nas&type=PTR", "/value", &["nas.home.arpa."; 2])?;
    // Names below home.arpa are counted, but reverse names are not.
    ensure!(api_get(&server, "status")?["names"] == 3);
    let explained = api_get(&server, "explain?name=app.example.org")?;
    ensure!(
        explained["steps"][0]["text"] == "1 name, no match",
        "{explained}"
    );
    Ok(())
}

#[test]
fn a_container_that_replaces_another_is_the_owner() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("old", "app.example.org");
    let server = engine.serve("", &[])?;
    let tag = || {
        let answer = http::request(server.ports.health, "GET", "/api/v1/records", &[])?;
        answer.field("etag").map(str::to_owned).context("no tag")
    };
    await_rows(&server, "type=A", "/owner/name", &["old"])?;
    let before = tag()?;
    engine.run("new", "app.example.org");
    await_rows(&server, "type=A&q=new", "/owner/name", &["new"])?;
    engine.0.control().destroy(&EngineFixture::id("old"));
    await_rows(&server, "type=A", "/owner/name", &["new"])?;
    ensure!(tag()? != before);
    Ok(())
}

#[test]
fn a_source_that_a_reload_has_replaced_is_not_listed() -> anyhow::Result<()> {
    let corefile = |address: &str| {
        format!(
            ".:@dns {{\nhealth 127.0.0.1:@health\nhosts /dev/null {{\n{address} nas.lan\n}}\n}}"
        )
    };
    let server = TestServer::start(&corefile("192.0.2.1"))?;
    await_rows(&server, "type=A", "/value", &["192.0.2.1"])?;
    server.reload(&corefile("192.0.2.2"))?;
    let list = api_get(&server, "records?type=A")?;
    ensure!(list["total"] == 1, "{list}");
    ensure!(list["items"][0]["value"] == "192.0.2.2", "{list}");
    Ok(())
}

#[test]
fn a_record_is_hidden_if_no_query_for_it_reaches_its_block() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let names = "app.example.org,app.lab.example.org,app.example.net,app.v.example.org,*.com";
    engine.run("web", names);
    let server = TestServer::start(&format!(
        "example.org:@dns example.com:@dns {{
    bind 127.0.0.1
    health 127.0.0.1:@health
    docker-cluster {{
        docker_socket {}
        host_ip 192.0.2.10
    }}
}}
lab.example.org:@dns {{
    bind 127.0.0.1
    whoami
}}
v.example.org:@dns {{
    bind 127.0.0.1
    view others {{
        expr client_ip() == '192.0.2.99'
    }}
    whoami
}}
",
        engine.host()
    ))?;
    for name in ["app.example.org", "app.v.example.org", "any.example.com"] {
        server.ports.await_address(name, [192, 0, 2, 10])?;
    }
    let hidden = ["app.example.net.", "app.lab.example.org."];
    for name in hidden {
        ensure!(server.ports.address(name)?.is_none(), "{name}");
    }
    await_rows(&server, "type=A&state=hidden", "/name", &hidden)?;
    await_rows(&server, "type=A&state=hidden", "/reason", &["not_asked"; 2])
}

#[test]
fn a_record_that_a_rewritten_query_reaches_is_served() -> anyhow::Result<()> {
    let server = TestServer::start(
        "example.org:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    rewrite name exact nas.example.org nas.lan
    hosts /dev/null lan {
        192.0.2.1 nas.lan
    }
}
",
    )?;
    server
        .ports
        .await_address("nas.example.org", [192, 0, 2, 1])?;
    await_rows(&server, "type=A", "/state", &["served"])
}

#[test]
fn a_record_is_hidden_by_hosts_and_by_a_block_with_more_addresses() -> anyhow::Result<()> {
    let server = TestServer::start(
        ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    hosts /dev/null {
        192.0.2.7 a.example.org
        192.0.2.8 a.example.net
        fallthrough
    }
    pool a.example.org {
        target 192.0.2.9
    }
}
example.net:@dns {
    bind 127.0.0.1 127.0.0.2
    hosts /dev/null
}
",
    )?;
    server
        .ports
        .await_address("a.example.org", [192, 0, 2, 7])?;
    await_rows(
        &server,
        "type=A&state=hidden",
        "/reason",
        &["not_asked", "earlier_stage"],
    )
}

#[test]
fn a_wildcard_of_a_zone_is_hidden_if_it_matches_no_query_of_its_block() -> anyhow::Result<()> {
    let corefile = "lab.example.org:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    file zone example.org
}
";
    let zone = "$TTL 60
@ SOA ns.test. admin.test. 1 60 60 60 60
@ NS ns.test.
* A 192.0.2.1
*.apps.lab A 192.0.2.2
";
    let server = TestServer::start_with(corefile, |launch, _| launch.file("zone", zone))?;
    server
        .ports
        .await_address("web.apps.lab.example.org", [192, 0, 2, 2])?;
    ensure!(server.ports.address("web.lab.example.org")?.is_none());

    await_rows(&server, "type=A&state=hidden", "/value", &["192.0.2.1"])?;
    await_rows(&server, "type=A&state=hidden", "/reason", &["not_asked"])?;
    await_rows(&server, "type=A&state=served", "/value", &["192.0.2.2"])
}

#[test]
fn a_name_of_a_hosts_file_in_another_block_is_explained() -> anyhow::Result<()> {
    let corefile = "example.org:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    hosts lines
}
lab.example.org:@dns {
    bind 127.0.0.1
    hosts /dev/null
}
";
    let server = TestServer::start_with(corefile, |launch, _| {
        launch.file("lines", "192.0.2.1 nas.lab.example.org\n")
    })?;
    await_rows(&server, "type=A", "/reason", &["not_asked"])?;
    let port = server.ports.server().port();
    let explained = api_get(
        &server,
        &format!("explain?name=nas.lab.example.org&to=:{port}"),
    )?;
    ensure!(explained["cause"] == "other_block", "{explained}");
    let remedy = "Add the name to the server block lab.example.org.";
    ensure!(explained["remedy"] == remedy, "{explained}");
    Ok(())
}

/// Waits until the rows that match `query` have these values at the JSON pointer `field`.
pub(super) fn await_rows(
    server: &TestServer,
    query: &str,
    field: &str,
    expected: &[&str],
) -> anyhow::Result<()> {
    let mut list = Value::Null;
    let found = eventually(|| {
        list = api_get(server, &format!("records?{query}")).ok()?;
        let values: Vec<&str> = list["items"]
            .as_array()?
            .iter()
            .filter_map(|row| row.pointer(field)?.as_str())
            .collect();
        (values == expected && list["total"] == expected.len()).then_some(())
    });
    found.with_context(|| format!("{query}: not {expected:?}: {list}"))
}

#[test]
fn the_confirmation_of_a_record_names_the_sources_that_lose_the_name() -> anyhow::Result<()> {
    let ports = [free_port(), free_port()];
    let serve = |engine: &EngineFixture, name: &str, port: u16| {
        let member = member(name, port, ports[0]);
        let properties = format!("{member}\nfallthrough\nnames {{container}}.lan");
        let lines = "custom-records\nhosts {\n192.0.2.9 tv.example.org\nfallthrough\n}";
        engine.serve_with(&properties, lines, &[])
    };
    let engine = EngineFixture::start()?;
    engine.run("wiki", "wiki.example.org,tv.example.org,*.apps.example.org");
    let server = serve(&engine, "nas", ports[0])?;
    let other_engine = EngineFixture::start()?;
    other_engine.run("shop", "shop.example.org");
    let _other = serve(&other_engine, "pi", ports[1])?;
    for name in ["wiki.lan", "shop.example.org"] {
        server.ports.await_address(name, [192, 0, 2, 10])?;
    }

    let at = format!("portolan/{}", server.ports.dns);
    let wiki = Some("container wiki on");
    for (record, expected) in [
        (["wiki.example.org", "192.0.2.22"], wiki),
        (["wiki.lan", "2001:db8::22"], wiki),
        (["*.apps.example.org", "192.0.2.22"], wiki),
        (
            ["shop.example.org", "--public"],
            Some("container shop on pi"),
        ),
        // The hosts file has already taken this name, and a wildcard keeps its other names.
        (["tv.example.org", "192.0.2.22"], None),
        (["vm.apps.example.org", "192.0.2.22"], None),
    ] {
        let arguments = [&["record", "set"][..], &record, &["--at", &at]].concat();
        let output = run(&arguments, &[])?;
        output.ensure_code(0)?;
        let words: Vec<_> = output.stdout.split_whitespace().collect();
        let text = words.join(" ");
        let named = text.split_once("This takes the name from ");
        match expected {
            Some(source) => ensure!(
                named.is_some_and(|(_, rest)| rest.starts_with(source)),
                "{text}"
            ),
            None => ensure!(named.is_none(), "{text}"),
        }
    }
    Ok(())
}
