//! Every warning about the configuration names its file and line, wherever it is shown.

use std::process::Command;

use anyhow::ensure;
use portolan_testkit::process::Signal;
use serde_json::Value;

use super::fixture::BINARY;
use crate::server::TestServer;

const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    auto
    import more.conf
    nsid {$PORTOLAN_TEST_UNSET}
    file db example.org
    forward . 127.0.0.1:@health
    docker-cluster {
        docker_socket unix:///nonexistent/docker.sock
        host_ip 192.0.2.1
        fallthrough
    }
}
";

const TOML: &str = r#"[[server]]
zones = "."
port = @dns
bind = "127.0.0.1"
auto = [{}]
cache = { ttl = "60s" }
nsid = { name = "{$PORTOLAN_TEST_UNSET}" }
view = { name = "a", expr = "client_ip() != 'localhost'" }
forward = [{ from = ".", to = "127.0.0.1:@health" }]
"#;

/// An expected warning: the end of its file name, its line, and a fragment of its message.
type ExpectedWarning = (&'static str, u64, &'static str);

#[test]
fn warnings_of_a_corefile_its_imports_and_the_environment_have_a_position() -> anyhow::Result<()> {
    let server = TestServer::start_with(COREFILE, |launch, _| {
        launch
            .env("JOYRIDE_NXDOMAIN_ENABLED", "true")
            .file("more.conf", "\ncache 60s\n")
            .file("db", "; no NS\n\n@ 60 SOA ns me 1 2 3 4 5\n")
    })?;
    let zone = ("db", 3, "no NS record");
    let expected = [
        ("Corefile", 3, "'auto' has no directory"),
        ("more.conf", 2, "'60s' is read as a TTL of 60 s"),
        ("Corefile", 5, "'PORTOLAN_TEST_UNSET' is not set"),
        ("Corefile", 8, "JOYRIDE_NXDOMAIN_ENABLED is deprecated"),
    ];
    await_logged(&server, &[zone], 1)?;
    ensure_checked(&server, "Corefile", &[&expected[..], &[zone]].concat())?;
    ensure_logged_at_start_and_reload(&server, &expected)
}

#[test]
fn warnings_of_a_toml_file_have_a_position() -> anyhow::Result<()> {
    let server = TestServer::start_with(COREFILE, |launch, ports| {
        let launch = launch.file("a.toml", &ports.fill(TOML));
        launch.args(["--config", "a.toml"])
    })?;
    let expected = [
        ("a.toml", 5, "'auto' has no directory"),
        ("a.toml", 6, "'60s' is read as a TTL of 60 s"),
        ("a.toml", 7, "'PORTOLAN_TEST_UNSET' is not set"),
        ("a.toml", 8, "client_ip() is never 'localhost'"),
    ];
    ensure_checked(&server, "a.toml", &expected)?;
    ensure_logged_at_start_and_reload(&server, &expected)
}

fn ensure_logged_at_start_and_reload(
    server: &TestServer,
    expected: &[ExpectedWarning],
) -> anyhow::Result<()> {
    await_logged(server, expected, 1)?;
    server.process.signal(Signal::SIGHUP)?;
    await_logged(server, expected, 2)
}

/// Waits until each warning has been logged `count` times, each time with its position.
fn await_logged(
    server: &TestServer,
    expected: &[ExpectedWarning],
    count: usize,
) -> anyhow::Result<()> {
    for (file, line, text) in expected {
        server.await_count(text, count)?;
        let position = format!("{file}:{line}:");
        let lines = server.process.lines();
        let mut logged = lines.iter().filter(|it| it.contains(text));
        ensure!(
            logged.all(|it| it.contains(&position)),
            "{text} is not at {position}\n{}",
            server.output()
        );
    }
    Ok(())
}

/// Checks that `check` and `check --json` report the same positions for all warnings, and that the
/// expected warnings are among them.
fn ensure_checked(
    server: &TestServer,
    file: &str,
    expected: &[ExpectedWarning],
) -> anyhow::Result<()> {
    let check = |arguments: &[&str]| {
        Command::new(BINARY)
            .args(arguments)
            .current_dir(server.process.directory())
            .env_clear()
            .env("JOYRIDE_NXDOMAIN_ENABLED", "true")
            .output()
    };
    let text = check(&["check", file])?;
    let json = check(&["check", "--json", file])?;
    ensure!(text.status.success() && json.status.success(), "{text:?}");
    let text = String::from_utf8(text.stderr)?;
    let found: Vec<Value> = serde_json::from_slice(&json.stdout)?;
    ensure!(found.len() == text.lines().count(), "{found:?}\n{text}");
    let field = |one: &Value, name: &str| one[name].as_str().unwrap_or_default().to_owned();
    for (one, line) in found.iter().zip(text.lines()) {
        let position = format!("{}:{}:", field(one, "file"), one["line"]);
        ensure!(
            line.contains(&position) && line.contains(&field(one, "message")),
            "{one}\n{line}"
        );
    }
    for (file, line, part) in expected {
        let is_it = |one: &Value| {
            field(one, "file").ends_with(file)
                && one["line"] == *line
                && field(one, "message").contains(part)
        };
        ensure!(found.iter().any(is_it), "no {file}:{line}: {part}\n{text}");
    }
    Ok(())
}
