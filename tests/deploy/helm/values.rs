//! Tests of which values the chart accepts, and of how it writes them into a Corefile.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context as _, ensure};
use portolan_testkit::kubernetes::objects::ObjectEditExt as _;
use serde_json::{Value, json};

use super::chart::{GATEWAY, PUBLISHER, corefile, ensure_rejected, ensure_valid_corefiles, render};
use crate::deploy::files::deploy;

#[test]
#[ignore = "needs helm"]
fn a_misspelled_or_missing_value_is_an_error_that_names_it() -> anyhow::Result<()> {
    let provider = |kind| json!({"type": kind, "properties": {"owner": "home"}});
    for (path, value, message) in [
        ("image.repository", json!(""), "set image.repository"),
        ("image.repository", json!("portolan:1"), "repository"),
        ("zones", json!([]), "set zones"),
        ("zones", json!(["a.example b.example"]), "zones"),
        ("zone", json!("example.org"), "zone"),
        ("watchedResources", json!(["Ingres"]), "watchedResources"),
        ("gateway.enabled", json!(false), "nothing would run"),
        ("gateway.properties.tll", json!(5), "tll"),
        ("gateway.properties.gateways", json!(["a b"]), "gateways"),
        ("gateway.pod.nodeselector", json!({}), "nodeselector"),
        ("gateway.persistence.enable", json!(true), "enable"),
        ("publisher.replicaCount", json!(2), "replicaCount"),
        ("publisher.providers.a", provider("gandi"), "existingSecret"),
        ("publisher.providers.a", provider("rfc2136"), "addresses"),
        ("serviceAccount.create", json!(false), "serviceAccount.name"),
    ] {
        ensure_rejected(&json!({}).with(path, value), message)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn a_whole_corefile_cannot_hide_values_or_publish_from_the_gateway() -> anyhow::Result<()> {
    for component in ["gateway", "publisher"] {
        let values = json!({component: {"corefile": ". { whoami }", "properties": {"ttl": 5}}});
        ensure_rejected(&values, &format!("{component}.corefile replaces"))?;
    }
    let gateway = |text| json!({"gateway": {"corefile": text}});
    for text in [". {\n  publish gandi\n}", ". { publish gandi }"] {
        ensure_rejected(&gateway(text), "move it to publisher.corefile")?;
    }
    render(&gateway(". {\n  # publish gandi\n  whoami\n}")).map(drop)
}

#[test]
#[ignore = "needs helm"]
fn text_that_would_be_corefile_syntax_is_rejected() -> anyhow::Result<()> {
    for text in ["a\nlog", "a\rlog", "a\" b", "a\\", "{$HOME}", "{%HOME%}"] {
        let values = json!({"gateway": {"properties": {"labels": text}}});
        ensure_rejected(&values, "into the Corefile: remove double quotes")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs helm, kubernetes_validate"]
fn each_value_becomes_one_argument() -> anyhow::Result<()> {
    let objects = render(&json!({
        "zones": ["example.org", "example.net."],
        "gateway": {"properties": {"labels": "tier in (a,b)", "apex": "ns.example.com."}},
        "publisher": {"providers": {"public": {
            "type": "cloudflare",
            "existingSecret": {"name": "cloudflare", "key": "token"},
            "properties": {
                "owner": "home",
                "comment": "} # rack 1 {",
                "match": r"^a{2}\.example\.org$",
                "max_delete": 1_000_000,
                "min_ttl": 0,
                "proxied": true,
                "dry_run": false,
                "exclude": [],
            },
        }}},
    }))?;
    let text = [corefile(&objects, GATEWAY)?, corefile(&objects, PUBLISHER)?].concat();
    for line in [
        "k8s_gateway example.org example.net. {",
        r#"labels "tier in (a,b)""#,
        "apex ns.example.com.",
        r#"comment "} # rack 1 {""#,
        r#"match "^a{2}\.example\.org$""#,
        "max_delete 1000000",
        "min_ttl 0",
        "proxied",
    ] {
        ensure!(text.lines().any(|it| it.trim() == line), "{line}:\n{text}");
    }
    ensure!(
        !text.contains("dry_run") && !text.contains("exclude"),
        "{text}"
    );
    ensure_valid_corefiles(&objects)
}

#[test]
fn each_property_is_in_the_schema_or_documented_as_unavailable() -> anyhow::Result<()> {
    let read = |path: &str| fs::read_to_string(deploy(path));
    let schema: Value = serde_json::from_str(&read("helm/portolan/values.schema.json")?)?;
    let manual = read("../docs/install/helm.md")?;
    for directive in ["k8s_gateway", "publish", "wan-address"] {
        let page = read(&format!("../docs/reference/directives/{directive}.md"))?;
        let (_, syntax) = page.split_once("## Syntax").context("no syntax")?;
        let properties: BTreeSet<&str> = syntax
            .lines()
            .take_while(|line| *line != "}")
            .filter_map(|line| line.strip_prefix("    ")?.split(' ').next())
            .collect();
        let row = format!("| *{directive}* |");
        let cell = manual
            .lines()
            .find_map(|line| line.strip_prefix(&row))
            .context("no row")?;
        let unavailable = cell.split('`').skip(1).step_by(2);
        let available = schema["definitions"][directive]["properties"]
            .as_object()
            .context("no definition")?;
        let known: BTreeSet<_> = available
            .keys()
            .map(String::as_str)
            .chain(unavailable)
            .collect();
        ensure!(
            known == properties,
            "update values.schema.json or helm.md for these properties of {directive}: {:?}",
            Vec::from_iter(known.symmetric_difference(&properties))
        );
    }
    Ok(())
}
