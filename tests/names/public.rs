//! Tests of the custom record that keeps a name public.

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType::{A, TXT};
use portolan_testkit::http;
use serde_json::{Value, json};

use super::fixture::{NameSite, PUBLIC_ADDRESS, PUBLIC_TEXT};
use crate::console::dynamic::fixture::{OWN_ORIGIN, TOKEN};
use crate::publish::mock::MockProviders;

const WWW: &str = "www.example.org";

/// The address of the container that has `*.example.org`.
const LOCAL_ADDRESS: &str = "10.0.0.1";

const KEEP_PUBLIC: &str = "record set www.example.org --public";

/// A browser that has logged in to the console.
struct ConsoleVisit {
    port: u16,
    cookie: String,
}

#[test]
fn the_command_keeps_a_name_public_until_it_is_deleted() -> anyhow::Result<()> {
    let site = start("")?;
    let said = site.output(KEEP_PUBLIC)?;
    ensure!(said == "www.example.org is kept public.\n", "{said}");
    site.expect(&[
        (WWW, A, PUBLIC_ADDRESS),
        (WWW, TXT, PUBLIC_TEXT),
        ("wiki.example.org", A, LOCAL_ADDRESS),
    ])?;
    let listed = site.output("records www")?;
    ensure!(
        listed.contains("PUBLIC") && listed.contains("upstream"),
        "{listed}"
    );
    let explained = site.output("explain www.example.org")?;
    ensure!(explained.contains("keeps this name public"), "{explained}");

    site.output("record delete www.example.org")?;
    site.expect(&[(WWW, A, LOCAL_ADDRESS)])?;
    site.command("record delete www.example.org", "")?
        .ensure_code(5)
}

#[test]
fn the_api_sets_reads_and_deletes_the_record() -> anyhow::Result<()> {
    let site = start("")?;
    let path = "www.example.org/PUBLIC";
    site.api("PUT", path, "")?.success()?;
    site.expect(&[(WWW, A, PUBLIC_ADDRESS)])?;
    let stored: Value = serde_json::from_str(&site.api("GET", path, "")?.success()?)?;
    ensure!(
        stored["type"] == "PUBLIC" && stored["values"] == json!(["upstream"]),
        "{stored}"
    );

    site.api("DELETE", path, "")?.success()?;
    site.expect(&[(WWW, A, LOCAL_ADDRESS)])?;
    ensure!(site.api("GET", path, "")?.status == 404);
    Ok(())
}

#[test]
fn the_console_adds_the_record_deletes_it_and_undoes_that() -> anyhow::Result<()> {
    let site = start("")?;
    let visit = ConsoleVisit::log_in(&site)?;
    ensure!(visit.page("records")?.contains("Keep name public"));
    let page = visit.submit("name=www.example.org&value=&type=&ttl=&action=public")?;
    ensure!(page.contains("www.example.org is kept public."), "{page}");
    site.expect(&[(WWW, A, PUBLIC_ADDRESS)])?;

    let list = visit.page("records?q=www")?;
    ensure!(list.contains("name=www.example.org&#38;type=A"), "{list}");
    let delete = between(&list, ">upstream<", "Delete</button>")?;
    let page = visit.submit(&format!("{}&action=delete", hidden_fields(delete)?))?;
    site.expect(&[(WWW, A, LOCAL_ADDRESS)])?;

    let undo = between(&page, "id=\"result\"", "Undo</button>")?;
    visit.submit(&hidden_fields(undo)?)?;
    site.expect(&[(WWW, A, PUBLIC_ADDRESS)])
}

#[test]
fn the_record_outlives_a_restart() -> anyhow::Result<()> {
    let mut site = start("")?;
    site.output(KEEP_PUBLIC)?;
    site.restart()?;
    site.expect(&[
        ("wiki.example.org", A, LOCAL_ADDRESS),
        (WWW, A, PUBLIC_ADDRESS),
    ])
}

#[test]
fn a_backup_takes_the_record_to_another_server() -> anyhow::Result<()> {
    let original = start("")?;
    original.output(KEEP_PUBLIC)?;
    let backup = original.output("backup -")?;
    ensure!(
        backup.contains("record/www.example.org. PUBLIC"),
        "{backup}"
    );

    let copy = start("")?;
    copy.command("restore -", &backup)?.ensure_code(0)?;
    copy.expect(&[(WWW, A, PUBLIC_ADDRESS)])
}

#[test]
fn a_name_is_either_kept_public_or_has_an_address() -> anyhow::Result<()> {
    let site = start("")?;
    site.output(KEEP_PUBLIC)?;
    site.output("record set nas.example.org A 10.0.0.2")?;
    for line in [
        "record set www.example.org A 10.0.0.3",
        "record set www.example.org CNAME nas.example.org.",
        "record set nas.example.org --public",
    ] {
        let ended = site.command(line, "")?;
        ended.ensure_code(1)?;
        ensure!(
            ended.stderr.contains("can have no other custom record"),
            "{ended:?}"
        );
    }
    site.expect(&[(WWW, A, PUBLIC_ADDRESS), ("nas.example.org", A, "10.0.0.2")])
}

#[test]
fn a_name_that_is_kept_public_can_be_blocked() -> anyhow::Result<()> {
    let site = start("blocklist {;block_response null;deny www.example.org;}")?;
    site.output(KEEP_PUBLIC)?;
    site.expect(&[(WWW, A, "0.0.0.0")])
}

#[test]
fn without_forward_the_command_says_that_no_upstream_answers() -> anyhow::Result<()> {
    let site = NameSite::start(
        "custom-records;@docker;}",
        &[("*.example.org", LOCAL_ADDRESS)],
        &[],
    )?;
    let said = site.output(KEEP_PUBLIC)?;
    ensure!(said.contains("has no forward for this name"), "{said}");
    site.expect(&[(WWW, A, "ServFail"), ("wiki.example.org", A, LOCAL_ADDRESS)])
}

#[test]
fn only_a_full_name_can_be_kept_public() -> anyhow::Result<()> {
    let site = start("")?;
    for name in ["www", "192.0.2.20"] {
        let refusal = site
            .command(&format!("record set {name} --public"), "")?
            .stderr;
        ensure!(refusal.contains("a full name such as"), "{refusal}");
    }
    Ok(())
}

#[test]
fn the_flag_that_keeps_a_name_public_also_deletes_the_record() -> anyhow::Result<()> {
    let site = start("")?;
    site.output(KEEP_PUBLIC)?;
    site.output(&format!("record delete {WWW} --public"))?;
    site.expect(&[(WWW, A, LOCAL_ADDRESS)])
}

#[test]
fn within_a_zone_the_command_says_that_the_zone_answers() -> anyhow::Result<()> {
    let site = start("zone example.org")?;
    let said = site.output(KEEP_PUBLIC)?;
    ensure!(said.contains("The zone directive answers first."), "{said}");
    site.expect(&[(WWW, A, LOCAL_ADDRESS)])
}

#[test]
#[ignore = "needs python"]
fn custom_records_are_published_but_a_name_kept_public_is_not() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let publisher = mock.directive("webhook", "zone example.org\nnames all\nlinger 0s");
    let site = start(&publisher)?;
    site.output("record set www.example.org A 10.0.0.2")?;
    mock.await_values("webhook", "www", "A 10.0.0.2")?;

    site.output("record delete www.example.org")?;
    site.output(KEEP_PUBLIC)?;
    site.output("record set nas.example.org A 10.0.0.3")?;
    mock.await_values("webhook", "nas", "A 10.0.0.3")?;
    mock.await_values("webhook", "www", "")
}

/// Starts a server with more `directives`, in which a container has `*.example.org`.
fn start(directives: &str) -> anyhow::Result<NameSite> {
    let site = NameSite::start(
        &format!("custom-records;@docker;}};{directives};cache;forward . @upstream"),
        &[("*.example.org", LOCAL_ADDRESS)],
        &[],
    )?;
    site.expect(&[(WWW, A, LOCAL_ADDRESS)])?;
    Ok(site)
}

impl ConsoleVisit {
    fn log_in(site: &NameSite) -> anyhow::Result<Self> {
        let port = site.server.ports.health;
        let response = http::post_form(port, "/login", &[OWN_ORIGIN], &format!("token={TOKEN}"))?;
        let field = response.field("set-cookie").context("no cookie")?;
        let (cookie, _) = field.split_once(';').context("no attributes")?;
        Ok(Self {
            port,
            cookie: format!("Cookie: {cookie}"),
        })
    }

    fn page(&self, path: &str) -> anyhow::Result<String> {
        http::request(self.port, "GET", &format!("/{path}"), &[&self.cookie])?.success()
    }

    /// Submits the form for records, and returns the page to which it leads.
    fn submit(&self, form: &str) -> anyhow::Result<String> {
        let response = http::post_form(self.port, "/record", &[&self.cookie, OWN_ORIGIN], form)?;
        let location = response
            .field("location")
            .with_context(|| String::from_utf8_lossy(&response.body).into_owned())?;
        self.page(location.trim_start_matches("./"))
    }
}

/// Returns the hidden fields of a form as the body of a request. Their values must need no escaping.
fn hidden_fields(form: &str) -> anyhow::Result<String> {
    let mut fields = Vec::new();
    for input in form.split("type=\"hidden\"").skip(1) {
        let name = between(input, "name=\"", "\"")?;
        let value = between(input, "value=\"", "\"")?;
        fields.push(format!("{name}={value}"));
    }
    Ok(fields.join("&"))
}

/// Returns the text between the first `start` and the next `end`.
fn between<'a>(text: &'a str, start: &str, end: &str) -> anyhow::Result<&'a str> {
    text.split_once(start)
        .and_then(|(_, rest)| rest.split_once(end))
        .map(|(found, _)| found)
        .with_context(|| format!("no {start} in {text}"))
}
