//! The changes of settings and the requests between members during a rolling upgrade.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use anyhow::{Context as _, ensure};
use portolan_testkit::cluster::TestCluster;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use super::{BRIEF, MEMBERS, RollingUpgrade, tag};
use crate::blocklist::fixture::respond;
use crate::blocklist::nginx::ListServer;
use crate::dns::upstream::ScriptedUpstream;

const BLOCKED: Ipv4Addr = Ipv4Addr::UNSPECIFIED;
const FORWARDED: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
const CUSTOM: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 7);

/// The servers that the settings need, and the settings that the members last agreed on.
pub(super) struct SettingChanges {
    lists: ListServer,
    _upstream: ScriptedUpstream,
    agreed: Settings,
}

/// The value of each setting, by its key.
type Settings = BTreeMap<String, Value>;

impl SettingChanges {
    /// Gives all members a secret, and the directives that use settings or requests.
    pub(super) fn configure(cluster: &mut TestCluster) -> anyhow::Result<Self> {
        let upstream = ScriptedUpstream::start(respond)?;
        for node in cluster.nodes_mut() {
            node.settings.set("CLUSTER_SECRET", "a5d1c07e93b2f846");
            node.settings.property("fallthrough example.org");
            node.settings.directives.extend([
                "blocklist {\n block_response null\n }".to_owned(),
                "custom-records".to_owned(),
                "querylog".to_owned(),
                "cache".to_owned(),
                format!("forward . {}", upstream.addr()),
            ]);
        }
        Ok(Self {
            lists: ListServer::start()?,
            _upstream: upstream,
            agreed: Settings::new(),
        })
    }

    /// Makes a member add settings of each kind, and remove two that another added in the previous stage.
    pub(super) fn change(
        &self,
        upgrade: &mut RollingUpgrade,
        stage: usize,
        member: usize,
    ) -> anyhow::Result<()> {
        let own = tag(stage, member);
        upgrade.command(member, &format!("group set {own}"))?;
        let client = format!("client set {own} 10.9.{stage}.{member} --group {own}");
        upgrade.command(member, &client)?;
        self.lists.put(&own, format!("{own}-list.example.org\n"))?;

        let mut apply = |label: String, line: &str, answer| {
            let name = format!("{label}.example.org");
            upgrade.expected.withdraw(&name);
            upgrade.expected.add(&name, answer);
            upgrade
                .command(member, &line.replace("NAME", &name))
                .map(drop)
        };
        let list = format!(
            "block list add {} --except-group {own}",
            self.lists.url(&own)
        );
        apply(format!("{own}-list"), &list, BLOCKED)?;
        let timed = "block deny NAME --group kids --for 1h";
        apply(format!("{own}-timed"), timed, BLOCKED)?;
        let for_others = format!("block deny NAME --group {own}");
        apply(format!("{own}-others"), &for_others, FORWARDED)?;
        let record = format!("record set NAME A {CUSTOM}");
        for start in ["", BRIEF] {
            apply(format!("{start}{own}-rule"), "block deny NAME", BLOCKED)?;
            apply(format!("{start}{own}-record"), &record, CUSTOM)?;
        }

        if let Some(previous) = stage.checked_sub(1) {
            let other = tag(previous, (member + 1) % MEMBERS);
            apply(
                format!("{BRIEF}{other}-rule"),
                "block forget NAME",
                FORWARDED,
            )?;
            apply(
                format!("{BRIEF}{other}-record"),
                "record delete NAME",
                FORWARDED,
            )?;
        }
        Ok(())
    }

    /// Waits until all members have the same settings, and checks that no lasting one is gone.
    pub(super) fn await_equal(&mut self, upgrade: &RollingUpgrade) -> anyhow::Result<()> {
        let agreed = eventually(|| {
            let first = read_settings(upgrade, 0)?;
            for member in 1..MEMBERS {
                let other = read_settings(upgrade, member)?;
                ensure!(other == first, "{other:#?} differs from {first:#?}");
            }
            Ok(first)
        })?;
        ensure!(agreed.len() > self.agreed.len(), "{agreed:#?}");
        for key in self.agreed.keys().filter(|key| !key.contains(BRIEF)) {
            ensure!(agreed.contains_key(key), "{key} is lost");
        }
        self.agreed = agreed;
        Ok(())
    }

    /// Checks that each member has all settings when it starts alone.
    pub(super) fn ensure_stored(&self, upgrade: &mut RollingUpgrade) -> anyhow::Result<()> {
        for node in upgrade.cluster.nodes_mut() {
            node.stop()?;
        }
        for member in 0..MEMBERS {
            upgrade.cluster.node_mut(member).start()?;
            upgrade.cluster.node(member).await_ready()?;
            let stored = read_settings(upgrade, member)?;
            ensure!(stored == self.agreed, "{stored:#?} {:#?}", self.agreed);
            upgrade.cluster.node_mut(member).stop()?;
        }
        Ok(())
    }
}

/// Puts the addresses from which the test queries into the group `kids`.
pub(super) fn add_test_client(upgrade: &RollingUpgrade) -> anyhow::Result<()> {
    upgrade.command(0, "group set kids")?;
    upgrade.command(0, "client set test 127.0.0.0/8 --group kids")?;
    for member in 1..MEMBERS {
        eventually(|| {
            let settings = read_settings(upgrade, member)?;
            ensure!(settings == read_settings(upgrade, 0)?, "{settings:#?}");
            Ok(())
        })?;
    }
    Ok(())
}

/// Checks that each member has the reports of the others, and searches and flushes for all.
pub(super) fn check_requests(upgrade: &RollingUpgrade, stage: usize) -> anyhow::Result<()> {
    let cluster = &upgrade.cluster;
    for member in 0..MEMBERS {
        eventually(|| {
            let status = upgrade.command(member, "status --all")?;
            ensure!(!status.contains("Not reporting"), "{status}");
            let (_, page) = cluster.node(member).get("/cluster")?;
            let is_well = page.contains("members are in sync") && !page.contains("not reporting");
            ensure!(is_well, "{page}");
            Ok(())
        })?;

        for other in cluster.all_but(member) {
            let node = cluster.node(other);
            let name = format!("{}-asks-{other}.example.org", tag(stage, member));
            let flushed = format!("1 cache entry removed on {}", node.settings.name);
            eventually(|| {
                node.query(&name)?;
                let output = upgrade.command(member, &format!("flush {name}"))?;
                ensure!(output.contains(&flushed), "{output}");
                let log = upgrade.command(member, &format!("queries {name}"))?;
                let is_entry = |line: &str| line.contains(&name) && line.contains("forwarded");
                ensure!(log.lines().any(is_entry), "{log}");
                Ok(())
            })?;
        }
    }
    Ok(())
}

fn read_settings(upgrade: &RollingUpgrade, member: usize) -> anyhow::Result<Settings> {
    let backup: Value = serde_json::from_str(&upgrade.command(member, "backup -")?)?;
    let settings = backup["settings"].as_array().context("no settings")?;
    let entries = settings
        .iter()
        .map(|setting| (setting["key"].to_string(), setting["value"].clone()));
    Ok(entries.collect())
}
