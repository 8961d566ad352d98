//! Tests of `portolan convert`, which translates between Corefile and TOML.

use anyhow::ensure;
use portolan_testkit::program;

use super::fixture::{BINARY, run, run_to_completion};

/// A Corefile with snippets, imports and comments, which TOML cannot express.
const COREFILE: &str = "# Mine
(common) {
    errors
    cache {$TTL:300} # seconds
}
.:5399 {
    import common
    import more
    forward . 192.0.2.53 {
        tls_servername {$SECRET}
    }
}
";

#[test]
fn a_file_is_converted_without_secrets_and_comments() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    std::fs::write(directory.path().join("Corefile"), COREFILE)?;
    std::fs::write(directory.path().join("more"), "# More\nwhoami\n")?;
    let convert = |file: &str| {
        let mut command = program::command("env");
        command
            .args(["SECRET=do-not-tell", BINARY, "convert", file])
            .current_dir(directory.path());
        run_to_completion(command, "")
    };
    let toml = convert("Corefile")?;
    toml.ensure_code(0)?;
    let expected = "[[server]]
zones = [\".:5399\"]
errors = true
cache = { ttl = \"{$TTL:300}\" }
whoami = true

[[server.forward]]
from = \".\"
to = [\"192.0.2.53\"]
tls-servername = \"{$SECRET}\"
";
    ensure!(toml.stdout == expected, "{}", toml.stdout);
    ensure!(toml.stderr == "3 comments were not converted\n", "{toml:?}");

    std::fs::write(directory.path().join("a.toml"), &toml.stdout)?;
    let corefile = convert("a.toml")?;
    corefile.ensure_code(0)?;
    let expected = ".:5399 {
    errors
    cache \"{$TTL:300}\"
    forward . 192.0.2.53 {
        tls_servername \"{$SECRET}\"
    }
    whoami
}
";
    ensure!(corefile.stdout == expected, "{}", corefile.stdout);
    ensure!(corefile.stderr.is_empty(), "{corefile:?}");
    Ok(())
}

#[test]
fn an_invalid_file_is_not_converted() -> anyhow::Result<()> {
    let ended = run(&["convert", "bad"], &[("bad", ". {\n whoamii\n}\n")])?;
    ended.ensure_code(1)?;
    ensure!(ended.stdout.is_empty(), "{ended:?}");
    ensure!(ended.stderr.starts_with("bad:2:2 - "), "{ended:?}");
    // Without an argument, the configuration that the server would load is converted.
    let ended = run(&["convert"], &[])?;
    ended.ensure_code(0)?;
    ensure!(ended.stdout.starts_with("[[server]]\n"), "{ended:?}");
    Ok(())
}
