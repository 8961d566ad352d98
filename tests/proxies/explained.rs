//! Tests of what `explain` and the list of sites say about the sites that get no name.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_proto::{Name, Rtype};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::http;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::write;
use crate::cli::fixture::{BINARY, run, run_to_completion};
use crate::console::lists::api_get;
use crate::dns::upstream::ScriptedUpstream;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

const HOST: [u8; 4] = [192, 0, 2, 10];

const CADDYFILE: &str = "\
*.example.org {
    abort
}
wiki.example.org {
    reverse_proxy wiki:3000
}
http://photos.example.org:8081 {
    reverse_proxy photos:2283
}
";

/// A server beside a Caddy that runs in the host's network.
struct Home {
    server: TestServer,
    directory: TempDir,
    engine: FakeEngine,
    _upstream: ScriptedUpstream,
}

#[test]
fn a_site_that_is_left_out_is_listed_with_the_reason_and_without_a_link() -> anyhow::Result<()> {
    let home = Home::with_sites()?;
    let list: Value = serde_json::from_str(&home.output("containers --json")?)?;
    let fields = ["name", "left_out", "url", "addresses"];
    let sites: Value = list["sites"]
        .as_array()
        .context("no sites")?
        .iter()
        .map(|site| Value::from(fields.map(|field| site[field].clone())))
        .collect();
    let expected = json!([
        ["*.example.org", true, null, []],
        ["photos.example.org", true, null, []],
        [
            "wiki.example.org",
            false,
            "https://wiki.example.org/",
            ["192.0.2.10"]
        ],
    ]);
    ensure!(sites == expected, "{list:#}");

    let reason = "It is left out because the LAN reaches it neither by HTTPS nor at port 80.";
    let printed = home.output("containers")?;
    ensure!(
        printed.contains(&format!("Caddyfile:7. {reason}")),
        "{printed}"
    );
    let (_, page) = http::get(home.server.ports.health, "/services")?;
    ensure!(page.contains(&format!("<p>{reason}</p>")), "{page}");
    let status = home.output("status")?;
    ensure!(!status.contains("photos"), "{status}");
    Ok(())
}

#[test]
fn explain_gives_the_reason_and_a_command_that_serves_the_site() -> anyhow::Result<()> {
    let home = Home::with_sites()?;
    let explained = home.output("explain photos.example.org")?;
    let expected =
        "Caddyfile:7 has this name, which is left out because the LAN reaches it neither";
    ensure!(explained.contains(expected), "{explained}");
    ensure!(
        explained.contains("PROXY_ADDRESS=192.0.2.10."),
        "{explained}"
    );
    ensure!(api_get(&home.server, "explain?name=photos.example.org")?["cause"] == "left_out");

    home.run_command_in(&explained)?;
    home.server
        .ports
        .await_address("photos.example.org", HOST)?;
    let explained = home.output("explain photos.example.org")?;
    ensure!(!explained.contains("left out"), "{explained}");
    let printed = home.output("containers photos")?;
    ensure!(
        printed.contains("Another source has the name."),
        "{printed}"
    );
    Ok(())
}

#[test]
fn a_wildcard_that_is_left_out_is_a_note_for_the_names_below_it() -> anyhow::Result<()> {
    let home = Home::with_sites()?;
    ensure!(api_get(&home.server, "explain?name=www.example.org")?["cause"] == "forwarded");
    let explained = home.output("explain www.example.org")?;
    let note = "Caddyfile:1 has the wildcard *.example.org, which is left out because";
    ensure!(explained.contains(note), "{explained}");
    ensure!(
        explained.contains("record set www.example.org 192.0.2.10\n"),
        "{explained}"
    );
    ensure!(!explained.contains("PROXY_ADDRESS"), "{explained}");

    home.output("record set mail.example.org --public")?;
    eventually(|| {
        for question in [
            "wiki.example.org",
            "wiki.example.org AAAA",
            "www.example.org MX",
            "a.www.example.org",
            "mail.example.org",
            "template.example.org",
        ] {
            let explained = home.output(&format!("explain {question}"))?;
            ensure!(!explained.contains("left out"), "{explained}");
        }
        Ok(())
    })?;

    let explained = home.output("explain *.example.org")?;
    ensure!(
        explained.contains("including the public ones"),
        "{explained}"
    );
    home.run_command_in(&explained)?;
    home.server.ports.await_address("www.example.org", HOST)
}

#[test]
fn a_proxy_whose_files_are_not_read_leads_to_the_line_that_reads_them() -> anyhow::Result<()> {
    let home = Home::start(false)?;
    let line = format!(
        "PROXY_FILES={}\n",
        home.directory.path().join("caddy").display()
    );
    let await_hints = |home: &Home, is_expected: bool| {
        eventually(|| {
            for command in ["containers", "explain other.example.net"] {
                let output = home.output(command)?;
                ensure!(output.contains(&line) == is_expected, "{output}");
                ensure!(output.contains("not read") == is_expected, "{output}");
            }
            Ok(())
        })
    };
    await_hints(&home, true)?;
    let status = home.output("status")?;
    ensure!(!status.contains("PROXY_FILES"), "{status}");
    home.engine.control().stop("caddy");
    await_hints(&home, false)?;

    await_hints(&Home::with_sites()?, false)
}

#[test]
fn the_remedy_for_a_public_alias_names_the_source_of_its_target() -> anyhow::Result<()> {
    let home = Home::with_sites()?;
    home.output("record set nas.example.net 192.0.2.10")?;
    home.server.ports.await_address("nas.example.net", HOST)?;
    let directory = home.directory.path().display();
    for (target, place) in [
        (
            "wiki.example.org",
            format!("to the Caddy site at {directory}/caddy/Caddyfile:4, "),
        ),
        ("nas.example.net", "to the custom records, ".to_owned()),
        ("template.example.org", String::new()),
    ] {
        let explained = api_get(
            &home.server,
            &format!("explain?name=alias.{target}&resolve=true"),
        )?;
        let remedy = format!(
            "Make alias.{target} a local name too: add it {place}where {target} is defined."
        );
        ensure!(explained["remedy"] == remedy, "{explained}");
    }
    Ok(())
}

impl Home {
    /// Starts a server that reads the Caddyfile, and waits until it has applied the rules.
    fn with_sites() -> anyhow::Result<Self> {
        let home = Self::start(true)?;
        home.server.ports.await_address("wiki.example.org", HOST)?;
        eventually(|| {
            let printed = home.output("containers")?;
            ensure!(printed.contains("photos.example.org"), "{printed}");
            Ok(())
        })?;
        Ok(home)
    }

    fn start(reads_files: bool) -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        write(directory.path(), "caddy/Caddyfile", CADDYFILE)?;
        let files = directory.path().join("caddy");
        let engine = FakeEngine::in_temp_dir()?;
        engine.control().put(caddy(&files));
        let upstream = start_upstream()?;
        let corefile = format!(
            ".:@dns {{
                bind 127.0.0.1
                health 127.0.0.1:@health
                console
                template IN A template.example.org {{
                    match ^template
                    answer \"{{{{ .Name }}}} 60 IN A 192.0.2.11\"
                    fallthrough
                }}
                custom-records
                docker-cluster {{
                    {}
                    host_ip 192.0.2.10
                    fallthrough
                }}
                proxy-names
                forward . {}
            }}",
            engine.property(),
            upstream.addr()
        );
        let state = directory.path().join("state");
        let server = TestServer::start_with(&corefile, |launch, _| {
            let launch = launch.env("STATE_DIRECTORY", &state.to_string_lossy());
            if reads_files {
                launch.env("PROXY_FILES", &files.to_string_lossy())
            } else {
                launch
            }
        })?;
        Ok(Self {
            server,
            directory,
            engine,
            _upstream: upstream,
        })
    }

    fn output(&self, line: &str) -> anyhow::Result<String> {
        let line = format!("{line} --at portolan/{}", self.server.ports.dns);
        let ended = run(&line.split(' ').collect::<Vec<_>>(), &[])?;
        ensure!(!ended.stdout.is_empty(), "{ended:?}");
        Ok(ended.stdout)
    }

    /// Lets a shell run the command that an explanation gives, beside a file that an unquoted wildcard would match.
    fn run_command_in(&self, explanation: &str) -> anyhow::Result<()> {
        let (_, arguments) = explanation
            .lines()
            .find_map(|line| line.split_once("run portolan "))
            .context("no command")?;
        write(self.directory.path(), "file.example.org", "")?;
        let script = format!("\"$0\" {arguments} --at portolan/{}", self.server.ports.dns);
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &script, BINARY])
            .current_dir(self.directory.path());
        run_to_completion(shell, "")?.ensure_code(0)
    }
}

fn caddy(files: &Path) -> FakeContainer {
    let container = FakeContainer::new("caddy", "other", "label")
        .with_variable("CADDY_VERSION=v2.10.0")
        .with_command("caddy run --config /etc/caddy/Caddyfile")
        .with_mount(files, "/etc/caddy")
        .in_network("host", "");
    FakeContainer {
        image: "caddy:2".to_owned(),
        ..container
    }
}

/// Starts an upstream that has an address for every name, and for which `alias.NAME` is an alias of `NAME`.
fn start_upstream() -> anyhow::Result<ScriptedUpstream> {
    const PUBLIC: [u8; 4] = [203, 0, 113, 1];
    ScriptedUpstream::start(|query| {
        let reply = ReplyBuilder::to(query);
        let target = query.qname.as_wire().strip_prefix(b"\x05alias");
        match target.and_then(|target| Name::from_wire(target).ok()) {
            Some(target) => reply
                .answer(Rtype::CNAME, 60, target.as_wire())
                .answer_of(&target, Rtype::A, 60, &PUBLIC)
                .send(),
            None => reply.answer(Rtype::A, 60, &PUBLIC).send(),
        }
    })
}
