//! Tests of showing clients: the command, the API, the page and `explain`.

use anyhow::ensure;
use portolan_testkit::http;

use super::lan::LanHost::{Laptop, Phone, Server};
use super::lan::{HomeLan, LAPTOP, LOCAL_NAME, PHONE, PHONE_MAC};
use crate::console::schema::OpenApiDocument;

const DIRECTIVES: &str = "clients {
        name kids-tablet 02:00:00:00:00:03
        name tv 10.99.0.50
    }";

#[test]
#[ignore = "needs namespaces, ip"]
fn the_command_the_api_and_the_page_list_the_clients() -> anyhow::Result<()> {
    let lan = HomeLan::start(DIRECTIVES)?;
    lan.query(Phone, PHONE)?;
    lan.query(Laptop, LAPTOP)?;
    lan.await_client(PHONE, |it| {
        it["last_query"].is_string() && it["name"] == "kids-tablet"
    })?;
    lan.await_client(LAPTOP, |it| it["mac"].is_string())?;
    OpenApiDocument(lan.api("openapi.json")?).check("get", "/clients", &lan.api("clients")?)?;
    ensure!(lan.api("clients?limit=2")?["next"] == "tv");
    let rest = lan.api("clients?after=tv")?;
    ensure!(rest["items"][0]["addresses"][0] == LAPTOP, "{rest}");

    let output = lan.command(&["clients"])?;
    output.ensure_code(0)?;
    let words = |line: &str| {
        line.split_whitespace()
            .take(4)
            .collect::<Vec<_>>()
            .join(" ")
    };
    let rows: Vec<String> = output.stdout.lines().map(words).collect();
    let expected = [
        "NAME ADDRESSES MAC SOURCE",
        "kids-tablet 10.99.0.3 02:00:00:00:00:03 configuration",
        "tv - - configuration",
        "- 10.99.0.4 02:00:00:00:00:04 -",
    ];
    ensure!(rows == expected, "{output:?}");

    let page = lan.get("/clients?q=Kids")?;
    ensure!(
        page.contains("1 matching client") && page.contains(PHONE_MAC),
        "{page}"
    );
    let page = lan.get("/clients?q=%3Cb%3Ebold")?;
    ensure!(
        page.contains("0 matching clients") && !page.contains("<b>bold"),
        "{page}"
    );
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip"]
fn without_the_token_no_client_name_is_revealed() -> anyhow::Result<()> {
    let lan = HomeLan::start(DIRECTIVES)?;
    for (path, expected) in [
        ("/clients", 401),
        ("/api/v1/clients", 401),
        ("/api/v1/explain?name=a.example&client=kids-tablet", 400),
        ("/api/v1/explain?name=a.example&client=10.99.0.50", 200),
    ] {
        let (status, body) = lan.on(Server, || http::get(lan.server.ports.health, path))?;
        ensure!(status == expected, "{path}: {status} {body}");
        ensure!(
            !body.contains(PHONE_MAC) && !body.contains(" tv "),
            "{path}: {body}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip"]
fn explain_takes_a_name_also_before_the_first_query_and_gives_its_source() -> anyhow::Result<()> {
    let lan = HomeLan::start(DIRECTIVES)?;
    let explain = |client: &str, expected: &str| {
        let output = lan.command(&["explain", LOCAL_NAME, "--client", client])?;
        let text = output.stdout + &output.stderr;
        ensure!(text.contains(expected), "{client}: {text}");
        Ok(())
    };
    explain(
        "tv",
        "The client is tv (10.99.0.50). Its name comes from the clients directive.",
    )?;
    explain("10.99.0.50", "The client is tv")?;
    explain("Kids-Tablet", "Its address is not known yet")?;
    explain("radio", "no client is named \"radio\"")?;
    let list = lan.api("clients")?;
    let clients = list["items"].as_array().into_iter().flatten();
    ensure!(
        clients.filter(|it| it["last_query"].is_null()).count() == 2,
        "{list}"
    );
    ensure!(list["total"] == 2, "{list}");
    lan.query(Phone, PHONE)?;
    lan.await_name(PHONE, "kids-tablet", "configuration")?;
    explain(
        "kids-tablet",
        "The client is kids-tablet (10.99.0.3, 02:00:00:00:00:03).",
    )
}
