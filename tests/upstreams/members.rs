//! Tests of the settings in a cluster, also with members on which they have no effect.

use anyhow::ensure;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::eventually;

use super::host::{Host, WWW, ensure_has, one_line};
use super::house::Machine::{Attic, Cellar, Nas};
use super::house::{CLOUDFLARE, GOOGLE, House, QUAD9, UNLISTED, await_cluster};
use crate::gossip::upgrade::released_binary;
use crate::support::portolan;

#[test]
#[ignore = "needs namespaces, ip"]
fn members_follow_and_the_confirmation_names_one_that_cannot_reach_the_servers()
-> anyhow::Result<()> {
    let house = House::start()?;
    let mut nas = house.home(Nas)?;
    let mut attic = house.home(Attic)?;
    await_cluster(&[&nas, &attic])?;
    attic.ensure_answers(&[(WWW, QUAD9.answer)])?;

    house.ip(Attic, "route add unreachable 8.8.0.0/16\n")?;
    let confirmation = nas.output("upstreams set google")?;
    ensure_has(&confirmation, &["attic cannot reach"])?;
    nas.ensure_answers(&[(WWW, GOOGLE.answer)])?;

    let confirmation = attic.output("upstreams set cloudflare")?;
    ensure!(!confirmation.contains("cannot reach"), "{confirmation}");
    nas.await_answers(&[(WWW, CLOUDFLARE.answer)])?;
    attic.server.end()?;
    nas.restart()?;
    nas.ensure_answers(&[(WWW, CLOUDFLARE.answer)])?;

    // What the absent member remembers does not undo a reset.
    nas.output("upstreams reset")?;
    attic.start_again()?;
    attic.await_answers(&[(WWW, QUAD9.answer)])
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_member_with_the_variable_is_named_while_its_servers_differ() -> anyhow::Result<()> {
    let house = House::start()?;
    let nas = house.home(Nas)?;
    let attic = house.home_with(Attic, &[("UPSTREAMS", "google")])?;
    await_cluster(&[&nas, &attic])?;
    let problem = nas.await_raised("member_upstreams_differ", "attic")?;
    ensure!(problem["severity"] == "info", "{problem:#}");

    let confirmation = nas.output("upstreams set cloudflare")?;
    ensure_has(&confirmation, &["attic", "UPSTREAMS"])?;
    await_setting(&attic)?;
    attic.ensure_answers(&[(WWW, GOOGLE.answer)])?;

    nas.output("upstreams set google")?;
    nas.await_cleared("member_upstreams_differ")?;
    attic.await_cleared("member_upstreams_differ")
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_member_whose_corefile_takes_no_settings_is_named_while_there_are_any() -> anyhow::Result<()> {
    let house = House::start()?;
    let nas = house.home(Nas)?;
    let attic = house.member_without_settings(Attic, portolan())?;
    ensure_ignored(&nas, &attic)?;
    nas.output("upstreams reset")?;
    nas.await_cleared("member_ignores_upstreams")
}

#[test]
#[ignore = "needs the released version: just old-member"]
fn a_member_of_0_3_0_keeps_the_settings_and_passes_them_on_without_applying_them()
-> anyhow::Result<()> {
    let release = released_binary()?;
    // Later releases apply the settings.
    if !release.ends_with("f390d8075") {
        return Ok(());
    }
    let house = House::start()?;
    let mut nas = house.home(Nas)?;
    let mut attic = house.member_without_settings(Attic, ProcessBuilder::new(release))?;
    ensure_ignored(&nas, &attic)?;
    let status = one_line(&nas.run("status", "")?);
    ensure_has(&status, &["attic", "upstream"])?;

    nas.server.end()?;
    attic.restart()?;
    attic.ensure_answers(&[(WWW, UNLISTED.plain_answer)])?;
    let cellar = house.home(Cellar)?;
    cellar.await_answers(&[(WWW, GOOGLE.answer)])
}

/// Chooses a provider on `nas`, and checks that `attic` stores it, ignores it, and is named.
fn ensure_ignored(nas: &Host, attic: &Host) -> anyhow::Result<()> {
    await_cluster(&[nas, attic])?;
    nas.await_cleared("member_ignores_upstreams")?;
    ensure_has(
        &nas.output("upstreams set google")?,
        &["no effect on attic"],
    )?;
    let problem = nas.await_raised("member_ignores_upstreams", "attic")?;
    ensure!(problem["severity"] == "warning", "{problem:#}");
    await_setting(attic)?;
    attic.ensure_answers(&[(WWW, UNLISTED.plain_answer)])
}

fn await_setting(host: &Host) -> anyhow::Result<()> {
    eventually(|| {
        ensure!(!host.stored()?.is_empty(), "{}", host.server.output());
        Ok(())
    })
}
