//! The page of the upstreams in a browser at a phone's size.

use anyhow::ensure;
use serde_json::json;

use super::host::{WWW, ensure_has};
use super::house::Machine::{Attic, Nas};
use super::house::{CLOUDFLARE_FAMILY, GOOGLE, House, LAPTOP, QUAD9, ROUTER, await_cluster};
use crate::console::browser::BrowserSession;

const PASSWORD: &str = "correct-horse";

#[test]
#[ignore = "needs namespaces, chromium, dnsmasq, ip, playwright"]
fn the_provider_and_the_router_are_chosen_on_a_phone_and_the_other_host_follows()
-> anyhow::Result<()> {
    let house = House::with_invalid_certificates(&[GOOGLE])?;
    let _router = house.openwrt("lan")?;
    let nas = house.home(Nas)?;
    let attic = house.home(Attic)?;
    await_cluster(&[&nas, &attic])?;
    nas.run("password", PASSWORD)?.ensure_code(0)?;

    let arguments = ["choose", "http://localhost:8080/", PASSWORD];
    let mut browser = nas.enter(|| BrowserSession::start_script("upstreams.py", &arguments))?;
    let seen = browser.next_message()?;
    ensure!(seen["gateway"] == ROUTER, "{seen:#}");
    ensure_has(&seen["refusal"].to_string(), &["certificate"])?;
    attic.await_answers(&[
        (WWW, CLOUDFLARE_FAMILY.answer),
        ("laptop.lan", LAPTOP),
        (LAPTOP, "laptop.lan"),
    ])?;
    let stored = nas.stored()?;
    let forced = ("corp".to_owned(), json!({"servers": ["google"]}));
    ensure!(stored.contains(&forced), "{stored:?}");

    browser.proceed()?;
    let faults = browser.finish()?;
    ensure!(faults == json!([]), "{faults:#}");
    attic.await_answers(&[(WWW, QUAD9.answer), ("laptop.lan", "")])?;
    let left = nas.stored()?;
    ensure!(left.is_empty(), "{left:?}");
    Ok(())
}
