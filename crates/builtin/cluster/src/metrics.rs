//! Metrics of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_metrics::{gauge_value, metrics};
use portolan_replication::{MemberReplicationStatus, MemberState, RecordWithdrawalReason};
use prometheus::{
    Histogram, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry, exponential_buckets,
};

use crate::gossip::DropCounts;

metrics! {
    /// The metric families of the cluster.
    #[derive(Clone, Debug)]
    pub struct ClusterMetrics {
        members: IntGaugeVec = (
            "portolan_cluster_members",
            "Cluster members by state. This server has the state 'self'.",
            ["state"],
        ),
        records: IntGaugeVec = (
            "portolan_cluster_records",
            "Records of each member that this server serves.",
            ["member"],
        ),
        version: IntGaugeVec = (
            "portolan_cluster_version",
            "Version of each member's records on this server.",
            ["member"],
        ),
        pub(crate) name_clashes: IntCounter = (
            "portolan_cluster_name_clashes_total",
            "Detected pairs of members with the same name.",
        ),
        pub(crate) joined: IntCounter = ("portolan_cluster_joined_total", "Members that joined."),
        withdrawals: IntCounterVec = (
            "portolan_cluster_withdrawals_total",
            "Members whose records were withdrawn, by reason.",
            ["reason"],
        ),
        pub(crate) digests: IntCounter = ("portolan_cluster_digests_total", "Digests sent."),
        pub(crate) pulls: IntCounter =
            ("portolan_cluster_pulls_total", "Requests for the full record set of a member."),
        pub(crate) gaps: IntCounter = (
            "portolan_cluster_gaps_total",
            "Updates that arrived before an earlier update that they depend on.",
        ),
        pub(crate) bad_messages: IntCounter =
            ("portolan_cluster_bad_messages_total", "Messages that could not be read."),
        pub(crate) refused_records: IntCounter = (
            "portolan_cluster_refused_records_total",
            "Records of other members that were ignored.",
        ),
        unshared_records: IntGauge = (
            "portolan_cluster_unshared_records",
            "Records of this member that exceed the limit and are not shared.",
        ),
        refused: IntCounterVec = (
            "portolan_cluster_refused_total",
            "Items that the membership protocol rejected or dropped, by kind.",
            ["what"],
        ),
        pub(crate) send_errors: IntCounter =
            ("portolan_cluster_send_errors_total", "Messages to a member that could not be sent."),
        joins: IntCounterVec = (
            "portolan_cluster_joins_total",
            "Attempts to join a member by its address, by result.",
            ["result"],
        ),
        pub(crate) convergence: Histogram = (
            "portolan_cluster_convergence_seconds",
            "Time from detecting that the copy of a member's records is outdated until \
             it is current again.",
            exponential_buckets(0.001, 2.0, 15)?,
        ),
        /// The per-cluster values from which the gauges are computed.
        gauge_state: Arc<Mutex<ClusterGaugeState>>,
    }
}

/// One cluster's contribution to the process-wide gauges. It is removed on drop.
#[derive(Debug)]
pub(crate) struct ClusterGauges {
    families: ClusterMetrics,
    /// The key of this cluster in the shared gauge state.
    number: u64,
}

/// The gauge values of all clusters in this process.
#[derive(Debug, Default)]
struct ClusterGaugeState {
    /// The values of each cluster, by its number.
    clusters: BTreeMap<u64, ClusterStats>,
    /// The last cluster number assigned.
    last: u64,
    /// The member names that currently have a time series in the record count gauge.
    record_series: BTreeSet<String>,
    /// The member names that currently have a time series in the version gauge.
    version_series: BTreeSet<String>,
}

/// The gauge values of one cluster.
#[derive(Debug, Default)]
struct ClusterStats {
    /// Members by state.
    states: BTreeMap<&'static str, i64>,
    /// The number of records of each member, by member name.
    records: BTreeMap<String, i64>,
    /// The record set version of each member, by member name.
    versions: BTreeMap<String, i64>,
    /// The number of our own records that are not replicated because they exceed the per-member
    /// limit.
    unshared: i64,
}

/// The withdrawal reasons whose series are always exported.
const WITHDRAWALS: [RecordWithdrawalReason; 4] = [
    RecordWithdrawalReason::Left,
    RecordWithdrawalReason::Failed,
    RecordWithdrawalReason::Replaced,
    RecordWithdrawalReason::Silent,
];

impl ClusterMetrics {
    /// Registers the metrics, and creates the series that are always exported.
    ///
    /// # Errors
    ///
    /// Fails if one of them is already registered.
    pub fn new(registry: &Registry) -> prometheus::Result<Self> {
        let families = Self::register(registry)?;
        families.refused(DropCounts::default(), DropCounts::default());
        families.refused.with_label_values(&["pull"]).inc_by(0);
        for state in MemberState::LISTED.map(MemberState::as_str) {
            families.members.with_label_values(&[state]).set(0);
        }
        for why in WITHDRAWALS {
            families.withdrawn(why, 0);
        }
        for result in ["joined", "failed"] {
            families.joins.with_label_values(&[result]).inc_by(0);
        }
        Ok(families)
    }

    /// Counts members whose records were withdrawn.
    pub(crate) fn withdrawn(&self, why: RecordWithdrawalReason, members: u64) {
        let reason = why.as_str();
        self.withdrawals
            .with_label_values(&[reason])
            .inc_by(members);
    }

    /// Counts an attempt to join a member.
    pub(crate) fn tried_to_join(&self, joined: bool) {
        let result = if joined { "joined" } else { "failed" };
        self.joins.with_label_values(&[result]).inc();
    }

    /// Adds the increase of the drop counters since `before`.
    pub(crate) fn refused(&self, before: DropCounts, now: DropCounts) {
        for (what, before, now) in [
            ("event", before.dropped, now.dropped),
            ("member", before.members, now.members),
            ("connection", before.connections, now.connections),
            ("datagram", before.datagrams, now.datagrams),
            ("oversized", before.oversized, now.oversized),
            ("foreign", before.foreign, now.foreign),
            ("pruned", before.pruned, now.pruned),
        ] {
            let refused = self.refused.with_label_values(&[what]);
            refused.inc_by(now.saturating_sub(before));
        }
    }

    /// Counts a peer's request for a record set that the rate limit dropped.
    pub(crate) fn refused_pull(&self) {
        self.refused.with_label_values(&["pull"]).inc();
    }

    /// Creates the gauge handle for another cluster.
    pub(crate) fn gauges(&self) -> ClusterGauges {
        let mut gauge_state = self.gauge_state.lock();
        gauge_state.last += 1;
        let number = gauge_state.last;
        drop(gauge_state);
        ClusterGauges {
            families: self.clone(),
            number,
        }
    }

    /// Recomputes the gauges. Series that remain are never reset, so a concurrent scrape sees
    /// either the old or the new value.
    fn update(&self, gauge_state: &mut ClusterGaugeState) {
        let clusters = gauge_state.clusters.values();
        for state in MemberState::LISTED.map(MemberState::as_str) {
            let count = clusters.clone().filter_map(|stats| stats.states.get(state));
            self.members.with_label_values(&[state]).set(count.sum());
        }
        let unshared = clusters.clone().map(|stats| stats.unshared).sum();
        self.unshared_records.set(unshared);

        let mut records = BTreeMap::new();
        let mut versions = BTreeMap::new();
        for stats in clusters {
            for (name, count) in &stats.records {
                *records.entry(name.clone()).or_insert(0) += count;
            }
            for (name, version) in &stats.versions {
                let highest = versions.entry(name.clone()).or_insert(0);
                *highest = version.max(highest).to_owned();
            }
        }
        set_all(&self.records, &mut gauge_state.record_series, &records);
        set_all(&self.version, &mut gauge_state.version_series, &versions);
    }
}

impl ClusterGauges {
    /// Updates the gauges from this cluster's members.
    pub(crate) fn set_members(&self, views: &[MemberReplicationStatus]) {
        let mut stats = ClusterStats::default();
        for view in views {
            let name = view.id.name();
            *stats.states.entry(view.state.as_str()).or_insert(0) += 1;
            // Members with the same name, including restarts of one, are summed.
            if view.served {
                *stats.records.entry(name.to_owned()).or_insert(0) += gauge_value(view.records);
            }
            let version = stats.versions.entry(name.to_owned()).or_insert(0);
            *version = gauge_value(view.version).max(*version);
        }
        let mut gauge_state = self.families.gauge_state.lock();
        let before = gauge_state.clusters.entry(self.number).or_default();
        stats.unshared = before.unshared;
        *before = stats;
        self.families.update(&mut gauge_state);
    }

    /// Sets the number of our own records that are not replicated because they exceed the
    /// per-member limit.
    pub(crate) fn unshared(&self, records: usize) {
        let mut gauge_state = self.families.gauge_state.lock();
        gauge_state
            .clusters
            .entry(self.number)
            .or_default()
            .unshared = gauge_value(records);
        self.families.update(&mut gauge_state);
    }
}

impl Drop for ClusterGauges {
    fn drop(&mut self) {
        let mut gauge_state = self.families.gauge_state.lock();
        gauge_state.clusters.remove(&self.number);
        self.families.update(&mut gauge_state);
    }
}

/// Sets the series for the names in `now`, and removes those that are only in `before`.
fn set_all(gauges: &IntGaugeVec, before: &mut BTreeSet<String>, now: &BTreeMap<String, i64>) {
    for (name, value) in now {
        gauges.with_label_values(&[name]).set(*value);
    }
    for name in before.iter().filter(|name| !now.contains_key(*name)) {
        // This cannot fail, because the series was set before.
        drop(gauges.remove_label_values(&[name]));
    }
    *before = now.keys().cloned().collect();
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[test]
    fn the_gauges_of_the_clusters_of_a_process_add_up() {
        let (registry, families) = families();
        let one = families.gauges();
        let other = families.gauges();
        one.set_members(&[
            view("a", 1, MemberState::Local, 3, 5),
            view("b", 1, MemberState::Alive, 2, 7),
        ]);
        one.unshared(4);
        other.set_members(&[
            view("a", 2, MemberState::Local, 1, 9),
            view("c", 1, MemberState::Alive, 8, 1),
        ]);
        other.unshared(1);
        let read = |name: &str, label: &str| read(&registry, name, label);
        assert_eq!(read("portolan_cluster_members", "self"), Some(2));
        assert_eq!(read("portolan_cluster_members", "alive"), Some(2));
        assert_eq!(read("portolan_cluster_records", "a"), Some(4));
        assert_eq!(read("portolan_cluster_records", "b"), Some(2));
        assert_eq!(read("portolan_cluster_version", "a"), Some(9));
        assert_eq!(families.unshared_records.get(), 5);
        one.set_members(&[view("a", 1, MemberState::Local, 3, 6)]);
        assert_eq!(families.unshared_records.get(), 5);
        assert_eq!(read("portolan_cluster_records", "b"), None);
        assert_eq!(read("portolan_cluster_version", "b"), None);
        drop(other);
        assert_eq!(read("portolan_cluster_records", "a"), Some(3));
        assert_eq!(read("portolan_cluster_version", "a"), Some(6));
        assert_eq!(read("portolan_cluster_records", "c"), None);
        assert_eq!(families.unshared_records.get(), 4);
    }

    #[test]
    fn remaining_gauge_is_present_in_every_concurrent_scrape() {
        let (registry, families) = families();
        let gauges = families.gauges();
        let views: Vec<MemberReplicationStatus> = (0..50)
            .map(|n| view(&format!("m{n}"), n, MemberState::Alive, 3, 1))
            .collect();
        gauges.set_members(&views);
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for _ in 0..500 {
                    gauges.set_members(&views);
                }
                is_over.store(true, Ordering::Release);
            });
            while !is_over.load(Ordering::Acquire) {
                assert_eq!(read(&registry, "portolan_cluster_records", "m49"), Some(3));
            }
        });
    }

    fn families() -> (Registry, ClusterMetrics) {
        let registry = Registry::new();
        let families = ClusterMetrics::new(&registry).unwrap();
        (registry, families)
    }

    fn view(
        name: &str,
        boot: u64,
        state: MemberState,
        records: usize,
        version: u64,
    ) -> MemberReplicationStatus {
        MemberReplicationStatus {
            version,
            records,
            served: true,
            ..crate::testing::view(name, boot, 1, state)
        }
    }

    /// Reads a gauge from the text exposition, as a scraper would.
    fn read(registry: &Registry, name: &str, label: &str) -> Option<i64> {
        let text = prometheus::TextEncoder::new()
            .encode_to_string(&registry.gather())
            .unwrap();
        let line = text.lines().find(|line| {
            line.starts_with(&format!("{name}{{")) && line.contains(&format!("\"{label}\""))
        });
        line.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap())
    }
}
