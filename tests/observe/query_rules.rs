//! Tests of the `log` rules that select queries and formats.

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_proto::Rcode;
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder};

use crate::server::TestServer;

/// Sends one query of each response class, stops the server to flush its log, and returns the names
/// that were logged.
fn logged(mut site: TestServer) -> anyhow::Result<Vec<&'static str>> {
    let names = [
        "ok.example",
        "nodata.example",
        "nx.example",
        "fail.example",
        "refused.example",
    ];
    for name in names {
        site.ports.client().query(name, RecordType::A)?;
    }
    site.end()?;
    let output = site.output();
    Ok(names
        .into_iter()
        .filter(|name| output.contains(&format!(" {name}. ")))
        .collect())
}

/// Starts an upstream with one name for each response class.
async fn upstream() -> anyhow::Result<FakeUpstream> {
    FakeUpstream::start(|query| {
        let reply = ReplyBuilder::to(query);
        match query.qname.to_string().as_str() {
            "ok.example." => reply.a([192, 0, 2, 9], 60).send(),
            "nodata.example." => reply.soa(60, 60).send(),
            "nx.example." => reply.rcode(Rcode::NXDOMAIN).soa(60, 60).send(),
            "fail.example." => reply.rcode(Rcode::SERVFAIL).send(),
            _ => reply.rcode(Rcode::REFUSED).send(),
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn classes_choose_the_responses_that_are_logged() -> anyhow::Result<()> {
    let upstream = upstream().await?;
    for (log, expected) in [
        (
            "log",
            &[
                "ok.example",
                "nodata.example",
                "nx.example",
                "fail.example",
                "refused.example",
            ][..],
        ),
        ("log . {\n class success\n }", &["ok.example"]),
        (
            "log {\n class denial\n }",
            &["nodata.example", "nx.example"],
        ),
        (
            "log {\n class error\n }",
            &["fail.example", "refused.example"],
        ),
        (
            "log . {\n class denial error\n }",
            &[
                "nodata.example",
                "nx.example",
                "fail.example",
                "refused.example",
            ],
        ),
        (
            "log . {\n class denial\n class success\n }",
            &["ok.example", "nodata.example", "nx.example"],
        ),
        (
            "log {\n class all\n }",
            &[
                "ok.example",
                "nodata.example",
                "nx.example",
                "fail.example",
                "refused.example",
            ],
        ),
        ("errors", &[]),
    ] {
        let site = TestServer::start(&format!(
            ".:@dns {{\n bind 127.0.0.1\n {log}\n forward . {}\n}}\n",
            upstream.addr()
        ))?;
        let found = logged(site)?;
        ensure!(found == expected, "{log}: {found:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_rule_with_the_name_decides() -> anyhow::Result<()> {
    let upstream = upstream().await?;
    let format = "first {name} {type} {rcode} {>opcode} {local} {/forward/upstream} \
                  {/log/class} {/log/type} {/none} {unknown}";
    let site = TestServer::start(&format!(
        r#".:@dns {{
    bind 127.0.0.1
    log OK.example nodata.example "{format}" {{
        class success
    }}
    log nx.example {{combined}}
    log fail.example "{{common}} and more"
    forward . {}
}}
"#,
        upstream.addr()
    ))?;
    let names = [
        "ok.example",
        "sub.ok.example",
        "nodata.example",
        "nx.example",
        "fail.example",
        "refused.example",
    ];
    for name in names {
        site.ports.client().query(name, RecordType::A)?;
    }
    let up = upstream.addr();
    site.process.wait_for_line("and more")?;
    let expected = format!(
        "[INFO] first ok.example. A NOERROR 0 127.0.0.1 {up} success NOERROR - {{unknown}}"
    );
    ensure!(
        site.process.lines().contains(&expected),
        "{expected}\n{}",
        site.output()
    );
    // A rule applies to all names below its own. If its class does not match, later rules are not
    // tried.
    ensure!(site.count("first ") == 1, "{}", site.output());
    let combined = site.line(" nx.example. ").unwrap_or_default();
    ensure!(
        combined.starts_with("[INFO] 127.0.0.1:") && combined.ends_with("s \"0\""),
        "{combined}"
    );
    let common = site.line(" fail.example. ").unwrap_or_default();
    ensure!(common.ends_with("s and more"), "{common}");
    ensure!(site.count(" refused.example. ") == 0, "{}", site.output());
    Ok(())
}
