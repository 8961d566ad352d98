//! Reads the includes in the locations of a server, if they decide whether it serves a wildcard.
//!
//! Such an include has no names, so it is no fault if it cannot be followed.

use super::routing::{LocationKind, Routing, RoutingStep};
use super::syntax::Statement;
use super::{ENTRY_BYTES, NginxWalk, ServerBlock};
use crate::expansion::FILE_COST;
use crate::tree::ConfigFile;

/// The maximum depth of the includes that are followed from a location. It also ends a loop.
const MAX_INCLUDE_DEPTH: usize = 4;

impl<'t> NginxWalk<'_, 't> {
    /// Adds the steps of the locations that depend on an include.
    pub(super) fn add_locations(&mut self, server: &mut ServerBlock<'t>) {
        // Other servers get their names anyway, and their includes may have secrets.
        let has_wildcard = server
            .names
            .iter()
            .any(|(name, _)| name.starts_with(['*', '.', '$']));
        let depth = if has_wildcard { MAX_INCLUDE_DEPTH } else { 0 };
        self.budget.release(ENTRY_BYTES * server.locations.len());
        for (kind, statements) in std::mem::take(&mut server.locations) {
            let step = self.location_step(kind, statements, depth);
            server.routing.add(step);
        }
    }

    /// Returns the step of a location, whose includes are followed up to `depth` levels.
    fn location_step(
        &mut self,
        kind: LocationKind,
        statements: &[Statement],
        depth: usize,
    ) -> RoutingStep {
        let mut routing = Routing::default();
        self.add_steps(&mut routing, statements, depth);
        routing.location_step(kind)
    }

    fn add_steps(&mut self, routing: &mut Routing, statements: &[Statement], depth: usize) {
        for statement in statements {
            match statement {
                Statement::Routing(step) => routing.add(*step),
                Statement::Location(kind, inner) => {
                    routing.add(self.location_step(*kind, inner, depth));
                }
                Statement::Include { pattern, .. } => self.add_included(routing, pattern, depth),
                _ => {}
            }
        }
    }

    fn add_included(&mut self, routing: &mut Routing, pattern: &str, depth: usize) {
        if depth == 0 || self.budget.exhaustion(true).is_some() {
            return routing.add_unread_include();
        }
        self.budget.spend(FILE_COST, true);
        let listing = self.findings.include(self.layout.pattern(pattern));
        if listing.fault.is_some() {
            routing.add_unread_include();
        }
        for path in &listing.files {
            match self.tree.files.get(path) {
                Some(ConfigFile::Nginx(file)) if self.budget.exhaustion(true).is_none() => {
                    let cost: usize = file.statements.iter().map(Statement::cost).sum();
                    self.budget.spend(1 + cost, true);
                    self.add_steps(routing, &file.statements, depth - 1);
                }
                _ => return routing.add_unread_include(),
            }
        }
    }
}
