//! The choices that a source makes for its inventory.

use std::time::Duration;

use portolan_problems::Problem;
use portolan_table::SourceKind;

use crate::{MemoryRefusal, NameSource};

/// The settings of an [`Inventory`](crate::Inventory).
#[derive(Clone, Debug)]
pub struct InventorySettings {
    /// The name of the directive.
    pub directive: &'static str,
    /// The kinds of its items.
    pub kinds: &'static [&'static SourceKind],
    /// The settings that tell it from other such directives in its server block. A copy that was stored with
    /// other ones is not used.
    pub variant: String,
    /// The time for which the rows of a removed item are held.
    pub removal_hold: Duration,
    /// Whether stored rows, and those of a group that is out of reach, are marked as held. Otherwise they are
    /// served unchanged.
    pub marks_doubt: bool,
    /// The age in days after which the stored copy is not used, if there is one.
    pub max_stored_days: Option<u64>,
    /// The most memory that a name takes, from the source's own data to the record table.
    pub name_bytes: usize,
    /// Describes that items do not fit into the memory. It is `None` for a source that has charged its items
    /// before it reports them, and these are then never refused.
    pub refusal_problem: Option<fn(&MemoryRefusal) -> Problem>,
}

impl InventorySettings {
    /// Returns the usual settings for a source of type `S`.
    pub fn of<S: NameSource>(
        variant: String,
        refusal_problem: Option<fn(&MemoryRefusal) -> Problem>,
    ) -> Self {
        Self {
            directive: S::SYNTAX.name(),
            kinds: S::KINDS,
            variant,
            removal_hold: Duration::from_secs(5),
            marks_doubt: true,
            max_stored_days: Some(7),
            name_bytes: 1_700,
            refusal_problem,
        }
    }
}
