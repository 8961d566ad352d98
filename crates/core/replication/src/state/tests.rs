use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use portolan_table::{HoldReason, RecordRow};

use super::*;
use crate::wire::tests::origin;
use crate::wire::{
    AntiEntropyDigestEntry, Digest, RecordSetChange, RecordSetDelta, RecordSetRequest,
    RecordSetSnapshot, RecordSetVersion, RestartNotice,
};

mod desired_sets;
mod fuzz;
mod handover;
mod hold;
mod items;
mod large;
mod later_releases;
mod membership;
mod repair;
mod sharing;

/// A replication state machine with a simulated clock and table.
struct ReplicationFixture {
    replication: ReplicationState,
    now: Instant,
    /// The remote records that are served.
    table: BTreeMap<(MemberId, u64), Vec<RecordRow>>,
    /// The response of every host that is probed.
    hosts: HostResponse,
}

impl ReplicationFixture {
    /// Creates the member `me`, alone and with default rules, apart from a hold that is short enough to simulate.
    fn new() -> Self {
        Self::with(ReplicationRules {
            hold_limit: Duration::from_millis(hold::LIMIT_MS),
            ..ReplicationRules::default()
        })
    }

    /// Creates the member `me` with `cluster_dead_hold 0s`, so that it holds no failed member.
    fn without_dead_hold() -> Self {
        Self::with(ReplicationRules {
            dead_hold: Some(Duration::ZERO),
            ..ReplicationRules::default()
        })
    }

    /// Creates the member `me` with the given rules.
    #[expect(clippy::disallowed_methods, reason = "any instant will do")]
    fn with(rules: ReplicationRules) -> Self {
        let now = Instant::now();
        let mut fixture = Self {
            replication: ReplicationState::new(id("me", 1), rules, 1, now),
            now,
            table: BTreeMap::new(),
            hosts: HostResponse::Silent,
        };
        fixture.joined(&id("me", 1), 1);
        fixture
    }

    /// Calls the state machine and applies its changes to the table.
    fn act(
        &mut self,
        what: impl FnOnce(&mut ReplicationState, Instant) -> ReplicationActions,
    ) -> ReplicationActions {
        let actions = what(&mut self.replication, self.now);
        for change in &actions.changes {
            let key = (change.member.clone(), change.key);
            if change.rows.is_empty() {
                self.table.remove(&key);
            } else {
                self.table.insert(key, change.rows.clone());
            }
        }
        let remote = self
            .replication
            .served_remote_records()
            .into_iter()
            .map(|change| ((change.member, change.key), change.rows));
        assert_eq!(remote.collect::<BTreeMap<_, _>>(), self.table);
        actions
    }

    /// Makes a member join at the address that ends in the octet `address`.
    fn joined(&mut self, who: &MemberId, address: u8) -> ReplicationActions {
        self.act(|replication, now| replication.member_joined(who.clone(), at(address), now))
    }

    fn receive(&mut self, message: &ClusterMessage) -> ReplicationActions {
        let octets = message.encode();
        self.act(|replication, now| replication.receive(&octets, now))
    }

    fn local(&mut self, changes: Vec<LocalRecordChange>) -> ReplicationActions {
        self.act(|replication, now| replication.apply_local(changes, now))
    }

    /// Advances the clock by `millis`, running every tick that becomes due and answering its probes.
    fn advance(&mut self, millis: u64) -> ReplicationActions {
        let end = self.now + Duration::from_millis(millis);
        let mut all = ReplicationActions::default();
        while let Some(due) = self.replication.next_deadline().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            let actions = self.act(ReplicationState::tick);
            let response = self.hosts;
            for (id, _) in &actions.probes {
                let probed =
                    self.act(|replication, now| replication.host_probed(id, response, now));
                all.changes.extend(probed.changes);
                all.notices.extend(probed.notices);
            }
            all.probes.extend(actions.probes);
            all.changes.extend(actions.changes);
            all.sends.extend(actions.sends);
            all.gossip.extend(actions.gossip);
            all.notices.extend(actions.notices);
        }
        self.now = end;
        all
    }

    /// Makes the member `a` join with one record at version 1.
    fn with_a(&mut self) -> MemberId {
        let a = id("a", 1);
        self.joined(&a, 2);
        self.receive(&snapshot(&a, 1, 1, &[7]));
        a
    }

    /// Returns the held sources as `member/key`.
    fn held(&self) -> Vec<String> {
        let is_held = |row: &RecordRow| row.state.hold == Some(HoldReason::MemberDown);
        self.table
            .iter()
            .filter(|(_, rows)| rows.iter().all(is_held))
            .map(|((member, key), _)| format!("{}/{key}", member.name()))
            .collect()
    }

    /// Returns the served sources as `member/key`.
    fn served(&self) -> Vec<String> {
        self.table
            .keys()
            .map(|(member, key)| format!("{}/{key}", member.name()))
            .collect()
    }
}

fn id(name: &str, boot: u64) -> MemberId {
    MemberId::new(name, boot)
}

fn at(last: u8) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, last)), 7_946)
}

fn row(owner: &str, last: u8) -> RecordRow {
    RecordRow::new(owner.parse().unwrap(), at(last).ip().into(), 60)
}

fn source(key: u64) -> SourceRecords {
    SourceRecords::new(
        origin("a source", "web"),
        vec![row(&format!("c{key}.lan"), 9)],
    )
}

/// Returns a change that gives a local source one record.
fn local(key: u64) -> LocalRecordChange {
    let SourceRecords { origin, rows, .. } = source(key);
    LocalRecordChange { key, origin, rows }
}

/// Returns a change that withdraws a local source.
fn gone(key: u64) -> LocalRecordChange {
    let origin = SourceOrigin::titled("a source");
    LocalRecordChange {
        key,
        origin,
        rows: Vec::new(),
    }
}

/// Returns a delta in epoch 1.
fn delta(owner: &MemberId, first: u64, ops: Vec<RecordSetChange>) -> ClusterMessage {
    ClusterMessage::Delta(RecordSetDelta {
        owner: owner.clone(),
        epoch: 1,
        first,
        ops,
    })
}

fn put(key: u64) -> RecordSetChange {
    RecordSetChange::Put(key, source(key))
}

/// Returns a complete snapshot with these sources.
fn snapshot(owner: &MemberId, epoch: u64, version: u64, keys: &[u64]) -> ClusterMessage {
    ClusterMessage::Snapshot(RecordSetSnapshot {
        owner: owner.clone(),
        stamp: RecordSetVersion { epoch, version },
        complete: true,
        entries: keys.iter().map(|key| (*key, source(*key))).collect(),
    })
}

/// Returns the snapshot of a process that has not listed its containers.
fn incomplete_snapshot(owner: &MemberId) -> ClusterMessage {
    ClusterMessage::Snapshot(RecordSetSnapshot {
        owner: owner.clone(),
        stamp: RecordSetVersion {
            epoch: 1,
            version: 0,
        },
        complete: false,
        entries: Vec::new(),
    })
}

/// Returns a digest with one entry.
fn digest(from: &MemberId, owner: &MemberId, version: u64, beat: u64) -> ClusterMessage {
    ClusterMessage::Digest(Digest {
        from: from.clone(),
        reply: false,
        entries: vec![AntiEntropyDigestEntry {
            owner: owner.clone(),
            stamp: RecordSetVersion { epoch: 1, version },
            beat,
        }],
    })
}

fn bye(owner: &MemberId, hold_ms: u64) -> ClusterMessage {
    let stamp = RecordSetVersion {
        epoch: 1,
        version: 1,
    };
    ClusterMessage::Bye(LeaveNotice {
        owner: owner.clone(),
        stamp,
        hold_ms,
    })
}

/// Decodes the direct messages, each with its recipient's name.
fn sent(actions: &ReplicationActions) -> Vec<(String, ClusterMessage)> {
    actions
        .sends
        .iter()
        .map(|send| {
            (
                send.to.name().into(),
                ClusterMessage::decode(&send.octets).unwrap(),
            )
        })
        .collect()
}

/// Returns the recipient and set owner of each pull request.
fn pulls(actions: &ReplicationActions) -> Vec<(String, String)> {
    let pull = |(to, message)| match message {
        ClusterMessage::Pull(pull) => Some((to, pull.owner.name().into())),
        _ => None,
    };
    sent(actions).into_iter().filter_map(pull).collect()
}

/// Returns the reasons of all withdrawals.
fn withdrawals(actions: &ReplicationActions) -> Vec<RecordWithdrawalReason> {
    let why = |notice: &ReplicationNotice| match notice {
        ReplicationNotice::Withdrawn { why, .. } => Some(*why),
        _ => None,
    };
    actions.notices.iter().filter_map(why).collect()
}
