//! Reports the state of publishers for the API, `status` and `explain`.

use std::collections::{BTreeMap, HashSet};

use portolan_inspection::items::{NamePublishExplanation, PublicationState};
use portolan_inspection::text::format_timestamp;
use portolan_proto::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{PublisherManager, RunningPublisher};
use crate::explain::{NamePublishState, PublishFailure, PublisherZoneStatus};
use crate::plan::NamePublishStatusKind;
use crate::report::{NamePublishStatus, PublishReportKey, ZonePublishStatus};

/// The state of one zone of a publisher, as returned by the API.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "PublishedZone")]
pub struct PublishedZoneReport {
    /// The publisher's name.
    pub publisher: String,
    /// The name of the zone.
    pub zone: String,
    /// The time of the last successful synchronization.
    pub success: Option<String>,
    /// The cluster member that publishes the zone, or `None` if no other member does.
    pub elsewhere: Option<String>,
    /// The current error, if any.
    pub failure: Option<String>,
    /// Advice on fixing the error.
    pub hint: Option<String>,
    /// The state of each name that sources want published in the zone, or that the publisher skips.
    pub names: Vec<PublishedNameReport>,
}

/// The publishing state of one name, as returned by the API.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "PublishedName")]
pub struct PublishedNameReport {
    /// The domain name.
    pub name: String,
    /// The state as one word, such as `published` or `held`.
    #[schemars(with = "String")]
    pub state: PublicationState,
    /// The time at which the name entered this state.
    pub since: String,
    /// The reason why the name is not published, or `None` if it is published.
    pub why: Option<String>,
    /// The record sources, such as containers, that request publication of the name.
    pub sources: Vec<String>,
}

impl PublisherManager {
    /// Returns a report for each zone of each publisher, including all names.
    pub fn zones(&self) -> Vec<PublishedZoneReport> {
        self.0
            .reports
            .all()
            .iter()
            .map(|(key, report)| zone(key, report))
            .collect()
    }

    /// Returns a summary for each zone of each publisher.
    pub fn summaries(&self) -> Vec<PublisherZoneStatus> {
        let reports = self.0.reports.all();
        let running = self.0.running.lock();
        let summaries = reports.iter().map(|((publisher, zone), report)| {
            let count = |state| report.names.values().filter(|it| it.state == state).count();
            let mut directives = running.iter().map(|it| &it.directive);
            PublisherZoneStatus {
                publisher: publisher.to_string(),
                zone: if zone.is_root() {
                    "all zones".to_owned()
                } else {
                    zone.to_string().trim_end_matches('.').to_owned()
                },
                elsewhere: report.elsewhere.clone(),
                is_dry_run: directives.any(|it| it.dry_run && it.name == **publisher),
                failure: failure(report),
                names: report.names.all().len(),
                published: count(NamePublishStatusKind::Published),
            }
        });
        summaries.collect()
    }

    /// Returns the number of different names that the publishers have published.
    pub(crate) fn published_name_count(&self) -> usize {
        let reports = self.0.reports.all();
        let names: HashSet<&Name> = reports
            .values()
            .flat_map(|report| report.names.all())
            .filter(|(_, status)| status.state == NamePublishStatusKind::Published)
            .map(|(name, _)| name)
            .collect();
        names.len()
    }

    /// Returns the state of a name in each publisher that has its zone or should publish it.
    /// `unwanted` is reported for a publisher from which no source requests the name.
    pub fn explain(&self, name: &Name, unwanted: &NamePublishState) -> Vec<NamePublishExplanation> {
        let text = name.to_string();
        let publication = |running: &RunningPublisher| {
            let state = self.publish_state(running, name)?;
            let state = match state {
                NamePublishState::Unwanted => unwanted.clone(),
                state => state,
            };
            let mut publication =
                state.describe(&running.directive.name, text.trim_end_matches('.'));
            if let Some(remedy) = self.takeover_remedy(&publication.publisher, name) {
                publication.remedy = Some(remedy);
            }
            Some(publication)
        };
        self.0
            .running
            .lock()
            .iter()
            .filter_map(publication)
            .collect()
    }

    fn takeover_remedy(&self, publisher: &str, name: &Name) -> Option<String> {
        let reports = self.0.reports.all();
        let claimable = reports
            .iter()
            .filter(|((author, _), _)| **author == *publisher)
            .filter_map(|(_, report)| report.names.get(name))
            .find(|entry| entry.is_claimable)?;
        claimable.remedy.as_deref().map(str::to_owned)
    }

    /// Returns the publishing state of a name in one publisher, or `None` if the name is neither in
    /// its zones nor requested from it.
    pub(super) fn publish_state(
        &self,
        running: &RunningPublisher,
        name: &Name,
    ) -> Option<NamePublishState> {
        let directive = &running.directive;
        let publisher = directive.name.as_str();
        let is_wanted = running
            .wanted
            .borrow()
            .by_source
            .values()
            .flat_map(|records| records.iter())
            .any(|record| record.name == *name && record.is_for(publisher));
        // The zones may come from the provider. Until it has listed them, the root represents them.
        let mut zones: BTreeMap<_, _> = self
            .0
            .reports
            .all()
            .into_iter()
            .filter(|((author, _), _)| **author == *publisher)
            .map(|((_, zone), report)| (zone, report))
            .collect();
        for zone in &directive.zones {
            zones.entry(zone.clone()).or_default();
        }
        let closest = zones
            .iter()
            .filter(|(zone, _)| name.is_within(zone))
            .max_by_key(|(zone, _)| zone.label_count());
        // Names outside all zones are listed in the report of one of them.
        let listing = zones.values().find(|it| it.names.get(name).is_some());
        let report = match listing.or_else(|| closest.map(|(_, report)| report)) {
            None if is_wanted => zones.values().next(),
            report => report,
        };
        let Some(report) = report else {
            return is_wanted.then_some(NamePublishState::Pending);
        };
        if let Some(member) = &report.elsewhere {
            return Some(NamePublishState::Elsewhere(member.clone()));
        }
        Some(match (report.names.get(name), failure(report)) {
            (Some(entry), _) if entry.state != NamePublishStatusKind::Published => {
                NamePublishState::Skipped {
                    state: entry.state,
                    why: entry.why.clone(),
                }
            }
            // A name with an entry may be wanted by another member.
            (None, _) if !is_wanted => NamePublishState::Unwanted,
            (_, Some(failure)) => NamePublishState::Failing(failure),
            _ if directive.dry_run => NamePublishState::DryRun,
            (Some(_), None) => NamePublishState::Published,
            (None, None) => NamePublishState::Pending,
        })
    }
}

/// Returns the current error of a zone, if any.
fn failure(report: &ZonePublishStatus) -> Option<PublishFailure> {
    let (error, hint) = report.failure.clone()?;
    Some(PublishFailure { error, hint })
}

/// Converts a publisher's internal report on a zone to its API form.
fn zone((publisher, zone): &PublishReportKey, report: &ZonePublishStatus) -> PublishedZoneReport {
    let failure = report.failure.as_ref();
    let hint = failure.map(|(_, hint)| (*hint).to_owned());
    let names = report.names.all().iter();
    PublishedZoneReport {
        publisher: publisher.to_string(),
        zone: zone.to_string(),
        success: report.success.map(format_timestamp),
        elsewhere: report.elsewhere.clone(),
        failure: failure.map(|(failure, _)| failure.clone()),
        hint: hint.filter(|hint| !hint.is_empty()),
        names: names
            .map(|(name, entry)| self::name(name.to_string(), entry))
            .collect(),
    }
}

/// Converts a name's publishing status to its API form.
fn name(name: String, entry: &NamePublishStatus) -> PublishedNameReport {
    PublishedNameReport {
        name,
        state: entry.state.into(),
        since: format_timestamp(entry.since),
        why: Some(entry.why.clone()).filter(|why| !why.is_empty()),
        sources: entry.sources.to_vec(),
    }
}
