//! The external-dns webhook API, which has one list of endpoints for all zones and no transactions.
//!
//! The published webhooks delete first, then create one record after the other, and stop at the
//! first error. They report every error as 500, whether a record is refused or the router is down.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hyper::{Method, StatusCode};
use portolan_proto::{Name, Rtype};
use regex::Regex;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::client::{ProviderApiClient, ProviderApiResponse};
use super::listing::{ProviderRecord, ProviderRecordMap, RrsetKey, bare};
use super::step::RrsetWriteStep;
use super::{listing, properties};
use crate::error::PublishError;
use crate::plan::{
    DomainFilter, NamePublishStatusKind, NameSkipReason, PublishNameScope, RrsetChange,
    ZoneChangePlan,
};
use crate::provider::RecordChangeOutcome;

/// The client state for one external-dns webhook.
pub struct WebhookApi {
    /// The zones into which the webhook's single list of records is divided.
    zones: Vec<Name>,
    /// The webhook's domain filter and the time at which it was fetched, or `None` before the first
    /// fetch.
    filter: Option<(PublishNameScope, Instant)>,
    /// The RRsets of the last planned changes, as the webhook normalized them.
    adjusted: BTreeMap<RrsetKey, ProviderRecord>,
}

/// Maximum number of external-dns endpoints (RRsets) per webhook request.
pub(super) const MAX_OPERATIONS: usize = 500;

/// Maximum number of times per synchronization cycle that a list of RRsets is split in half because
/// the webhook refuses to normalize it.
const MAX_BISECTIONS: usize = 20;

const MEDIA_TYPE: &str = "application/external.dns.webhook+json;version=1";

/// The time after which the domain filter is fetched again.
const RENEGOTIATE_INTERVAL: Duration = Duration::from_hours(1);

impl WebhookApi {
    /// Creates the state for a webhook that manages `zones`.
    pub fn new(zones: Vec<Name>) -> Self {
        Self {
            zones,
            filter: None,
            adjusted: BTreeMap::new(),
        }
    }

    /// Returns the names that the webhook's domain filter accepts.
    pub(super) fn scope(&self) -> PublishNameScope {
        self.filter
            .clone()
            .map(|(scope, _)| scope)
            .unwrap_or_default()
    }

    pub(super) async fn list(
        &mut self,
        client: &mut ProviderApiClient,
        apex: &Name,
    ) -> Result<Vec<(RrsetKey, ProviderRecord)>, PublishError> {
        client.media_type = MEDIA_TYPE;
        client.refuses_with_500 = true;
        // After a failure the filter is fetched again, since the webhook may have been restarted
        // with another one.
        let filter = match self
            .filter
            .take()
            .filter(|(_, at)| at.elapsed() < RENEGOTIATE_INTERVAL)
        {
            Some(filter) => filter,
            None => (parse_filter(&client.get("/").await?)?, Instant::now()),
        };
        let mut records = parse_endpoints(&client.get("/records").await?)?;
        self.filter = Some(filter);
        records.retain(|((name, rtype), _)| {
            let zones = self.zones.iter().filter(|zone| name.is_within(zone));
            // Without zones, the NS records of an apex cannot be distinguished from a delegation.
            zones.max_by_key(|zone| zone.label_count()) == Some(apex)
                && !(apex.is_root() && *rtype == Rtype::NS)
        });
        Ok(records)
    }

    /// Lets the webhook normalize the values in `plan`, and drops the changes that then have no
    /// effect.
    pub(super) async fn adjust(
        &mut self,
        client: &mut ProviderApiClient,
        plan: &mut ZoneChangePlan,
    ) -> Result<(), PublishError> {
        self.adjusted.clear();
        drop_noop_changes(plan);
        let mut wanted = Vec::new();
        for change in &plan.changes {
            wanted.extend(change.parts.iter().filter_map(|part| {
                let step = RrsetWriteStep::deletion(
                    (change.name.clone(), part.rtype),
                    &ProviderRecordMap::new(),
                );
                Some(step.with_values(part.after.as_ref()?))
            }));
        }
        let mut waiting: Vec<_> = wanted.chunks(MAX_OPERATIONS).collect();
        let mut unadjusted = BTreeSet::new();
        let mut halvings = 0;
        while let Some(steps) = waiting.pop() {
            let body = steps.iter().map(endpoint).collect();
            let answer = client
                .send(Method::POST, "/adjustendpoints", Some(&body))
                .await?;
            if answer.status == StatusCode::NOT_FOUND {
                return Ok(());
            }
            if !answer.status.is_success() {
                if steps.len() > 1 && halvings < MAX_BISECTIONS {
                    halvings += 1;
                    waiting.extend(steps.chunks(steps.len().div_ceil(2)));
                } else {
                    // The write will show whether the server accepts them.
                    unadjusted.extend(steps.iter().map(|step| &step.key));
                }
                continue;
            }
            let mut returned: BTreeMap<_, _> = parse_endpoints(&answer)?.into_iter().collect();
            let requested = steps
                .iter()
                .filter_map(|step| returned.remove_entry(&step.key));
            self.adjusted
                .extend(requested.filter(|(_, record)| !record.values.is_empty()));
        }
        let mut dropped = BTreeMap::new();
        for change in &mut plan.changes {
            for part in &mut change.parts {
                let Some(after) = &mut part.after else {
                    continue;
                };
                let key = (change.name.clone(), part.rtype);
                if let Some(record) = self.adjusted.get(&key) {
                    after.ttl = record.ttl;
                    after.data = listing::data(part.rtype, std::slice::from_ref(record))
                        .into_iter()
                        .collect();
                } else if !unadjusted.contains(&key) {
                    let why = format!(
                        "the webhook does not accept its record of type {}: see 'types'",
                        part.rtype
                    );
                    dropped.insert(
                        change.name.clone(),
                        NameSkipReason {
                            state: NamePublishStatusKind::Refused,
                            why,
                        },
                    );
                }
            }
        }
        plan.skip_changes(|change| dropped.remove(&change.name));
        drop_noop_changes(plan);
        Ok(())
    }

    /// Sends RRset writes and deletions to the webhook, which may apply only some of them. If
    /// `is_planned` is set, the RRsets are sent as the webhook normalized them during planning.
    pub(super) async fn write(
        &self,
        client: &mut ProviderApiClient,
        steps: &[RrsetWriteStep],
        owner: &str,
        is_planned: bool,
    ) -> Result<RecordChangeOutcome, PublishError> {
        let mut lists: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
        let mut add = |list, endpoint| lists.entry(list).or_default().push(endpoint);
        let whole = |record: &ProviderRecord| serde_json::from_str::<Value>(&record.handle).ok();
        for step in steps {
            let mut listed = step.before.iter().filter_map(whole);
            if !step.values.is_empty() {
                let adjusted = if is_planned {
                    self.adjusted.get(&step.key).and_then(whole)
                } else {
                    None
                };
                let mut new = adjusted.unwrap_or_else(|| endpoint(step));
                properties::add(&mut new, &step.kept_properties);
                new["labels"] = match &step.owned_name {
                    Some(name) => json!({ "ownedRecord": bare(name) }),
                    None => json!({ "owner": owner }),
                };
                match listed.next() {
                    Some(old) => {
                        add("updateOld", old);
                        add("updateNew", new);
                    }
                    None => add("create", new),
                }
            }
            listed.for_each(|old| add("delete", old));
        }
        let answer = client
            .send(Method::POST, "/records", Some(&json!(lists)))
            .await?;
        Ok(match answer.status {
            status if status.is_success() => RecordChangeOutcome::Done,
            StatusCode::INTERNAL_SERVER_ERROR => RecordChangeOutcome::Error(answer.message),
            _ => RecordChangeOutcome::Refused(answer.message),
        })
    }
}

/// Drops changes that have no effect. A TTL of 0 means the server's default, and matches any TTL.
fn drop_noop_changes(plan: &mut ZoneChangePlan) {
    for part in plan.changes.iter_mut().flat_map(|change| &mut change.parts) {
        if let (Some(before), Some(after)) = (&mut part.before, &part.after)
            && (before.ttl == 0 || after.ttl == 0)
        {
            before.ttl = after.ttl;
        }
    }
    plan.changes.retain(|change| {
        !change.retired.is_empty() || !change.parts.iter().all(RrsetChange::is_unchanged)
    });
}

/// Builds the external-dns endpoint (an RRset in JSON) that `step` writes.
fn endpoint(step: &RrsetWriteStep) -> Value {
    let mut endpoint = json!({
        "dnsName": bare(&step.key.0),
        "recordType": step.key.1.to_string(),
        "targets": step.values,
    });
    // external-dns sends its ownership records without a TTL, and UniFi refuses one on TXT.
    if step.ttl > 0 && step.owned_name.is_none() {
        endpoint["recordTTL"] = json!(step.ttl);
    }
    if let Some(given) = &step.provider_specific {
        properties::add(&mut endpoint, given);
    }
    endpoint
}

/// Parses the external-dns endpoints (RRsets in JSON) in a webhook's response.
fn parse_endpoints(
    answer: &ProviderApiResponse,
) -> Result<Vec<(RrsetKey, ProviderRecord)>, PublishError> {
    let read = |item: &Value| {
        let key = (
            listing::name(item["dnsName"].as_str()?)?,
            listing::rtype(&item["recordType"]),
        );
        let record = ProviderRecord {
            ttl: listing::ttl(&item["recordTTL"]),
            values: listing::texts(&item["targets"]),
            handle: item.to_string(),
            provider_specific: properties::read(item),
            ..ProviderRecord::default()
        };
        Some((key, record))
    };
    match &answer.body {
        Some(Value::Array(items)) => Ok(items.iter().filter_map(read).collect()),
        // Go encodes an empty list as null.
        Some(Value::Null) => Ok(Vec::new()),
        _ => Err(PublishError::Malformed(
            "it is not a list of endpoints, or the list is too long",
        )),
    }
}

/// Parses the domain filter from the response to the negotiation request.
fn parse_filter(answer: &ProviderApiResponse) -> Result<PublishNameScope, PublishError> {
    let media_type = answer.header("content-type").unwrap_or_default();
    if !media_type.replace(' ', "").eq_ignore_ascii_case(MEDIA_TYPE) {
        return Err(PublishError::NoApi(format!(
            "with a content type other than {MEDIA_TYPE}"
        )));
    }
    let domains = |pointer: &str| -> Vec<DomainFilter> {
        let domain = |text: &String| {
            Some(DomainFilter {
                name: listing::name(text.trim_start_matches('.'))?,
                is_below: text.starts_with('.'),
            })
        };
        listing::texts(answer.at(pointer))
            .iter()
            .filter(|text| !text.is_empty())
            .filter_map(domain)
            .collect()
    };
    let pattern = |pointer: &str| {
        answer
            .at(pointer)
            .as_str()
            .filter(|text| !text.is_empty())
            .map(Regex::new)
            .transpose()
            .map_err(|_| PublishError::Malformed("its filter is not a valid regular expression"))
    };
    Ok(PublishNameScope {
        domains: [domains("/include"), domains("/filters")].concat(),
        shared: Vec::new(),
        excluded: domains("/exclude"),
        pattern: pattern("/regexInclude")?,
        excluded_pattern: pattern("/regexExclude")?,
    })
}
