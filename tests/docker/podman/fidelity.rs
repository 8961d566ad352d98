//! Tests that the fake engine lists containers as a real Podman does.

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::http::HttpRequest;
use serde_json::{Value, json};

use super::service::PodmanService;
use crate::docker::fake::FakeEngine;

#[test]
#[ignore = "needs podman, namespaces, mounts, cgroups, busybox, iptables"]
fn lists_and_their_errors_agree_with_a_real_podman() -> anyhow::Result<()> {
    let podman = PodmanService::start()?;
    let fake = FakeEngine::in_temp_dir()?;
    let control = fake.control();
    control.imitate_podman();
    let mut ids = BTreeMap::new();
    for (state, port, commands) in [
        ("created", 8080, &[][..]),
        ("running", 8081, &["start"]),
        ("paused", 8082, &["start", "pause"]),
        ("exited", 8083, &["start", "stop"]),
    ] {
        let id = podman.create(state, &format!("--publish {port}:80"))?;
        for command in commands {
            podman.podman(&format!("{command} {state}"))?;
        }
        control.put(FakeContainer {
            name: state.to_owned(),
            state: state.to_owned(),
            port: Some(port),
            ..FakeContainer::new(&id, "a", "b")
        });
        ids.insert(state, id);
    }

    let short_id = |state: &str| format!("{:.12}", ids[state]);
    let queries = [
        String::new(),
        "all=true".to_owned(),
        filter("status", &["running", "paused", "created", "restarting"]),
        filter("status", &["running", "paused", "created"]),
        filter("status", &["running", "paused"]),
        filter("status", &["stopping"]),
        filter("id", &[&short_id("exited"), "0123456789ab"]),
        filter("id", &[&short_id("running")]),
    ];
    let compare = || {
        for query in &queries {
            let real = list(&podman.socket(), query)?;
            let imitated = list(fake.socket(), query)?;
            ensure!(real == imitated, "{query}\nreal: {real}\nfake: {imitated}");
        }
        Ok(())
    };
    compare()?;
    podman.damage(&ids["exited"])?;
    control.damage(&ids["exited"]);
    compare().context("with a damaged container")
}

/// Returns the query of a list with one filter.
fn filter(name: &str, values: &[&str]) -> String {
    let filters = json!({ name: values }).to_string();
    let encoded: Vec<String> = filters
        .bytes()
        .map(|octet| format!("%{octet:02X}"))
        .collect();
    format!("all=true&filters={}", encoded.concat())
}

/// Returns the fields of a list that depend on the kind of engine, or its error.
fn list(socket: &Path, query: &str) -> anyhow::Result<Value> {
    let request = HttpRequest::get(&format!("/containers/json?{query}")).host("podman");
    let response = request.send_over(UnixStream::connect(socket)?)?;
    let body: Value = serde_json::from_slice(&response.body)?;
    let Some(entries) = body.as_array() else {
        return Ok(json!([response.status, body["message"]]));
    };
    let by_name: BTreeMap<String, Value> = entries
        .iter()
        .map(|entry| {
            let port = &entry["Ports"][0]["PublicPort"];
            let fields = json!([entry["State"], port, entry["HostConfig"]]);
            (entry["Names"].to_string(), fields)
        })
        .collect();
    Ok(json!(by_name))
}
