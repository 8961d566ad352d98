//! Reports the local names that zones hide.

use std::collections::BTreeSet;

use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_proto::{Name, Rrset};
use portolan_zone::{OverlayRrsets, Zone};
use tracing::warn;

use crate::problems::subject;

/// The maximum number of local names that are reported as overridden by a zone.
const MAX_REPORTED: usize = 1_000;

/// The local names of one server block that are not answered because a zone overrides them. Each is
/// reported as a problem.
#[derive(Default)]
pub(super) struct ShadowedLocalNames {
    names: BTreeSet<Name>,
    reporter: ProblemReporter,
}

impl ShadowedLocalNames {
    /// Reports a local name whose records (`claims`) are not served because a zone of the directive
    /// `plugin` overrides them.
    pub(super) fn insert(
        &mut self,
        name: &Name,
        claims: &OverlayRrsets,
        zone: &Zone,
        plugin: &'static str,
    ) {
        let has = |set: &Rrset| {
            let own = zone.rrset(name, set.rtype());
            let mut values = set.borrowed().rdata();
            own.is_some_and(|own| values.all(|value| own.rdata().any(|it| it == value)))
        };
        // Nothing is lost if the zone has the same records.
        if claims.before.iter().chain(&claims.after).flatten().all(has) {
            return self.remove(name);
        }
        if self.names.len() < MAX_REPORTED && self.names.insert(name.clone()) {
            let apex = zone.apex();
            self.reporter
                .raise_with(name_hidden(name, apex, plugin), |problem| {
                    warn!(
                        zone = %apex,
                        %name,
                        problem = problem.kind.code,
                        hint = problem.remedy,
                        "name is hidden by the zone"
                    );
                });
        }
    }

    /// Clears the problem report for a name that a zone had overridden, if there is one.
    pub(super) fn remove(&mut self, name: &Name) {
        if self.names.remove(name) {
            self.reporter.clear(NAME_HIDDEN, &subject(name));
        }
    }
}

/// Builds the problem report for a local name that is not answered because the zone `apex`
/// overrides it.
fn name_hidden(name: &Name, apex: &Name, plugin: &'static str) -> Problem {
    let name = subject(name);
    let zone = subject(apex);
    let title = format!("The local name {name} is hidden by the zone {zone}.");
    Problem::new(NAME_HIDDEN, &*name, title)
        .with_detail(
            "The zone has its own records for the name, delegates it, or was signed elsewhere.",
        )
        .with_remedy(
            "Choose another name, or change the zone. portolan explain shows which source has the \
             name.",
        )
        .with_plugin(plugin)
        .with_zone(&name)
}

const NAME_HIDDEN: ProblemKind = ProblemKind::notice("name_hidden");
