//! The table of pools.

use portolan_inspection::AddressPoolItem;

use super::columns::table;

/// Formats pools as a table with one line per address.
pub(crate) fn show_pools(pools: &[AddressPoolItem]) -> Vec<String> {
    if pools.is_empty() {
        return vec!["No pools are configured.".to_owned()];
    }
    let mut rows = vec![
        [
            "POOL", "ADDRESS", "TIER", "STATE", "SERVED", "VOTES", "CAUSE",
        ]
        .map(str::to_owned),
    ];
    for pool in pools {
        rows.extend(pool.targets.iter().map(|it| {
            [
                pool.name.clone(),
                pool.label(&it.address),
                it.tier.to_string(),
                it.state.to_string(),
                if pool.container {
                    "-"
                } else if pool.addresses.contains(&it.address) {
                    "yes"
                } else {
                    "no"
                }
                .to_owned(),
                format!("{}/{}", it.votes_up, it.votes_up + it.votes_down),
                it.cause.clone().unwrap_or_default(),
            ]
        }));
        for other in pool
            .addresses
            .iter()
            .filter(|address| pool.targets.iter().all(|it| it.address != **address))
        {
            rows.push([&pool.name, other, "-", "-", "yes", "-", "all_down"].map(str::to_owned));
        }
        for host in &pool.hosts {
            let pending = host
                .addresses
                .is_empty()
                .then_some("the lookup is in progress");
            if let Some(cause) = host.error.as_deref().or(pending) {
                rows.push(
                    [&pool.name, &host.name, "-", "unresolved", "-", "-", cause].map(str::to_owned),
                );
            }
        }
        if pool.targets.is_empty() && !pool.all_down {
            rows.push(
                [
                    &pool.name,
                    "-",
                    "-",
                    "unknown",
                    "no",
                    "-",
                    "no public address",
                ]
                .map(str::to_owned),
            );
        }
    }
    table(&rows)
}
