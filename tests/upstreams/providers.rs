//! Tests of the catalog of providers, and of what public servers get to see.

use anyhow::ensure;

use super::host::{WWW, ensure_has};
use super::house::Machine::{Attic, Nas};
use super::house::{
    CLOUDFLARE, CLOUDFLARE_FAMILY, CLOUDFLARE_SECURITY, GOOGLE, House, LAPTOP, QUAD9, UNLISTED,
};

#[test]
#[ignore = "needs namespaces, ip"]
fn the_name_of_a_provider_stands_for_its_encrypted_addresses() -> anyhow::Result<()> {
    let house = House::start()?;
    let nas = house.home(Nas)?;
    for provider in [
        GOOGLE,
        QUAD9,
        CLOUDFLARE,
        CLOUDFLARE_SECURITY,
        CLOUDFLARE_FAMILY,
    ] {
        nas.output(&format!("upstreams set {}", provider.name))?;
        nas.ensure_answers(&[(WWW, provider.answer), ("pool.ntp.org", provider.answer)])?;
        ensure_has(&nas.output("upstreams")?, provider.addresses)?;
    }
    nas.output("upstreams reset")?;
    nas.ensure_answers(&[(WWW, QUAD9.answer)])?;

    let attic = house.home_with(Attic, &[("UPSTREAMS", "google;backup=cloudflare")])?;
    attic.ensure_answers(&[(WWW, GOOGLE.answer)])?;
    house.ip(Attic, "route add unreachable 8.8.0.0/16\n")?;
    attic.await_answers(&[("later.example.net", CLOUDFLARE.answer)])
}

#[test]
#[ignore = "needs namespaces, ip"]
fn private_names_go_to_a_public_server_only_if_it_is_chosen_for_their_zone() -> anyhow::Result<()> {
    let house = House::start()?;
    let nas = house.home(Nas)?;
    nas.output("upstreams set 8.8.8.8")?;
    nas.output(&format!("upstreams set {} --zone corp", UNLISTED.name))?;
    nas.ensure_answers(&[
        (WWW, GOOGLE.plain_answer),
        ("wiki.corp", UNLISTED.answer),
        ("laptop", ""),
        ("laptop.lan", ""),
        ("laptop.home.arpa", ""),
        (LAPTOP, ""),
    ])?;
    let seen = house.names_at(GOOGLE);
    let is_private = |name: &String| {
        ["laptop", "corp", "arpa"]
            .iter()
            .any(|part| name.contains(part))
    };
    ensure!(!seen.iter().any(is_private), "{seen:?}");
    Ok(())
}
