//! Fetches single variables of a container when a reader needs them. The others may be passwords, so they are
//! neither kept nor logged.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::BoxFuture;
use portolan_runtime::Tasks;
use portolan_sites::{ProxyVariables, VariableSource};
use serde_json::Value;
use tokio::time::timeout;

use crate::engine::connection::EngineConnection;
use crate::engine::endpoint::EngineEndpoint;

/// An engine, as the source of the variables of its containers.
#[derive(Debug)]
pub(crate) struct EngineVariables {
    pub(crate) endpoint: EngineEndpoint,
    pub(crate) tasks: Tasks,
}

/// The time for which a reader waits. An inspection usually takes a few milliseconds.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The size of the longest value that Linux passes to a program.
const MAX_VALUE_LEN: usize = 128 << 10;

impl VariableSource for EngineVariables {
    fn variables<'a>(
        &'a self,
        container: &'a str,
        names: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, Option<ProxyVariables>> {
        Box::pin(async move {
            let connection = EngineConnection::new(&self.endpoint, &self.tasks).ok()?;
            let target = format!("/containers/{container}/json");
            let response = timeout(TIMEOUT, connection.fetch(&target)).await;
            pick(&response.ok()?.ok()?, names)
        })
    }
}

/// Returns the variables called `names`, or `None` if the inspection does not show the environment.
fn pick(inspection: &[u8], names: &BTreeSet<String>) -> Option<ProxyVariables> {
    let container: Value = serde_json::from_slice(inspection).ok()?;
    let entries = container.pointer("/Config/Env")?.as_array();
    let variables = entries
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.as_str()?.split_once('='))
        .filter(|(name, value)| names.contains(*name) && value.len() <= MAX_VALUE_LEN)
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    Some(variables)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_requested_variables_are_picked() {
        let names = ["A", "B", "C"].map(str::to_owned).into();
        let inspection = br#"{"Config": {"Env": ["A=1", "TOKEN=x", "B", "C=", 7, "A=2=3"]}}"#;
        let expected = [("A", "2=3"), ("C", "")].map(|(name, value)| (name.into(), value.into()));
        assert_eq!(pick(inspection, &names), Some(expected.into()));
        let empty = pick(br#"{"Config": {"Env": null}}"#, &names);
        assert_eq!(empty, Some(ProxyVariables::new()));
        assert_eq!(pick(b"{}", &names), None);
    }
}
