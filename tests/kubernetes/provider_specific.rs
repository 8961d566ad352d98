//! `providerSpecific` and the `webhook-*` annotations on their way to a webhook.

use anyhow::ensure;
use portolan_testkit::kubernetes::objects::{ObjectEditExt as _, dns_endpoint, ingress};
use portolan_testkit::wait::eventually;
use serde_json::json;

use super::fixture::{A1, A2, KubernetesFixture, api, directive};
use crate::publish::mock::MockProviders;

const ROUTER: &str = "webhook-mikrotik";

#[test]
#[ignore = "needs python"]
fn properties_are_set_changed_and_removed_and_those_of_others_stay() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let mut endpoint = dns_endpoint("apps", "A", &[A1]);
    endpoint["spec"]["endpoints"][0]["providerSpecific"] =
        json!([{"name": "match-subdomain", "value": "true"}]);
    let web = |address| ingress("web", "web.example.org", address);
    let api = api(&[endpoint, web(A1).annotated("webhook-address-list", "a")])?;
    let directives = directive("publish_only; resources Ingress DNSEndpoint")
        + &mock.directive(ROUTER, "")
        + &mock.directive("webhook-unifi", "");
    let server = KubernetesFixture::ready(&api, &directives)?;
    let has = |label: &str, wanted: &str| {
        eventually(|| {
            let found = mock.control(ROUTER, &format!("field {label}.example.org properties"))?;
            ensure!(found == wanted, "{label}: {found}");
            Ok(())
        })
    };
    has(
        "apps",
        r#"{"disabled": "false", "match-subdomain": "true"}"#,
    )?;
    has("web", r#"{"address-list": "a", "disabled": "false"}"#)?;
    // UniFi's webhook lists no properties, which must not make the publisher rewrite the record.
    mock.await_values("webhook-unifi", "apps", "A 192.0.2.1")?;
    mock.control("webhook-unifi", "guard apps.example.org")?;
    mock.control(ROUTER, "guard apps.example.org")?;

    let edit = r#"edit web.example.org properties {"address-list": "a", "comment": "x"}"#;
    mock.control(ROUTER, edit)?;
    api.put(&web(A1).annotated("webhook-address-list", "b"));
    has(
        "web",
        r#"{"address-list": "b", "comment": "x", "disabled": "false"}"#,
    )?;
    api.put(&web(A1));
    has("web", r#"{"comment": "x", "disabled": "false"}"#)?;
    api.put(&web(A2));
    mock.await_values("webhook-unifi", "web", "A 192.0.2.2")?;
    ensure!(mock.control("webhook-unifi", "damage")?.is_empty());

    // A new publisher recognizes the properties in the listing.
    server.reload(&directives.replace("timeout 60s", "timeout 59s"))?;
    api.put(&web(A1));
    mock.await_values(ROUTER, "web", "A 192.0.2.1")?;
    ensure!(mock.control(ROUTER, "damage")?.is_empty());
    Ok(())
}

#[test]
#[ignore = "needs python"]
fn properties_beyond_the_limits_are_reported_and_the_name_is_published() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let long =
        ingress("long", "long.example.org", A1).annotated("webhook-comment", &"x".repeat(1_025));
    let many = (0..17).fold(ingress("many", "many.example.org", A1), |object, n| {
        object.annotated(&format!("webhook-p{n}"), "x")
    });
    let api = api(&[long, many])?;
    let directives = directive("publish_only") + &mock.directive("webhook", "");
    let server = KubernetesFixture::ready(&api, &directives)?;
    for label in ["long", "many"] {
        mock.await_values("webhook", label, "A 192.0.2.1")?;
    }
    server.await_metric("left_out", "bad_target", 2)
}
