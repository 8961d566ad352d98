//! Explanations where more than names decides, and of engines that take their time.

use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::process::clock;
use portolan_testkit::process::wait_for;
use serde_json::Value;

use super::house::Engine;
use super::patience;
use crate::cli::site::BINARY;
use crate::cli::site::Site;
use crate::cli::site::finish;
use crate::dns::upstream::Upstream;
use crate::observe::explain::check;
use crate::observe::http;

/// Server blocks with a directive each that has a say in answers.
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
fn whatever_decides_is_told_as_clients_get_it() -> anyhow::Result<()> {
    let upstream = Upstream::answering(60)?;
    let address = upstream.addr().to_string();
    let site = Site::start(&COREFILE.replace("UPSTREAM", &address))?;
    let port = site.ports.health;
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
        let told: Value = serde_json::from_str(&http::get(port, &path)?.1)?;
        let response = site.ports.client().query(name, qtype)?;
        let code = u16::from(response.metadata.response_code);
        let rcode = portolan_proto::Rcode(code).to_string();
        ensure!(told["rcode"] == *rcode, "{name}: {told} {response:?}");
        let records = told["records"].as_array().map_or(0, Vec::len);
        ensure!(
            records == response.answers.len(),
            "{name}: {told} {response:?}"
        );
    }
    Ok(())
}

#[test]
fn timing_an_explanation_does_not_wait_for_long() -> anyhow::Result<()> {
    let engine = Engine::start()?;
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
    let site = Site::start(&corefile)?;
    site.ports
        .await_address("c499.example.org", [192, 0, 2, 10])?;
    let explain = |name: &str| {
        let begin = clock();
        let path = format!("/api/v1/explain?name={name}.example.org");
        let (status, told) = http::get(site.ports.health, &path)?;
        ensure!(status == 200, "{told}");
        Ok((begin.elapsed(), told))
    };
    let (taken, _) = explain("c7")?;
    ensure!(taken < patience(Duration::from_millis(200)), "{taken:?}");
    // The last list is good for two seconds.
    portolan_testkit::process::pause(Duration::from_millis(2_100));
    engine.hang();
    let (taken, told) = explain("nobody")?;
    // Of that a second is to wait for the engine.
    let most = Duration::from_secs(1) + patience(Duration::from_millis(100));
    ensure!(taken < most, "{taken:?}");
    ensure!(told.contains("Docker has not answered in time"), "{told}");
    Ok(())
}

#[test]
fn what_a_label_says_does_nothing_but_be_read() -> anyhow::Result<()> {
    let engine = Engine::start()?;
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
    let site = Site::start(&corefile)?;
    let port = site.ports.health;
    let is_told = |told: &str| told.contains("\\u{1b}[31m") && told.contains("alert(1)");
    let path = "/explain?name=evil.example.org";
    let page = wait_for(|| Some(http::get(port, path).ok()?.1).filter(|page| is_told(page)));
    let page = page.with_context(|| format!("{:?}", http::get(port, path)))?;
    let mut command = Command::new(BINARY);
    command.args([
        "explain",
        "evil.example.org",
        "--at",
        &format!("127.0.0.1:{port}"),
    ]);
    let shown = finish(command, "")?.stdout;
    ensure!(is_told(&shown), "{shown}");
    for told in [&page, &shown] {
        let is_plain = !told.contains(['\u{1b}', '\u{202e}']);
        ensure!(is_plain, "{told:?}");
    }
    ensure!(!page.contains("<script>"), "{page}");
    Ok(())
}
