//! Runs the Python helper scripts that parse formats for these tests.

use std::io::{Seek as _, Write as _};

use portolan_testkit::program;
use serde_json::Value;

use super::files::{deploy, succeed};

/// Runs a script with `input` on stdin and returns the JSON that it prints. Fails unless it
/// succeeds.
pub(crate) fn run(arguments: &[&str], input: &str) -> anyhow::Result<Value> {
    let mut file = tempfile::tempfile()?;
    file.write_all(input.as_bytes())?;
    file.rewind()?;
    let text = succeed(
        program::command("python3")
            .current_dir(deploy("../tests/deploy"))
            .env(
                "PYTHONPATH",
                program::python_modules("kubernetes_validate")?,
            )
            .args(arguments)
            .stdin(file),
    )?;
    Ok(serde_json::from_str(&text)?)
}

/// Iterates over a JSON array. Any other value yields nothing.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
