//! Providers that speak HTTP: Cloudflare, Gandi, and webhooks of external-dns.
//!
//! Each lists [`Records`] and makes [`Step`]s; the rest is common. None of them can prove a
//! mark in the request that changes its record, so listings are checked instead:
//!
//! - one that lacks something which the last one had is believed only the second time;
//! - a mark that we wrote for a new record is taken back if the record turns out to have
//!   values that are not ours, because somebody else came first.
//!
//! A write is never repeated after a lost answer: the next cycle lists the zone.

mod apply;
mod client;
mod cloudflare;
mod dropped;
mod gandi;
mod listing;
mod properties;
mod step;
mod webhook;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_feed::Wanted;
use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_proto::Rtype;
use tokio::time::Instant;

use crate::failure::Failure;
use crate::mark;
use crate::plan::Change;
use crate::plan::Ownership;
use crate::plan::Plan;
use crate::plan::Settings;
use crate::provider::Applied;
use crate::provider::Outcome;
use crate::provider::Provider;
use crate::provider::Questions;

pub use client::Client;
pub use client::Endpoint;
pub use client::Token;
pub use cloudflare::Cloudflare;
pub use gandi::Gandi;
pub use listing::Listing;
pub use webhook::Webhook;

use apply::Run;
use dropped::UnlistedMarks;
use listing::Key;
use listing::Record;
use listing::Records;
use properties::Given;
use step::Step;

/// A provider that speaks HTTP.
pub struct Web {
    /// Its protocol.
    api: Api,
    /// Sends requests.
    client: Client,
    /// Who we are, and how that is marked.
    settings: Settings,
    memory: BTreeMap<Name, Memory>,
    /// The names that last got an error while the provider made other writes, and when.
    rejected: BTreeMap<Name, Instant>,
}

/// What is remembered of a zone between cycles.
#[derive(Default)]
struct Memory {
    /// What it had when it was listed last.
    listed: Records,
    /// The values that we sent for RRsets which no mark is known to be right about.
    sent: BTreeMap<Key, BTreeSet<Rdata>>,
    unlisted: UnlistedMarks,
    given: Given,
}

/// The protocol of a provider.
pub enum Api {
    /// Cloudflare's, version 4.
    Cloudflare(Cloudflare),
    /// Gandi's, version 5.
    Gandi(Gandi),
    /// That of external-dns's webhooks, version 1.
    Webhook(Webhook),
}

// === impl Web ===

impl Web {
    /// Nothing is asked yet.
    pub fn new(api: Api, client: Client, settings: Settings) -> Self {
        Self {
            api,
            client,
            settings,
            memory: BTreeMap::new(),
            rejected: BTreeMap::new(),
        }
    }

    /// The records of a zone, as the provider lists them now.
    async fn read(&mut self, zone: &Name) -> Result<Records, Failure> {
        let client = &mut self.client;
        let all = match &mut self.api {
            Api::Cloudflare(api) => api.list(client, zone).await,
            Api::Gandi(api) => api.list(client, zone).await,
            Api::Webhook(api) => api.list(client, zone).await,
        };
        let mut records = Records::new();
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

    /// Makes steps that belong together.
    async fn write(&mut self, zone: &Name, steps: &[Step]) -> Result<Outcome, Failure> {
        let client = &mut self.client;
        match &mut self.api {
            _ if steps.is_empty() => Ok(Outcome::Done),
            Api::Cloudflare(api) => api.write(client, zone, steps, &self.settings).await,
            Api::Gandi(api) => api.write(client, zone, steps).await,
            Api::Webhook(api) => api.write(client, steps, &self.settings.owner, true).await,
        }
    }

    /// Takes back the marks of new records that have turned out to be somebody else's.
    async fn disown(&mut self, zone: &Name, records: &mut Records) -> Result<(), Failure> {
        let sent = &mut self.memory.entry(zone.clone()).or_default().sent;
        let text = mark::text(&self.settings.owner);
        let is_ours = |marks: &Vec<Record>| {
            marks
                .iter()
                .flat_map(|it| &it.values)
                .all(|it| listing::unquoted(it) == text)
        };
        let mut wrong = Vec::new();
        sent.retain(|key, values| {
            let place = self
                .settings
                .places
                .of(&key.0, key.1)
                .map(|it| (it, Rtype::TXT));
            let Some(place) = place.filter(|it| records.get(it).is_some_and(is_ours)) else {
                return false;
            };
            let Some(found) = records.get(key) else {
                return true;
            };
            let is_wrong = !listing::data(key.1, found).is_subset(values);
            wrong.extend(is_wrong.then_some(place));
            // A wrong mark is remembered until a listing shows that it is gone.
            is_wrong
        });
        for place in wrong {
            self.write(zone, &[Step::deletion(place.clone(), records)])
                .await?;
            records.remove(&place);
        }
        Ok(())
    }
}

impl Provider for Web {
    type Content = Listing;

    async fn zones(&mut self) -> Result<Vec<Name>, Failure> {
        let zones = match &mut self.api {
            Api::Cloudflare(api) => api.zones(&mut self.client).await?,
            Api::Gandi(api) => api.zones(&mut self.client).await?,
            Api::Webhook(_) => [Name::root()].into(),
        };
        if zones.is_empty() {
            return Err(Failure::UnknownZone("at all".to_owned()));
        }
        let zones = self.settings.scope.select_zones(&zones);
        if zones.is_empty() {
            return Err(Failure::UnknownZone(
                "allowed by 'domain' and 'exclude'".to_owned(),
            ));
        }
        self.memory.retain(|zone, _| zones.contains(zone));
        Ok(zones)
    }

    fn finds_all(&self, _: &Name) -> bool {
        self.settings.ownership != Ownership::None
    }

    async fn list(&mut self, zone: &Name, _: &Questions<'_>) -> Result<Arc<Listing>, Failure> {
        let mut records = self.read(zone).await?;
        let has_shrunk = self
            .memory
            .get(zone)
            .is_some_and(|before| before.listed.keys().any(|key| !records.contains_key(key)));
        if has_shrunk && !self.read(zone).await?.keys().eq(records.keys()) {
            return Err(Failure::Incomplete);
        }
        if self.settings.ownership == Ownership::Txt {
            self.disown(zone, &mut records).await?;
        }
        let mut listing = Listing::new(zone, &records);
        let places = &self.settings.places;
        let memory = self.memory.entry(zone.clone()).or_default();
        match self.settings.ownership {
            Ownership::Txt => {
                for key in memory.unlisted.check(&records, places) {
                    listing.mark(&key, &self.settings.owner, places);
                }
            }
            Ownership::Comment => listing.mark_by_comments(&records, places),
            Ownership::None => {
                let sent = &mut memory.sent;
                sent.retain(|key, values| {
                    let found = records.get(key).map(|found| listing::data(key.1, found));
                    *values = found
                        .filter(|found| found.is_subset(values))
                        .unwrap_or_default();
                    !values.is_empty()
                });
                for key in sent.keys() {
                    listing.mark(key, &self.settings.owner, places);
                }
            }
        }
        if let Api::Webhook(api) = &self.api {
            listing.scope = api.scope();
        }
        memory.given.0.retain(|key, _| records.contains_key(key));
        listing.given.clone_from(&memory.given.0);
        memory.listed = records;
        Ok(Arc::new(listing))
    }

    async fn adjust(&mut self, zone: &Name, plan: &mut Plan) -> Result<(), Failure> {
        match &mut self.api {
            Api::Webhook(api) => {
                let memory = self.memory.entry(zone.clone()).or_default();
                memory.given.recognize(plan, &memory.listed);
                api.adjust(&mut self.client, plan).await
            }
            Api::Cloudflare(_) | Api::Gandi(_) => Ok(()),
        }
    }

    async fn apply(&mut self, zone: &Name, changes: &[Change], _: bool) -> Applied {
        let mut run = Run::default();
        let mut failure = self.change(zone, changes, &mut run).await.err();
        let is_unproven = self.settings.ownership == Ownership::Txt
            && self.memory.get(zone).is_some_and(|it| !it.sent.is_empty());
        if failure.is_none() && is_unproven {
            // The next cycle may be another process's, which would believe a wrong mark.
            failure = self.list(zone, &Questions::default()).await.err();
        }
        let outcomes = run.outcomes;
        Applied { outcomes, failure }
    }

    fn dropped_marks(&self, zone: &Name) -> usize {
        self.memory.get(zone).map_or(0, |it| it.unlisted.dropped)
    }

    fn expect_others(&mut self, wanted: &Wanted) {
        if self.settings.ownership != Ownership::Txt {
            return;
        }
        let all = self.memory.values_mut().map(|memory| &mut memory.sent);
        for sent in all.filter(|sent| !sent.is_empty()) {
            for wish in wanted.values().flat_map(|wishes| wishes.iter()) {
                for value in &wish.data {
                    if let Some(values) = sent.get_mut(&(wish.name.clone(), value.rtype())) {
                        values.insert(value.clone());
                    }
                }
            }
        }
    }

    fn rest(&mut self) {}
}
