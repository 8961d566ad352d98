//! Tests of `portolan check --json`, which editors use.

use anyhow::ensure;
use serde_json::{Value, json};

use super::fixture::{run, run_with_input};

#[test]
fn each_error_and_warning_has_its_position() -> anyhow::Result<()> {
    let corefile = ".:5399 {\n    hosts /dev/null {$ZONE} {\n        ttl 0\n    }\n    hostss\n}\n";
    let ended = run(&["check", "--json", "bad"], &[("bad", corefile)])?;
    ended.ensure_code(1)?;
    ensure!(ended.stderr.is_empty(), "{ended:?}");
    let found: Vec<Value> = serde_json::from_str(&ended.stdout)?;
    let positions: Vec<Value> = found
        .iter()
        .map(|one| json!([one["file"], one["line"], one["column"], one["severity"]]))
        .collect();
    let expected = [
        json!(["bad", 2, 21, "error"]),
        json!(["bad", 3, 13, "error"]),
        json!(["bad", 5, 5, "error"]),
        json!(["bad", 2, 21, "warning"]),
    ];
    ensure!(positions == expected, "{}", ended.stdout);
    // The text output has the same messages, after the position.
    let text_run = run(&["check", "bad"], &[("bad", corefile)])?;
    for one in &found {
        let message = one["message"].as_str().unwrap_or_default();
        ensure!(
            !message.is_empty() && text_run.stderr.contains(message),
            "{one}\n{text_run:?}"
        );
    }
    Ok(())
}

#[test]
fn a_valid_file_has_warnings_or_nothing() -> anyhow::Result<()> {
    let suspicious = ".:5399 {\n    hosts missing\n}\n";
    let ended = run(&["check", "--json", "a"], &[("a", suspicious)])?;
    ended.ensure_code(0)?;
    let found: Vec<Value> = serde_json::from_str(&ended.stdout)?;
    let [only] = &found[..] else {
        anyhow::bail!("{ended:?}");
    };
    let expected = json!({"file": "a", "line": 2, "column": 11, "severity": "warning",
        "message": "File does not exist: missing"});
    ensure!(*only == expected, "{only}");
    // An editor may have unsaved text rather than a file.
    let input = ".:5399 {\n    whoami\n}\n";
    let ended = run_with_input(&["check", "--json", "-conf", "stdin"], &[], input)?;
    ended.ensure_code(0)?;
    ensure!(
        ended.stdout == "[]\n" && ended.stderr.is_empty(),
        "{ended:?}"
    );
    Ok(())
}

#[test]
fn errors_in_zone_files_and_missing_files_have_a_position() -> anyhow::Result<()> {
    let corefile = "example.org:5399 {\n    file zone\n}\n";
    let zone = "@ 60 SOA ns me 1 2 3 4 5\n@ NS ns\nns A 192.0.2.\n";
    let ended = run(
        &["check", "--json", "a"],
        &[("a", corefile), ("zone", zone)],
    )?;
    ended.ensure_code(1)?;
    let found: Vec<Value> = serde_json::from_str(&ended.stdout)?;
    let is_there = |one: &Value| {
        one["file"]
            .as_str()
            .is_some_and(|file| file.ends_with("zone"))
            && (&one["line"], &one["severity"]) == (&json!(3), &json!("error"))
    };
    ensure!(found.iter().any(is_there), "{}", ended.stdout);
    let ended = run(&["check", "--json", "missing"], &[])?;
    ended.ensure_code(1)?;
    let found: Vec<Value> = serde_json::from_str(&ended.stdout)?;
    ensure!(
        found.len() == 1 && found[0]["file"] == "missing",
        "{ended:?}"
    );
    Ok(())
}
