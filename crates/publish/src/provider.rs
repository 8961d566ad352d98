//! What publishes names: it lists a zone and changes it.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_feed::DesiredBySource;
use portolan_proto::Name;

use crate::error::PublishError;
use crate::ownership;
use crate::plan::NameChange;
use crate::plan::PlanSettings;
use crate::plan::ZoneContent;
use crate::plan::ZonePlan;

/// What publishes names.
pub trait Provider: Send + 'static {
    /// A zone as it lists it.
    type Content: ZoneContent + Send + Sync;

    /// The zones to work in, where the configuration names none.
    fn zones(&mut self) -> impl Future<Output = Result<Vec<Name>, PublishError>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Whether the last listing of a zone had all that is ours, whatever was asked for.
    fn finds_all(&self, zone: &Name) -> bool;

    /// Gives changes the values that the server would make of them.
    fn adjust(
        &mut self,
        _zone: &Name,
        _plan: &mut ZonePlan,
    ) -> impl Future<Output = Result<(), PublishError>> + Send {
        async { Ok(()) }
    }

    /// Lists a zone: all of it or an error, never less. One that cannot list zones looks up
    /// what the `questions` are about, and nothing else is found.
    fn list(
        &mut self,
        zone: &Name,
        lookups: &NameLookups<'_>,
    ) -> impl Future<Output = Result<Arc<Self::Content>, PublishError>> + Send;

    /// Makes changes, each whole or not at all, and says what became of them. Where the server
    /// `is_known` to take changes of ours, what it refuses is a matter of names.
    fn apply(
        &mut self,
        zone: &Name,
        changes: &[NameChange],
        is_known: bool,
    ) -> impl Future<Output = ApplyResult> + Send;

    /// Returns the number of RRsets in a zone whose marks the provider accepted but did not store.
    fn dropped_ownership_records(&self, _zone: &Name) -> usize {
        0
    }

    /// Another member may write what is wanted as our owner: those values can be ours too.
    fn expect_others(&mut self, _wanted: &DesiredBySource) {}

    /// Lets go of what a cycle needed.
    fn end_cycle(&mut self);
}

/// The names that have to be known where a zone cannot be listed.
#[derive(Clone, Debug, Default)]
pub struct NameLookups<'a> {
    /// The names; some may be there twice.
    pub(crate) names: Vec<&'a Name>,
    /// What says where marks are.
    pub(crate) settings: Option<&'a PlanSettings>,
}

/// What became of changes.
#[derive(Debug, Default)]
pub struct ApplyResult {
    /// What became of each, in their order: of all, or of those before the failure.
    pub outcomes: Vec<ChangeOutcome>,
    /// Why there is no more.
    pub failure: Option<PublishError>,
}

/// What became of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeOutcome {
    /// It is made.
    Done,
    /// The zone is other than it was listed: nothing was changed.
    Outdated,
    /// The server does not want it, and answers this.
    Refused(String),
    /// The server answers this error, which may be a refusal or a temporary fault.
    Error(String),
}

// === impl Questions ===

impl NameLookups<'_> {
    /// Each name, and where its marks may be.
    pub(crate) fn all(&self) -> Vec<(&Name, BTreeSet<Name>)> {
        let Some(settings) = self.settings else {
            return Vec::new();
        };
        let ownership_names = |name: &Name| {
            let mut ownership_names = BTreeSet::new();
            for rtype in ownership::publishable_types(name) {
                ownership_names.extend(settings.ownership_names.name_for(name, rtype));
                ownership_names.extend(
                    settings
                        .adopt
                        .iter()
                        .flat_map(|it| it.program.ownership_names(name, rtype)),
                );
            }
            ownership_names
        };
        let names: BTreeSet<&Name> = self.names.iter().copied().collect();
        names
            .into_iter()
            .map(|name| (name, ownership_names(name)))
            .collect()
    }
}
