//! The rows that the table has for a question, and whose they are.

use portolan_console::Owner;
use portolan_proto::Name;
use portolan_server::Trace;
use portolan_table::Explanation;

use super::Shared;
use super::hidden::Rows;
use super::owner::owner;
use crate::at_work::BlockAtWork;

/// A row of the table, and whose it is.
#[derive(Clone, Debug)]
pub(super) struct Held {
    /// The name that has it.
    pub(super) name: Name,
    /// The row.
    pub(super) row: Explanation,
    /// Who says so.
    pub(super) owner: Owner,
    /// Why the block does not answer with it.
    pub(super) reason: Option<&'static str>,
}

/// What the table has of the name that is asked about, or of the wildcard that answers.
pub(super) async fn held(
    shared: &Shared,
    trace: &Trace,
    block: Option<&BlockAtWork>,
    host: &str,
) -> Vec<Held> {
    let all = async |name: &Name| -> Vec<Held> {
        let rows = shared.builder.explain(name.clone()).await;
        let rows = rows.unwrap_or_default();
        let of_name = Rows {
            snapshot: &shared.server.table().load_full(),
            owner: name,
            all: &rows,
        };
        rows.iter()
            .map(|row| Held {
                name: name.clone(),
                owner: owner(&row.source, host),
                reason: block.and_then(|block| of_name.for_query(block, &trace.asked, row)),
                row: row.clone(),
            })
            .collect()
    };
    let mut rows = all(&trace.asked).await;
    let decider = trace.local.decider;
    let has_own = rows.iter().any(|held| Some(held.row.layer) == decider);
    if trace.local.end.is_none() || has_own {
        return rows;
    }
    let mut above = trace.asked.parent();
    while let Some(name) = above {
        if let Some(wildcard) = name.wildcard_child() {
            let found = all(&wildcard).await;
            if found.iter().any(|held| Some(held.row.layer) == decider) {
                rows.extend(found);
                return rows;
            }
        }
        above = name.parent();
    }
    rows
}
