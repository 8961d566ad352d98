//! Activates the pools of a configuration and their cluster voting, and implements
//! `portolan pools`.

use std::process::ExitCode;

use portolan_console::ListPage;
use portolan_console::PoolItem;
use portolan_console::show_pools;
use portolan_target::HealthBallot;
use portolan_target::PeerVotes;
use tokio_util::sync::CancellationToken;

use crate::admin_client::AdminTarget;
use crate::cli::ServerArgs;
use crate::cli::ServerOptions;
use crate::clusters::RunningMember;
use crate::inspect::EXIT_DEGRADED;
use crate::inspect::finish;
use crate::inspect::parse_response;
use crate::inspect::show;
use crate::source::RunningSource;
use crate::source::SourceServices;
use crate::url::escaped;

/// Serves the pools among `sources`. They exchange health votes in the first of `clusters` until
/// `stop` is cancelled.
pub(crate) fn hand_over(
    sources: &[RunningSource],
    clusters: &[RunningMember],
    parts: &SourceServices,
    stop: &CancellationToken,
) {
    let groups: Vec<_> = sources
        .iter()
        .filter_map(|it| it.info().inspector.pools().cloned())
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
        None => parts.pools.set_votes(PeerVotes::default()),
    }
    for (ballot, _) in members {
        ballot.send_replace(HealthBallot::new());
    }
}

/// Runs `portolan pools`.
pub(crate) fn command(options: &ServerOptions, args: &ServerArgs) -> ExitCode {
    finish(
        AdminTarget::find(options, args.at.as_deref()).and_then(|server| {
            let page = |after: &str| {
                parse_response::<ListPage<PoolItem>>(
                    &server.get(&format!("/api/v1/pools?limit=20{after}"))?,
                )
            };
            let mut list = page("")?;
            while let Some(next) = &list.next {
                let more = page(&format!("&after={}", escaped(next)))?;
                list.items.extend(more.items);
                list.next = more.next;
            }
            show(
                args,
                &serde_json::to_string(&list)?,
                show_pools(&list.items),
            );
            Ok(if list.items.iter().any(PoolItem::is_degraded) {
                EXIT_DEGRADED
            } else {
                0
            })
        }),
    )
}
