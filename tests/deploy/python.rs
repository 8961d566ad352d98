//! Runs the Python helper scripts that parse formats for these tests.

use std::io::{Seek as _, Write as _};

use portolan_testkit::program;
use serde_json::Value;

use super::files::{deploy, succeed};
use crate::support::skip;

/// The directory into which `scripts/setup test` installs Python modules, relative to deploy/.
const MODULES: &str = "../target/python";

/// Returns whether the scripts' Python modules are installed, and marks the test as skipped if not.
pub(crate) fn needs_modules() -> bool {
    let is_installed = deploy(MODULES).join("kubernetes_validate").exists();
    if !is_installed {
        skip("needs kubernetes-validate: run scripts/setup test");
    }
    is_installed
}

/// Runs a script with `input` on stdin and returns the JSON that it prints. Fails unless it
/// succeeds.
pub(crate) fn run(arguments: &[&str], input: &str) -> anyhow::Result<Value> {
    let mut file = tempfile::tempfile()?;
    file.write_all(input.as_bytes())?;
    file.rewind()?;
    let text = succeed(
        program::command("python3")
            .current_dir(deploy("../tests/deploy"))
            .env("PYTHONPATH", deploy(MODULES))
            .args(arguments)
            .stdin(file),
    )?;
    Ok(serde_json::from_str(&text)?)
}

/// Iterates over a JSON array. Any other value yields nothing.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
