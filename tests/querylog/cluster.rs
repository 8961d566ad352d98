//! Tests of searching and clearing the query logs of several members.

use anyhow::{Context as _, ensure};
use portolan_testkit::process::Signal;
use portolan_testkit::wait::eventually;

use super::fixture::{QueryLogFixture, TABLET, TELEVISION, api, column, page};

/// Starts the members `nas` and `attic`, which the tablet has asked in turn for `q0` to `q5`.
fn start() -> anyhow::Result<[QueryLogFixture; 2]> {
    let members = QueryLogFixture::start_pair("")?;
    for (number, member) in (0..6).zip(members.iter().cycle()) {
        member.ask(TABLET, &format!("q{number}.flood.test"))?;
        members[0].await_entries("", number + 1)?;
    }
    Ok(members)
}

#[test]
fn either_member_shows_one_list_and_clears_both() -> anyhow::Result<()> {
    let members = start()?;
    for member in &members {
        let items = eventually(|| {
            let mut items = Vec::new();
            let mut after = String::new();
            for _ in 0..2 {
                let list = api(&member.server, "GET", &format!("queries?limit=4{after}"))?;
                ensure!(list["total"] == 6, "{list}");
                items.extend(list["items"].as_array().cloned().context("no items")?);
                after = format!("&after={}", list["next"].as_str().unwrap_or_default());
            }
            Ok(items)
        })?;
        let names: Vec<_> = (0..6)
            .rev()
            .map(|number| format!("q{number}.flood.test."))
            .collect();
        ensure!(column(&items, "name") == names, "{items:?}");
        ensure!(
            column(&items, "member") == ["attic", "nas"].repeat(3),
            "{items:?}"
        );
    }
    eventually(|| {
        let html = page(&members[1].server, "/queries")?;
        ensure!(
            html.contains(">on nas<") && html.contains(r#"<td class="number">6<"#),
            "{html}"
        );
        Ok(())
    })?;
    let output = members[1].command(&["clear"])?;
    ensure!(output.stdout == "Removed 6 entries.\n", "{output:?}");
    members[0].await_entries("", 0).map(drop)
}

#[test]
fn a_client_is_cleared_on_a_member_that_does_not_know_its_name() -> anyhow::Result<()> {
    let [nas, attic] = start()?;
    let path = attic.server.process.directory().join("Corefile");
    let corefile = std::fs::read_to_string(&path)?;
    let lines: Vec<_> = corefile
        .lines()
        .filter(|line| !line.contains("television"))
        .collect();
    std::fs::write(&path, lines.join("\n"))?;
    attic.server.process.signal(Signal::SIGUSR1)?;
    attic.server.await_count("Reloading complete", 1)?;
    nas.ask(TELEVISION, "one.flood.test")?;
    attic.ask(TELEVISION, "two.flood.test")?;
    nas.await_entries("", 8)?;
    let output = nas.command(&["clear", "--client", "television"])?;
    ensure!(output.stdout == "Removed 2 entries.\n", "{output:?}");
    Ok(())
}

#[test]
fn a_frozen_member_is_named_and_the_others_results_are_shown() -> anyhow::Result<()> {
    let [nas, attic] = start()?;
    attic.server.process.signal(Signal::SIGSTOP)?;
    nas.ask(TELEVISION, "later.flood.test")?;
    let items = nas.await_entries("", 4)?;
    ensure!(column(&items, "member") == ["nas"; 4], "{items:?}");
    let html = page(&nas.server, "/queries")?;
    ensure!(
        html.contains("The queries of attic are missing: it "),
        "{html}"
    );
    let output = nas.command(&["clear"])?;
    ensure!(
        output.stdout.contains("attic was not cleared"),
        "{output:?}"
    );
    output.ensure_code(4)
}
