//! Tests of the scripts that select and confine the tests.

use std::fs;
use std::path::Path;

use anyhow::ensure;
use portolan_testkit::program;

use super::files::{deploy, succeed};
use super::setup::write_script;

/// A test binary with three ignored tests. Each of its tests tries what only some may do.
const TEST_BINARY: &str = r#"case $* in
--list*) printf '%s: test\n' isolated container slow ;;
--exact*) printf 'test %s ... ignored, %s\n' isolated 'needs namespaces, ip' container 'needs docker' slow 'takes long: just test-long' ;;
*)
    if unshare --net true; then echo namespace; fi
    if command -v ip >&2; then echo ip; fi
    ;;
esac"#;

/// Runs `scripts/test-runner` on a machine without Docker.
fn runner(directory: &Path, arguments: &str) -> anyhow::Result<String> {
    let script = format!(
        r#". scripts/common.sh; . scripts/needs.sh; link_needs "$0"; scripts/test-runner "$0/bin/sample" {arguments}"#
    );
    write_script(&directory.join("bin/sample"), TEST_BINARY)?;
    let mut command = program::command("bash");
    command
        .args(["-ec", &script])
        .arg(directory)
        .current_dir(deploy(".."));
    succeed(
        command
            .env("PORTOLAN_TEST_RUN", directory)
            .env("PORTOLAN_UNMET_NEEDS", "docker"),
    )
}

#[test]
fn tests_are_left_out_and_counted_by_their_reasons() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    assert_eq!(
        runner(directory.path(), "--list --ignored")?,
        "container: test\nslow: test\n"
    );
    assert_eq!(
        fs::read_to_string(directory.path().join("left-out"))?,
        "docker\njust test-long\n"
    );
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip"]
fn a_test_gets_only_what_it_has_declared() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    runner(directory.path(), "--list --ignored")?;
    assert_eq!(
        runner(directory.path(), "--exact isolated")?,
        "namespace\nip\n"
    );
    assert_eq!(runner(directory.path(), "--exact container")?, "");
    assert_eq!(runner(directory.path(), "--exact undeclared")?, "");
    Ok(())
}

#[test]
fn the_scripts_refuse_another_operating_system() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    write_script(&directory.path().join("uname"), "echo Darwin")?;
    let path = format!("{}:{}", directory.path().display(), program::search_path());
    for script in ["test", "setup", "serve"] {
        let output = program::command("bash")
            .arg(deploy("../scripts").join(script))
            .env("PATH", &path)
            .output()?;
        ensure!(!output.status.success(), "{output:?}");
        ensure!(
            String::from_utf8_lossy(&output.stderr).contains("needs Linux"),
            "{output:?}"
        );
    }
    Ok(())
}
