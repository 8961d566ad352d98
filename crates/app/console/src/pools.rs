//! The API types for pools, and their descriptions.

use serde::Deserialize;
use serde::Serialize;

use crate::columns::table;
use crate::phrase::join_abridged;
use crate::shape::Explanation;

/// A pool, or a container whose health check fails, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolItem {
    /// The pool's first name, or `container NAME`.
    pub name: String,
    /// Whether this is a container. A container lists only the targets that are down, and no
    /// addresses.
    #[serde(default)]
    pub container: bool,
    /// The addresses that the pool currently answers with.
    pub addresses: Vec<String>,
    /// Whether no target is up.
    pub all_down: bool,
    /// The targets whose addresses are known.
    pub targets: Vec<PoolTargetItem>,
    /// The host names among the targets, except those that are disabled.
    #[serde(default)]
    pub hosts: Vec<PoolHostItem>,
}

/// A host name that is a target of a pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolHostItem {
    /// The host name.
    pub name: String,
    /// The addresses of the last successful lookup.
    pub addresses: Vec<String>,
    /// The error of the latest lookup, if it failed.
    pub error: Option<String>,
}

/// One target of a pool and its health, as listed in the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolTargetItem {
    /// The target's address.
    pub address: String,
    /// The target's tier, starting at 1.
    pub tier: usize,
    /// `unknown`, `up`, `down` or `off`.
    pub state: String,
    /// The number of cluster members that see the target as up.
    pub votes_up: usize,
    /// The number of cluster members that see the target as down.
    pub votes_down: usize,
    /// The check that fails on this host, and its error.
    pub cause: Option<String>,
}

/// The maximum number of targets named in one sentence.
const MAX_NAMED: usize = 3;

impl PoolItem {
    /// Returns whether a target is down or cannot be resolved, or the pool has no address.
    pub fn is_degraded(&self) -> bool {
        self.all_down
            || self.addresses.is_empty()
            || self.targets.iter().any(|it| it.state == "down")
            || self.hosts.iter().any(|it| it.error.is_some())
    }

    /// Returns an address, followed by the host name that it belongs to, if any.
    fn label(&self, address: &String) -> String {
        let hosts = self
            .hosts
            .iter()
            .filter(|it| it.addresses.contains(address));
        match hosts.min_by_key(|it| it.error.is_some()) {
            Some(host) => format!("{address} ({})", host.name),
            None => address.clone(),
        }
    }

    /// Returns a sentence that lists the unavailable targets and the reasons; empty if there are
    /// none.
    pub(crate) fn unavailable_targets(&self) -> String {
        let with = |state: &'static str| self.targets.iter().filter(move |it| it.state == state);
        let clauses = with("down").chain(with("off")).filter_map(
            |PoolTargetItem {
                 address,
                 state,
                 cause,
                 ..
             }| match &**state {
                "down" => Some(format!(
                    "{address} is down ({})",
                    cause.as_deref().unwrap_or("reported by other members")
                )),
                "off" => Some(format!("{address} is disabled")),
                _ => None,
            },
        );
        let unresolved = self.hosts.iter().filter_map(|host| {
            Some(format!(
                "{} cannot be resolved ({})",
                host.name,
                host.error.as_ref()?
            ))
        });
        match &clauses.chain(unresolved).collect::<Vec<_>>()[..] {
            [] => String::new(),
            clauses => format!("{}.", join_abridged(clauses, MAX_NAMED)),
        }
    }
}

impl Explanation {
    /// Adapts the explanation to a name whose addresses `pool` selects.
    pub fn for_pool(self, pool: &PoolItem) -> Self {
        let (name, unavailable) = (&pool.name, pool.unavailable_targets());
        let is_backup = pool
            .targets
            .iter()
            .any(|it| it.tier > 1 && pool.addresses.contains(&it.address));
        let (cause, text) = match pool.all_down {
            false if pool.targets.is_empty() => return self.without_public_address(),
            true => (
                "all_down",
                format!(
                    "No target of the pool {name} is up, so its all_down setting applies. {unavailable}"
                ),
            ),
            false if is_backup => (
                "pool",
                format!("The pool {name} answers with a backup. {unavailable}"),
            ),
            false => (
                "pool",
                format!("The answer comes from the pool {name}. {unavailable}"),
            ),
        };
        Self {
            cause: cause.to_owned(),
            text: text.trim_end().to_owned(),
            remedy: pool
                .is_degraded()
                .then(|| "Run portolan pools to see the state of each target.".to_owned()),
            near: Vec::new(),
            ..self
        }
    }

    /// Adapts the explanation to a name that points to this host's public address, which is
    /// unknown.
    pub fn without_public_address(self) -> Self {
        Self {
            cause: "no_public_address".to_owned(),
            text: "The name points to this host's public address, which is unknown.".to_owned(),
            remedy: Some("Run portolan wan to see why.".to_owned()),
            near: Vec::new(),
            ..self
        }
    }

    /// Adds that `containers` fail their health checks. `is_elsewhere` means that only another host
    /// knows the reason for one of them, and `is_served` that their addresses are served anyway.
    pub fn with_failing(self, containers: &[String], is_elsewhere: bool, is_served: bool) -> Self {
        let served = if is_served {
            " No address passes its check, so all are served."
        } else {
            ""
        };
        let remedy = if is_elsewhere {
            "Run portolan pools on that host to see why."
        } else {
            "Fix the service, or its label portolan.check."
        };
        Self {
            cause: "check_fails".to_owned(),
            text: format!(
                "{} The check fails for {}.{served}",
                self.text,
                join_abridged(containers, MAX_NAMED)
            ),
            remedy: Some(remedy.to_owned()),
            ..self
        }
    }
}

/// Formats pools as a table with one line per address.
pub fn show_pools(pools: &[PoolItem]) -> Vec<String> {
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
                it.state.clone(),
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
