//! Reports names of containers and pools that no query can get.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_proto::{Name, Rdata};
use portolan_table::writer::TableObserver;
use portolan_table::{
    RecordServingStatus, RecordSource, RequiredReach, SourceKind, TableRecordListing, TableSnapshot,
};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::hidden::TableRecordsOfName;
use crate::ServerView;
use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::items::UnservedRecordReason;
use crate::text::{capitalize, display_name};

const UNREACHABLE_NAME: ProblemKind = ProblemKind::notice("unreachable_name");

/// The time that the record table must stay unchanged before it is checked for names that no query
/// reaches. Server blocks that read the same Docker engine learn of a container at slightly
/// different times.
const QUIET_PERIOD: Duration = Duration::from_secs(1);

/// The maximum time to wait for the record table to stop changing before checking for unreachable
/// names anyway.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// The pause after a check for unreachable names, as a multiple of the check's duration. This
/// limits the CPU time to 1 %.
const PAUSE_FACTOR: u32 = 100;

const MAX_PAUSE: Duration = Duration::from_mins(1);

/// The maximum number of unreachable names that are reported as problems.
const MAX_NAMES: usize = 100;

struct RecordChangeNotifier(Arc<Notify>);

impl TableObserver for RecordChangeNotifier {
    fn on_table_change(&self) {
        self.0.notify_one();
    }
}

/// Reports the names that no query can reach, checking again after each change of the record table
/// or the configuration. Never returns.
pub async fn run(view: Arc<ServerView>) {
    let reporter = ProblemReporter::new();
    let changed = view.active_config.replaced();
    let observer = Arc::new(RecordChangeNotifier(Arc::clone(&changed)));
    let weak = Arc::<RecordChangeNotifier>::downgrade(&observer);
    view.builder.add_observer(weak).await;
    loop {
        changed.notified().await;
        let quiet = async { while timeout(QUIET_PERIOD, changed.notified()).await.is_ok() {} };
        if timeout(MAX_DELAY, quiet).await.is_err() {
            // The last change may be incomplete, so another check has to follow.
            changed.notify_one();
        }
        let started = Instant::now();
        reporter.replace(UNREACHABLE_NAME, check(&view).await.unwrap_or_default());
        sleep((started.elapsed() * PAUSE_FACTOR).min(MAX_PAUSE)).await;
    }
}

async fn check(view: &ServerView) -> Option<Vec<Problem>> {
    let layout = Arc::clone(&view.active_config.load());
    let has_checked_kind = layout
        .sources
        .iter()
        .flat_map(|source| source.definition.kinds)
        .any(|kind| kind.reach != RequiredReach::None);
    if !has_checked_kind {
        return None;
    }
    let listing = view.list_rows().await?;
    let snapshot = view.server.table().load_full();
    tokio::task::spawn_blocking(move || problems(&listing, &snapshot, &layout))
        .await
        .ok()
}

fn problems(
    listing: &TableRecordListing,
    snapshot: &TableSnapshot,
    layout: &ActiveConfigSnapshot,
) -> Vec<Problem> {
    let checked: Vec<bool> = listing
        .sources()
        .map(|source| source.is_some_and(is_checked))
        .collect();
    let mut names = BTreeSet::new();
    let mut alias_targets = BTreeSet::new();
    listing.for_each(|wire, rows| {
        let mut is_wanted = false;
        for (source, rdata) in rows.values() {
            is_wanted |= checked.get(source) == Some(&true) && !matches!(rdata, Rdata::Ptr(_));
            if let Rdata::Cname(target) = rdata {
                alias_targets.insert(target);
            }
        }
        if is_wanted && let Ok(name) = Name::from_wire(wire) {
            names.insert(name);
        }
    });
    // An alias leads to its target even if no query for the target reaches the block.
    names
        .difference(&alias_targets)
        .filter_map(|owner| {
            let rows = TableRecordsOfName {
                snapshot,
                owner,
                all: &listing.get(owner.as_wire())?.explain(),
            };
            problem(rows, layout)
        })
        .take(MAX_NAMES)
        .collect()
}

fn required_reach(source: &RecordSource) -> RequiredReach {
    source
        .local()
        .map_or(RequiredReach::None, |source| source.kind.reach)
}

fn is_checked(source: &RecordSource) -> bool {
    required_reach(source) != RequiredReach::None
}

/// Returns a problem report for a name that no query can reach, or `None` if the name is answered
/// or has another use.
fn problem(rows: TableRecordsOfName<'_>, layout: &ActiveConfigSnapshot) -> Option<Problem> {
    let mut found = None;
    // Rows that their own layer hides, such as targets that are down, are reported elsewhere.
    let visible = || rows.all.iter().filter(|row| row.hidden.is_none());
    for row in visible().filter(|row| is_checked(&row.source)) {
        let kind = row.source.local()?.kind;
        let must_answer = kind.reach == RequiredReach::Answer;
        let is_shared = layout
            .source(row.layer)
            .is_some_and(|source| source.is_shared);
        let reason = rows.for_all_blocks(layout, row)?;
        for block in layout
            .blocks
            .iter()
            .filter(|block| block.has_layer(row.layer))
        {
            if block.publishes || block.shares && is_shared {
                return None;
            }
            found = Some(match reason {
                // If the query does come to the block, `rewrite` replaces the name on purpose.
                UnservedRecordReason::NotAsked
                    if !block.is_routed(rows.owner, row.rdata.rtype()) =>
                {
                    not_asked(rows.owner, row, block, layout)?
                }
                UnservedRecordReason::EarlierStage if must_answer => {
                    hidden(rows.owner, kind, block).with_plugin(layout.plugin(row.layer))
                }
                _ => return None,
            });
        }
    }
    let problem = found?;
    let must_answer = visible().any(|row| required_reach(&row.source) == RequiredReach::Answer);
    let is_fault = must_answer || visible().all(|row| rows.for_all_blocks(layout, row).is_some());
    is_fault.then_some(problem)
}

fn not_asked(
    owner: &Name,
    row: &RecordServingStatus,
    block: &ActiveServerBlock,
    layout: &ActiveConfigSnapshot,
) -> Option<Problem> {
    let name = display_name(owner);
    let own = &block.written;
    let plugin = layout.plugin(row.layer);
    let source = match row.source.local()? {
        source if source.kind.is_workload => {
            format!("{} {}", capitalize(source.kind.label), source.name)
        }
        source => format!("A {}", source.kind.noun),
    };
    let routed = layout
        .blocks
        .iter()
        .find(|block| block.is_routed(owner, row.rdata.rtype()));
    let (cause, remedy) = match routed {
        Some(ActiveServerBlock { written, .. }) => (
            format!("the block at {written} gets the queries for it"),
            format!(
                "Serve the name from the server block at {written}, for example with {plugin}, \
                 or change the name."
            ),
        ),
        None => (
            "no block has a zone that contains it".to_owned(),
            format!("Add the zone of {name} to the server block at {own}, or change the name."),
        ),
    };
    let title = format!("No query reaches the name {name}.");
    let problem = Problem::new(UNREACHABLE_NAME, &name, title)
        .with_detail(format!(
            "{source} has the name in the server block at {own}, but {cause}."
        ))
        .with_remedy(remedy)
        .with_plugin(plugin)
        .with_zone(owner);
    Some(problem)
}

fn hidden(owner: &Name, kind: &SourceKind, block: &ActiveServerBlock) -> Problem {
    let noun = kind.noun;
    let name = display_name(owner);
    let written = &block.written;
    let title = format!("No query for {name} reaches its {noun}.");
    Problem::new(UNREACHABLE_NAME, &name, title)
        .with_detail(format!(
            "An earlier directive of the server block at {written}, such as hosts, answers first."
        ))
        .with_remedy(format!(
            "Remove the other record, or remove the name from the {noun}. \
             portolan explain shows where the answer comes from."
        ))
        .with_zone(owner)
}
