//! Tests that trigger each kind of problem, check that `status` shows it, and check that it clears.

mod catalog;
mod cluster;
mod docker;
mod dynupdate;
mod files;
mod forward;
mod kubernetes;
mod labels;
mod listeners;
mod pools;
mod process;
mod proxies;
mod proxmox;
mod publish;
mod routing;
mod state;
mod zones;

use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::eventually_within;
use serde_json::Value;

use crate::console::lists::api_get;
use crate::server::TestServer;

/// The longest wait for a problem to appear or to clear. Some clear after a quiet minute.
const TIMEOUT: Duration = Duration::from_mins(3);

/// Waits for a problem with this code that mentions `text`, and returns it.
///
/// The text can be in the subject, the title, the detail or the remedy. The site needs `health`.
pub(crate) fn await_raised(site: &TestServer, code: &str, text: &str) -> anyhow::Result<Value> {
    let mentions = |problem: &&Value| {
        ["subject", "title", "text", "remedy"]
            .map(|field| problem[field].as_str())
            .into_iter()
            .flatten()
            .any(|it| it.contains(text))
    };
    let (status, problem) = poll(site, |status| {
        let problem = with_code(status, code).find(mentions)?;
        Some((status.clone(), problem.clone()))
    })
    .with_context(|| format!("no problem {code} that mentions {text:?}"))?;
    if problem["severity"] != "info" {
        ensure!(status["state"] != "healthy", "{status:#}");
        ensure!(status["title"] != "All is well.", "{status:#}");
    }
    Ok(problem)
}

/// Waits until no problem has this code.
pub(crate) fn await_cleared(site: &TestServer, code: &str) -> anyhow::Result<()> {
    poll(site, |status| {
        with_code(status, code).next().is_none().then_some(())
    })
    .with_context(|| format!("the problem {code} does not clear"))
}

fn with_code<'s>(status: &'s Value, code: &'s str) -> impl Iterator<Item = &'s Value> {
    status["problems"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(move |problem| problem["code"] == code)
}

fn poll<T>(site: &TestServer, find: impl Fn(&Value) -> Option<T>) -> anyhow::Result<T> {
    eventually_within(TIMEOUT, || {
        let status = api_get(site, "status")?;
        find(&status).with_context(|| format!("last status: {status:#}"))
    })
    .with_context(|| format!("log:\n{}", site.output()))
}
