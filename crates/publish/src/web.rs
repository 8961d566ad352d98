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

mod client;
mod cloudflare;
mod gandi;
mod listing;
mod step;
mod webhook;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_feed::Wanted;
use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_proto::Rtype;

use crate::failure::Failure;
use crate::mark;
use crate::plan::Change;
use crate::plan::Op;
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

use listing::Key;
use listing::Record;
use listing::Records;
use step::Progress;
use step::Step;

/// A provider that speaks HTTP.
pub struct Web {
    /// Its protocol.
    api: Api,
    /// Sends requests.
    client: Client,
    /// Who we are, and how that is marked.
    settings: Settings,
    /// What each zone had when it was listed last.
    listed: BTreeMap<Name, Records>,
    /// By zone, the values that we sent for RRsets which no mark is known to be right about.
    sent: BTreeMap<Name, BTreeMap<Key, BTreeSet<Rdata>>>,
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

/// After so many names are refused in a row, the others wait for the next cycle.
const HOPELESS: usize = 16;

// === impl Web ===

impl Web {
    /// Nothing is asked yet.
    pub fn new(api: Api, client: Client, settings: Settings) -> Self {
        Self {
            api,
            client,
            settings,
            listed: BTreeMap::new(),
            sent: BTreeMap::new(),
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

    /// Makes the steps of a batch. A webhook that refuses them may have made some, so the zone
    /// is listed again, and further attempts go by that `later` listing. A name that is refused
    /// when it `is_alone` gets back what it had.
    async fn attempt(
        &mut self,
        zone: &Name,
        steps: &[Step],
        is_alone: bool,
        later: &mut Option<Records>,
    ) -> Result<Outcome, Failure> {
        let outcome = match later {
            None => self.write(zone, steps).await?,
            Some(records) => {
                let places = &self.settings.places;
                if steps
                    .iter()
                    .any(|it| it.progress_among(steps, records, places) == Progress::Overtaken)
                {
                    return Ok(Outcome::Outdated);
                }
                let left = steps
                    .iter()
                    .filter(|it| it.progress(records) != Progress::Made);
                let left: Vec<Step> = left.map(|it| it.rebased(records)).collect();
                self.write(zone, &left).await?
            }
        };
        if outcome == Outcome::Done || !matches!(self.api, Api::Webhook(_)) {
            return Ok(outcome);
        }
        let records = later.insert(self.read(zone).await?);
        if let Api::Webhook(api) = &self.api
            && is_alone
        {
            let back = step::rollback(steps, records, &self.settings.places);
            if !back.is_empty() {
                api.write(&mut self.client, &back, &self.settings.owner, false)
                    .await?;
            }
        }
        Ok(outcome)
    }

    /// Takes back the marks of new records that have turned out to be somebody else's.
    async fn disown(&mut self, zone: &Name, records: &mut Records) -> Result<(), Failure> {
        let mut sent = self.sent.get(zone).cloned().unwrap_or_default();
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
        self.sent.insert(zone.clone(), sent);
        for place in wrong {
            self.write(zone, &[Step::deletion(place.clone(), records)])
                .await?;
            records.remove(&place);
        }
        Ok(())
    }

    /// Notes what a change is about to send: it may be made although its answer is lost.
    fn note(&mut self, zone: &Name, change: &Change) {
        let sent = self.sent.entry(zone.clone()).or_default();
        for part in &change.parts {
            let is_unproven = match self.settings.ownership {
                Ownership::Txt => part.before.is_none(),
                Ownership::Comment => false,
                Ownership::None => true,
            };
            if let Some(after) = part.after.as_ref().filter(|_| is_unproven) {
                let values = sent.entry((change.name.clone(), part.rtype)).or_default();
                values.extend(after.data.iter().cloned());
            }
        }
    }

    /// Makes changes in batches, and halves a batch until each name that fails stands alone.
    async fn change(
        &mut self,
        zone: &Name,
        changes: &[Change],
        outcomes: &mut Vec<Outcome>,
    ) -> Result<(), Failure> {
        let records = self.listed.entry(zone.clone()).or_default();
        let steps = changes
            .iter()
            .map(|it| (it, Step::all(it, records, &self.settings)));
        let all: Vec<_> = steps.collect();
        let most = match self.api {
            Api::Cloudflare(_) => cloudflare::MOST_OPERATIONS,
            Api::Gandi(_) => 0,
            Api::Webhook(_) => webhook::MOST_OPERATIONS,
        };
        let mut waiting = step::batches(&all, most);
        waiting.reverse();
        let (mut full, mut later, mut refused) = (None, None, 0);
        while let Some(batch) = waiting.pop() {
            let is_new = batch.iter().any(|(change, _)| change.op() == Op::Create);
            let steps: Vec<Step> = batch.iter().flat_map(|(_, it)| it).cloned().collect();
            let outcome = match full.clone().filter(|_| is_new) {
                Some(refusal) => refusal,
                None => {
                    self.client.may_write()?;
                    for (change, _) in batch {
                        self.note(zone, change);
                    }
                    self.attempt(zone, &steps, batch.len() == 1, &mut later)
                        .await?
                }
            };
            if outcome == Outcome::Done {
                let records = self.listed.entry(zone.clone()).or_default();
                // The next listing is expected to have what was written.
                for step in steps {
                    match step.values.is_empty() {
                        true => records.remove(&step.key),
                        false => records.insert(step.key, Vec::new()),
                    };
                }
            } else if batch.len() > 1 {
                let (first, second) = batch.split_at(batch.len() / 2);
                waiting.extend([second, first]);
                continue;
            } else if matches!(&self.api, Api::Cloudflare(api) if api.is_full) {
                // Asking for each further name would use up the account's requests.
                full = Some(outcome.clone());
            }
            outcomes.resize(outcomes.len() + batch.len(), outcome.clone());
            match outcome {
                Outcome::Refused(said) if full.is_none() => {
                    refused += 1;
                    if refused == HOPELESS && !waiting.is_empty() {
                        return Err(Failure::Refusing(said));
                    }
                }
                _ => refused = 0,
            }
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
        self.listed.retain(|zone, _| zones.contains(zone));
        self.sent.retain(|zone, _| zones.contains(zone));
        Ok(zones.into_iter().collect())
    }

    fn finds_all(&self, _: &Name) -> bool {
        self.settings.ownership != Ownership::None
    }

    async fn list(&mut self, zone: &Name, _: &Questions<'_>) -> Result<Arc<Listing>, Failure> {
        let mut records = self.read(zone).await?;
        let has_shrunk = self
            .listed
            .get(zone)
            .is_some_and(|before| before.keys().any(|key| !records.contains_key(key)));
        if has_shrunk && !self.read(zone).await?.keys().eq(records.keys()) {
            return Err(Failure::Incomplete);
        }
        if self.settings.ownership == Ownership::Txt {
            self.disown(zone, &mut records).await?;
        }
        let mut listing = Listing::new(zone, &records);
        let places = &self.settings.places;
        match self.settings.ownership {
            Ownership::Txt => {}
            Ownership::Comment => listing.mark_by_comments(&records, places),
            Ownership::None => {
                let sent = self.sent.entry(zone.clone()).or_default();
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
        self.listed.insert(zone.clone(), records);
        Ok(Arc::new(listing))
    }

    async fn adjust(&mut self, plan: &mut Plan) -> Result<(), Failure> {
        match &mut self.api {
            Api::Webhook(api) => api.adjust(&mut self.client, plan).await,
            Api::Cloudflare(_) | Api::Gandi(_) => Ok(()),
        }
    }

    async fn apply(&mut self, zone: &Name, changes: &[Change], _: bool) -> Applied {
        let mut outcomes = Vec::new();
        let mut failure = self.change(zone, changes, &mut outcomes).await.err();
        let is_unproven = self.settings.ownership == Ownership::Txt
            && self.sent.get(zone).is_some_and(|sent| !sent.is_empty());
        if failure.is_none() && is_unproven {
            // The next cycle may be another process's, which would believe a wrong mark.
            failure = self.list(zone, &Questions::default()).await.err();
        }
        Applied { outcomes, failure }
    }

    fn expect_others(&mut self, wanted: &Wanted) {
        if self.settings.ownership != Ownership::Txt {
            return;
        }
        for sent in self.sent.values_mut().filter(|sent| !sent.is_empty()) {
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
