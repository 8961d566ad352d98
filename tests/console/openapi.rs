//! Compares the generated OpenAPI document with the one that release c3a6b2ba served.

use std::collections::BTreeSet;

use anyhow::ensure;
use serde_json::Value;

use super::lists::api_get;
use crate::dns::upstream::ScriptedUpstream;

/// Adds one line to `facts` for each thing that `value` promises to a client. References are
/// followed, so it does not matter which schemas have a name.
fn collect(document: &Value, path: &str, value: &Value, facts: &mut BTreeSet<String>) {
    for (key, child) in value.as_object().into_iter().flatten() {
        match (key.as_str(), child) {
            ("summary" | "description" | "title", Value::String(_)) => {}
            ("$ref", Value::String(reference)) => {
                let target = document
                    .pointer(reference.trim_start_matches('#'))
                    .unwrap_or(&Value::Null);
                collect(document, path, target, facts);
            }
            ("anyOf" | "oneOf", Value::Array(alternatives)) => {
                for alternative in alternatives {
                    collect(document, path, alternative, facts);
                }
            }
            ("parameters", Value::Array(parameters)) => {
                for parameter in parameters {
                    let path = format!("{path}?{}", parameter["name"]);
                    collect(document, &path, parameter, facts);
                }
            }
            (_, Value::Object(_)) => collect(document, &format!("{path}/{key}"), child, facts),
            (_, Value::Array(items)) => {
                facts.extend(items.iter().map(|item| format!("{path}/{key} {item}")));
            }
            ("const", _) => facts.extend([format!("{path}/enum {child}")]),
            _ => facts.extend([format!("{path}/{key} {child}")]),
        }
    }
}

fn facts(document: &Value) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    collect(document, "", &document["paths"], &mut facts);
    facts
}

#[test]
fn the_document_keeps_every_released_operation_parameter_and_field() -> anyhow::Result<()> {
    let upstreams = [
        ScriptedUpstream::answering(60)?,
        ScriptedUpstream::answering(60)?,
    ];
    let current = api_get(&super::lists::start(&upstreams)?, "openapi.json")?;
    let released: Value = serde_json::from_str(include_str!("openapi-c3a6b2ba.json"))?;
    let mut lost = &facts(&released) - &facts(&current);
    // A response that can no longer be null breaks no client.
    lost.retain(|fact| !fact.ends_with("/200/content/application/json/schema/type \"null\""));
    ensure!(lost.is_empty(), "{lost:#?}");
    // Generated clients name their types after the schemas.
    for name in released["components"]["schemas"]
        .as_object()
        .into_iter()
        .flat_map(|it| it.keys())
    {
        ensure!(current["components"]["schemas"][name].is_object(), "{name}");
    }
    Ok(())
}
