//! Tests of what the confirmation of a change says.

use anyhow::ensure;

use super::TABLET;
use crate::blocklist::fixture::FilteringServer;
use crate::blocklist::nginx::ListServer;

#[test]
fn a_change_without_an_effect_says_why() -> anyhow::Result<()> {
    let directives = "hosts {;192.0.2.9 nas.example.org;fallthrough;};\
                      rewrite name exact old.example.org new.example.org;\
                      blocklist {;allow shop.example.org;}";
    let site = FilteringServer::start(directives, &[])?;
    site.add_kids()?;
    for (line, expected) in [
        (
            "block deny nas.example.org",
            "nas.example.org is answered by hosts",
        ),
        (
            "block deny old.example.org",
            "Add the rule for new.example.org instead",
        ),
        (
            "block deny shop.example.org",
            "The rule for shop.example.org at",
        ),
        ("block deny c.example.org --client kids", "Use --group kids"),
        (
            "block deny a.example.org --client tablet",
            "are blocked for tablet.",
        ),
        (
            "block allow a.example.org",
            "stays blocked for the group kids",
        ),
        (
            "block allow a.example.org --group kids",
            "has no effect now",
        ),
        (
            "block allow e.example.org",
            "No list or rule blocked e.example.org directly",
        ),
        (
            "block deny * --group kids",
            "e.example.org stays allowed for the group kids",
        ),
        ("block deny tiktok", "such as tiktok.com"),
        (
            "group set always --offline 00:00-24:00 --time-zone UTC",
            "The group always is offline.",
        ),
        ("group set guests", "The group guests has no clients"),
        (
            "client set tv 02:00:00:00:00:09",
            "has not seen 02:00:00:00:00:09",
        ),
        ("group offline kids", "The group kids is offline."),
        (
            "block pause 5m --client tablet",
            "which a pause does not change",
        ),
        ("block pause 1d", "for all clients for 1d."),
        (
            "block deny b.example.org --client 127.0.0.1",
            "Blocking is paused for all clients",
        ),
    ] {
        site.ensure_output(line, 0, expected)?;
    }
    Ok(())
}

#[test]
fn a_name_whose_answer_is_blocked_is_not_confirmed_as_allowed() -> anyhow::Result<()> {
    let directives =
        "blocklist {;deny t.example.net;};blocklist {;rebind_protection;clients tablet;}";
    let site = FilteringServer::start(directives, &[])?;
    site.add_kids()?;
    site.expect("alias.example.org", "private.example.org")?;
    site.change(&["block deny alias.example.org"])?;
    for (line, expected) in [
        (
            "block allow private.example.org --group kids",
            "has no effect now",
        ),
        (
            "block allow private.example.org --client tablet",
            "add it to rebind_protection",
        ),
        (
            "block allow private.example.org",
            "stays blocked for the group kids. The answer contains the address 10.0.0.1.",
        ),
        (
            r"block allow /^private\.example\.org$/",
            "private.example.org stays blocked",
        ),
        (
            "block forget alias.example.org",
            "stays blocked. alias.example.org is an alias of",
        ),
    ] {
        site.ensure_output(line, 0, expected)?;
    }
    Ok(())
}

#[test]
fn a_group_is_named_if_its_view_keeps_a_change_from_it() -> anyhow::Result<()> {
    for (directives, line, expected) in [
        (
            "blocklist;hosts {;192.0.2.9 nas.example.org;fallthrough;}",
            "block deny nas.example.org",
            "no effect for the group kids. nas.example.org is answered by hosts",
        ),
        (
            "errors",
            "block pause 5m --group kids",
            "has no blocklist directive",
        ),
    ] {
        let view = format!(
            "view kids {{;expr client_ip() == '127.0.0.7';}};{directives};forward . @upstream"
        );
        let site = FilteringServer::start(
            &format!("{view};}};.:@dns {{;bind 127.0.0.1;blocklist"),
            &[],
        )?;
        site.add_kids()?;
        site.ensure_output(line, 0, expected)?;
    }
    Ok(())
}

#[test]
fn an_empty_comment_clears_that_of_a_rule_unless_it_is_a_blank_field() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist", &[])?;
    site.change(&["block deny a.example.org --comment homework"])?;
    site.submit_form("action=deny&name=a.example.org&comment=")?;
    site.ensure_output("block", 0, "homework")?;
    site.change(&["block deny a.example.org --comment="])?;
    ensure!(!site.command("block", "")?.stdout.contains("homework"));
    Ok(())
}

#[test]
fn a_confirmation_names_each_audience_that_gets_no_other_answer() -> anyhow::Result<()> {
    let site = FilteringServer::with_list("||ads.example.org^\n")?;
    site.add_kids()?;
    site.change(&[
        "group set guests",
        "client set visitor 127.0.0.8 --group guests",
        "client set laptop 127.0.0.9",
        "block deny shop.example.org --exact --group default",
        "block deny shop.example.org --client visitor",
    ])?;
    for (line, expected) in [
        (
            "block allow shop.example.org",
            "shop.example.org stays blocked for the groups default and guests.",
        ),
        (
            "block deny shop.example.org",
            "was already blocked for the groups default and guests.",
        ),
        (
            "block forget shop.example.org",
            "stays blocked for the groups default and guests.",
        ),
        (
            "block deny ads.example.org",
            "ads.example.org was already blocked.",
        ),
        (
            "block forget ads.example.org",
            "ads.example.org stays blocked. The list ads.txt",
        ),
        (
            r"block allow /^video\./ --group kids",
            "are allowed for the group kids.",
        ),
        (
            r"block deny /^video\./",
            "stays allowed for the group kids.",
        ),
        ("group offline kids", "is offline"),
        (
            "block allow school.example.org",
            "add a rule with --group kids",
        ),
        (
            "block pause 5m",
            "The group kids is offline, which a pause does not change.",
        ),
    ] {
        site.ensure_output(line, 0, expected)?;
    }
    site.expect_from(TABLET, "school.example.org", "video.example.org")
}

#[test]
#[ignore = "needs root, nginx"]
fn a_list_for_a_group_without_filtering_is_not_confirmed() -> anyhow::Result<()> {
    let lists = ListServer::start()?;
    lists.put("ads.txt", "||ads.example.org^\n")?;
    let site = FilteringServer::start("blocklist", &[])?;
    site.change(&["group set kids", "group set adults --filtering off"])?;
    let line = format!(
        "block list add {} --group kids --group adults",
        lists.url("ads.txt")
    );
    site.ensure_output(
        &line,
        0,
        "This has no effect for the group adults. Filtering is off",
    )
}

#[test]
fn what_people_type_is_accepted_and_shown_as_it_is_stored() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist", &[])?;
    for (line, expected) in [
        (
            "client set tv 192.0.2.12/24",
            "selects the whole network 192.0.2.0/24. For one device, write only 192.0.2.12.",
        ),
        (
            "block deny a.example --client 192.0.2.12/24",
            "selects the whole network",
        ),
        ("client set tv 02000000000A", "tv (02:00:00:00:00:0a)"),
        (
            "group set kids --offline weekdays~9pm-7am --time-zone utc",
            "mon-fri 21:00-07:00 (UTC)",
        ),
    ] {
        site.ensure_output(line, 0, expected)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs root, nginx"]
fn a_confirmation_names_single_clients_that_the_corefile_treats_differently() -> anyhow::Result<()>
{
    let lists = ListServer::start()?;
    lists.put("ads.txt", "||ads.example.org^\n")?;
    let site =
        FilteringServer::start("custom-records;blocklist {;except_clients 127.0.0.5;}", &[])?;
    site.add_kids()?;
    site.change(&[
        "client set work 127.0.0.5",
        "record set alias.home.arpa CNAME www.example.org",
    ])?;
    let add_list = format!("block list add {}", lists.url("ads.txt"));
    for (line, expected) in [
        (
            "block deny a.example.org",
            "a.example.org stays allowed for work.",
        ),
        ("block deny a.example.org", "This rule already existed."),
        (
            r"block allow /^a\.example\.org$/",
            "is stored, but has no effect now.",
        ),
        (
            r"block allow /^(a|bb)\.example\.org$/",
            "a.example.org stays blocked for the groups default and kids",
        ),
        (
            "block deny alias.home.arpa",
            "rules apply only to forwarded names",
        ),
        (
            &add_list,
            "This has no effect for work. The Corefile exempts work",
        ),
        (
            "block pause 5m --client tablet",
            "Blocking is paused for tablet for 5m.",
        ),
        (
            "block pause 5m",
            "It was already paused for the group kids.",
        ),
        (
            &add_list,
            "This has no effect. The Corefile exempts work with except_clients. Blocking is paused",
        ),
    ] {
        site.ensure_output(line, 0, expected)?;
    }
    Ok(())
}

#[test]
fn later_times_and_earlier_names_are_tried_too() -> anyhow::Result<()> {
    let site = FilteringServer::start(
        "blocklist;blocklist {;deny bets.example.org;clients tab*;}",
        &[],
    )?;
    site.add_kids()?;
    site.change(&["block allow game.example.org --client tablet --comment homework"])?;
    for (line, expected) in [
        (
            "block deny game.example.org --group kids --during sun~03:00-03:01 --time-zone UTC",
            "The game.example.org rule for tablet allows it.",
        ),
        (
            "block allow game.example.org --client tablet",
            "already existed",
        ),
        ("block", "homework"),
        (
            "group set kids --offline 21:00-07:00 --offline sat~23:00-07:00",
            "sat 23:00-07:00 has no effect",
        ),
        ("client remove tablet", "The rule for bets.example.org at"),
    ] {
        site.ensure_output(line, 0, expected)?;
    }
    Ok(())
}

#[test]
fn the_host_is_offline_with_the_default_group_only_if_it_is_named() -> anyhow::Result<()> {
    let site = FilteringServer::start("blocklist", &[])?;
    site.change(&["group offline default"])?;
    site.expect_from(TABLET, "www.example.org", "")?;
    site.expect("", "www.example.org")?;
    site.change(&["client set nas 127.0.0.1"])?;
    site.expect("www.example.org", "")
}
