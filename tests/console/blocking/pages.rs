//! Tests of the login and the pages for blocking in a real browser.

use anyhow::ensure;
use serde_json::json;

use super::fixture::{BlockingFixture, TOKEN, WITH_TOKEN};
use crate::console::browser::BrowserSession;
use crate::console::proxy::start_proxy;

#[test]
#[ignore = "needs chromium, haproxy, playwright"]
fn without_scripts_a_user_logs_in_and_allows_a_name_for_one_device() -> anyhow::Result<()> {
    let fixture = BlockingFixture::start(WITH_TOKEN)?;
    ensure!(fixture.is_blocked("shop.example.org")?);
    // Redirects and the cookie must also work below a prefix.
    let proxy = start_proxy(fixture.port())?;
    let url = format!("http://{}/a/b/", proxy.addr);
    let browser = BrowserSession::start(&["allow", &url, TOKEN])?;
    let expected = json!({
        "headlines": [
            "shop.example.org is blocked.",
            "Log in",
            "shop.example.org is blocked.",
            "shop.example.org is allowed.",
            "Log in",
            "Blocking is on.",
            "Blocking is paused.",
            "Blocking is on.",
            "Blocking is on.",
        ],
        "alerts": [
            "The token is wrong.",
            "Nothing was changed, because you are not logged in.",
        ],
        "cookie": {"httpOnly": true, "sameSite": "Lax"},
        "rules": ["games.example.org", "shop.example.org"],
        "after_logout": [],
    });
    let seen = browser.finish()?;
    ensure!(seen == expected, "{seen:#}");
    let (_, rules) = fixture.api("GET", "/block/rules")?;
    ensure!(
        rules["total"] == 1 && rules["items"][0]["client"] == "192.168.1.7",
        "{rules}"
    );
    ensure!(fixture.is_blocked("shop.example.org")?);
    Ok(())
}

#[test]
#[ignore = "needs chromium, playwright"]
fn the_pages_for_login_and_blocking_are_accessible() -> anyhow::Result<()> {
    let fixture = BlockingFixture::start(WITH_TOKEN)?;
    fixture.output("block allow shop.example.org --client kids-tablet")?;
    fixture.output("block deny games.example.org")?;
    fixture.output("block pause 1h --client 192.168.1.7")?;
    let url = format!("http://127.0.0.1:{}/", fixture.port());
    let pages = ["block", "explain?name=ads.example.org"];
    let arguments = [&["look_logged_in", &url, TOKEN][..], &pages].concat();
    let browser = BrowserSession::start(&arguments)?;
    let faults = browser.finish()?;
    ensure!(faults == json!([]), "{faults:#}");
    Ok(())
}
