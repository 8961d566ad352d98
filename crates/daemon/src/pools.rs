//! The pools in effect: their votes, and `portolan pools`.

use std::process::ExitCode;

use portolan_console::{List, PoolItem, show_pools};
use portolan_target::{Ballot, Count};
use tokio_util::sync::CancellationToken;

use crate::ask::Server;
use crate::cli::{Asker, Options};
use crate::clusters::Running;
use crate::source::{Source, SourceParts};
use crate::tell::{DEGRADED, finish, read, show};
use crate::url::escaped;

/// Serves the pools among `sources`. Until `stop` they vote in the first of `clusters`.
pub(crate) fn hand_over(
    sources: &[Source],
    clusters: &[Running],
    parts: &SourceParts,
    stop: &CancellationToken,
) {
    let groups: Vec<_> = sources
        .iter()
        .filter_map(|it| it.shown().tellers.pools().cloned())
        .collect();
    let mut members = clusters.iter().map(|it| it.cluster.votes());
    let voter = if groups.is_empty() {
        None
    } else {
        members.next()
    };
    parts.pools.serve(groups);
    match voter {
        Some((ballot, count)) => {
            let work = parts.pools.clone().vote(ballot, count);
            parts
                .tasks
                .spawn(stop.clone().run_until_cancelled_owned(work));
        }
        None => parts.pools.hear(Count::default()),
    }
    for (ballot, _) in members {
        ballot.send_replace(Ballot::new());
    }
}

/// `portolan pools`.
pub(crate) fn command(options: &Options, asker: &Asker) -> ExitCode {
    finish(
        Server::find(options, asker.at.as_deref()).and_then(|server| {
            let page = |after: &str| {
                read::<List<PoolItem>>(&server.get(&format!("/api/v1/pools?limit=20{after}"))?)
            };
            let mut list = page("")?;
            while let Some(next) = &list.next {
                let more = page(&format!("&after={}", escaped(next)))?;
                list.items.extend(more.items);
                list.next = more.next;
            }
            show(
                asker,
                &serde_json::to_string(&list)?,
                show_pools(&list.items),
            );
            Ok(if list.items.iter().any(PoolItem::is_degraded) {
                DEGRADED
            } else {
                0
            })
        }),
    )
}
