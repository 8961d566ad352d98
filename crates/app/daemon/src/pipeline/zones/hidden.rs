//! Reports the local names that zones hide.

use std::collections::BTreeSet;

use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_proto::Rrset;
use portolan_zone::StageClaims;
use portolan_zone::Zone;
use tracing::warn;

use super::problems;

/// The maximum number of hidden names that are reported.
const MAX_REPORTED: usize = 1_000;

/// The local names of one server block that its zones hide, each reported as a problem.
#[derive(Default)]
pub(super) struct HiddenNames {
    names: BTreeSet<Name>,
    reporter: ProblemReporter,
}

impl HiddenNames {
    /// Returns the names that are reported.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Name> {
        self.names.iter()
    }

    /// Reports a name whose `claims` have no effect on a zone of the directive `plugin`.
    pub(super) fn insert(
        &mut self,
        name: &Name,
        claims: &StageClaims,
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
                .raise_with(problems::name_hidden(name, apex, plugin), |problem| {
                    let (problem, hint) = (problem.kind.code, &*problem.remedy);
                    warn!(zone = %apex, %name, problem, hint, "name is hidden by the zone");
                });
        }
    }

    /// Clears the problem of a name, if it has one.
    pub(super) fn remove(&mut self, name: &Name) {
        if self.names.remove(name) {
            self.reporter
                .clear(problems::NAME_HIDDEN, &problems::subject(name));
        }
    }
}
