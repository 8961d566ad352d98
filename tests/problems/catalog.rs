//! Checks that every problem kind in the sources is documented in the manual and triggered by a
//! test.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::ensure;

use crate::deploy::files::files_below;

/// Returns the text of all Rust files below a directory of the repository that `select` accepts.
fn sources(directory: &str, select: impl Fn(&Path) -> bool) -> anyhow::Result<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(directory);
    let mut text = String::new();
    for file in files_below(&root)? {
        if file.extension().is_some_and(|it| it == "rs") && select(file.strip_prefix(&root)?) {
            text += &fs::read_to_string(file)?;
        }
    }
    Ok(text)
}

/// Returns the code and the severity of every kind that the program declares.
fn declared() -> anyhow::Result<BTreeSet<(String, String)>> {
    let is_product = |file: &Path| {
        !file.starts_with("base/problems")
            && !file.starts_with("dev")
            && !file.ends_with("tests.rs")
    };
    let text = sources("crates", is_product)?;
    let kinds = text.split("Kind::").skip(1).filter_map(|rest| {
        let (severity, rest) = rest.split_once('(')?;
        let code = rest.trim_start().strip_prefix('"')?.split('"').next()?;
        let is_severity = ["critical", "warning", "notice", "info"].contains(&severity);
        is_severity.then(|| (code.to_owned(), severity.to_owned()))
    });
    Ok(kinds.collect())
}

#[test]
fn the_manual_lists_every_problem_with_its_severity() -> anyhow::Result<()> {
    let page = fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/docs/reference/problems.md"
    ))?;
    let documented: BTreeSet<_> = page
        .lines()
        .filter_map(|line| {
            let (code, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
            Some((code.to_owned(), rest.split(' ').next()?.to_owned()))
        })
        .collect();
    let declared = declared()?;
    let differences: Vec<_> = documented.symmetric_difference(&declared).collect();
    ensure!(differences.is_empty(), "{differences:?}");
    let codes: BTreeSet<_> = declared.iter().map(|(code, _)| code).collect();
    ensure!(codes.len() == declared.len(), "a code has two severities");
    Ok(())
}

#[test]
fn every_problem_is_named_by_a_test() -> anyhow::Result<()> {
    // The tests of the Docker watcher can shorten its intervals.
    let tests = sources("tests", |_| true)? + &sources("crates/builtin/docker/tests", |_| true)?;
    let tests = tests.replace("\\\"", "\"");
    let mut declared = declared()?;
    ensure!(declared.len() > 50, "{declared:?}");
    declared.retain(|(code, _)| !tests.contains(&format!("\"{code}\"")));
    ensure!(declared.is_empty(), "not staged: {declared:?}");
    Ok(())
}
