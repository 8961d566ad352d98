//! `portolan upstreams`, and `portolan top` in a terminal.

use std::process::Command;

use anyhow::Context as _;
use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::process::free_port;
use portolan_testkit::process::wait_for;

use super::site::BINARY;
use super::site::Ended;
use super::site::Site;
use super::site::finish;
use crate::observe::http;
use crate::support::needs;

/// A server with a name of its own, and an upstream that nobody is.
const COREFILE: &str = ".:@dns {
    bind 127.0.0.1
    health 127.0.0.1:@health
    hosts {
        192.0.2.10 nas.example.org
        fallthrough
    }
    forward . 127.0.0.1:@nobody
}
";

/// Starts it.
fn start() -> anyhow::Result<(Site, String)> {
    let nobody = free_port().to_string();
    let site = Site::start(&COREFILE.replace("@nobody", &nobody))?;
    Ok((site, format!("127.0.0.1:{nobody}")))
}

/// Runs a command that asks the server.
fn ask(site: &Site, arguments: &[&str]) -> anyhow::Result<Ended> {
    let mut command = Command::new(BINARY);
    let at = format!("127.0.0.1:{}", site.ports.health);
    command.args(arguments).args(["--at", &at]);
    finish(command, "")
}

#[test]
fn an_upstream_that_is_down_is_in_the_list_and_in_the_exit_code() -> anyhow::Result<()> {
    let (site, nobody) = start()?;
    let fresh = ask(&site, &["upstreams"])?;
    let expected = format!(
        "ADDRESS{:width$}  STATE  ROUND-TRIP  FAILURES\n{nobody}  good   -           0\n",
        "",
        width = nobody.len() - "ADDRESS".len()
    );
    ensure!(fresh.stdout == expected, "{fresh:?}");
    ensure!(fresh.code == Some(0), "{fresh:?}");
    let down = wait_for(|| {
        drop(site.ports.asked("www.example.org"));
        let told = ask(&site, &["upstreams", "--json"]).ok()?;
        (told.code == Some(4)).then_some(told)
    });
    let down = down.context("it is never down")?;
    let (_, body) = http::get(site.ports.health, "/api/v1/upstreams")?;
    // What is counted goes on.
    let stable = |text: &str| text.split("\"queries\"").next().map(str::to_owned);
    ensure!(stable(&down.stdout) == stable(&body), "{down:?}\n{body}");
    ensure!(down.stdout.contains(r#""state":"down""#), "{down:?}");
    Ok(())
}

#[test]
fn top_shows_the_server_until_somebody_presses_q() -> anyhow::Result<()> {
    if !needs(&["tmux"]) {
        return Ok(());
    }
    let (site, nobody) = start()?;
    let socket = format!("portolan-test-{}", std::process::id());
    let tmux = |arguments: &[&str]| {
        let mut command = Command::new("tmux");
        command
            .args(["-L", &socket, "-f", "/dev/null"])
            .args(arguments);
        finish(command, "")
    };
    let line = format!(
        "{BINARY} top --at portolan/{}; echo left $?; sleep 60",
        site.ports.dns
    );
    tmux(&["new-session", "-d", "-x", "100", "-y", "30", &line])?.ensure_code(0)?;
    let shows = |text: &str| {
        let shown = wait_for(|| {
            let screen = tmux(&["capture-pane", "-p"]).ok()?.stdout;
            screen.contains(text).then_some(screen)
        });
        shown.with_context(|| format!("no {text:?}: {:?}", tmux(&["capture-pane", "-p"])))
    };
    let checked = (|| {
        let screen = shows("nas.example.org")?;
        for text in [" names  Portolan ", "ROUND-TRIP", &nobody, "added"] {
            ensure!(screen.contains(text), "{text}: {screen}");
        }
        // It follows what happens, and what clients ask for since it does.
        for _ in 0..3 {
            site.ports
                .client()
                .query("nas.example.org", RecordType::TXT)?;
        }
        shows("MOST QUERIED     SAMPLED QUERIES\nnas.example.org  3\n")?;
        let more = COREFILE.replace("@nobody", nobody.split(':').next_back().unwrap_or_default());
        let more = more.replace("192.0.2.10 nas", "192.0.2.10 nas.example.org tv");
        site.rewrite(&more)?;
        site.process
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
fn what_clients_ask_for_is_told_over_the_socket_alone() -> anyhow::Result<()> {
    let (site, _) = start()?;
    let (status, body) = http::get(site.ports.health, "/api/v1/top")?;
    ensure!(
        status == 403 && body.contains("only for root"),
        "{status} {body}"
    );
    Ok(())
}

#[test]
fn top_without_a_terminal_says_what_to_do() -> anyhow::Result<()> {
    let (site, _) = start()?;
    let ended = ask(&site, &["top"])?;
    ensure!(ended.code == Some(1), "{ended:?}");
    ensure!(ended.stderr.contains("`portolan status`"), "{ended:?}");
    Ok(())
}
