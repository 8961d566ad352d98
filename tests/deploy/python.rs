//! The scripts beside these tests, for formats that Python has readers of.

use std::io::Seek as _;
use std::io::Write as _;
use std::process::Command;

use serde_json::Value;

use super::files::deploy;
use super::files::succeed;
use crate::support::skip;

/// Where `scripts/setup test` puts modules, seen from deploy/.
const MODULES: &str = "../target/python";

/// Whether the modules of the scripts are there; says so if not.
pub(crate) fn needs_modules() -> bool {
    let is_installed = deploy(MODULES).join("kubernetes_validate").exists();
    if !is_installed {
        skip("needs kubernetes-validate: run scripts/setup test");
    }
    is_installed
}

/// Runs a script with its arguments, which has to succeed: the JSON that it prints.
pub(crate) fn run(arguments: &[&str], input: &str) -> anyhow::Result<Value> {
    let mut file = tempfile::tempfile()?;
    file.write_all(input.as_bytes())?;
    file.rewind()?;
    let text = succeed(
        Command::new("python3")
            .current_dir(deploy("../tests/deploy"))
            .env("PYTHONPATH", deploy(MODULES))
            .args(arguments)
            .stdin(file),
    )?;
    Ok(serde_json::from_str(&text)?)
}

/// The items of a list; none of another value.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
