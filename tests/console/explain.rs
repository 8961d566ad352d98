//! Tests of explanations for directives other than name sources, and for slow Docker Engines.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::http;
use portolan_testkit::wait::{clock, eventually, time_limit};
use serde_json::Value;

use super::fixture::EngineFixture;
use super::for_this_build;
use crate::cli::fixture::{BINARY, run_to_completion};
use crate::dns::upstream::ScriptedUpstream;
use crate::observe::explain::check;
use crate::server::TestServer;

/// Server blocks that each have one directive that affects responses.
const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    dns64 {
        allow_ipv4
    }
    cancel 2s
    forward . UPSTREAM
}
signed.example:@dns {
    bind 127.0.0.1
    tsig {
        secret k.example. c2VjcmV0
        require all
    }
    hosts {
        192.0.2.1 a.signed.example
    }
}
odd.example:@dns {
    bind 127.0.0.1
    erratic {
        drop 0
    }
}
view.example:@dns {
    bind 127.0.0.1
    view inner {
        expr incidr(client_ip(), '10.0.0.0/8')
    }
    hosts {
        10.0.0.1 a.view.example
    }
}
view.example:@dns {
    bind 127.0.0.1
    hosts {
        192.0.2.9 a.view.example
    }
}
";

#[test]
fn explanations_of_other_directives_match_the_responses() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    let address = upstream.addr().to_string();
    let server = TestServer::start(&COREFILE.replace("UPSTREAM", &address))?;
    let port = server.ports.health;
    let forwarded =
        format!("www.example.net is looked up upstream. The query is sent to {address}.");
    for (query, cause, expected) in [
        (
            "name=a.signed.example",
            "directive",
            "The query for a.signed.example is refused. tsig (Corefile:12) accepts only signed \
             queries. -> Sign the query with a TSIG key, for example with dig -k.",
        ),
        (
            "name=x.odd.example",
            "directive",
            "x.odd.example is 192.0.2.53. The answer comes from erratic (Corefile:22).",
        ),
        (
            "name=a.view.example",
            "known",
            "a.view.example is 192.0.2.9. The answer comes from line 38 of Corefile.",
        ),
        (
            "name=a.view.example&client=10.1.1.1",
            "known",
            "a.view.example is 10.0.0.1. The answer comes from line 32 of Corefile.",
        ),
        ("name=www.example.net", "forwarded", &*forwarded),
        (
            "name=www.example.net&resolve=true",
            "forwarded",
            "www.example.net is 192.0.2.1. The answer comes from an upstream.",
        ),
        (
            "name=www.example.net&type=AAAA&resolve=true",
            "forwarded",
            "www.example.net is 64:ff9b::c000:201. The answer comes from an upstream.",
        ),
    ] {
        check(port, query, cause, expected)?;
    }
    for (name, qtype) in [
        ("a.signed.example", RecordType::A),
        ("x.odd.example", RecordType::A),
        ("a.view.example", RecordType::A),
        ("www.example.net", RecordType::AAAA),
    ] {
        let path = format!("/api/v1/explain?name={name}&type={qtype}&resolve=true");
        let body: Value = serde_json::from_str(&http::get(port, &path)?.1)?;
        let response = server.ports.client().query(name, qtype)?;
        let code = u16::from(response.metadata.response_code);
        let rcode = portolan_proto::Rcode(code).to_string();
        ensure!(body["rcode"] == *rcode, "{name}: {body} {response:?}");
        let records = body["records"].as_array().map_or(0, Vec::len);
        ensure!(
            records == response.answers.len(),
            "{name}: {body} {response:?}"
        );
    }
    Ok(())
}

#[test]
fn timing_an_explanation_does_not_wait_for_long() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    for number in 0..500 {
        engine.run(&format!("c{number}"), &format!("c{number}.example.org"));
    }
    let corefile = format!(
        ".:@dns {{
    bind 127.0.0.1
    health 127.0.0.1:@health
    docker-cluster {{
        docker_socket {}
        host_ip 192.0.2.10
        label joyride.host.name
        unknown_action nxdomain
    }}
}}
",
        engine.host()
    );
    let server = TestServer::start(&corefile)?;
    server
        .ports
        .await_address("c499.example.org", [192, 0, 2, 10])?;
    let explain = |name: &str| {
        let begin = clock();
        let path = format!("/api/v1/explain?name={name}.example.org");
        let (status, body) = http::get(server.ports.health, &path)?;
        ensure!(status == 200, "{body}");
        Ok((begin.elapsed(), body))
    };
    let (taken, _) = explain("c7")?;
    ensure!(
        taken < time_limit(for_this_build(Duration::from_millis(200))),
        "{taken:?}"
    );
    engine.hang();
    let (taken, body) = explain("c7")?;
    ensure!(
        taken < time_limit(for_this_build(Duration::from_millis(200))),
        "{taken:?}"
    );
    ensure!(body.contains("container c7 on this host"), "{body}");
    Ok(())
}

#[test]
fn control_characters_and_html_in_labels_are_escaped() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let evil = "http://evil.example.org/\u{1b}[31m<script>alert(1)</script>\u{202e}";
    engine.run("evil", evil);
    let corefile = format!(
        ".:@dns {{
    bind 127.0.0.1
    health 127.0.0.1:@health
    docker-cluster {{
        docker_socket {}
        host_ip 192.0.2.10
        label joyride.host.name
    }}
}}
",
        engine.host()
    );
    let server = TestServer::start(&corefile)?;
    let port = server.ports.health;
    let has_escaped_label = |body: &str| body.contains("\\u{1b}[31m") && body.contains("alert(1)");
    let path = "/explain?name=evil.example.org";
    let page = eventually(|| {
        let (_, page) = http::get(port, path).ok()?;
        has_escaped_label(&page).then_some(page)
    })
    .with_context(|| format!("{:?}", http::get(port, path)))?;
    let mut command = Command::new(BINARY);
    command.args([
        "explain",
        "evil.example.org",
        "--at",
        &format!("127.0.0.1:{port}"),
    ]);
    let cli_output = run_to_completion(command, "")?.stdout;
    ensure!(has_escaped_label(&cli_output), "{cli_output}");
    for body in [&page, &cli_output] {
        let is_plain = !body.contains(['\u{1b}', '\u{202e}']);
        ensure!(is_plain, "{body:?}");
    }
    ensure!(!page.contains("<script>"), "{page}");
    Ok(())
}
