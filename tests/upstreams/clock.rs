//! Tests that a host can find a time server while no certificate of its chosen servers is valid.

use anyhow::ensure;

use super::host::{Host, WWW};
use super::house::Machine::Nas;
use super::house::{CLOUDFLARE, CLOUDFLARE_SECURITY, GOOGLE, House, Provider, QUAD9, UNLISTED};

#[test]
#[ignore = "needs namespaces, ip"]
fn the_home_set_up_sends_only_time_servers_in_the_clear() -> anyhow::Result<()> {
    let house = House::with_invalid_certificates(&[GOOGLE, UNLISTED])?;
    let mut nas = house.home(Nas)?;
    ensure_clock_can_be_set(&house, &mut nas, GOOGLE, GOOGLE)?;
    ensure_unused(&house, &[QUAD9, CLOUDFLARE_SECURITY])?;
    ensure_clock_can_be_set(&house, &mut nas, UNLISTED, QUAD9)
}

#[test]
#[ignore = "needs namespaces, ip"]
fn the_built_in_configuration_sends_only_time_servers_in_the_clear() -> anyhow::Result<()> {
    let house = House::with_invalid_certificates(&[QUAD9, UNLISTED])?;
    let mut nas = house.built_in(Nas)?;
    ensure_clock_can_be_set(&house, &mut nas, QUAD9, QUAD9)?;
    ensure_unused(&house, &[GOOGLE, CLOUDFLARE])?;
    ensure_clock_can_be_set(&house, &mut nas, UNLISTED, CLOUDFLARE)
}

/// Chooses a provider and boots. Only the names of time servers must then resolve, at `fallback`.
fn ensure_clock_can_be_set(
    house: &House,
    host: &mut Host,
    chosen: Provider,
    fallback: Provider,
) -> anyhow::Result<()> {
    let confirmation = host.output(&format!("upstreams set {} --force", chosen.name))?;
    ensure!(confirmation.contains("certificate"), "{confirmation}");
    host.restart()?;
    host.ensure_answers(&[
        (WWW, ""),
        ("pool.ntp.org", fallback.plain_answer),
        ("2.debian.pool.ntp.org", fallback.plain_answer),
        ("time.cloudflare.com", fallback.plain_answer),
        ("www.cloudflare.com", ""),
    ])?;
    let leaked = house.names_in_the_clear();
    ensure!(
        !leaked.iter().any(|name| name.starts_with("www")),
        "{leaked:?}"
    );
    Ok(())
}

fn ensure_unused(house: &House, replaced: &[Provider]) -> anyhow::Result<()> {
    for provider in replaced {
        let seen = house.names_at(*provider);
        ensure!(seen.is_empty(), "{} has seen {seen:?}", provider.name);
    }
    Ok(())
}
