//! Checks that a list of items is all that the server needs from a source.

mod example_server;
mod memory_group;
mod mock_api;

use portolan_testkit::http;
use portolan_testkit::process::free_port;
use serde_json::{Value, json};

use self::example_server::{ExampleServer, check, member};
use self::memory_group::MemoryGroup;
use self::mock_api::MockApi;

const NAS: &str = "nas.home.arpa";
const NAS_ADDRESS: [&str; 1] = ["192.0.2.7"];
const NAS_PAGE: &str = "https://rack.example/#7";

#[test]
fn its_names_follow_the_list() -> anyhow::Result<()> {
    let api = MockApi::start(&json!([machine(7, "nas")]))?;
    let server = ExampleServer::start(&api.directive())?;
    assert_eq!(server.addresses(NAS)?, NAS_ADDRESS);

    api.list(&json!([machine(8, "wiki")]));
    server.await_addresses("wiki.home.arpa", &["192.0.2.8"])?;
    server.await_addresses(NAS, &[])
}

#[test]
fn an_odd_entry_spoils_only_itself() -> anyhow::Result<()> {
    let mut with_script = machine(9, "wiki");
    with_script["page"] = "javascript:alert(1)".into();
    let odd = json!({"id": "seven", "name": "odd"});
    let entries = json!([null, odd, machine(8, "a b"), with_script, machine(7, "nas")]);
    let api = MockApi::start(&entries)?;
    let server = ExampleServer::start(&api.directive())?;
    assert_eq!(server.addresses(NAS)?, NAS_ADDRESS);
    server.await_output("status", "2 names from 1 machine API")?;
    let output = server.await_output("explain wiki.home.arpa", "is 192.0.2.9")?;
    assert!(!output.contains("javascript"), "{output}");
    Ok(())
}

#[test]
fn explain_says_why_a_stopped_machine_has_no_name() -> anyhow::Result<()> {
    let mut stopped = machine(7, "nas");
    stopped["running"] = false.into();
    let api = MockApi::start(&json!([stopped]))?;
    let server = ExampleServer::start(&api.directive())?;
    server.await_output(
        "explain nas.home.arpa",
        "Machine nas on rack has this name, but it is stopped. Clients get NXDOMAIN. What to do: \
         Start machine 7.",
    )?;
    assert_eq!(
        server.get("explain?name=nas.home.arpa")?["cause"],
        "stopped"
    );
    Ok(())
}

#[test]
fn the_commands_and_the_api_list_machines_but_not_as_containers() -> anyhow::Result<()> {
    let api = MockApi::start(&json!([machine(7, "nas")]))?;
    let server = ExampleServer::start(&api.directive())?;
    server.await_output(
        "records",
        "nas.home.arpa A 192.0.2.7 60 machine nas on rack served",
    )?;
    let owner = &server.get("records")?["items"][0]["owner"];
    let facts = ["kind", "id", "place", "link"].map(|field| &owner[field]);
    assert_eq!(facts, ["machine", "7", "rack", NAS_PAGE]);
    let source = &server.get("sources")?["items"][0];
    assert_eq!(source["kind"], "machines");
    assert_eq!(source["state"], "connected");
    assert_eq!(server.get("containers")?["items"], json!([]));
    Ok(())
}

#[test]
fn only_authorized_readers_get_the_link() -> anyhow::Result<()> {
    let api = MockApi::start(&json!([machine(7, "nas")]))?;
    let server = ExampleServer::start(&api.directive())?;
    server.await_addresses(NAS, &NAS_ADDRESS)?;
    for path in ["/explain?name=nas.home.arpa", "/records"] {
        let page = server.get_text(path)?;
        assert!(page.contains(&format!("<a href=\"{NAS_PAGE}\"")), "{page}");
    }
    for path in [
        "/explain?name=nas.home.arpa",
        "/records",
        "/api/v1/explain?name=nas.home.arpa",
        "/api/v1/records",
        "/api/v1/changes",
    ] {
        let (_, body) = http::get(server.admin_port, path)?;
        assert!(body.contains("rack") && !body.contains(NAS_PAGE), "{body}");
    }
    Ok(())
}

#[test]
fn its_names_outlast_an_outage_and_a_restart_during_it() -> anyhow::Result<()> {
    let api = MockApi::start(&json!([machine(7, "nas")]))?;
    let mut server = ExampleServer::start(&api.directive())?;
    server.await_addresses(NAS, &NAS_ADDRESS)?;

    api.fail();
    server.await_output("status", "cannot be listed")?;
    assert_eq!(server.addresses(NAS)?, NAS_ADDRESS);
    server.restart()?;
    assert_eq!(server.addresses(NAS)?, NAS_ADDRESS);
    server.await_output("status", "HTTP 503")?;

    api.list(&json!([machine(8, "wiki")]));
    server.await_addresses(NAS, &[])?;
    assert_eq!(server.addresses("wiki.home.arpa")?, ["192.0.2.8"]);
    server.await_output("status", "All is well")?;
    Ok(())
}

#[test]
fn explain_leads_to_the_outage_for_held_and_for_missing_names() -> anyhow::Result<()> {
    let api = MockApi::start(&json!([machine(7, "nas")]))?;
    let server = ExampleServer::start(&api.directive())?;
    server.await_addresses(NAS, &NAS_ADDRESS)?;

    api.fail();
    let remedy = "What to do: Check that the API at http://127.0.0.1:";
    let held = format!("The last known names are held until it can. {remedy}");
    server.await_output("explain nas.home.arpa", &held)?;
    server.await_output("explain printer.home.arpa", remedy)?;
    let missing = server.get("explain?name=printer.home.arpa")?;
    assert_eq!(missing["cause"], "source_away");
    Ok(())
}

#[test]
fn a_response_beyond_the_size_limit_is_an_outage() -> anyhow::Result<()> {
    let api = MockApi::start(&json!([machine(7, "nas")]))?;
    let server = ExampleServer::start(&api.directive())?;
    server.await_addresses(NAS, &NAS_ADDRESS)?;

    api.list(&json!(["a".repeat(4 << 20)]));
    server.await_output("status", "the response is larger than")?;
    assert_eq!(server.addresses(NAS)?, NAS_ADDRESS);
    Ok(())
}

#[test]
fn a_reload_that_changes_the_directive_keeps_its_names() -> anyhow::Result<()> {
    let api = MockApi::start(&json!([machine(7, "nas")]))?;
    let mut server = ExampleServer::start(&api.directive())?;
    server.await_addresses(NAS, &NAS_ADDRESS)?;

    // The new source can get the names only from its predecessor.
    api.fail();
    server.reload(&format!("{} {{\nfallthrough\n}}", api.directive()))?;
    assert_eq!(server.addresses(NAS)?, NAS_ADDRESS);

    api.list(&json!([]));
    server.await_addresses(NAS, &[])
}

#[test]
#[ignore = "needs cgroups, idle-cores"]
fn machines_that_do_not_fit_are_refused_until_the_limit_is_raised() -> anyhow::Result<()> {
    let group = MemoryGroup::new(48 << 20)?;
    let api = MockApi::start(&json!([machine(7, "nas")]))?;
    let server = ExampleServer::start(&api.directive())?;
    group.add(server.pid())?;
    server.await_addresses(NAS, &NAS_ADDRESS)?;

    let many = (100..=25_000).map(|id| machine(id, &format!("m{id}")));
    api.list(&many.chain([machine(7, "nas")]).collect());
    server.await_output("status", "Raise the memory limit of 48 MiB.")?;
    server.await_addresses("m100.home.arpa", &["192.0.2.100"])?;
    assert_eq!(server.addresses(NAS)?, NAS_ADDRESS);
    assert_eq!(server.addresses("m25000.home.arpa")?, [""; 0]);

    group.set_limit(256 << 20)?;
    server.await_addresses("m25000.home.arpa", &["192.0.2.200"])?;
    server.await_output("status", "All is well")?;
    Ok(())
}

#[test]
fn a_member_without_the_directive_explains_a_machine_with_its_link() -> anyhow::Result<()> {
    let api = MockApi::start(&json!([machine(7, "nas")]))?;
    let first_port = free_port();
    let second_port = free_port();
    let first_member = member("first", first_port, second_port);
    let mut first = ExampleServer::start(&format!("{first_member}\n{}", api.directive()))?;
    let second = ExampleServer::start(&member("second", second_port, first_port))?;
    second.await_addresses(NAS, &NAS_ADDRESS)?;
    let owner = "machine nas on rack (listed by first)";
    let expected = format!("The answer comes from {owner}. Link to {owner}: {NAS_PAGE}");
    second.await_output("explain nas.home.arpa", &expected)?;

    api.fail();
    second.await_output(
        "explain nas.home.arpa",
        "What to do: For the cause, run portolan status on first.",
    )?;

    first.reload(&first_member)?;
    second.await_addresses(NAS, &[])
}

#[test]
fn check_lists_it_as_a_stage() -> anyhow::Result<()> {
    let output = check("machines 127.0.0.1:9 home.arpa {\nfallthrough\n}\nforward . 127.0.0.1:9")?;
    let stages = "1. machines Corefile:2:1 - unknown names fall through 2. forward";
    assert!(output.contains(stages), "{output}");
    assert!(!output.contains("Warning"), "{output}");
    Ok(())
}

#[test]
fn check_predicts_that_it_hides_a_forward_without_fallthrough() -> anyhow::Result<()> {
    let output = check("machines 127.0.0.1:9 home.arpa\nforward . 127.0.0.1:9")?;
    let warning = "'forward' is never reached: 'machines' at Corefile:2:1 has no fallthrough";
    assert!(output.contains(warning), "{output}");
    Ok(())
}

#[test]
fn check_reports_an_invalid_argument() -> anyhow::Result<()> {
    let output = check("machines a/b home.arpa")?;
    let error = "expected HOST[:PORT], but found 'a/b'";
    assert!(output.contains(error), "{output}");
    Ok(())
}

/// Returns the entry of a running machine, whose address and page follow from its ID.
fn machine(id: u32, name: &str) -> Value {
    json!({
        "id": id,
        "name": name,
        "node": "rack",
        "running": true,
        "address": format!("192.0.2.{}", id.min(200)),
        "page": format!("https://rack.example/#{id}"),
    })
}
