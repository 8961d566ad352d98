//! Tests that import from Pi-hole and AdGuard Home, and query a server that runs the result.

mod adguard_home;
mod bad_input;
mod effects;
mod pi_hole;
mod precedence;
pub(crate) mod teleporter;

use std::fs;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::program;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::fixture::{FilteringServer, respond};
use super::nginx::ListServer;
use crate::cli::fixture::{BINARY, CommandOutput, run, run_to_completion};
use crate::dns::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::portolan;

/// The answer to a blocked query in the default mode of both programs.
const BLOCKED: &str = "0.0.0.0";

/// The answers of the default upstream and of the router.
const PUBLIC: &str = "192.0.2.1";
const FROM_ROUTER: &str = "192.0.2.254";

/// The catalog of services, which stands in for AdGuard's.
const SERVICES: &str = concat!(
    r#"{"blocked_services": [{"id": "tiktok", "name": "TikTok", "group": "social_network", "#,
    r#""rules": ["||clips.example.org^"]}]}"#,
);

/// A finished run of `portolan import`.
struct ImportRun {
    directory: TempDir,
    output: CommandOutput,
}

/// The servers that a configuration refers to.
struct HomeNetwork {
    upstream: ScriptedUpstream,
    router: ScriptedUpstream,
    lists: ListServer,
}

/// A server that runs an imported configuration.
struct MigratedServer {
    site: FilteringServer,
    _router: ScriptedUpstream,
    _lists: ListServer,
}

impl ImportRun {
    /// Imports a file with half the memory of the ready set-up's container.
    fn new(program: &str, file: impl AsRef<[u8]>) -> anyhow::Result<Self> {
        let directory = TempDir::new()?;
        fs::write(directory.path().join("input"), file)?;
        let mut command = program::command("prlimit");
        command.args([
            "--data=134217728",
            BINARY,
            "import",
            program,
            "input",
            "--settings",
            "settings.json",
        ]);
        command.current_dir(directory.path());
        let output = run_to_completion(command, "")?;
        Ok(Self { directory, output })
    }

    fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// Checks that the notes are exactly those that start with the lines of `expected`, in their order.
    fn ensure_notes(&self, expected: &str) -> anyhow::Result<()> {
        let report = &self.output.stderr;
        let notes: Vec<_> = report
            .lines()
            .take_while(|line| !line.starts_with("Imported"))
            .collect();
        let starts: Vec<_> = expected.lines().map(str::trim).collect();
        let is_same = notes.len() == starts.len()
            && notes
                .iter()
                .zip(&starts)
                .all(|(note, start)| note.starts_with(start));
        ensure!(is_same, "{report}");
        Ok(())
    }
}

impl HomeNetwork {
    fn start() -> anyhow::Result<Self> {
        let lists = ListServer::start()?;
        lists.put("ads.txt", "||ads.example.org^\n@@||shop.example.org^|\n")?;
        lists.put("games.txt", "games.example.org\n")?;
        lists.put("good.txt", "good.ads.example.org\n")?;
        lists.put("old.txt", "old.example.org\n")?;
        lists.put("services.json", SERVICES)?;
        Ok(Self {
            upstream: ScriptedUpstream::start(respond)?,
            router: ScriptedUpstream::start(|query| {
                ReplyBuilder::to(query).a([192, 0, 2, 254], 60).send()
            })?,
            lists,
        })
    }

    /// Replaces the placeholders for the ports and for the start of the lists' URLs.
    fn fill(&self, text: &str) -> String {
        text.replace("UPSTREAM_PORT", &self.upstream.addr().port().to_string())
            .replace("ROUTER_PORT", &self.router.addr().port().to_string())
            .replace("LISTS/", &self.lists.url(""))
    }

    /// Starts a server with the printed Corefile, and restores the settings.
    fn migrate(self, import: &ImportRun) -> anyhow::Result<MigratedServer> {
        import.output.ensure_code(0)?;
        let with_catalog = self.fill("blocklist {\n        services LISTS/services.json");
        let corefile = import.output.stdout.replace("blocklist {", &with_catalog);
        // The substitute for parental control must not be fetched from its publisher.
        let settings = import.path("settings.json");
        let local = fs::read_to_string(&settings)?
            .replace("https://raw.githubusercontent.com/", &self.fill("LISTS/"));
        fs::write(settings, local)?;
        self.serve(import, &corefile)
    }

    /// Starts a server with a Corefile, and restores the settings of an import.
    fn serve(self, import: &ImportRun, corefile: &str) -> anyhow::Result<MigratedServer> {
        ensure!(
            corefile.contains(&format!("forward . {{$UPSTREAMS:{}", self.upstream.addr())),
            "{corefile}"
        );
        let command = portolan()
            .env("BIND", "127.0.0.1")
            .env("DOCKER_SOCKET", "off")
            .env("STATE_DIRECTORY", &import.path("state"));
        let corefile = corefile
            .replace("{$DNS_PORT:53}", "@dns")
            .replace("{$CONSOLE_PORT:8080}", "@health");
        let server = TestServer::launch(command.args(["-log-format", "text"]), &corefile)?;
        let at = format!("portolan/{}", server.ports.dns);
        run(
            &["restore", &import.path("settings.json"), "--at", &at],
            &[],
        )?
        .ensure_code(0)?;
        let site = FilteringServer {
            server,
            upstream: self.upstream,
        };
        Ok(MigratedServer {
            site,
            _router: self.router,
            _lists: self.lists,
        })
    }
}

impl MigratedServer {
    /// Runs a command that must succeed.
    fn run(&self, words: &[&str]) -> anyhow::Result<()> {
        let at = format!("portolan/{}", self.site.server.ports.dns);
        run(&[words, &["--at", &at]].concat(), &[])?.ensure_code(0)
    }

    /// Returns the values of the answer to 127.0.0.`client`, or else the response code.
    fn answer(&self, client: u8, name: &str, qtype: RecordType) -> anyhow::Result<String> {
        let response = self.site.query_from(client, name, qtype)?;
        let values: Vec<_> = response
            .answers
            .iter()
            .map(|record| record.data.to_string())
            .collect();
        Ok(if values.is_empty() {
            format!("{:?}", response.metadata.response_code)
        } else {
            values.join(" ")
        })
    }

    /// Waits until each client gets an answer for some names. A name without a final dot is below
    /// `example.org`.
    fn expect(&self, cases: &[(u8, &str, &str)]) -> anyhow::Result<()> {
        eventually(|| {
            for (client, expected, names) in cases {
                for name in names.split(' ') {
                    let suffix = if name.ends_with('.') {
                        ""
                    } else {
                        ".example.org"
                    };
                    let answer = self.answer(*client, &format!("{name}{suffix}"), RecordType::A)?;
                    ensure!(
                        answer == *expected,
                        "client {client} gets {answer} for {name}"
                    );
                }
            }
            Ok(())
        })
    }
}
