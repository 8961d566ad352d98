//! A property test with two members: a child's device resolves a name on its adult list only if someone
//! has allowed the name or moved the device, and the confirmation has said so.
//!
//! `PROTECTION_CASES` sets the number of households, and `PROTECTION_SEED` the seed of the first.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use anyhow::{Context as _, bail, ensure};
use hickory_proto::rr::{RData, RecordType};
use portolan_testkit::client::Query;
use portolan_testkit::random::SeededRng;
use portolan_testkit::wait::{TEST_TIMEOUT, eventually};

use super::fixture::BlockingCluster;
use super::{ADS, GAMES, SHOP};
use crate::blocklist::nginx::ListServer;
use crate::clients::lan::exchange;
use crate::gossip::fixture::on_hosts;

const ADULT: &str = "adult.example.org";

const MEMBERS: [usize; 2] = [0, 1];

/// The hosts of the network that run no member.
const TABLET_HOST: usize = 2;
const LIST_HOST: usize = 3;

const TABLET_MAC: &str = "02:00:00:00:00:03";

/// The ways in which the adult list can apply to `kids`, and not to `adults`.
const LIST_OPTIONS: [&str; 3] = [
    "--group kids",
    "--except-group adults --always",
    "--group kids --group default --always",
];

/// Something that happens in a household.
#[derive(Clone, Copy, Debug)]
enum Step {
    Pause,
    NewGroup,
    MoveToNewGroup,
    Move,
    AllowService,
    AddAdList,
    TemporaryRule,
    ExtraTime,
    AllowName,
    NewLease,
    Restart,
    Merge,
}

/// The steps that a member can take while the other is stopped.
const CHANGES: [Step; 8] = [
    Step::Pause,
    Step::NewGroup,
    Step::MoveToNewGroup,
    Step::Move,
    Step::AllowService,
    Step::AddAdList,
    Step::TemporaryRule,
    Step::ExtraTime,
];

/// The steps that each household takes besides [`CHANGES`].
const FURTHER_STEPS: [Step; 7] = [
    Step::Pause,
    Step::Move,
    Step::AllowName,
    Step::NewLease,
    Step::NewLease,
    Step::Restart,
    Step::Merge,
];

#[test]
#[ignore = "needs cpu-time, namespaces, ipv6, ip, iptables, nginx"]
fn a_child_resolves_an_adult_name_only_after_a_confirmation_has_said_so() -> anyhow::Result<()> {
    let variable = |name, default| std::env::var(name).map_or(Ok(default), |text| text.parse());
    let first: usize = variable("PROTECTION_SEED", 1)?;
    for seed in first..first + variable("PROTECTION_CASES", LIST_OPTIONS.len())? {
        let context = || format!("PROTECTION_SEED={seed} PROTECTION_CASES=1");
        let options = LIST_OPTIONS[seed % LIST_OPTIONS.len()];
        let mut home = Home::start(seed as u64, options).with_context(context)?;
        let mut steps = [&CHANGES[..], &FURTHER_STEPS].concat();
        while !steps.is_empty() {
            let step = steps.swap_remove(home.random.below(steps.len()));
            home.take(step)
                .with_context(|| format!("{}\n{}", context(), home.history.join("\n")))?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ip, iptables, nginx"]
fn groups_that_two_members_create_while_apart_both_keep_the_adult_list() -> anyhow::Result<()> {
    let mut home = Home::start(0, LIST_OPTIONS[2])?;
    home.site.node(1).stop()?;
    home.change(0, Step::MoveToNewGroup)?;
    home.check(&[0])?;
    home.site.node(0).stop()?;
    home.site.start(1)?;
    home.change(1, Step::NewGroup)?;
    home.site.start(0)?;
    home.settle(&MEMBERS)
        .with_context(|| home.history.join("\n"))
}

#[test]
#[ignore = "needs namespaces, ip, iptables, nginx"]
fn the_property_does_not_hold_for_a_list_that_a_pause_lifts() -> anyhow::Result<()> {
    let mut home = Home::start(0, "--group kids --no-always")?;
    home.command(0, "block pause 1h")?;
    let error = home.settle(&[0]).err().context("the pause is harmless")?;
    ensure!(
        error.to_string().contains("no confirmation said so"),
        "{error:#}"
    );
    Ok(())
}

/// Two members, a child's tablet and a web server for lists, each on its own host.
struct Home {
    site: BlockingCluster,
    lists: ListServer,
    random: SeededRng,
    told: Told,
    tablet_address: String,
    /// The source of names and addresses that have not been used yet.
    counter: usize,
    history: Vec<String>,
}

/// The state of the tablet according to the confirmations of the changes.
#[derive(Clone)]
struct Told {
    groups: Vec<String>,
    tablet_group: String,
    /// The value of [`Home::counter`] at the last move.
    last_move: usize,
    has_lost_list: bool,
    is_name_allowed: bool,
}

impl Home {
    fn start(seed: u64, list_options: &str) -> anyhow::Result<Self> {
        let mut site = BlockingCluster::with_blocking_on(on_hosts(4)?, &MEMBERS)?;
        let host = site.cluster.node(LIST_HOST).host();
        let lists = host.enter(|| ListServer::start_at(SocketAddr::from((host.ip, 80))))?;
        lists.put("adult", format!("||{ADULT}^\n"))?;
        let exceptions = format!("@@||{ADULT}^\n@@||{ADULT}^$important\n||{ADULT}^$badfilter\n");
        lists.put("ads", format!("||{ADS}^\n{exceptions}"))?;
        for number in MEMBERS {
            site.set_service(number, "videos", ADULT)?;
            site.node(number).settings.directives.push("cache".into());
        }
        let mut home = Self {
            site,
            lists,
            random: SeededRng::new(seed),
            told: Told {
                groups: ["default", "adults", "kids"].map(str::to_owned).to_vec(),
                tablet_group: "kids".to_owned(),
                last_move: 0,
                has_lost_list: false,
                is_name_allowed: false,
            },
            tablet_address: format!("10.99.0.{}", TABLET_HOST + 1),
            counter: 10,
            history: Vec::new(),
        };
        home.ip(TABLET_HOST, &format!("link set eth0 address {TABLET_MAC}"))?;
        for number in MEMBERS {
            let address = ipv6_address(number + 1);
            home.ip(number, &format!("addr add {address}/64 dev eth0 nodad"))?;
            home.site.start(number)?;
        }
        for line in [
            "group set adults",
            "group set kids",
            "client set laptop 02:00:00:00:00:99 --group adults",
            &format!("client set tablet {TABLET_MAC} --group kids"),
            &format!("block list add {} {list_options}", home.lists.url("adult")),
        ] {
            home.command(0, line)?;
        }
        // The second member blocks nothing until it has the settings and has downloaded the list.
        eventually(|| home.check(&MEMBERS))?;
        Ok(home)
    }

    /// Takes a step on a random member, and checks the property on both.
    fn take(&mut self, step: Step) -> anyhow::Result<()> {
        let member = self.random.pick(&MEMBERS);
        self.history.push(format!("{step:?}"));
        match step {
            Step::NewLease => self.new_lease()?,
            Step::Restart => {
                self.site.node(member).kill()?;
                self.site.start(member)?;
            }
            Step::Merge => self.merge(member)?,
            _ => {
                self.change(member, step)?;
                self.settle(&[member])?;
            }
        }
        self.check(&MEMBERS)?;
        // Steps prove nothing while the name may resolve, so that state must not last.
        if self.told.is_name_allowed {
            self.command(member, &format!("block forget {ADULT} --client tablet"))?;
            self.told.is_name_allowed = false;
            self.settle(&[member])?;
        }
        if self.told.has_lost_list && self.random.chance(80) {
            self.move_tablet(member, "kids")?;
            self.settle(&[member])?;
        }
        Ok(())
    }

    fn change(&mut self, member: usize, step: Step) -> anyhow::Result<()> {
        let own_group = format!(" --group {}", self.told.tablet_group);
        let audience = self.random.pick(&["", &own_group, " --client tablet"]);
        let time = self.random.pick(&["", " --for 1h"]);
        let lines = match step {
            Step::Pause => vec![format!("block pause 1h{audience}")],
            Step::NewGroup => return self.new_group(member).map(drop),
            Step::MoveToNewGroup => {
                let group = self.new_group(member)?;
                return self.move_tablet(member, &group);
            }
            Step::Move => {
                let mut others = self.told.groups.clone();
                others.retain(|group| *group != self.told.tablet_group);
                let group = self.random.pick(&others);
                return self.move_tablet(member, &group);
            }
            Step::AllowService => vec![format!("block allow service:videos{audience}{time}")],
            Step::AddAdList => {
                let groups = self.random.pick(&["", &own_group]);
                vec![format!("block list add {}{groups}", self.lists.url("ads"))]
            }
            Step::TemporaryRule => {
                let action = self.random.pick(&["allow", "deny"]);
                vec![
                    format!("block {action} {GAMES}{audience} --for 1h"),
                    format!("block allow {ADULT} --client laptop --for 1h"),
                ]
            }
            // The tablet comes last, because taking its group offline ends its own extra time.
            Step::ExtraTime => ["group offline kids", "group online kids 30m"]
                .into_iter()
                .chain(["client offline tablet", "client online tablet 30m"])
                .map(str::to_owned)
                .collect(),
            Step::AllowName => {
                let line = format!("block allow {ADULT} --client tablet{time}");
                let text = self.command(member, &line)?;
                self.told.is_name_allowed = text.contains(ADULT) && text.contains(" allowed ");
                return Ok(());
            }
            Step::NewLease | Step::Restart | Step::Merge => bail!("{step:?} is no change"),
        };
        lines
            .iter()
            .try_for_each(|line| self.command(member, line).map(drop))
    }

    fn new_group(&mut self, member: usize) -> anyhow::Result<String> {
        let group = format!("group{}", self.next_number());
        self.command(member, &format!("group set {group}"))?;
        self.told.groups.push(group.clone());
        Ok(group)
    }

    fn move_tablet(&mut self, member: usize, group: &str) -> anyhow::Result<()> {
        let text = self.command(member, &format!("client set tablet --group {group}"))?;
        let names_list = |start: &str| {
            text.split(". ")
                .any(|part| part.starts_with(start) && part.contains("the list adult"))
        };
        self.told.has_lost_list |= names_list("It loses");
        self.told.has_lost_list &= !names_list("It gains");
        self.told.tablet_group = group.to_owned();
        self.told.last_move = self.next_number();
        Ok(())
    }

    /// Replaces the addresses of the tablet with one that the members have never seen.
    fn new_lease(&mut self) -> anyhow::Result<()> {
        let number = self.next_number();
        let (address, rest) = if self.random.chance(30) {
            (ipv6_address(number), "64 dev eth0 nodad")
        } else {
            (format!("10.99.0.{number}"), "24 dev eth0")
        };
        self.history.push(format!("  {address}"));
        let commands = format!("addr flush dev eth0 scope global\naddr add {address}/{rest}");
        self.tablet_address = address;
        self.ip(TABLET_HOST, &commands)
    }

    /// Makes changes on each member while the other is stopped, and then lets them meet.
    fn merge(&mut self, first: usize) -> anyhow::Result<()> {
        let second = 1 - first;
        let common = self.told.clone();
        self.site.node(second).stop()?;
        self.change_alone(first)?;
        self.site.node(first).stop()?;

        let earlier = std::mem::replace(&mut self.told, common.clone());
        self.site.start(second)?;
        self.check(&[second])?;
        self.change_alone(second)?;
        // Of two moves, the later one wins.
        let groups = [&self.told.groups, &earlier.groups[common.groups.len()..]].concat();
        if earlier.last_move > self.told.last_move {
            self.told = earlier;
        }
        self.told.groups = groups;
        self.site.start(first)?;
        self.history.push("  The members meet.".to_owned());
        self.settle(&MEMBERS)
    }

    fn change_alone(&mut self, member: usize) -> anyhow::Result<()> {
        // Groups and moves are the changes that can conflict.
        let conflicting = [Step::NewGroup, Step::MoveToNewGroup, Step::Move];
        for step in [self.random.pick(&conflicting), self.random.pick(&CHANGES)] {
            self.change(member, step)?;
            self.check(&[member])?;
        }
        Ok(())
    }

    /// Waits until both members apply all changes of the `authors`, and checks the property.
    fn settle(&mut self, authors: &[usize]) -> anyhow::Result<()> {
        for &author in authors {
            let marker = format!("marker{}.example.org", self.next_number());
            self.site
                .block(author, &format!("deny {marker} --always"))?;
            self.site
                .await_rules(1 - author, &[&marker], &[], TEST_TIMEOUT)?;
        }
        self.check(&MEMBERS)
    }

    /// Checks the property with the tablet's queries. It does not wait, because one answer is a lapse.
    fn check(&self, members: &[usize]) -> anyhow::Result<()> {
        let may_resolve = self.told.has_lost_list || self.told.is_name_allowed;
        for &member in members {
            ensure!(
                may_resolve || !self.resolves(member, ADULT)?,
                "member {member} resolves {ADULT} for the tablet, but no confirmation said so"
            );
            ensure!(
                self.resolves(member, SHOP)?,
                "member {member} blocks {SHOP}, so that its other answers prove nothing"
            );
        }
        Ok(())
    }

    fn resolves(&self, member: usize, name: &str) -> anyhow::Result<bool> {
        let host = self.site.cluster.node(member).host();
        let address: IpAddr = if self.tablet_address.contains(':') {
            ipv6_address(member + 1).parse()?
        } else {
            host.ip.into()
        };
        let server = SocketAddr::new(address, host.dns.port());
        let query = Query::new(name, RecordType::A);
        let tablet = self.site.cluster.node(TABLET_HOST).host();
        let source = &self.tablet_address;
        let response = tablet.enter(|| exchange(source, server, &query))?;
        match response.answers.first().map(|record| &record.data) {
            Some(RData::A(address)) => Ok(address.0 != Ipv4Addr::UNSPECIFIED),
            _ => bail!("member {member} neither blocks nor resolves {name}: {response}"),
        }
    }

    /// Runs a command, and returns its confirmation as one line.
    fn command(&mut self, member: usize, line: &str) -> anyhow::Result<String> {
        self.history.push(format!("  member {member}: {line}"));
        let output = self.site.command(member, line)?;
        let text = output.split_whitespace().collect::<Vec<_>>().join(" ");
        self.history.push(format!("    {text}"));
        Ok(text)
    }

    fn ip(&self, host: usize, commands: &str) -> anyhow::Result<()> {
        let node = self.site.cluster.node(host);
        let namespace = node
            .host()
            .namespace
            .as_ref()
            .context("the host has no namespace")?;
        namespace
            .run(&["ip", "-batch", "-"], &format!("{commands}\n"))
            .map(drop)
    }

    fn next_number(&mut self) -> usize {
        self.counter += 1;
        self.counter
    }
}

fn ipv6_address(number: usize) -> String {
    format!("fd99::{number}")
}
