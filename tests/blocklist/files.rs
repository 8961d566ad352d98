//! Lists in local files, and what `portolan check` says about them.

use std::fs;

use anyhow::ensure;

use super::fixture::FilteringServer;
use crate::cli::fixture::run;
use crate::problems::{await_cleared, await_raised};

#[test]
fn a_cached_name_is_blocked_as_soon_as_it_is_listed() -> anyhow::Result<()> {
    let site = FilteringServer::with_list("example.net\n")?;
    site.expect("example.net", "example.org")?;
    let path = site.server.process.directory().join("ads.txt");
    fs::write(&path, "example.org\n")?;
    site.await_rules("example.org", "example.net")?;
    // An emptied file blocks nothing, and the cache still has the unfiltered answers.
    fs::write(&path, "# nothing\n")?;
    site.await_rules("", "example.org example.net")?;
    let queries = site.upstream.received_queries();
    ensure!(
        queries
            .iter()
            .filter(|it| it.qname.to_string() == "example.org.")
            .count()
            == 1
    );
    Ok(())
}

#[test]
fn a_missing_or_broken_file_is_a_problem_and_loses_no_rules() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist ads.txt", &[])?;
    await_raised(&site.server, "list_missing", "Create the file")?;
    site.expect("", "example.org")?;

    let path = site.server.process.directory().join("ads.txt");
    fs::write(&path, "example.org\n")?;
    await_cleared(&site.server, "list_missing")?;
    site.await_rules("example.org", "")?;

    fs::write(&path, "address=/example.net/#\n")?;
    await_raised(&site.server, "list_stale", "dnsmasq format")?;
    fs::remove_file(&path)?;
    await_raised(&site.server, "list_stale", "No such file")?;
    site.expect("example.org", "example.net")?;

    site.reload("")?;
    await_cleared(&site.server, "list_stale")?;
    site.expect("", "example.org")?;
    ensure!(!site.server.metrics()?.contains("ads.txt"));
    Ok(())
}

#[test]
fn a_missing_file_with_a_name_from_the_catalog_gets_its_url() -> anyhow::Result<()> {
    let url = "adblock/multi.txt";
    let corefile = ". {\n blocklist hagezi-normal\n forward . 192.0.2.53\n}\n";
    let ended = run(&["check", "Corefile"], &[("Corefile", corefile)])?;
    let output = format!("{}{}", ended.stdout, ended.stderr);
    ensure!(output.contains(url), "{output}");

    let site = FilteringServer::start("blocklist hagezi-normal", &[])?;
    await_raised(&site.server, "list_missing", url)?;
    Ok(())
}

#[test]
fn check_describes_the_directive_and_warns_about_a_missing_file() -> anyhow::Result<()> {
    let corefile = ". {\n blocklist ads.txt missing.txt {\n  except_clients 192.0.2.10\n }\n \
                    forward . 192.0.2.53\n}\n";
    let ended = run(
        &["check", "Corefile"],
        &[("Corefile", corefile), ("ads.txt", "")],
    )?;
    ended.ensure_code(0)?;
    let output = format!("{}{}", ended.stdout, ended.stderr);
    for text in [
        "2 block lists",
        "not for 192.0.2.10",
        "Corefile:2:20",
        "missing.txt cannot be read",
    ] {
        ensure!(output.contains(text), "no {text:?} in {output}");
    }
    ensure!(!output.contains("ads.txt cannot"), "{output}");
    Ok(())
}
