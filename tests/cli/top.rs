//! Tests of `portolan upstreams`, and of `portolan top` in a terminal.

use std::process::Command;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::http;
use portolan_testkit::process::free_port;
use portolan_testkit::program::{self, require};
use portolan_testkit::wait::eventually;

use super::fixture::{BINARY, CommandOutput, run_to_completion};
use crate::server::TestServer;

/// A Corefile with one local name and an upstream on a closed port.
const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    hosts /dev/null {
        192.0.2.10 nas.example.org
        fallthrough
    }
    forward . 127.0.0.1:@nobody
}
";

/// Starts the server and returns it with the address of its dead upstream.
fn start() -> anyhow::Result<(TestServer, String)> {
    let dead_upstream = free_port().to_string();
    let server = TestServer::start(&COREFILE.replace("@nobody", &dead_upstream))?;
    Ok((server, format!("127.0.0.1:{dead_upstream}")))
}

/// Runs a CLI command against the server.
fn run_against(server: &TestServer, arguments: &[&str]) -> anyhow::Result<CommandOutput> {
    let mut command = Command::new(BINARY);
    let at = format!("127.0.0.1:{}", server.ports.health);
    command.args(arguments).args(["--at", &at]);
    run_to_completion(command, "")
}

#[test]
fn an_upstream_that_is_down_is_in_the_list_and_in_the_exit_code() -> anyhow::Result<()> {
    let (server, dead_upstream) = start()?;
    let fresh = run_against(&server, &["upstreams"])?;
    let expected = format!(
        "ADDRESS{:width$}  STATE   ROUND-TRIP  FAILURES\n{dead_upstream}  unused  -           0\n",
        "",
        width = dead_upstream.len() - "ADDRESS".len()
    );
    ensure!(fresh.stdout == expected, "{fresh:?}");
    ensure!(fresh.code == Some(0), "{fresh:?}");
    let down = eventually(|| {
        drop(server.ports.try_query("www.example.org"));
        let output = run_against(&server, &["upstreams", "--json"]).ok()?;
        (output.code == Some(4)).then_some(output)
    })
    .context("it is never down")?;
    let (_, body) = http::get(server.ports.health, "/api/v1/upstreams")?;
    // The counters keep changing, so compare only the text before them.
    let stable = |text: &str| text.split("\"queries\"").next().map(str::to_owned);
    ensure!(stable(&down.stdout) == stable(&body), "{down:?}\n{body}");
    ensure!(down.stdout.contains(r#""state":"down""#), "{down:?}");
    Ok(())
}

#[test]
#[ignore = "needs tmux"]
fn top_shows_the_server_until_q_is_pressed() -> anyhow::Result<()> {
    require(&["tmux"])?;
    let (server, dead_upstream) = start()?;
    let socket = format!("portolan-test-{}", std::process::id());
    let tmux = |arguments: &[&str]| {
        let mut command = program::command("tmux");
        command
            .args(["-L", &socket, "-f", "/dev/null"])
            .args(arguments);
        run_to_completion(command, "")
    };
    let line = format!(
        "{BINARY} top --at portolan/{}; echo left $?; sleep 60",
        server.ports.dns
    );
    tmux(&["new-session", "-d", "-x", "100", "-y", "30", &line])?.ensure_code(0)?;
    let shows = |text: &str| {
        let matching_screen = eventually(|| {
            let screen = tmux(&["capture-pane", "-p"]).ok()?.stdout;
            screen.contains(text).then_some(screen)
        });
        matching_screen.with_context(|| format!("no {text:?}: {:?}", tmux(&["capture-pane", "-p"])))
    };
    let checked = (|| {
        let screen = shows("nas.example.org")?;
        for text in [" name  Portolan ", "ROUND-TRIP", &dead_upstream, "added"] {
            ensure!(screen.contains(text), "{text}: {screen}");
        }
        // The display updates live, and lists the names queried since `top` started.
        for _ in 0..3 {
            server
                .ports
                .client()
                .query("nas.example.org", RecordType::TXT)?;
        }
        shows("MOST QUERIED     SAMPLED QUERIES\nnas.example.org  3\n")?;
        let dead_port = dead_upstream.split(':').next_back().unwrap_or_default();
        let more = COREFILE
            .replace("@nobody", dead_port)
            .replace("192.0.2.10 nas", "192.0.2.10 nas.example.org tv");
        server.rewrite(&more)?;
        server
            .process
            .signal(portolan_testkit::process::Signal::SIGHUP)?;
        shows("tv.example.org")?;
        tmux(&["send-keys", "q"])?.ensure_code(0)?;
        let left = shows("left 0")?;
        ensure!(!left.contains("ROUND-TRIP"), "{left}");
        Ok(())
    })();
    tmux(&["kill-server"])?;
    checked
}

#[test]
fn top_names_are_available_only_over_the_socket() -> anyhow::Result<()> {
    let (server, _) = start()?;
    let (status, body) = http::get(server.ports.health, "/api/v1/top")?;
    ensure!(
        status == 403 && body.contains("only for root"),
        "{status} {body}"
    );
    Ok(())
}

#[test]
fn top_without_a_terminal_suggests_status() -> anyhow::Result<()> {
    let (server, _) = start()?;
    let ended = run_against(&server, &["top"])?;
    ensure!(ended.code == Some(1), "{ended:?}");
    ensure!(ended.stderr.contains("`portolan status`"), "{ended:?}");
    Ok(())
}
