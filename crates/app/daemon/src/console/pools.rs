//! Pools and health checks in the API.

use portolan_console::Explanation;
use portolan_console::ListPage;
use portolan_console::PoolHostItem;
use portolan_console::PoolItem;
use portolan_console::PoolTargetItem;
use portolan_docker::FailingCheck;
use portolan_pool::PoolStatus;
use portolan_table::HiddenReason;
use portolan_table::RecordSource;

use super::Console;
use super::facts::CollectedFacts;
use super::parameters;
use super::parameters::ParameterError;
use crate::active_config::ConfigLayout;

impl Console {
    /// Returns the requested page of pools.
    pub(super) fn pools(&self, query: &str) -> Result<ListPage<PoolItem>, ParameterError> {
        // Pools in different blocks may share a name, so the cursor is the index.
        let all = self.pool_items().enumerate().collect();
        let list = ListPage::paginate(all, &parameters::pagination(query)?, |(index, _)| {
            index.to_string()
        });
        let ListPage { items, total, next } = list.ok_or_else(parameters::stale_cursor)?;
        Ok(ListPage {
            items: items.into_iter().map(|(_, pool)| pool).collect(),
            total,
            next,
        })
    }

    /// Returns all pools, followed by the containers whose health checks fail.
    fn pool_items(&self) -> impl Iterator<Item = PoolItem> {
        let failing = failing_checks(&self.0.active_config.load());
        let containers: Vec<_> = failing
            .chunk_by(|one, next| one.source == next.source)
            .filter_map(container_item)
            .collect();
        self.0
            .pools
            .statuses()
            .into_iter()
            .map(pool_item)
            .chain(containers)
    }
}

/// Extends an explanation with the effect that health checks and the public address have on the
/// answer.
pub(super) fn explain(
    explanation: Explanation,
    collected: &CollectedFacts,
    trace: &portolan_server::QueryTrace,
) -> Explanation {
    let is_plain = matches!(
        &*explanation.cause,
        "known" | "wildcard" | "other_type" | "zone" | "not_in_zone"
    );
    if !is_plain || !matches!(&*explanation.question.rtype, "A" | "AAAA") {
        return explanation;
    }
    let rows = || {
        collected
            .rows
            .iter()
            .filter(|entry| Some(entry.row.layer) == trace.local.decider)
    };
    // Otherwise a zone has answered from its own records.
    let is_from_rows = explanation.records.is_empty() || !collected.facts.owners.is_empty();
    let Some(first) = rows().next().filter(|_| is_from_rows) else {
        return explanation;
    };
    if let RecordSource::Pool(name) = &first.row.source {
        let mut sources = collected
            .layout
            .sources
            .iter()
            .filter(|it| it.owns_layer(first.row.layer));
        return match sources.find_map(|it| it.inspector.pools()?.status(name)) {
            Some(pool) => explanation.for_pool(&pool_item(pool)),
            None => explanation,
        };
    }
    if rows().all(|entry| entry.row.hidden == Some(HiddenReason::NoAddress)) {
        return explanation.without_public_address();
    }
    let checks = failing_checks(&collected.layout);
    let (mut failing, mut is_elsewhere, mut is_served) = (Vec::new(), false, false);
    for entry in rows() {
        let check = checks
            .iter()
            .find(|it| it.source == entry.row.source && entry.row.rdata == it.address.into());
        if let Some(cause) = check.and_then(FailingCheck::cause) {
            failing.push(format!("{} ({cause})", entry.owner.phrase()));
            is_served |= entry.row.hidden.is_none();
        } else if entry.row.hidden == Some(HiddenReason::Down) {
            failing.push(entry.owner.phrase());
            is_elsewhere = true;
        }
    }
    failing.sort_unstable();
    failing.dedup();
    if failing.is_empty() {
        explanation
    } else {
        explanation.with_failing(&failing, is_elsewhere, is_served)
    }
}

/// Converts a pool's status to its API form.
fn pool_item(pool: PoolStatus) -> PoolItem {
    let targets = pool
        .targets
        .into_iter()
        .map(|(target, cause)| PoolTargetItem {
            address: target.address.to_string(),
            tier: usize::from(target.tier) + 1,
            state: target.state.as_str().to_owned(),
            votes_up: target.votes.up.into(),
            votes_down: target.votes.down.into(),
            cause,
        });
    let hosts = pool.hosts.into_iter().map(|host| PoolHostItem {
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

/// Returns the container health checks that fail on this server.
fn failing_checks(layout: &ConfigLayout) -> Vec<FailingCheck> {
    layout
        .sources
        .iter()
        .flat_map(|it| it.inspector.failing_checks())
        .collect()
}

/// Converts the failing checks of one container to a pool entry of the API. Returns `None` if
/// `checks` is empty.
fn container_item(checks: &[FailingCheck]) -> Option<PoolItem> {
    let targets = checks.iter().map(|check| PoolTargetItem {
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
