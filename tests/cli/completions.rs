//! Tests of `portolan completions` for the supported shells.

use std::fs;
use std::process::Command;

use anyhow::ensure;
use portolan_testkit::program;

use super::fixture::{BINARY, run, run_to_completion};

#[test]
fn bash_completes_commands_and_flags() -> anyhow::Result<()> {
    let script = run(&["completions", "bash"], &[])?;
    script.ensure_code(0)?;
    let directory = tempfile::tempdir()?;
    fs::write(directory.path().join("script"), &script.stdout)?;
    for (line, expected) in [
        ("portolan expl", "explain"),
        ("portolan explain --cl", "--client"),
        ("portolan check --js", "--json"),
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        let last = words[words.len() - 1];
        let before = words[words.len() - 2];
        let shell_script = format!(
            ". ./script; COMP_WORDS=({line}); COMP_CWORD={}; _portolan portolan {last} {before}; \
             echo \"${{COMPREPLY[@]}}\"",
            words.len() - 1
        );
        let mut command = program::command("bash");
        command
            .args(["--norc", "-c", &shell_script])
            .current_dir(directory.path());
        let ended = run_to_completion(command, "")?;
        ensure!(ended.stdout.trim() == expected, "{line}: {ended:?}");
    }
    Ok(())
}

#[test]
fn other_shells_get_scripts_of_their_own() -> anyhow::Result<()> {
    for (shell, beginning) in [("zsh", "#compdef portolan"), ("fish", "# Print an optspec")] {
        let script = run(&["completions", shell], &[])?;
        script.ensure_code(0)?;
        ensure!(script.stdout.starts_with(beginning), "{script:?}");
        ensure!(script.stdout.contains("explain"), "{script:?}");
    }
    let mut command = Command::new(BINARY);
    command.args(["completions", "csh"]);
    let ended = run_to_completion(command, "")?;
    ended.ensure_code(2)?;
    ensure!(ended.stderr.contains("bash, zsh, fish"), "{ended:?}");
    Ok(())
}
