//! The trait that every source of local names implements.
//!
//! A source implements [`NameSource`] for the settings of its directive, and has one entry in the list of
//! `portolan-source-list`. The server then parses, starts, keeps, searches, explains, lists, publishes and shares it:
//!
//! ```text
//! parse --> settings --+--> lookup, effects, check     without a running server
//!                      +--> layers, start --> rows     until a reload changes the settings
//!                                        +--> inspector
//! ```
//!
//! A source reports its [`Item`]s to an [`Inventory`], which sends their rows. Which of them answer a query is
//! decided for all sources in `portolan_server`.

#![forbid(unsafe_code)]

mod configured;
mod context;
mod effects;
#[cfg(test)]
mod fixture;
mod inspector;
mod inventory;
mod item;
mod lookup;
pub mod machines;
mod sender;
mod started;
mod store;

use std::fmt::Debug;

use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::form::{ArgumentListKind, DirectiveSyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::SourceTraits;
use portolan_corefile::token::RawDirective;
use portolan_table::SourceKind;

pub use self::configured::{ConfiguredSource, SharedSourceStates, SourceDefinition, SourceInBlock};
pub use self::context::{SourceContext, SourceServices};
pub use self::effects::{Publishing, SourceEffects, SourceUsage};
pub use self::inspector::{FileSearch, GroupStatus, LeftOutSite, NameMention, SourceInspector};
pub use self::inventory::{Inventory, InventoryEdit, InventorySettings, ItemList, MemoryRefusal};
pub use self::item::{Item, NoRowsReason};
pub use self::lookup::{LayerRole, LookupSettings, SourceLayer};
pub use self::sender::{RowSender, TableClosed};
pub use self::started::{ReadinessGate, StartedSource};
pub use self::store::{ItemStore, StoredCopy, WritePace, hashed_file_name};

/// The settings of a directive that puts names into the record table.
pub trait NameSource: Clone + Debug + Eq + Send + Sync + 'static {
    /// The syntax, from which error messages and the TOML format are derived.
    const SYNTAX: &'static DirectiveSyntax;

    /// The properties whose arguments are lists. An empty name stands for the directive's own arguments.
    const LISTS: &'static [(&'static str, ArgumentListKind)] = &[];

    /// Whether commas separate the items of those lists without a warning.
    const ACCEPTS_COMMAS: bool = false;

    /// The properties of the source that do not depend on its settings.
    const TRAITS: &'static SourceTraits = &SourceTraits::USUAL;

    /// The kinds of thing from which it sends rows, each with the words for it.
    const KINDS: &'static [&'static SourceKind];

    /// What all sources of this type share for the life of the process, such as their metrics.
    type Shared: 'static;

    /// Parses all occurrences in a server block into any number of sources. It records errors in `scope`
    /// and continues; the result is used only if there were none.
    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>>;

    /// Reports the conflicts between the sources of this type in all server blocks.
    fn validate(_sources: &[SourceInBlock<'_, Self>], _sink: &mut Diagnostics) {}

    /// Returns the settings with which queries search the source.
    fn lookup(&self) -> LookupSettings<'_>;

    /// Returns the layers that it fills in the record table. There is at least one.
    fn layers(&self) -> Vec<SourceLayer> {
        vec![SourceLayer::default()]
    }

    /// Returns what the rest of the server needs to know about the source.
    fn effects(_source: &Located<Self>) -> SourceEffects<'_> {
        SourceEffects::default()
    }

    /// Checks that the source could start on this host, for `portolan check`.
    ///
    /// # Errors
    ///
    /// Returns the error with which [`start`](Self::start) would fail.
    fn check(&self) -> anyhow::Result<()> {
        Ok(())
    }

    /// Returns whether a source that was started with these settings can stand in for one with `other`. It
    /// then keeps running across a reload, and serves both server blocks.
    fn runs_like(&self, other: &Self) -> bool {
        self == other
    }

    /// Creates the shared value, whether or not the configuration has the directive.
    ///
    /// # Errors
    ///
    /// Fails if its metrics are already registered.
    fn new_shared(services: &SourceServices) -> anyhow::Result<Self::Shared>;

    /// Spawns the tasks that send rows to its layers, which exist by now. The server cancels the tasks and
    /// removes the rows when it no longer needs the source.
    fn start(
        &self,
        shared: &Self::Shared,
        context: &SourceContext<'_>,
    ) -> impl Future<Output = anyhow::Result<StartedSource>>;
}
