//! A test cluster whose members block names and store their rules.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::{TestCluster, TestNode};
use portolan_testkit::process::{TestProcess, free_port};
use portolan_testkit::wait::{eventually, eventually_within};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cli::fixture::{CommandOutput, run};
use crate::support::portolan;

/// The secret of the test clusters.
const SECRET: &str = "0123456789abcdef";

/// The address with which the upstream answers every query.
const UPSTREAM_ANSWER: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 53);

/// A cluster with a secret, in which members have `blocklist` and their own state directories.
pub(super) struct BlockingCluster {
    pub(super) cluster: TestCluster,
    _upstreams: Vec<TestProcess>,
    state: TempDir,
}

impl BlockingCluster {
    /// Configures all nodes of `cluster`, without starting them.
    pub(super) fn new(cluster: TestCluster) -> anyhow::Result<Self> {
        let all = cluster.all();
        Self::with_blocking_on(cluster, &all)
    }

    /// Gives all nodes the secret, and configures blocking on those in `numbers`.
    pub(super) fn with_blocking_on(
        mut cluster: TestCluster,
        numbers: &[usize],
    ) -> anyhow::Result<Self> {
        let state = TempDir::new()?;
        let mut upstreams = Vec::new();
        for node in cluster.nodes_mut() {
            node.settings.set("CLUSTER_SECRET", SECRET);
        }
        for &number in numbers {
            let node = cluster.node_mut(number);
            // The port names the socket for commands, so it must differ from those of other tests.
            node.move_to(free_port())?;
            let ip = node.host().dns.ip();
            let port = free_port();
            let corefile = format!(".:{port} {{\n bind {ip}\n erratic {{\n drop 0\n }}\n}}\n");
            let upstream = node
                .host()
                .enter(|| portolan().corefile(&corefile).start())?;
            upstream.wait_for_line("Portolan-")?;
            upstreams.push(upstream);
            let directory = state.path().join(number.to_string());
            let settings = &mut node.settings;
            settings.set("STATE_DIRECTORY", directory.to_str().context("a path")?);
            settings.property("fallthrough example.org");
            settings.directives.extend([
                "blocklist {\n block_response null\n }".to_owned(),
                format!("forward . {ip}:{port}"),
            ]);
        }
        Ok(Self {
            cluster,
            _upstreams: upstreams,
            state,
        })
    }

    /// Gives a node a catalog with one service, which consists of `name`.
    pub(super) fn set_service(
        &mut self,
        number: usize,
        id: &str,
        name: &str,
    ) -> anyhow::Result<()> {
        let path = self.state.path().join(format!("services{number}.json"));
        let catalog = json!({"blocked_services": [{"id": id, "rules": [format!("||{name}^")]}]});
        std::fs::write(&path, catalog.to_string())?;
        let start = format!("blocklist {{\n services {}", path.display());
        for directive in &mut self.node(number).settings.directives {
            *directive = directive.replace("blocklist {", &start);
        }
        Ok(())
    }

    pub(super) fn node(&mut self, number: usize) -> &mut TestNode {
        self.cluster.node_mut(number)
    }

    /// Starts one node, and waits until it is ready.
    pub(super) fn start(&mut self, number: usize) -> anyhow::Result<()> {
        self.node(number).start()?;
        self.node(number).await_ready()
    }

    /// Runs `portolan block` with `arguments` against one node.
    pub(super) fn block(&self, number: usize, arguments: &str) -> anyhow::Result<()> {
        self.command(number, &format!("block {arguments}"))
            .map(drop)
    }

    /// Runs a command that must succeed against one node, and returns its output.
    pub(super) fn command(&self, number: usize, line: &str) -> anyhow::Result<String> {
        let ended = self.run(number, line)?;
        ended.ensure_code(0).map(|()| ended.stdout)
    }

    pub(super) fn run(&self, number: usize, line: &str) -> anyhow::Result<CommandOutput> {
        let host = self.cluster.node(number).host();
        let line = format!("{line} --at portolan/{}", host.dns.port());
        let arguments: Vec<&str> = line.split(' ').collect();
        host.enter(|| run(&arguments, &[]))
    }

    /// Returns whether a node blocks `name`. Fails unless it either blocks or resolves the name.
    pub(super) fn is_blocked(&self, number: usize, name: &str) -> anyhow::Result<bool> {
        let reply = self.cluster.node(number).query(name)?;
        let is_blocked = reply.addresses.contains(&Ipv4Addr::UNSPECIFIED);
        let is_resolved = reply.addresses.contains(&UPSTREAM_ANSWER);
        ensure!(is_blocked || is_resolved, "{name}: {reply:?}");
        Ok(is_blocked)
    }

    /// Waits until a node blocks all names in `blocked` and resolves all in `resolved`.
    pub(super) fn await_rules(
        &self,
        number: usize,
        blocked: &[&str],
        resolved: &[&str],
        limit: Duration,
    ) -> anyhow::Result<()> {
        let has_rules = || {
            for name in blocked {
                ensure!(self.is_blocked(number, name)?, "{name} is resolved");
            }
            for name in resolved {
                ensure!(!self.is_blocked(number, name)?, "{name} is blocked");
            }
            Ok(())
        };
        eventually_within(limit, has_rules).with_context(|| self.cluster.node(number).output())
    }

    /// Waits until a node itself has found a problem with this code, and returns it.
    pub(super) fn await_problem(&self, number: usize, code: &str) -> anyhow::Result<Value> {
        self.find_problem(number, code, false)
    }

    /// Waits until a node shows a problem with this code that only other members have, and returns it.
    pub(super) fn await_reported(&self, number: usize, code: &str) -> anyhow::Result<Value> {
        self.find_problem(number, code, true)
    }

    /// Waits until each node has the reports of all others.
    pub(super) fn await_reports(&self) -> anyhow::Result<()> {
        eventually(|| {
            for node in self.cluster.nodes() {
                let page = node.get("/cluster")?.1;
                ensure!(
                    page.contains("members are in sync") && !page.contains("not reporting"),
                    "{page}"
                );
            }
            Ok(())
        })
    }

    fn find_problem(&self, number: usize, code: &str, is_reported: bool) -> anyhow::Result<Value> {
        let is_it = |problem: &&Value| {
            problem["code"] == code
                && is_reported == (problem["remote"] == true && problem["members"][0].is_string())
        };
        let node = self.cluster.node(number);
        let find = || {
            let status: Value = serde_json::from_str(&node.get("/api/v1/status").ok()?.1).ok()?;
            status["problems"].as_array()?.iter().find(is_it).cloned()
        };
        eventually(find).with_context(|| format!("no problem {code}\n{}", node.output()))
    }
}
