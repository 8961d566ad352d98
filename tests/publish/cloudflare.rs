//! Tests that publishing to Cloudflare preserves other users' comments, tags, settings and zones.

use anyhow::ensure;

use super::fixture::{PublisherFixture, app, block, container};
use super::mock::MockProviders;
use super::once::publish;
use crate::docker::fake::FakeEngine;

const OWNERSHIP: &str = "heritage=external-dns,external-dns/owner=home";

#[test]
#[ignore = "needs python"]
fn an_update_keeps_notes_tags_and_settings() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    for (account, lines, comment) in [
        ("cloudflare", "", format!("{OWNERSHIP} for the shop")),
        ("cloudflare-2", "comment ours", format!("shop {OWNERSHIP}")),
        (
            "cloudflare-3",
            "comment ours\nownership txt",
            "shop".to_owned(),
        ),
    ] {
        let directive = mock.directive(account, lines);
        let publisher = PublisherFixture::with(&directive, [app("app", "198.51.100.1")])?;
        publisher.await_line(&["preflight check passed"])?;
        let fields = [
            ("comment", format!("\"{comment}\"")),
            ("tags", r#"["team:shop"]"#.to_owned()),
            ("settings", r#"{"ipv4_only": true}"#.to_owned()),
        ];
        for (field, value) in &fields {
            mock.control(account, &format!("edit app.example.org {field} {value}"))?;
        }
        let engine = publisher.engine.control();
        engine.run(container("next", "app.example.org", "198.51.100.2"));
        mock.await_values(account, "app", "A 198.51.100.1 A 198.51.100.2")?;
        for (field, value) in &fields {
            let found = mock.control(account, &format!("field app.example.org {field}"))?;
            ensure!(found.lines().any(|it| it == value), "{account}: {found}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn alias_is_adopted_through_its_old_ownership_record() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    mock.control("cloudflare", "add app.example.org CNAME old.example.net")?;
    for label in ["app", "cname-app"] {
        let words = format!("add {label}.example.org TXT \"{OWNERSHIP}-old\"");
        mock.control("cloudflare", &words)?;
    }
    let directive = mock.directive("cloudflare", "adopt external-dns home-old");
    let _publisher = PublisherFixture::with(&directive, [app("app", "lb.example.net")])?;
    let adopted = format!("app.example.org CNAME lb.example.net 300 {OWNERSHIP}");
    mock.await_zone("cloudflare", &adopted)
}

#[test]
#[ignore = "needs python"]
fn zones_outside_the_domain_are_not_listed() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let engine = FakeEngine::in_temp_dir()?;
    engine.control().run(app("app", "198.51.100.1"));
    mock.control("cloudflare", "set closed example.net")?;
    for (lines, code) in [("", 1), ("domain example.org", 0), ("exclude net", 0)] {
        let corefile = block(&engine, &mock.directive("cloudflare", lines));
        publish(&corefile, &["--once"], code)?;
    }
    Ok(())
}
