//! Tests of `portolan check` and of the configurations that we ship.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::proxmox::FakeProxmox;
use portolan_testkit::wait::eventually;
use portolan_testkit::{http, program};

use super::fixture::{BINARY, run, run_to_completion};
use crate::server::ServerPorts;
use crate::support::portolan;

#[test]
fn the_conditions_of_a_view_are_shown_with_their_grouping() -> anyhow::Result<()> {
    let corefile = ".:5311 {
    view addresses {
        expr type() == 'A' || type() == 'AAAA'
        expr proto() == 'udp'
    }
    whoami
}
";
    let ended = run(&["check", "Corefile"], &[("Corefile", corefile)])?;
    ended.ensure_code(0)?;
    let condition = "(type() == 'A' || type() == 'AAAA') && (proto() == 'udp')";
    ensure!(ended.stdout.contains(condition), "{ended:?}");
    Ok(())
}

#[test]
fn a_valid_file_shows_the_order_of_its_stages() -> anyhow::Result<()> {
    let corefile = ".:5311 {
    whoami
    forward . 127.0.0.1:5399
    cache 30
    docker-cluster {
        host_ip 192.0.2.1
        fallthrough
    }
    hosts {
        fallthrough
    }
}
";
    let ended = run(&["check", "good"], &[("good", corefile)])?;
    ended.ensure_code(0)?;
    ensure!(ended.stdout.starts_with("good: valid\n"), "{ended:?}");
    let stages: Vec<&str> = ended
        .stdout
        .lines()
        .filter_map(|line| {
            line.split_once(". ")
                .filter(|(number, _)| number.trim().parse::<u8>().is_ok())
        })
        .filter_map(|(_, rest)| rest.split_whitespace().next())
        .collect();
    ensure!(
        stages == ["hosts", "docker-cluster", "cache", "forward", "whoami"],
        "{}",
        ended.stdout
    );
    ensure!(ended.stdout.contains("good:9:5"), "{}", ended.stdout);
    Ok(())
}

#[test]
fn directives_that_are_not_stages_are_listed_too() -> anyhow::Result<()> {
    let corefile = ".:5311 {\n    rrl\n    whoami\n}\n";
    let ended = run(&["check", "good"], &[("good", corefile)])?;
    ended.ensure_code(0)?;
    let words: Vec<&str> = ended.stdout.split_whitespace().collect();
    ensure!(
        words.ends_with(&["Other", "directives:", "rrl", "good:2:5"]),
        "{ended:?}"
    );
    Ok(())
}

#[test]
fn stages_that_no_query_reaches_are_warned_about() -> anyhow::Result<()> {
    let corefile = ".:5311 {
    docker-cluster {
        host_ip 192.0.2.1
    }
    forward . 127.0.0.1:5399
    cache 30
}
";
    let ended = run(&["check", "Corefile"], &[("Corefile", corefile)])?;
    ended.ensure_code(0)?;
    for (stage, position) in [("forward", "Corefile:5:5"), ("cache", "Corefile:6:5")] {
        let is_reported = ended.stderr.lines().any(|line| {
            line.contains(position) && line.contains(&format!("'{stage}' is never reached"))
        });
        ensure!(is_reported == (stage == "forward"), "{stage}: {ended:?}");
        let is_listed = ended.stdout.lines().any(|line| {
            line.contains(stage) && line.contains(position) && line.contains("never reached")
        });
        ensure!(is_listed, "{stage}: {ended:?}");
    }
    Ok(())
}

#[test]
fn startup_problems_on_this_host_are_warnings() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let corefile = directory.path().join("Corefile");
    let text = ".:5311 {
    docker-cluster {
        host_ip 192.0.2.1
        fallthrough
    }
    forward . tls://127.0.0.1:5399 {
        tls missing.pem
    }
}
.:5354 {
    bind lo eth-none 192.0.2.77
    forward . ./gone.conf
}
";
    fs::write(&corefile, text)?;
    let mut command = program::command("env");
    command.args(["DOCKER_HOST=192.0.2.4:2375", BINARY, "check"]);
    command.arg(&corefile).current_dir(directory.path());
    let ended = run_to_completion(command, "")?;
    ended.ensure_code(0)?;
    for cause in ["write tcp://192.0.2.4:2375", "tls: missing.pem"] {
        let is_reported =
            |line: &str| line.contains("would not start here") && line.contains(cause);
        ensure!(ended.stderr.lines().any(is_reported), "{cause}: {ended:?}");
    }
    for awaited in ["eth-none", "192.0.2.77", "upstreams: ./gone.conf"] {
        let message = format!("the server would wait for {awaited}");
        ensure!(ended.stderr.contains(&message), "{awaited}: {ended:?}");
    }
    Ok(())
}

#[test]
fn an_invalid_file_is_rejected_with_all_its_errors() -> anyhow::Result<()> {
    let files = [
        ("bad", ". {\n whoamii\n}\n"),
        ("Corefile", "a {\n hostss\n cachee\n}\n"),
    ];
    let ended = run(&["check", "bad"], &files)?;
    ended.ensure_code(1)?;
    ensure!(
        ended.stderr.starts_with("bad:2:2 - Error during parsing: "),
        "{ended:?}"
    );
    // Without an argument, the file that the server would load is checked.
    let ended = run(&["check"], &files)?;
    ended.ensure_code(1)?;
    ensure!(ended.stderr.lines().count() == 2, "{ended:?}");
    let ended = run(&["check", "-conf", "bad"], &files)?;
    ended.ensure_code(1)?;
    ensure!(ended.stderr.starts_with("bad:2:2"), "{ended:?}");
    let ended = run(&["check", "missing"], &files)?;
    ended.ensure_code(1)?;
    ensure!(
        ended
            .stderr
            .contains("open missing: No such file or directory"),
        "{ended:?}"
    );
    Ok(())
}

#[test]
fn control_characters_from_a_file_do_not_reach_the_terminal() -> anyhow::Result<()> {
    let corefile = ".:5399 {\n \u{1b}[31mfoo\u{1b}]0;owned\u{7} x\n}\n";
    let ended = run(&["check", "bad"], &[("bad", corefile)])?;
    ended.ensure_code(1)?;
    ensure!(ended.stderr.contains("[31mfoo"), "{ended:?}");
    let is_control = |c: char| c.is_control() && c != '\n';
    ensure!(!ended.stderr.contains(is_control), "{ended:?}");
    Ok(())
}

#[test]
fn the_built_in_configuration_is_valid() -> anyhow::Result<()> {
    let ended = run(&["check"], &[])?;
    ended.ensure_code(0)?;
    ensure!(ended.stderr.is_empty(), "{ended:?}");
    ensure!(ended.stdout.contains(".:54 "), "{ended:?}");
    Ok(())
}

#[test]
fn corefile_example_is_valid_and_without_warnings() -> anyhow::Result<()> {
    let path = root().join("Corefile.example");
    let ended = run(&["check", &path.to_string_lossy()], &[])?;
    ended.ensure_code(0)?;
    ensure!(ended.stderr.is_empty(), "{ended:?}");
    Ok(())
}

#[test]
fn every_example_of_the_documentation_is_valid() -> anyhow::Result<()> {
    let mut count = 0;
    let mut pages: Vec<_> = crate::deploy::files::files_below(&root().join("docs"))?
        .into_iter()
        .filter(|path| path.extension().is_some_and(|extension| extension == "md"))
        .collect();
    pages.push(root().join("README.md"));
    for page in pages {
        let text = fs::read_to_string(&page)?;
        for (kind, example) in examples(&text) {
            let name = if kind == "toml" {
                "example.toml"
            } else {
                "Corefile"
            };
            let ended = run(
                &["check", name],
                &[
                    (name, &example),
                    ("xfr.keys", KEYS),
                    ("portolan.key", KEYS),
                    ("keys.conf", &crate::dynupdate::fixture::key_file()),
                    ("token", "example"),
                    ("lab.token", FakeProxmox::TOKEN),
                    ("attic.token", FakeProxmox::TOKEN),
                ],
            )?;
            ensure!(
                ended.code == Some(0),
                "{}:\n{example}\n{ended:?}",
                page.display()
            );
            count += 1;
        }
    }
    ensure!(count >= 15, "only {count} examples were found");
    Ok(())
}

#[test]
fn a_configuration_in_toml_is_checked_and_served() -> anyhow::Result<()> {
    let ports = ServerPorts::choose();
    let toml = ports.fill(
        r#"[[server]]
zones = ["."]
port = @dns
bind = "127.0.0.1"
health = { address = "127.0.0.1:@health" }

[server.hosts]
inline = ["192.0.2.1 a.example"]
files = ["/dev/null"]
ttl = 77
"#,
    );
    let ended = run(&["check", "portolan.toml"], &[("portolan.toml", &toml)])?;
    ended.ensure_code(0)?;
    ensure!(
        ended.stdout.starts_with("portolan.toml: valid\n"),
        "{ended:?}"
    );

    let process = portolan()
        .file("portolan.toml", &toml)
        .args(["--config", "portolan.toml"])
        .start()?;
    process.wait_for_line("Portolan-")?;
    ports.await_address("a.example", [192, 0, 2, 1])?;
    let response = ports.client().query("a.example", RecordType::A)?;
    ensure!(response.answers[0].ttl == 77, "{response:?}");
    eventually(|| http::get(ports.health, "/health").ok()).context("no health")?;
    Ok(())
}

/// The contents of the key files that the examples refer to.
const KEYS: &str = "key \"xfr\" {\n algorithm hmac-sha256;\n \
                    secret \"Qm7TzKd2VhXc9LrBw4NyEaJ5uGf8PsYo1RiHt6MkDe0=\";\n};\n";

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Extracts the Corefile and TOML code blocks of a page, each with its language. A diff becomes the
/// built-in Corefile with that change.
pub(crate) fn examples(page: &str) -> Vec<(&str, String)> {
    let mut found = Vec::new();
    let mut open: Option<(&str, String)> = None;
    for line in page.lines() {
        match (&mut open, line.trim_start().strip_prefix("~~~")) {
            (Some(_), Some(_)) => found.extend(open.take()),
            (None, Some(kind)) => open = Some((kind.trim(), String::new())),
            (Some((_, text)), None) => {
                text.push_str(line);
                text.push('\n');
            }
            (None, None) => {}
        }
    }
    for example in found.iter_mut().filter(|(kind, _)| *kind == "diff") {
        *example = ("corefile", change_built_in(&example.1));
    }
    found.retain(|(kind, _)| matches!(*kind, "corefile" | "toml"));
    found
}

fn change_built_in(diff: &str) -> String {
    let [before, after] = ['-', '+'].map(|sign| {
        diff.split_inclusive('\n')
            .filter_map(|line| line.strip_prefix([' ', sign]))
            .collect::<String>()
    });
    let built_in = include_str!("../../Corefile.example");
    assert_eq!(built_in.matches(&before).count(), 1, "{diff}");
    built_in.replace(&before, &after)
}

#[test]
fn a_file_that_is_almost_called_corefile_is_a_warning() -> anyhow::Result<()> {
    let ended = run(&["check"], &[("corefile", "")])?;
    ensure!(ended.stderr.contains("add '-conf corefile'"), "{ended:?}");
    Ok(())
}

#[test]
fn carriage_returns_in_a_variable_are_ignored_or_explained() -> anyhow::Result<()> {
    for (value, expected) in [("\r", "valid"), ("5353\rBIND=eth0\r", "Unix line endings")] {
        let command = portolan().file("Corefile", ".:{$DNS_PORT:53} {\n whoami\n}\n");
        command
            .env("DNS_PORT", value)
            .args(["check"])
            .start()?
            .wait_for_line(expected)?;
    }
    Ok(())
}

#[test]
fn common_mistakes_get_their_own_advice() -> anyhow::Result<()> {
    let files = [("Corefile", ". {\n blocklist {\n file ads.txt\n }\n}\n")];
    for (line, code, advice) in [
        ("check", 1, "as in 'blocklist ads.txt'"),
        (
            "--log-level info --hosted-zone a.test",
            2,
            "portolan import a-healthy-dns",
        ),
        ("record set nas.lan A", 2, "a value is missing"),
    ] {
        let ended = run(&line.split(' ').collect::<Vec<_>>(), &files)?;
        ended.ensure_code(code)?;
        ensure!(ended.stderr.contains(advice), "{ended:?}");
    }
    Ok(())
}
