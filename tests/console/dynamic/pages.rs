//! Tests of the forms for dynamic records.

use anyhow::{Context as _, ensure};
use portolan_testkit::http;
use serde_json::json;

use super::fixture::{DynamicFixture, HOSTILE, OWN_ORIGIN, TOKEN, WITH_TOKEN};
use crate::console::browser::BrowserSession;

/// Returns the text between the first `start` in a page and the next quotation mark.
fn attribute(page: &str, start: &str) -> anyhow::Result<String> {
    let (_, rest) = page.split_once(start).with_context(|| page.to_owned())?;
    let (value, _) = rest.split_once('"').context("no end")?;
    Ok(value.replace("&#38;", "&"))
}

/// Returns the path of the page that edits the first dynamic record in a list.
fn edit_path(list: &str) -> anyhow::Result<String> {
    Ok(format!("/record?{}", attribute(list, "href=\"record?")?))
}

#[test]
#[ignore = "needs chromium, playwright"]
fn without_scripts_a_user_adds_edits_and_deletes_a_record() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start(WITH_TOKEN)?;
    let key = format!("v=DKIM1; k=rsa; p={}", "MIIBIjANBgkq".repeat(30));
    fixture.output(&["record", "set", "mail._domainkey.example.org", "TXT", &key])?;
    let url = format!("http://127.0.0.1:{}/", fixture.ports.health);
    let browser = BrowserSession::start(&["edit_records", &url, TOKEN])?;
    let expected = json!({
        "rejected": ["Nothing was changed", "printer.example.org", "192.0.2"],
        "question": "printer.example.org already has an address",
        "has_utc": false,
        "added": ["192.0.2.8", "192.0.2.9"],
        "edited": ["192.0.2.7", "192.0.2.9"],
        "deleted": ["192.0.2.7"],
        "places": ["Edit that file", "Edit its labels"],
        "faults": [],
    });
    let seen = browser.finish()?;
    ensure!(seen == expected, "{seen:#}");
    fixture.ensure_values("printer", "A", &["192.0.2.7"])?;
    let stored = fixture.api("GET", "printer.example.org/A", "", 200)?;
    ensure!(
        stored["ttl"] == 60 && stored["author"] == "console login",
        "{stored}"
    );
    Ok(())
}

#[test]
fn a_form_does_not_overwrite_a_change_that_it_has_not_seen() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start(WITH_TOKEN)?;
    let cookie = fixture.log_in()?;
    fixture.output(&["record", "set", "tv.example.org", "A", "192.0.2.9"])?;
    let path = edit_path(&fixture.page("/records", &[&cookie])?)?;
    let version = attribute(
        &fixture.page(&path, &[&cookie])?,
        "name=\"version\" value=\"",
    )?;
    let (_, record) = path.split_once('?').context("no query")?;
    let submit = |action: &str| {
        let form = format!("{record}&version={version}&value=192.0.2.7&action={action}");
        let fields = [&cookie, OWN_ORIGIN];
        anyhow::Ok(http::post_form(fixture.ports.health, "/record", &fields, &form)?.status)
    };
    fixture.output(&["record", "add", "tv.example.org", "A", "192.0.2.8"])?;
    ensure!(submit("save")? == 412);
    fixture.output(&["record", "set", "tv.example.org", "A", "192.0.2.8"])?;
    ensure!(submit("delete")? == 412);
    fixture.ensure_values("tv", "A", &["192.0.2.8"])
}

#[test]
fn without_a_token_the_pages_show_commands() -> anyhow::Result<()> {
    let fixture = DynamicFixture::start("")?;
    fixture.output(&["record", "set", "example.org", "MX", "10 mail.example.org"])?;
    let list = fixture.page("/records", &[])?;
    ensure!(list.contains("<code>portolan record add NAME.example.org TYPE VALUE</code>"));
    let page = fixture.page(&edit_path(&list)?, &[])?.replace("&#39;", "'");
    for command in ["set --ttl 300", "delete"] {
        let command = format!("portolan record {command} example.org MX '10 mail.example.org.'");
        ensure!(page.contains(&command), "{page}");
    }
    ensure!(!list.contains("method=\"post\"") && !page.contains("method=\"post\""));
    let form = "action=add&name=tv.example.org&value=192.0.2.9";
    ensure!(http::post_form(fixture.ports.health, "/record", &[OWN_ORIGIN], form)?.status == 401);
    fixture.ensure_values("tv", "A", &[])
}

#[test]
fn hostile_names_and_values_stay_text_on_every_page() -> anyhow::Result<()> {
    for directives in [WITH_TOKEN, ""] {
        let fixture = DynamicFixture::start(directives)?;
        let cookie = match directives {
            "" => "Cookie: none=0".to_owned(),
            _ => fixture.log_in()?,
        };
        let name = "<script>alert(1)\\032'\\\".example.org";
        fixture.output(&["record", "set", name, "TXT", HOSTILE])?;
        fixture.output(&["record", "set", "note.example.org", "TXT", HOSTILE])?;
        let list = fixture.page("/records", &[&cookie])?;
        let mut pages = vec![
            fixture.page(&edit_path(&list)?, &[&cookie])?,
            fixture.page("/explain?name=note.example.org&type=TXT", &[&cookie])?,
            list,
        ];
        if directives == WITH_TOKEN {
            let form = "action=add&name=a.example.org&value=%22%3E%3Cscript%3Ealert(1)";
            let fields = [&cookie, OWN_ORIGIN];
            let rejected = http::post_form(fixture.ports.health, "/record", &fields, form)?;
            ensure!(rejected.status == 400);
            pages.push(String::from_utf8(rejected.body)?);
        }
        for page in pages {
            ensure!(
                page.contains("alert(1)") && !page.contains("<script>"),
                "{page}"
            );
            ensure!(!page.contains(['\u{1b}', '\u{9b}', '\u{202e}']), "{page}");
        }
    }
    Ok(())
}
