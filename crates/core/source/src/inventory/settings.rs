//! The choices that a source makes for its inventory.

use std::sync::Arc;
use std::time::Duration;

use portolan_problems::Problem;
use portolan_table::SourceKind;

use crate::{ItemStore, MemoryRefusal, NameSource};

/// The settings of an [`Inventory`](crate::Inventory).
#[derive(Clone, Debug)]
pub struct InventorySettings {
    /// The name of the directive.
    pub directive: &'static str,
    /// The kinds of its items.
    pub kinds: &'static [&'static SourceKind],
    /// The settings on which its rows depend, apart from the addresses of this host. A copy that was stored with
    /// another variant is not used.
    pub variant: String,
    /// The configured groups, if each of them can move to another directive. Each then has its own stored copy.
    pub separate_groups: Vec<Arc<str>>,
    /// The group of all items, if there is only one. Earlier items move there, so its name may change.
    pub only_group: Option<Arc<str>>,
    /// Whether it also inherits the items of a predecessor with another variant. The source must then
    /// [forget](crate::InventoryEdit::forget_earlier) those that its own settings exclude.
    pub inherits_any_variant: bool,
    /// The time for which the rows of a removed item are held.
    pub removal_hold: Duration,
    /// Whether stored rows, and those of a group that is out of reach, are marked as held. Otherwise they are
    /// served unchanged.
    pub marks_doubt: bool,
    /// The age in days after which the stored copy is not used, or `None` for no limit.
    pub max_stored_days: Option<u64>,
    /// The most memory that a name takes, from the source's own data to the record table.
    pub name_bytes: usize,
    /// Builds the problem for items that do not fit into the memory. It is `None` for a source that charges
    /// its items itself, and the inventory then refuses none that the source reports.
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
            separate_groups: Vec::new(),
            only_group: None,
            inherits_any_variant: false,
            removal_hold: Duration::from_secs(5),
            marks_doubt: true,
            max_stored_days: Some(ItemStore::USUAL_MAX_DAYS),
            name_bytes: 1_700,
            refusal_problem,
        }
    }
}
