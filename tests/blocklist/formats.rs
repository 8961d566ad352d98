//! The forms of rules, and the lines that are not rules.

use anyhow::ensure;

use super::fixture::FilteringServer;
use crate::problems::{await_cleared, await_raised};

#[test]
fn an_adblock_rule_blocks_the_name_and_its_subdomains() -> anyhow::Result<()> {
    FilteringServer::with_list("||example.org^\n")?
        .expect("example.org a.b.Example.ORG", "badexample.org")
}

#[test]
fn a_wildcard_also_blocks_its_parent() -> anyhow::Result<()> {
    FilteringServer::with_list("*.example.org\n")?
        .expect("example.org a.example.org", "example.net")
}

#[test]
fn a_hosts_line_includes_subdomains_only_with_match_subdomains() -> anyhow::Result<()> {
    let site = FilteringServer::with_list("0.0.0.0 example.org\n")?;
    site.expect("example.org", "www.example.org")?;
    site.reload("blocklist ads.txt {; match_subdomains; }")?;
    site.expect("example.org www.example.org", "example.net")
}

#[test]
fn a_byte_order_mark_crlf_nine_names_and_a_cyrillic_name_are_read() -> anyhow::Result<()> {
    let nine = (1..=9)
        .map(|number| format!("n{number}.example.org"))
        .collect::<Vec<_>>()
        .join(" ");
    let list = format!("\u{feff}first.example.org\r\n0.0.0.0 {nine}\r\nпример.example.org");
    let site = FilteringServer::with_list(&list)?;
    site.expect(
        &format!("first.example.org {nine} xn--e1afmkfd.example.org"),
        "example.org",
    )?;
    ensure!(site.metric("rules")? == 11.0 && site.metric("skipped_lines")? == 0.0);
    Ok(())
}

#[test]
fn a_cosmetic_rule_is_not_read_as_a_name_and_a_comment() -> anyhow::Result<()> {
    FilteringServer::with_list("example.org##.banner\nexample.net # a comment\n")?
        .expect("example.net", "example.org")
}

#[test]
fn a_rule_with_a_browser_modifier_is_skipped_counted_and_logged() -> anyhow::Result<()> {
    let site = FilteringServer::with_list("example.net\n||example.org^$third-party\n")?;
    site.expect("example.net", "example.org")?;
    ensure!(site.metric("skipped_lines")? == 1.0);
    let line = site
        .server
        .process
        .wait_for_line("skipped a line of a list")?;
    ensure!(
        line.contains("line=2") && line.contains("$third-party"),
        "{line}"
    );
    Ok(())
}

#[test]
fn the_host_aliases_of_a_hosts_file_are_ignored() -> anyhow::Result<()> {
    let list = "127.0.0.1 localhost\n127.0.0.1 local\n127.0.0.1 example.org\n";
    let site = FilteringServer::start(
        "blocklist ads.txt {; match_subdomains; }; forward local @upstream; forward localhost @upstream",
        &[("ads.txt", list)],
    )?;
    site.expect("www.example.org", "printer.local localhost")?;
    ensure!(site.metric("rules")? == 1.0 && site.metric("skipped_lines")? == 0.0);
    Ok(())
}

#[test]
fn a_control_character_costs_only_its_line() -> anyhow::Result<()> {
    let site =
        FilteringServer::with_list("a.example.org\nb.example.org\u{1b}[2J\nc.example.org\n")?;
    site.expect("a.example.org c.example.org", "b.example.org")?;
    ensure!(!site.server.output().contains('\u{1b}'));
    Ok(())
}

#[test]
fn a_list_of_which_nearly_all_lines_are_skipped_is_a_problem() -> anyhow::Result<()> {
    let site = FilteringServer::with_list(&format!(
        "example.org\n{}",
        "192.168.1.2 ads.example.net\n".repeat(9)
    ))?;
    await_raised(
        &site.server,
        "list_mostly_skipped",
        "In line 2, the line gives a name an address",
    )?;
    std::fs::write(
        site.server.process.directory().join("ads.txt"),
        "example.org\n192.168.1.2 ads.example.net\n",
    )?;
    await_cleared(&site.server, "list_mostly_skipped")
}

#[test]
fn a_list_with_regular_expressions_for_addresses_is_a_problem() -> anyhow::Result<()> {
    let site = FilteringServer::with_list("example.org\n/^10\\.(?:\\d{1,3}\\.){2}[0-9]+$/\n")?;
    await_raised(&site.server, "list_addresses_skipped", "rebind_protection")?;
    let path = site.server.process.directory().join("ads.txt");
    std::fs::write(path, "example.org\n10.0.0.0/8\n")?;
    await_cleared(&site.server, "list_addresses_skipped")
}
