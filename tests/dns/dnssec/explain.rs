//! Tests of explanations and status for signed zones.

use anyhow::ensure;
use portolan_testkit::http::get;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use super::fixture::{SignedZoneFixture, check_contains};
use super::keys::DnssecKeyFiles;

/// Fetches a path below `/api/v1/` and returns its JSON.
fn api_get(fixture: &SignedZoneFixture, path: &str) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(
        &get(fixture.health, &format!("/api/v1/{path}"))?.1,
    )?)
}

#[test]
#[ignore = "needs bind, dig"]
fn explanations_agree_with_the_answers_of_a_signed_zone() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::recommended()?;
    let fixture = SignedZoneFixture::with_properties(&[&key], "denial compact")?;
    fixture.run("app")?;
    let step = format!("signs zone example.org with key {}", key.tag()?);
    for (name, rtype, cause, records) in [
        ("app", "A", "known", 1),
        ("app", "RRSIG", "zone", 2),
        ("app", "NSEC", "zone", 1),
        ("mail", "A", "zone", 2),
        ("nobody", "A", "not_in_zone", 0),
    ] {
        let explanation = api_get(
            &fixture,
            &format!("explain?name={name}.example.org&type={rtype}"),
        )?;
        ensure!(
            explanation["cause"] == cause && explanation["steps"][0]["text"] == step,
            "{explanation:#}"
        );
        ensure!(
            explanation["records"].as_array().map(Vec::len) == Some(records),
            "{explanation:#}"
        );
        ensure!(
            explanation["near"].to_string().contains("compact_denial") == (records == 0),
            "{explanation:#}"
        );
        let code = explanation["rcode"].as_str().unwrap_or("none");
        fixture.check_response(
            &format!("{name} {rtype}"),
            &[code, &format!("ANSWER: {records}")],
        )?;
    }
    check_contains(
        &api_get(&fixture, "records")?.to_string(),
        &["app.example.org", "!signed_zone"],
    )
}

#[test]
#[ignore = "needs bind, dig"]
fn a_zone_without_an_active_key_is_a_problem_until_one_is() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::new("-a 13 -G example.org")?;
    let fixture = SignedZoneFixture::with(&[&key], "")?;
    fixture.check_response("mail A +dnssec", &["SERVFAIL"])?;
    fixture.check_response("mail A", &["192.0.2.2"])?;
    for path in ["status", "explain?name=mail.example.org"] {
        check_contains(
            &api_get(&fixture, path)?.to_string(),
            &["cannot_sign", "no key is active", "dnssec-settime"],
        )?;
    }
    key.set_times("-A now")?;
    eventually(|| fixture.check_response("mail A +dnssec", &["RRSIG A"]))?;
    check_contains(&api_get(&fixture, "status")?.to_string(), &["!cannot_sign"])
}
