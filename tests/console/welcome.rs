//! Tests that a server without names explains how to add some.

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::eventually;
use serde_json::Value;

use super::fixture::EngineFixture;
use super::lists::api_get;
use crate::dns::upstream::ScriptedUpstream;
use crate::server::TestServer;

fn await_healthy(server: &TestServer) -> anyhow::Result<Value> {
    let healthy = || {
        api_get(server, "status")
            .ok()
            .filter(|it| it["state"] == "healthy")
    };
    eventually(healthy).with_context(|| server.output())
}

#[test]
fn a_new_server_with_upstreams_reports_that_it_has_no_names() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let upstream = ScriptedUpstream::answering(60)?;
    let server = engine.serve(&format!("forward . {}", upstream.addr()), &[])?;
    let status = await_healthy(&server)?;
    ensure!(status["title"] == "No names yet.", "{status}");
    Ok(())
}

#[test]
fn a_new_server_names_the_label_that_it_reads() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let status = await_healthy(&engine.serve_with("label dns.name", "", &[])?)?;
    let text = "Give a container the label dns.name. If one has it, run portolan explain NAME.";
    ensure!(status["text"] == text, "{status}");
    Ok(())
}
