//! Pools and checks in the API.

use portolan_console::{Explanation, HostItem, List, PoolItem, TargetItem};
use portolan_docker::FailingCheck;
use portolan_pool::PoolStatus;
use portolan_table::{Reason, Source};

use super::facts::Gathered;
use super::parameters::Fault;
use super::{Console, parameters};
use crate::at_work::Layout;

// === impl Console ===

impl Console {
    /// The pools that the query of a URL asks for.
    pub(super) fn pools(&self, query: &str) -> Result<List<PoolItem>, Fault> {
        // Pools of several blocks may have one name, so they go by their places.
        let all = self.pool_items().enumerate().collect();
        let list = List::part(all, &parameters::part(query)?, |(place, _)| {
            place.to_string()
        });
        let List { items, total, next } = list.ok_or_else(parameters::gone)?;
        Ok(List {
            items: items.into_iter().map(|(_, pool)| pool).collect(),
            total,
            next,
        })
    }

    /// All pools, then the containers whose checks fail.
    fn pool_items(&self) -> impl Iterator<Item = PoolItem> {
        let failing = failing_checks(&self.0.at_work.load());
        let containers: Vec<_> = failing
            .chunk_by(|one, next| one.source == next.source)
            .filter_map(container)
            .collect();
        self.0
            .pools
            .statuses()
            .into_iter()
            .map(item)
            .chain(containers)
    }
}

/// Adds what health and the public address have to do with an answer.
pub(super) fn explain(
    told: Explanation,
    gathered: &Gathered,
    trace: &portolan_server::Trace,
) -> Explanation {
    let is_plain = matches!(
        &*told.cause,
        "known" | "wildcard" | "other_type" | "zone" | "not_in_zone"
    );
    if !is_plain || !matches!(&*told.question.rtype, "A" | "AAAA") {
        return told;
    }
    let rows = || {
        gathered
            .rows
            .iter()
            .filter(|held| Some(held.row.layer) == trace.local.decider)
    };
    // Otherwise a zone has answered from its own records.
    let is_heard = told.records.is_empty() || !gathered.facts.owners.is_empty();
    let Some(first) = rows().next().filter(|_| is_heard) else {
        return told;
    };
    if let Source::Pool(name) = &first.row.source {
        let mut sources = gathered
            .layout
            .sources
            .iter()
            .filter(|it| it.has(first.row.layer));
        return match sources.find_map(|it| it.tellers.pools()?.status(name)) {
            Some(pool) => told.of_pool(&item(pool)),
            None => told,
        };
    }
    if rows().all(|held| held.row.hidden == Some(Reason::NoAddress)) {
        return told.without_public_address();
    }
    let checks = failing_checks(&gathered.layout);
    let (mut failing, mut is_elsewhere, mut is_served) = (Vec::new(), false, false);
    for held in rows() {
        let check = checks
            .iter()
            .find(|it| it.source == held.row.source && held.row.rdata == it.address.into());
        if let Some(cause) = check.and_then(FailingCheck::cause) {
            failing.push(format!("{} ({cause})", held.owner.phrase()));
            is_served |= held.row.hidden.is_none();
        } else if held.row.hidden == Some(Reason::Down) {
            failing.push(held.owner.phrase());
            is_elsewhere = true;
        }
    }
    failing.sort_unstable();
    failing.dedup();
    if failing.is_empty() {
        told
    } else {
        told.with_failing(&failing, is_elsewhere, is_served)
    }
}

/// A pool as people are told.
fn item(pool: PoolStatus) -> PoolItem {
    let targets = pool.targets.into_iter().map(|(target, cause)| TargetItem {
        address: target.address.to_string(),
        tier: usize::from(target.tier) + 1,
        state: target.state.as_str().to_owned(),
        votes_up: target.votes.up.into(),
        votes_down: target.votes.down.into(),
        cause,
    });
    let hosts = pool.hosts.into_iter().map(|host| HostItem {
        name: host.name.to_string(),
        addresses: host.addresses.iter().map(ToString::to_string).collect(),
        error: host.error,
    });
    PoolItem {
        hosts: hosts.collect(),
        name: pool.name.to_string(),
        container: false,
        addresses: pool.addresses.iter().map(ToString::to_string).collect(),
        all_down: pool.is_all_down,
        targets: targets.collect(),
    }
}

/// The checks of containers that fail on this server.
fn failing_checks(layout: &Layout) -> Vec<FailingCheck> {
    layout
        .sources
        .iter()
        .flat_map(|it| it.tellers.failing_checks())
        .collect()
}

/// The failing checks of one container as people are told.
fn container(checks: &[FailingCheck]) -> Option<PoolItem> {
    let targets = checks.iter().map(|check| TargetItem {
        address: check.address.to_string(),
        tier: 1,
        state: "down".to_owned(),
        votes_up: 0,
        votes_down: 1,
        cause: check.cause(),
    });
    Some(PoolItem {
        name: format!("container {}", checks.first()?.name),
        container: true,
        addresses: Vec::new(),
        all_down: false,
        hosts: Vec::new(),
        targets: targets.collect(),
    })
}
