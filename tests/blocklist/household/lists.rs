//! Tests of the lists that are added at run time.

use anyhow::ensure;
use tempfile::TempDir;

use super::TABLET;
use crate::blocklist::fixture::FilteringServer;
use crate::blocklist::nginx::ListServer;

#[test]
#[ignore = "needs root, nginx"]
fn a_list_applies_to_its_groups_when_it_is_confirmed_and_after_a_restart() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    let state = TempDir::new()?;
    lists.put("ads.txt", "||ads.example.org^\n")?;
    lists.put("games.txt", "||games.example.org^\n")?;
    lists.put("good.txt", "good.ads.example.org\n")?;
    let mut site = FilteringServer::with_state(&state, "blocklist")?;
    site.add_kids()?;
    for options in [
        "ads.txt",
        "games.txt --group kids --name games",
        "good.txt --allow",
    ] {
        site.ensure_output(
            &format!("block list add {}", lists.url(options)),
            0,
            "is added, with 1 rule.",
        )?;
    }
    site.expect("ads.example.org", "games.example.org good.ads.example.org")?;
    site.change(&["block list disable ads.txt"])?;
    site.expect_from(TABLET, "games.example.org", "ads.example.org")?;
    site.change(&["block list enable ads.txt"])?;

    site.server.end()?;
    drop(lists);
    let site = FilteringServer::with_state(&state, "blocklist")?;
    site.await_rules("ads.example.org", "games.example.org")?;
    site.change(&["group set kids --filtering off"])?;
    site.expect_from(TABLET, "", "ads.example.org games.example.org")?;
    site.change(&["block list remove ads.txt"])?;
    site.expect("", "ads.example.org")?;
    ensure!(std::fs::read_dir(state.path().join("lists"))?.count() == 2);
    site.ensure_output("block list remove ads.txt", 5, "There is no list ads.txt.")
}

#[test]
#[ignore = "needs root, nginx"]
fn a_list_that_fails_or_is_in_the_corefile_is_not_confirmed() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    lists.put("ads.txt", "||ads.example.org^\n")?;
    let site = FilteringServer::start(&format!("blocklist {}", lists.url("ads.txt")), &[])?;
    site.ensure_output(
        &format!("block list add {}", lists.url("gone.txt")),
        0,
        "404",
    )?;
    site.ensure_output(
        &format!("block list add {}", lists.url("ads.txt")),
        1,
        "change it there",
    )?;
    site.ensure_output("block list disable ads.txt", 1, "Corefile:")?;
    // The same file name gets a longer name.
    site.ensure_output(
        &format!("block list add {}", lists.url("plain/ads.txt")),
        0,
        "The list plain/ads.txt is added",
    )
}

#[test]
#[ignore = "needs root, nginx"]
fn a_list_with_exceptions_keeps_exempt_clients_and_reaches_later_groups() -> anyhow::Result<()> {
    const EXEMPT: u8 = 5;
    let lists = ListServer::start()?;
    lists.put("ads.txt", "||ads.example.org^\n")?;
    let site = FilteringServer::start("blocklist {;except_clients 127.0.0.5;}", &[])?;
    site.change(&[
        "group set adults",
        "client set phone 127.0.0.6 --group adults",
    ])?;
    let line = format!(
        "block list add {} --except-group adults",
        lists.url("ads.txt")
    );
    site.ensure_output(&line, 0, "It blocks names for all groups except adults.")?;
    site.add_kids()?;
    site.ensure_output("block", 0, "ads.txt (for all groups except adults)")?;
    site.expect_from(TABLET, "ads.example.org", "")?;
    site.expect_from(6, "", "ads.example.org")?;
    site.expect_from(EXEMPT, "", "ads.example.org")?;

    let page = site.submit_form("action=lists/assign&name=ads.txt&group=kids&applies=off")?;
    ensure!(page.status == 303, "{page:?}");
    site.expect("ads.example.org", "")?;
    site.expect_from(TABLET, "", "ads.example.org")?;
    site.expect_from(EXEMPT, "", "ads.example.org")?;

    let again = lists.url("ads.txt").replace("http:", "HTTP:");
    let page = site.submit_form(&format!("action=lists/add&source={again}"))?;
    ensure!(
        String::from_utf8_lossy(&page.body).contains("has this URL"),
        "{page:?}"
    );
    site.expect_from(TABLET, "", "ads.example.org")
}
