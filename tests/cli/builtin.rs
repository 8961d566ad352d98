//! Tests of the built-in configuration, which applies when there is no Corefile.

use anyhow::{Context as _, ensure};
use portolan_testkit::http::HttpRequest;
use portolan_testkit::netns::NetworkNamespace;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::program::{self, require, require_root};
use portolan_testkit::wait::eventually;

use super::fixture::{BINARY, CommandOutput, run_to_completion};

/// A server in its own network namespace, because its admin ports are fixed and forwarded queries
/// must not leave the machine.
struct IsolatedServer(TestProcess);

impl IsolatedServer {
    /// Starts the server without a Corefile.
    fn start(arguments: &str) -> anyhow::Result<Self> {
        require(&["nsenter", "ip", "dig"])?;
        require_root()?;
        let command = format!("ip link set lo up && exec {BINARY} {arguments} -log-format text");
        let process = ProcessBuilder::program("unshare")?
            .args(["--net", "--", "/bin/sh", "-c", &command])
            .start()?;
        process.wait_for_line("Portolan-")?;
        Ok(Self(process))
    }

    /// Runs a program in the server's network.
    fn run(&self, program: &[&str]) -> anyhow::Result<CommandOutput> {
        let mut command = program::command("nsenter");
        command.args(["--target", &self.0.pid().to_string(), "--net", "--"]);
        command.args(program);
        run_to_completion(command, "")
    }

    /// Fetches an HTTP page and returns its body.
    fn fetch(&self, port: u16, page: &str) -> anyhow::Result<String> {
        let request = HttpRequest::get(&format!("/{page}"));
        NetworkNamespace::of_process(self.0.pid())?.enter(|| request.send(port)?.success())
    }

    /// Fails unless a DNS server listens on a port.
    fn ensure_dns(&self, port: &str) -> anyhow::Result<()> {
        // Use the STATUS opcode, because a normal query would be forwarded and time out.
        for transport in ["+notcp", "+tcp"] {
            let options = ["+opcode=status", "+tries=1", "+time=5", transport];
            let command = [&["dig", "@127.0.0.1", "-p", port], &options[..]].concat();
            let ended = self.run(&command)?;
            ensure!(ended.stdout.contains("status: NOTIMP"), "{ended:?}");
        }
        Ok(())
    }
}

#[test]
fn the_built_in_configuration_listens_on_54_and_has_all_endpoints() -> anyhow::Result<()> {
    let server = IsolatedServer::start("")?;
    ensure!(
        server.0.lines().iter().any(|line| line == ".:54"),
        "{:?}",
        server.0.lines()
    );
    server.ensure_dns("54")?;
    for (port, page, expected) in [
        (8080, "health", "OK"),
        (8181, "ready", "OK"),
        (9153, "metrics", "coredns_build_info"),
    ] {
        let fetched = eventually(|| server.fetch(port, page));
        let answer = fetched.with_context(|| format!("{page}: {:?}", server.0.lines()))?;
        ensure!(answer.contains(expected), "{page}: {answer}");
    }
    let healthy = server.run(&[BINARY, "health"])?;
    healthy.ensure_code(0)?;
    server
        .run(&[BINARY, "health", "127.0.0.1:1"])?
        .ensure_code(1)
}

#[test]
fn the_port_flag_moves_the_built_in_configuration() -> anyhow::Result<()> {
    let server = IsolatedServer::start("-dns.port 5399")?;
    ensure!(
        server.0.lines().iter().any(|line| line == ".:5399"),
        "{:?}",
        server.0.lines()
    );
    server.ensure_dns("5399")?;
    let silent = server.run(&["dig", "@127.0.0.1", "-p", "54", "+tries=1", "+time=1", "."])?;
    ensure!(silent.code != Some(0), "54 answers as well: {silent:?}");
    Ok(())
}
