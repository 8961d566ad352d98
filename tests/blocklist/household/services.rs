//! Tests of the rules for services, and of their catalog.

use anyhow::ensure;
use portolan_testkit::wait::eventually;
use serde_json::json;
use tempfile::TempDir;

use super::TABLET;
use crate::blocklist::fixture::FilteringServer;
use crate::blocklist::nginx::ListServer;

/// Returns a catalog in which each service has the domain `ID.example.org`.
fn catalog(ids: &[&str]) -> String {
    let services: Vec<_> = ids
        .iter()
        .map(|id| {
            json!({
                "id": id,
                "name": id.to_uppercase(),
                "rules": [format!("||{id}.example.org^"), "||t.example.net^"],
            })
        })
        .collect();
    json!({"blocked_services": services}).to_string()
}

#[test]
#[ignore = "needs root, nginx"]
fn a_service_ranks_between_names_and_lists() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    lists.put("services.json", catalog(&["tube", "chat"]))?;
    lists.put(
        "ads.txt",
        "||ads.tube.example.org^\n@@||www.tube.example.org^$important\n",
    )?;
    lists.put("adult.txt", "||adult.tube.example.org^\n")?;
    let directive = format!(
        "blocklist {} {{;services {};}}",
        lists.url("ads.txt"),
        lists.url("services.json")
    );
    let site = FilteringServer::start(&directive, &[])?;
    site.add_kids()?;
    site.change(&[&format!(
        "block list add {} --always",
        lists.url("adult.txt")
    )])?;
    ensure!(
        !site.server.output().contains("services.json"),
        "the catalog is not used yet"
    );

    site.ensure_output(
        "block deny service:tubes --group kids",
        1,
        "the nearest are tube and chat",
    )?;
    site.ensure_output(
        "block deny service:Tube --group kids",
        0,
        "TUBE is blocked for the group kids, also during a pause.",
    )?;
    site.change(&["block allow music.tube.example.org", "block pause 5m"])?;
    site.expect_from(
        TABLET,
        "www.tube.example.org",
        "music.tube.example.org chat.example.org alias.example.org",
    )?;
    site.expect("", "www.tube.example.org")?;
    site.ensure_output(
        "explain www.tube.example.org --client tablet",
        5,
        "A deny rule for service:tube and the group kids blocks it.",
    )?;

    site.change(&[
        "block resume",
        "block allow service:tube --group kids --for 1h",
    ])?;
    site.expect_from(
        TABLET,
        "adult.tube.example.org",
        "www.tube.example.org ads.tube.example.org",
    )?;
    site.change(&["group offline kids"])?;
    site.expect_from(TABLET, "www.tube.example.org", "")?;
    site.ensure_output("block services", 0, "chat CHAT - 2")
}

#[test]
#[ignore = "needs root, nginx"]
fn a_rule_outlasts_a_catalog_that_is_missing_damaged_or_without_its_service() -> anyhow::Result<()>
{
    let lists = ListServer::start()?;
    let state = TempDir::new()?;
    let directive = format!("blocklist {{;services {};}}", lists.url("services.json"));
    let mut site = FilteringServer::with_state(&state, &directive)?;
    let publish = |site: &FilteringServer, text: &str, status: &str| {
        lists.put("services.json", text)?;
        site.change(&["block refresh"])?;
        eventually(|| site.ensure_output("status", 4, status))
    };
    site.ensure_output(
        "block deny service:tube",
        0,
        "The catalog of services is not loaded",
    )?;
    site.ensure_output("status", 4, "are kept, but block nothing")?;
    publish(&site, &catalog(&["chat"]), "The services are tube.")?;
    ensure!(
        site.command("status --json", "")?
            .stdout
            .contains("service_unknown")
    );
    let whole = catalog(&["chat", "tube"]);
    lists.put("services.json", &whole)?;
    site.change(&["block refresh"])?;
    site.await_rules("tube.example.org", "chat.example.org")?;

    let oversized = whole.replacen('{', &format!("{{{}", " ".repeat(5 << 20)), 1);
    for (text, status) in [
        (whole.split_at(50).0, "cut off"),
        (&catalog(&[]), "it has no services"),
        (&oversized, "larger than 4 MiB"),
        ("", "it is empty"),
    ] {
        publish(&site, text, status)?;
        site.expect("tube.example.org", "")?;
    }
    site.reload(&directive.replace("services.json", "missing.json"))?;
    eventually(|| site.ensure_output("status", 4, "missing.json"))?;
    site.expect("tube.example.org", "")?;
    site.server.end()?;
    FilteringServer::with_state(&state, &directive)?.expect("tube.example.org", "chat.example.org")
}

#[test]
#[ignore = "needs root, nginx"]
fn a_confirmation_says_what_stays_open() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    lists.put("services.json", catalog(&["tube", "chat"]))?;
    lists.put("ads.txt", "||ads.example.org^\n")?;
    let site = FilteringServer::start(
        &format!("blocklist {{;services {};}}", lists.url("services.json")),
        &[],
    )?;
    site.add_kids()?;
    let add_list = format!("block list add {} --group kids", lists.url("ads.txt"));
    site.change(&[&add_list, "group set kids --time-zone UTC"])?;
    let timed = "block allow service:chat --group kids --during 15:00-16:00";
    for (line, words, is_said) in [
        ("block deny youtube.com", "(service:youtube)", true),
        (timed, "at other times", true),
        (
            "block deny service:chat --group kids",
            "whole service",
            false,
        ),
        (
            "block deny chat.example.org --group kids",
            "whole service",
            false,
        ),
        (
            "block forget chat.example.org --group kids",
            "removed",
            true,
        ),
        (timed, "at other times", false),
        ("block deny ads.tube.example.org", "whole service", false),
        ("block deny www.tube.example.org", "(service:tube)", true),
        (
            "block list disable ads.txt",
            "no longer protects the group kids.",
            true,
        ),
        ("block list enable ads.txt", "no longer", false),
        (
            "block list remove ads.txt",
            "no longer protects the group kids.",
            true,
        ),
    ] {
        let ended = site.command(line, "")?;
        ended.ensure_code(0)?;
        let reply = ended.stdout + &ended.stderr;
        ensure!(reply.contains(words) == is_said, "{line}: {reply}");
    }
    Ok(())
}
