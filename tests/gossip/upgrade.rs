//! The rolling upgrade of a cluster from a release to today's build, and back.
//!
//! Each stage replaces the program of one member, while the others get queries and changes.

mod settings;
mod sources;

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, ensure};
use portolan_testkit::client::LoadGenerator;
use portolan_testkit::cluster::{AnswerBounds, ExpectedRecords, TestCluster, TestNode};
use portolan_testkit::process::free_port;
use portolan_testkit::wait::TEST_TIMEOUT;
use tempfile::TempDir;

use self::settings::SettingChanges;
use super::fixture::{
    LONG_HOLD, await_stored_host, binary, finish_load, on_hosts, on_loopback, set_seeds,
    start_load, with_dead_hold, with_state,
};
use super::topology::separate_all;
use crate::cli::fixture::run_to_completion;

/// The environment variable with the path of the release's binary.
const RELEASE: &str = "PORTOLAN_RELEASE";

const MEMBERS: usize = 3;

/// The name of a container that every member has.
const SHARED: &str = "shared.cluster.test";

/// The start of the names that the stage after their creation removes.
const BRIEF: &str = "brief-";

#[test]
#[ignore = "needs the released version: just old-member"]
fn a_cluster_is_upgraded_and_goes_back_with_no_wrong_answer_and_no_lost_setting()
-> anyhow::Result<()> {
    let mut upgrade = RollingUpgrade::new(on_loopback(MEMBERS)?)?;
    upgrade.enable_commands()?;
    let mut settings = SettingChanges::configure(&mut upgrade.cluster)?;
    upgrade.start()?;
    settings::add_test_client(&upgrade)?;
    for stage in upgrade.stages() {
        let loads = upgrade.run(&stage, |upgrade, member| {
            settings.change(upgrade, stage.number, member)
        })?;
        settings.await_equal(&upgrade)?;
        settings::check_requests(&upgrade, stage.number)?;
        upgrade.finish(loads)?;
    }
    settings.ensure_stored(&mut upgrade)
}

#[test]
#[ignore = "needs the released version: just old-member"]
fn without_a_secret_members_in_other_subnets_keep_all_names_both_ways() -> anyhow::Result<()> {
    let mut upgrade = RollingUpgrade::new(on_hosts(MEMBERS)?)?;
    separate_all(&mut upgrade.cluster)?;
    // Only the first member is a seed of the others, so they admit each other as known hosts.
    set_seeds(&mut upgrade.cluster, &["10.99.0.1"]);
    upgrade.cluster.node_mut(0).settings.seeds = vec!["10.99.0.2".into(), "10.99.0.3".into()];
    upgrade.start()?;
    for (member, other) in [(1, "node3"), (2, "node2")] {
        await_stored_host(upgrade.state.path(), upgrade.cluster.node(member), other)?;
    }
    for stage in upgrade.stages() {
        let loads = upgrade.run(&stage, |_, _| Ok(()))?;
        upgrade.finish(loads)?;
    }
    Ok(())
}

/// A cluster whose members can be switched between the two programs.
struct RollingUpgrade {
    cluster: TestCluster,
    release: PathBuf,
    /// The answers that all members must give once the changes so far have arrived.
    expected: ExpectedRecords,
    /// The names that lead to all members.
    shared_names: Vec<&'static str>,
    /// A directory with a link to the program of each member.
    links: TempDir,
    state: TempDir,
}

/// The replacement of one member's program.
struct Stage {
    number: usize,
    member: usize,
    program: PathBuf,
}

impl RollingUpgrade {
    /// Configures all members to run the release.
    fn new(mut cluster: TestCluster) -> anyhow::Result<Self> {
        let release = released_binary()?;
        let links = TempDir::new()?;
        for (number, node) in cluster.nodes_mut().iter_mut().enumerate() {
            let link = links.path().join(number.to_string());
            symlink(&release, &link)?;
            *node = TestNode::new(&link, node.host().clone(), node.settings.clone())?;
            node.put("own", &[&TestCluster::own_name(number)]);
            node.put("shared", &[SHARED]);
            node.settings.property("host_name {node}.cluster.test");
        }

        let mut expected = cluster.expected(&cluster.all());
        for TestNode { settings, .. } in cluster.nodes() {
            expected.add(&format!("{}.cluster.test", settings.name), settings.host_ip);
        }
        let (cluster, state) = with_state(with_dead_hold(cluster, LONG_HOLD))?;
        Ok(Self {
            cluster,
            release,
            expected,
            shared_names: vec![SHARED],
            links,
            state,
        })
    }

    /// Gives each member on loopback a port of its own, which names the socket for its commands.
    fn enable_commands(&mut self) -> anyhow::Result<()> {
        for node in self.cluster.nodes_mut() {
            node.move_to(free_port())?;
        }
        Ok(())
    }

    fn start(&mut self) -> anyhow::Result<()> {
        self.cluster.start()?;
        self.await_answers()
    }

    /// Returns the stages that upgrade each member, and then those that take each back.
    fn stages(&self) -> Vec<Stage> {
        [binary(), &self.release]
            .into_iter()
            .flat_map(|program| (0..MEMBERS).map(move |member| (member, program)))
            .enumerate()
            .map(|(number, (member, program))| Stage {
                number,
                member,
                program: program.to_owned(),
            })
            .collect()
    }

    /// Carries out a stage, and returns the query loads, which still run. Each member changes its
    /// containers and is passed to `change`: the others while the stage's member is down.
    fn run(
        &mut self,
        stage: &Stage,
        mut change: impl FnMut(&mut Self, usize) -> anyhow::Result<()>,
    ) -> anyhow::Result<Vec<LoadGenerator>> {
        let others = self.cluster.all_but(stage.member);
        // The held address of the stopped member yields to those of the others.
        let mut required = self.expected.clone();
        for name in &self.shared_names {
            required.withdraw(name);
            for &member in &others {
                required.add(name, self.cluster.node(member).settings.host_ip);
            }
        }
        let bounds = AnswerBounds::exactly(self.expected.clone());
        bounds.set(required, self.expected.clone());

        let mut names: Vec<_> = self
            .expected
            .names()
            .into_iter()
            .map(String::from)
            .collect();
        // These change during the stage.
        names.retain(|name| !is_removed_in(stage.number, name));
        let load = |node: &TestNode| start_load(node, names.clone(), bounds.clone());

        let mut loads = Vec::new();
        for &member in &others {
            loads.push(load(self.cluster.node(member))?);
        }
        self.cluster.node_mut(stage.member).stop()?;
        for &member in &others {
            self.change_containers(stage.number, member);
            change(self, member)?;
        }

        self.start_with(stage.member, &stage.program)?;
        // A member does not wait for the names of a seed that a busy machine has stalled.
        if self.cluster.node(stage.member).has_failed_to_join()? {
            self.await_answers()?;
        }
        loads.push(load(self.cluster.node(stage.member))?);
        self.change_containers(stage.number, stage.member);
        change(self, stage.member)?;
        self.cluster.await_known(stage.member)?;
        self.await_answers()?;
        Ok(loads)
    }

    /// Checks that all queries of a stage got the right answers, and that all messages were understood.
    fn finish(&self, loads: Vec<LoadGenerator>) -> anyhow::Result<()> {
        loads.into_iter().try_for_each(finish_load)?;
        for node in self.cluster.nodes() {
            let unread = node.metric("portolan_cluster_bad_messages_total", &[])?;
            ensure!(unread == 0.0, "{}", node.output());
        }
        Ok(())
    }

    fn start_with(&mut self, member: usize, program: &Path) -> anyhow::Result<()> {
        let link = self.program(member);
        fs::remove_file(&link)?;
        symlink(program, &link)?;
        let node = self.cluster.node_mut(member);
        node.start()?;
        node.await_ready()?;
        let running = fs::read_link(format!("/proc/{}/exe", node.process()?.pid()))?;
        ensure!(running == fs::canonicalize(program)?, "{running:?}");
        Ok(())
    }

    /// Starts a lasting and a brief container on a member, and removes its previous brief one.
    fn change_containers(&mut self, stage: usize, member: usize) {
        let node = self.cluster.node_mut(member);
        let current = tag(stage, member);
        for id in [format!("{BRIEF}{current}"), current] {
            let name = format!("{id}.cluster.test");
            node.run(&id, &[&name]);
            self.expected.add(&name, node.settings.host_ip);
        }
        if let Some(previous) = stage.checked_sub(1) {
            let id = format!("{BRIEF}{}", tag(previous, member));
            node.destroy(&id);
            self.expected.withdraw(&format!("{id}.cluster.test"));
        }
    }

    fn await_answers(&self) -> anyhow::Result<()> {
        self.cluster
            .settle(&self.cluster.all(), &self.expected, TEST_TIMEOUT)
            .map(drop)
    }

    /// Runs a command that must succeed with the member's own program, and returns its output.
    fn command(&self, member: usize, line: &str) -> anyhow::Result<String> {
        let port = self.cluster.node(member).host().dns.port();
        let mut command = Command::new(self.program(member));
        command
            .args(line.split(' '))
            .args(["--at", &format!("portolan/{port}")]);
        let ended = run_to_completion(command, "")?;
        ended
            .ensure_code(0)
            .with_context(|| format!("{line} on member {member}"))?;
        Ok(ended.stdout)
    }

    fn is_upgraded(&self, member: usize) -> anyhow::Result<bool> {
        Ok(fs::read_link(self.program(member))? != self.release)
    }

    fn program(&self, member: usize) -> PathBuf {
        self.links.path().join(member.to_string())
    }
}

/// Returns the program of the release that the recipe tests.
pub(crate) fn released_binary() -> anyhow::Result<PathBuf> {
    let path = env::var_os(RELEASE)
        .with_context(|| format!("{RELEASE} is not set: run `just old-member`"))?;
    Ok(path.into())
}

/// Returns the label of what a member creates in a stage.
fn tag(stage: usize, member: usize) -> String {
    format!("s{stage}m{member}")
}

fn is_removed_in(stage: usize, name: &str) -> bool {
    stage
        .checked_sub(1)
        .is_some_and(|previous| name.starts_with(&format!("{BRIEF}s{previous}m")))
}
