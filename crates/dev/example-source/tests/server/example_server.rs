//! Runs the example's binary as a server and as a command.

use std::fs;
use std::net::Ipv4Addr;

use anyhow::ensure;
use portolan_testkit::client::DnsClient;
use portolan_testkit::http::{self, HttpRequest};
use portolan_testkit::process::{ProcessBuilder, Signal, TestProcess, free_port};
use portolan_testkit::wait::eventually;
use serde_json::Value;
use tempfile::TempDir;

/// A running server with one server block, on loopback.
pub(crate) struct ExampleServer {
    process: TestProcess,
    state: TempDir,
    corefile: String,
    dns_port: u16,
    pub(crate) admin_port: u16,
}

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

impl ExampleServer {
    pub(crate) fn start(directives: &str) -> anyhow::Result<Self> {
        let dns_port = free_port();
        let admin_port = free_port();
        let state = TempDir::new()?;
        let corefile = corefile(directives, dns_port, admin_port);
        Ok(Self {
            process: launch(&corefile, &state, admin_port)?,
            state,
            corefile,
            dns_port,
            admin_port,
        })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Stops the server, and starts it with the same configuration and state directory.
    pub(crate) fn restart(&mut self) -> anyhow::Result<()> {
        self.process.signal(Signal::SIGTERM)?;
        self.process.wait()?;
        self.process = launch(&self.corefile, &self.state, self.admin_port)?;
        Ok(())
    }

    /// Replaces the directives, and waits until they are in effect.
    pub(crate) fn reload(&mut self, directives: &str) -> anyhow::Result<()> {
        let reloads = || {
            let output = self.process.lines().concat();
            output.matches("Reloading complete").count()
        };
        let before = reloads();
        self.corefile = corefile(directives, self.dns_port, self.admin_port);
        fs::write(self.process.directory().join("Corefile"), &self.corefile)?;
        self.process.signal(Signal::SIGUSR1)?;
        let is_reloaded = eventually(|| reloads() > before);
        ensure!(is_reloaded, "{}", self.process.lines().join("\n"));
        Ok(())
    }

    pub(crate) fn addresses(&self, name: &str) -> anyhow::Result<Vec<String>> {
        let client = DnsClient::udp((Ipv4Addr::LOCALHOST, self.dns_port).into());
        let answers = client.query(name, "A".parse()?)?.answers;
        Ok(answers
            .iter()
            .map(|record| record.data.to_string())
            .collect())
    }

    pub(crate) fn await_addresses(&self, name: &str, expected: &[&str]) -> anyhow::Result<()> {
        self.process.eventually(|| {
            let addresses = self.addresses(name)?;
            ensure!(addresses == expected, "{name} is {addresses:?}");
            Ok(())
        })
    }

    /// Runs an authorized command until its output contains `text`, and returns that output.
    pub(crate) fn await_output(&self, arguments: &str, text: &str) -> anyhow::Result<String> {
        let line = format!("{arguments} --at 127.0.0.1:{}", self.admin_port);
        self.process.eventually(|| {
            let output = run(program().env("PORTOLAN_TOKEN", TOKEN).args(line.split(' ')))?;
            ensure!(output.contains(text), "no {text:?} in: {output}");
            Ok(output)
        })
    }

    /// Returns the response to an authorized request for a route of the API.
    pub(crate) fn get(&self, route: &str) -> anyhow::Result<Value> {
        let body = self.get_text(&format!("/api/v1/{route}"))?;
        Ok(serde_json::from_str(&body)?)
    }

    /// Returns the body of the response to an authorized request.
    pub(crate) fn get_text(&self, path: &str) -> anyhow::Result<String> {
        HttpRequest::get(path)
            .fields(&[&format!("Authorization: Bearer {TOKEN}")])
            .send(self.admin_port)?
            .success()
    }
}

/// Returns the directive that makes a server a member of a cluster, without a container engine.
pub(crate) fn member(name: &str, port: u16, seed_port: u16) -> String {
    format!(
        "docker-cluster {{
            docker_socket off
            host_ip 192.0.2.1
            fallthrough
            cluster_enabled true
            node_name {name}
            cluster_bind_addr 127.0.0.1
            cluster_port {port}
            cluster_seeds 127.0.0.1:{seed_port}
        }}"
    )
}

/// Returns the output of `portolan check` for a server block with these directives.
pub(crate) fn check(directives: &str) -> anyhow::Result<String> {
    let text = corefile(directives, free_port(), free_port());
    run(program().corefile(&text).args(["check", "Corefile"]))
}

fn launch(corefile: &str, state: &TempDir, admin_port: u16) -> anyhow::Result<TestProcess> {
    let process = program()
        .env("STATE_DIRECTORY", &state.path().to_string_lossy())
        .corefile(corefile)
        .start()?;
    process.wait_for_line("Portolan-")?;
    process.must_keep_running();
    eventually(|| http::get(admin_port, "/health"))?;
    Ok(process)
}

fn program() -> ProcessBuilder {
    ProcessBuilder::new(env!("CARGO_BIN_EXE_portolan-example-source")).file("token", TOKEN)
}

fn corefile(directives: &str, dns_port: u16, admin_port: u16) -> String {
    format!(
        ".:{dns_port} {{\n{directives}\nbind 127.0.0.1\nhealth 127.0.0.1:{admin_port}\n\
         console {{\ntoken_file token\n}}\n}}\n"
    )
}

/// Returns the output of a command, with single spaces between the words.
fn run(command: ProcessBuilder) -> anyhow::Result<String> {
    let mut process = command.start()?;
    process.wait()?;
    let output = process.lines().join(" ");
    let words: Vec<_> = output.split_whitespace().collect();
    Ok(words.join(" "))
}
