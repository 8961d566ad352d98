//! Providers with an HTTP API: Cloudflare, Gandi and external-dns webhooks.
//!
//! Each lists [`ProviderRecordMap`] and executes [`RrsetWriteStep`]s; the rest is shared. None of
//! them can make a write conditional on an ownership record, so listings are checked instead:
//!
//! - a listing that lacks something from the previous one is trusted only if a second listing
//!   agrees;
//! - an ownership record that we wrote for a new RRset is deleted again if the RRset turns out to
//!   have values that are not ours, because another writer came first.
//!
//! A write is never repeated after a lost response: the next cycle lists the zone.
//!
//! If the listing after a write fails, and the publisher restarts or moves to another member before
//! the next one, a wrong ownership record remains. The other writer's record then counts as ours.

mod apply;
mod client;
pub(crate) mod cloudflare;
mod dropped;
pub(crate) mod gandi;
mod listing;
mod properties;
mod step;
mod webhook;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use apply::ZoneWriteProgress;
pub use client::ProviderApiClient;
pub use cloudflare::CloudflareApi;
use dropped::PendingOwnershipRecords;
pub use gandi::GandiApi;
pub use listing::ProviderZoneListing;
use listing::{ProviderRecord, ProviderRecordMap, RrsetKey};
use portolan_proto::{Name, Rdata, Rtype};
use portolan_runtime::Tasks;
use portolan_table::DesiredRecordsBySource;
use properties::SourceRrsetProperties;
use step::RrsetWriteStep;
use tokio::time::Instant;
pub use webhook::WebhookApi;

use crate::error::PublishError;
use crate::ownership;
use crate::plan::{NameChange, PublishPlanSettings, RecordOwnershipMode, ZoneChangePlan};
use crate::provider::{ApplyChangesResult, DnsProvider, FallbackNameLookups, RecordChangeOutcome};
use crate::settings::{PublishProviderKind, PublisherConfig};

/// A provider that is managed through an HTTP API.
pub struct HttpProvider {
    api: ProviderApi,
    client: ProviderApiClient,
    /// The owner id and the way in which ownership is recorded.
    settings: PublishPlanSettings,
    memory: BTreeMap<Name, HttpZoneState>,
    /// The names whose last write failed while other writes succeeded, with the time of the
    /// failure.
    rejected: BTreeMap<Name, Instant>,
}

/// The state that an HTTP provider keeps for one zone between synchronization cycles.
#[derive(Default)]
struct HttpZoneState {
    /// The zone's records as the provider last listed them.
    listed: ProviderRecordMap,
    /// The values that we sent for RRsets whose ownership has not been confirmed yet.
    sent: BTreeMap<RrsetKey, BTreeSet<Rdata>>,
    unlisted: PendingOwnershipRecords,
    given: SourceRrsetProperties,
}

/// The API that an HTTP provider implements.
pub enum ProviderApi {
    /// The Cloudflare API, version 4.
    Cloudflare(CloudflareApi),
    /// The Gandi API, version 5.
    Gandi(GandiApi),
    /// The external-dns webhook API, version 1.
    Webhook(WebhookApi),
}

impl HttpProvider {
    /// Creates the provider of a publisher without sending any request. Returns `None` for RFC
    /// 2136.
    pub fn new(publish: &PublisherConfig, tasks: &Tasks) -> Option<Self> {
        let api = match publish.provider {
            PublishProviderKind::Rfc2136 => return None,
            PublishProviderKind::Cloudflare => ProviderApi::Cloudflare(CloudflareApi::new(
                publish.zone_ids.iter().cloned().collect(),
                publish.comment.clone(),
            )),
            PublishProviderKind::Gandi => ProviderApi::Gandi(GandiApi {
                sharing_id: publish.sharing_id.clone(),
            }),
            PublishProviderKind::Webhook => {
                ProviderApi::Webhook(WebhookApi::new(publish.managed_zones()))
            }
        };
        Some(Self {
            api,
            client: ProviderApiClient::new(
                publish.url.clone()?,
                publish.token.clone(),
                publish.timeout,
                tasks,
            ),
            settings: publish.plan.clone(),
            memory: BTreeMap::new(),
            rejected: BTreeMap::new(),
        })
    }

    /// Fetches the current records of a zone.
    async fn read(&mut self, zone: &Name) -> Result<ProviderRecordMap, PublishError> {
        let client = &mut self.client;
        let all = match &mut self.api {
            ProviderApi::Cloudflare(api) => api.list(client, zone).await,
            ProviderApi::Gandi(api) => api.list(client, zone).await,
            ProviderApi::Webhook(api) => api.list(client, zone).await,
        };
        let mut records = ProviderRecordMap::new();
        for (key, record) in all?
            .into_iter()
            .filter(|((name, _), _)| name.is_within(zone))
        {
            records
                .entry(key)
                .or_insert_with(|| Vec::with_capacity(1))
                .push(record);
        }
        Ok(records)
    }

    /// Sends a group of related RRset writes and deletions to the provider's API.
    async fn write(
        &mut self,
        zone: &Name,
        steps: &[RrsetWriteStep],
    ) -> Result<RecordChangeOutcome, PublishError> {
        let client = &mut self.client;
        match &mut self.api {
            _ if steps.is_empty() => Ok(RecordChangeOutcome::Done),
            ProviderApi::Cloudflare(api) => api.write(client, zone, steps, &self.settings).await,
            ProviderApi::Gandi(api) => api.write(client, zone, steps).await,
            ProviderApi::Webhook(api) => api.write(client, steps, &self.settings.owner, true).await,
        }
    }

    /// Deletes our ownership records for new RRsets that turned out to belong to another writer.
    async fn disown(
        &mut self,
        zone: &Name,
        records: &mut ProviderRecordMap,
    ) -> Result<(), PublishError> {
        let sent = &mut self.memory.entry(zone.clone()).or_default().sent;
        let text = ownership::text(&self.settings.owner);
        let is_ours = |txt_records: &Vec<ProviderRecord>| {
            txt_records
                .iter()
                .flat_map(|it| &it.values)
                .all(|it| listing::unquoted(it) == text)
        };
        let mut wrong = Vec::new();
        sent.retain(|key, values| {
            let ownership_key = self
                .settings
                .ownership_names
                .name_for(&key.0, key.1)
                .map(|it| (it, Rtype::TXT));
            let Some(ownership_key) =
                ownership_key.filter(|it| records.get(it).is_some_and(is_ours))
            else {
                return false;
            };
            let Some(found) = records.get(key) else {
                return true;
            };
            let is_wrong = !listing::data(key.1, found).is_subset(values);
            wrong.extend(is_wrong.then_some(ownership_key));
            // A wrong ownership record is remembered until a listing shows that it is gone.
            is_wrong
        });
        for ownership_key in wrong {
            self.write(
                zone,
                &[RrsetWriteStep::deletion(ownership_key.clone(), records)],
            )
            .await?;
            records.remove(&ownership_key);
        }
        Ok(())
    }
}

impl DnsProvider for HttpProvider {
    type Content = ProviderZoneListing;

    async fn zones(&mut self) -> Result<Vec<Name>, PublishError> {
        let zones = match &mut self.api {
            ProviderApi::Cloudflare(api) => api.zones(&mut self.client).await?,
            ProviderApi::Gandi(api) => api.zones(&mut self.client).await?,
            ProviderApi::Webhook(_) => [Name::root()].into(),
        };
        if zones.is_empty() {
            return Err(PublishError::UnknownZone("at all".to_owned()));
        }
        let zones = self.settings.scope.select_zones(&zones);
        if zones.is_empty() {
            return Err(PublishError::UnknownZone(
                "allowed by 'domain' and 'exclude'".to_owned(),
            ));
        }
        self.memory.retain(|zone, _| zones.contains(zone));
        Ok(zones)
    }

    fn finds_all(&self, _: &Name) -> bool {
        self.settings.ownership != RecordOwnershipMode::None
    }

    async fn list(
        &mut self,
        zone: &Name,
        _: &FallbackNameLookups<'_>,
    ) -> Result<Arc<ProviderZoneListing>, PublishError> {
        let mut records = self.read(zone).await?;
        let has_shrunk = self
            .memory
            .get(zone)
            .is_some_and(|before| before.listed.keys().any(|key| !records.contains_key(key)));
        if has_shrunk && !self.read(zone).await?.keys().eq(records.keys()) {
            return Err(PublishError::Incomplete);
        }
        if self.settings.ownership == RecordOwnershipMode::Txt {
            self.disown(zone, &mut records).await?;
        }
        let mut listing = ProviderZoneListing::new(zone, &records);
        let ownership_names = &self.settings.ownership_names;
        let memory = self.memory.entry(zone.clone()).or_default();
        match self.settings.ownership {
            RecordOwnershipMode::Txt => {
                for key in memory.unlisted.check(&records, ownership_names) {
                    listing.record_owner(&key, &self.settings.owner, ownership_names);
                }
            }
            RecordOwnershipMode::Comment => {
                listing.record_owners_from_comments(&records, ownership_names);
            }
            RecordOwnershipMode::None => {
                let sent = &mut memory.sent;
                sent.retain(|key, values| {
                    let found = records.get(key).map(|found| listing::data(key.1, found));
                    *values = found
                        .filter(|found| found.is_subset(values))
                        .unwrap_or_default();
                    !values.is_empty()
                });
                for key in sent.keys() {
                    listing.record_owner(key, &self.settings.owner, ownership_names);
                }
            }
        }
        if let ProviderApi::Webhook(api) = &self.api {
            listing.scope = api.scope();
        }
        memory.given.0.retain(|key, _| records.contains_key(key));
        listing.given.clone_from(&memory.given.0);
        memory.listed = records;
        Ok(Arc::new(listing))
    }

    async fn adjust(&mut self, zone: &Name, plan: &mut ZoneChangePlan) -> Result<(), PublishError> {
        match &mut self.api {
            ProviderApi::Webhook(api) => {
                let memory = self.memory.entry(zone.clone()).or_default();
                memory.given.recognize(plan, &memory.listed);
                api.adjust(&mut self.client, plan).await
            }
            ProviderApi::Cloudflare(_) | ProviderApi::Gandi(_) => Ok(()),
        }
    }

    async fn apply(&mut self, zone: &Name, changes: &[NameChange], _: bool) -> ApplyChangesResult {
        let mut run = ZoneWriteProgress::default();
        let mut failure = self.apply_changes(zone, changes, &mut run).await.err();
        let is_unproven = self.settings.ownership == RecordOwnershipMode::Txt
            && self.memory.get(zone).is_some_and(|it| !it.sent.is_empty());
        if failure.is_none() && is_unproven {
            // The next cycle may run in another process, which would trust a wrong ownership
            // record.
            failure = self.list(zone, &FallbackNameLookups::default()).await.err();
        }
        let outcomes = run.outcomes;
        ApplyChangesResult { outcomes, failure }
    }

    fn dropped_ownership_records(&self, zone: &Name) -> usize {
        self.memory.get(zone).map_or(0, |it| it.unlisted.dropped)
    }

    fn expect_others(&mut self, wanted: &DesiredRecordsBySource) {
        if self.settings.ownership != RecordOwnershipMode::Txt {
            return;
        }
        let pending = self
            .memory
            .values_mut()
            .map(|memory| &mut memory.sent)
            .filter(|sent| !sent.is_empty());
        for sent in pending {
            for desired in wanted.values().flat_map(|records| records.iter()) {
                for value in &desired.data {
                    if let Some(values) = sent.get_mut(&(desired.name.clone(), value.rtype())) {
                        values.insert(value.clone());
                    }
                }
            }
        }
    }

    fn end_cycle(&mut self) {}
}
