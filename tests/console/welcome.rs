//! A server without names says how to get some.

use anyhow::{Context as _, ensure};
use portolan_testkit::process::wait_for;
use serde_json::Value;

use super::house::Engine;
use super::lists::told;
use crate::cli::site::Site;
use crate::dns::upstream::Upstream;

fn await_healthy(site: &Site) -> anyhow::Result<Value> {
    let healthy = || {
        told(site, "status")
            .ok()
            .filter(|it| it["state"] == "healthy")
    };
    wait_for(healthy).with_context(|| site.output())
}

#[test]
fn a_new_server_with_upstreams_says_how_to_get_names() -> anyhow::Result<()> {
    let (engine, upstream) = (Engine::start()?, Upstream::answering(60)?);
    let site = engine.serve(&format!("forward . {}", upstream.addr()), &[])?;
    let status = await_healthy(&site)?;
    ensure!(status["title"] == "No names yet.", "{status}");
    Ok(())
}

#[test]
fn a_new_server_names_the_label_that_it_reads() -> anyhow::Result<()> {
    let engine = Engine::start()?;
    let status = await_healthy(&engine.serve_with("label dns.name", "", &[])?)?;
    let text = "Give a container the label dns.name.";
    ensure!(status["text"] == text, "{status}");
    Ok(())
}
