//! The interface to the DNS servers and services that names are published to.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_table::DesiredRecordsBySource;

use crate::error::PublishError;
use crate::ownership;
use crate::plan::{NameChange, PublishPlanSettings, ZoneChangePlan, ZoneContent};

/// A DNS server or service whose zones a publisher can list and change.
pub trait DnsProvider: Send + 'static {
    /// The provider's representation of a listed zone.
    type Content: ZoneContent + Send + Sync;

    /// Discovers the zones to manage, for when the configuration names none.
    fn zones(&mut self) -> impl Future<Output = Result<Vec<Name>, PublishError>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Returns whether the last listing of `zone` included all of our records, rather than only the
    /// requested names.
    fn finds_all(&self, zone: &Name) -> bool;

    /// Rewrites the values in `plan` as the server would normalize them.
    fn adjust(
        &mut self,
        _zone: &Name,
        _plan: &mut ZoneChangePlan,
    ) -> impl Future<Output = Result<(), PublishError>> + Send {
        async { Ok(()) }
    }

    /// Lists a zone completely or fails; it never returns a partial listing. A provider that cannot
    /// list zones looks up only the names in `lookups`.
    fn list(
        &mut self,
        zone: &Name,
        lookups: &FallbackNameLookups<'_>,
    ) -> impl Future<Output = Result<Arc<Self::Content>, PublishError>> + Send;

    /// Applies each change atomically and returns the outcomes. If `is_known` is set, the server
    /// has accepted our changes before, so a refusal is attributed to the individual name.
    fn apply(
        &mut self,
        zone: &Name,
        changes: &[NameChange],
        is_known: bool,
    ) -> impl Future<Output = ApplyChangesResult> + Send;

    /// Returns the number of RRsets in a zone whose ownership records the provider accepted but did
    /// not store.
    fn dropped_ownership_records(&self, _zone: &Name) -> usize {
        0
    }

    /// Notes that another cluster member may publish the desired records under our owner id, so
    /// that those values can count as ours.
    fn expect_others(&mut self, _wanted: &DesiredRecordsBySource) {}

    /// Releases the resources that a synchronization cycle needed, such as connections.
    fn end_cycle(&mut self);
}

/// The names to look up individually when a zone cannot be listed.
#[derive(Clone, Debug, Default)]
pub struct FallbackNameLookups<'a> {
    /// The names, possibly with duplicates.
    pub(crate) names: Vec<&'a Name>,
    /// The settings that determine the names of ownership records.
    pub(crate) settings: Option<&'a PublishPlanSettings>,
}

/// The result of applying a list of record changes at a DNS provider.
#[derive(Debug, Default)]
pub struct ApplyChangesResult {
    /// The outcome of each change, in order. After a failure, only the earlier changes are
    /// included.
    pub outcomes: Vec<RecordChangeOutcome>,
    /// The error that stopped the remaining changes, if any.
    pub failure: Option<PublishError>,
}

/// The outcome of applying one change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordChangeOutcome {
    /// The change was applied.
    Done,
    /// The zone has changed since it was listed, so the change was not applied.
    Outdated,
    /// The server refused the change with this response.
    Refused(String),
    /// The server responded with this error, which may be a refusal or a temporary failure.
    Error(String),
}

impl FallbackNameLookups<'_> {
    /// Returns each distinct name with the possible names of its ownership records.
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
