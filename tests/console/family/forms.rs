//! Tests of what the forms for a family store, and of what the pages disclose.

use anyhow::ensure;

use super::fixture::{FamilyFixture, IPAD, PARENT, TABLET};
use crate::blocklist::nginx::ListServer;
use crate::querylog::fixture::BEARER;

#[test]
#[ignore = "needs faketime"]
fn several_names_can_be_pasted_at_once() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    let names = "a.example,b.example+https://www.c.example/x,y%0Ad.example";
    family.submit(&format!("action=deny&group=kids&name={names}"), 303)?;
    for name in ["a.example", "b.example", "c.example", "d.example"] {
        family.await_blocked(IPAD, name)?;
        family.await_resolved(PARENT, name)?;
    }
    let many = (0..21)
        .map(|number| format!("n{number}.example"))
        .collect::<Vec<_>>()
        .join("+");
    for refused in ["you+tube", &many] {
        family.submit(&format!("action=deny&name={refused}"), 400)?;
    }
    family.await_resolved(IPAD, "www.tube")?;
    family.await_resolved(IPAD, "n0.example")
}

#[test]
#[ignore = "needs root, faketime, nginx"]
fn several_urls_of_lists_can_be_pasted_at_once() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    let lists = ListServer::start()?;
    lists.put("one.txt", "one.example\n")?;
    lists.put("two.txt", "two.example\n")?;
    let urls = [lists.url("one.txt"), lists.url("two.txt")].join("+");
    family.submit(
        &format!("action=lists/add&groups=&name=&source={urls}"),
        303,
    )?;
    family.await_blocked(PARENT, "one.example")?;
    family.await_blocked(PARENT, "two.example")
}

#[test]
#[ignore = "needs faketime"]
fn a_device_can_be_added_before_its_first_query() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    family.change("deny?name=games.example&group=kids")?;
    let form = "action=clients/set&form=device&next=clients&new=on&group=kids";
    family.submit(&format!("{form}&name=New+Switch&ids=127.0.0.50"), 303)?;
    let page = family.page("/clients", &[BEARER])?;
    ensure!(page.contains(">New Switch<"), "{page}");
    family.await_blocked(50, "games.example")
}

#[test]
#[ignore = "needs faketime"]
fn what_is_blocked_for_a_group_or_a_device_stays_blocked_during_a_pause() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    for fields in [
        "name=group.example&group=kids",
        "name=choice.example&client=group:kids",
        "name=device.example&client=127.0.0.21",
        "name=service:youtube&group=kids",
        "name=all.example&client=",
    ] {
        family.submit(&format!("action=deny&while_online=on&{fields}"), 303)?;
    }
    family.await_blocked(IPAD, "all.example")?;
    family.submit("action=pause&duration=30m", 303)?;
    family.await_resolved(IPAD, "ads.example.net")?;
    family.await_resolved(IPAD, "all.example")?;
    [
        "group.example",
        "choice.example",
        "device.example",
        "youtube.com",
    ]
    .iter()
    .try_for_each(|name| family.await_blocked(IPAD, name))
}

#[test]
#[ignore = "needs faketime"]
fn allow_lifts_bedtime_only_if_that_is_asked_for() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    family.set_time(21, 5)?;
    family.await_blocked(IPAD, "www.example.com")?;
    for fields in [
        "action=allow&name=group.example&group=kids&while_online=on",
        "action=allow&name=device.example&client=127.0.0.21&while_online=on",
        "allow_for=1h&name=hour.example&client=127.0.0.21&while_online=on",
        "action=allow&name=all.example&client=&while_online=on",
        "action=allow&name=service:youtube&group=kids&for=1h",
        "action=allow&name=school.example&group=kids&while_online=on&always=on",
    ] {
        family.submit(fields, 303)?;
    }
    family.await_resolved(TABLET, "school.example")?;
    [
        "group.example",
        "device.example",
        "hour.example",
        "all.example",
        "youtube.com",
    ]
    .iter()
    .try_for_each(|name| family.await_blocked(IPAD, name))
}

#[test]
#[ignore = "needs root, faketime, nginx"]
fn the_form_and_the_banner_of_a_pause_name_what_stays_on_only_after_a_login() -> anyhow::Result<()>
{
    let family = FamilyFixture::start(&["nas"])?;
    let lists = ListServer::start()?;
    lists.put("grown-ups.txt", "adult.example\n")?;
    let url = lists.url("grown-ups.txt");
    family.change(&format!(
        "lists/add?source={url}&name=grown-ups&groups=kids&always=on"
    ))?;
    family.await_blocked(IPAD, "adult.example")?;
    let still_on = "The pause does not lift the list grown-ups and offline times.";
    for path in ["/", "/block", "/client?client=127.0.0.21"] {
        let page = family.page(path, &[BEARER])?;
        ensure!(page.contains(still_on), "{path}: {page}");
    }

    family.submit("action=pause&duration=30m", 303)?;
    family.submit("action=pause&duration=2h&client=group:kids", 303)?;
    let page = family.page("/records", &[BEARER])?;
    ensure!(
        page.contains(still_on) && page.contains("the group kids"),
        "{page}"
    );
    for path in ["/", "/records"] {
        let page = family.page(path, &[])?;
        ensure!(
            page.contains("such as adult lists stay on"),
            "{path}: {page}"
        );
        ensure!(
            !page.contains("grown-ups") && !page.contains("kids"),
            "{path}: {page}"
        );
    }
    let page = family.page("/block", &[])?;
    ensure!(!page.contains("kids"), "{page}");
    Ok(())
}

#[test]
#[ignore = "needs faketime"]
fn the_overview_says_when_all_lists_are_switched_off() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    for group in ["kids", "default"] {
        ensure!(family.page("/", &[])?.contains("<b>Blocking is on.</b>"));
        family.change(&format!("groups/set?name={group}&filtering=off"))?;
    }
    let page = family.page("/", &[])?;
    ensure!(
        page.contains("No list blocks anything.") && !page.contains("Blocking is on"),
        "{page}"
    );
    Ok(())
}

#[test]
#[ignore = "needs faketime"]
fn markup_in_the_names_of_devices_and_services_stays_text() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    family.change("deny?name=service:markup&group=kids")?;
    family.await_blocked(IPAD, "markup.example")?;
    family.await_blocked(TABLET, "markup.example")?;
    for change in [
        "deny?name=games.example&client=zoes-ipad-b",
        "clients/offline?name=zoes-ipad-b",
        "pause?duration=1h&client=zoes-ipad-b",
    ] {
        family.change(change)?;
    }
    let device = "iPad &#60;b&#62;&#38;";
    let service = "&#60;script&#62;";
    for (path, escaped) in [
        ("/", device),
        ("/clients", device),
        ("/client?client=zoes-ipad-b", device),
        ("/block", device),
        ("/block", service),
        ("/group?name=kids", service),
        ("/group?name=kids&service=script", service),
        ("/explain?name=markup.example&client=127.0.0.21", device),
        ("/queries", device),
    ] {
        let page = family.page(path, &[BEARER])?;
        ensure!(page.contains(escaped), "{path}: {page}");
        ensure!(
            !page.contains("iPad <b>") && !page.contains("<script>"),
            "{path}: {page}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs faketime"]
fn a_new_address_joins_a_known_device_and_a_typed_site_is_blocked_whole() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    family.change("clients/set?name=Switch&ids=127.0.0.50&group=kids")?;
    family.submit(
        "action=deny&while_online=on&client=switch&name=www.games.example",
        303,
    )?;
    family.await_resolved(51, "games.example")?;
    family.change("deny?name=chat.example&client=127.0.0.51")?;
    family.submit("action=clients/set&add=on&name=Swatch&ids=127.0.0.51", 400)?;
    family.submit("action=clients/set&add=on&name=Switch&ids=127.0.0.51", 303)?;
    family.await_blocked(51, "games.example")?;
    family.await_blocked(50, "chat.example")?;
    family.await_blocked(50, "games.example")
}

#[test]
#[ignore = "needs faketime"]
fn the_page_of_a_group_names_the_rule_that_wins_and_offers_to_override_it() -> anyhow::Result<()> {
    let family = FamilyFixture::start(&["nas"])?;
    family.change("allow?name=play.games.example")?;
    family.change("deny?name=games.example&group=kids")?;
    let page = family.page("/group?name=kids", &[BEARER])?;
    for text in [
        "The play.games.example rule for all clients allows it.",
        "Block play.games.example for this group",
    ] {
        ensure!(page.contains(text), "{page}");
    }
    family.change("deny?name=play.games.example&group=kids")?;
    ensure!(
        !family
            .page("/group?name=kids", &[BEARER])?
            .contains("stays allowed")
    );
    Ok(())
}

#[test]
#[ignore = "needs faketime"]
fn the_adult_list_of_one_group_is_offered_to_the_others() -> anyhow::Result<()> {
    const SWITCHED_ON: &str = r#"aria-checked="true" aria-label="Block adult sites""#;
    let family = FamilyFixture::start(&["nas"])?;
    let page = |path| family.page(path, &[BEARER]);
    family.submit("action=lists/add&groups=kids&source=hagezi-adult", 303)?;
    let kids = page("/group?name=kids")?;
    let catalog = page("/lists")?;
    ensure!(
        kids.contains(SWITCHED_ON) && kids.contains("The list is not loaded"),
        "{kids}"
    );
    ensure!(!page("/group?name=default")?.contains(SWITCHED_ON));
    ensure!(
        catalog.contains("Blocks for kids") && catalog.contains("Add for default"),
        "{catalog}"
    );
    family.submit("action=lists/assign&name=hagezi-adult&group=default", 303)?;
    ensure!(page("/group?name=default")?.contains(SWITCHED_ON));
    ensure!(!page("/lists")?.contains("Add for"));
    Ok(())
}
