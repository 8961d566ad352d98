//! Webhooks of external-dns: one list of endpoints for all zones, and no transactions.
//!
//! The published webhooks delete first, then create one record after the other, and stop at the
//! first error. They report every error as 500, whether a record is refused or the router is down.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use hyper::Method;
use hyper::StatusCode;
use portolan_proto::Name;
use portolan_proto::Rtype;
use regex::Regex;
use serde_json::Value;
use serde_json::json;
use tokio::time::Instant;

use super::client::Answer;
use super::client::Client;
use super::listing;
use super::listing::Key;
use super::listing::Record;
use super::listing::Records;
use super::listing::bare;
use super::properties;
use super::step::Step;
use crate::failure::Failure;
use crate::plan::Domain;
use crate::plan::Kept;
use crate::plan::Part;
use crate::plan::Plan;
use crate::plan::Scope;
use crate::plan::State;
use crate::provider::Outcome;

/// A webhook.
pub struct Webhook {
    /// The zones that its list is divided into.
    zones: Vec<Name>,
    /// The names that it takes care of, and when it said so.
    filter: Option<(Scope, Instant)>,
    /// The endpoints of the last plan, as it would have them.
    adjusted: BTreeMap<Key, Record>,
}

/// Most endpoints of a request.
pub(super) const MOST_OPERATIONS: usize = 500;

/// So often in a cycle is a list halved that it refuses to adjust.
const MOST_HALVINGS: usize = 20;

/// The media type of the protocol.
const MEDIA_TYPE: &str = "application/external.dns.webhook+json;version=1";

/// How long its filter is believed.
const RENEGOTIATE: Duration = Duration::from_hours(1);

// === impl Webhook ===

impl Webhook {
    /// A webhook that is used for these zones.
    pub fn new(zones: Vec<Name>) -> Self {
        Self {
            zones,
            filter: None,
            adjusted: BTreeMap::new(),
        }
    }

    /// The names that it takes care of.
    pub(super) fn scope(&self) -> Scope {
        self.filter
            .clone()
            .map(|(scope, _)| scope)
            .unwrap_or_default()
    }

    /// The records of a zone.
    pub(super) async fn list(
        &mut self,
        client: &mut Client,
        apex: &Name,
    ) -> Result<Vec<(Key, Record)>, Failure> {
        client.media_type = MEDIA_TYPE;
        client.refuses_with_500 = true;
        // After a failure it is asked again: it may have been restarted with another filter.
        let filter = match self
            .filter
            .take()
            .filter(|(_, at)| at.elapsed() < RENEGOTIATE)
        {
            Some(filter) => filter,
            None => (scope(&client.get("/").await?)?, Instant::now()),
        };
        let mut records = endpoints(&client.get("/records").await?)?;
        self.filter = Some(filter);
        records.retain(|((name, rtype), _)| {
            let zones = self.zones.iter().filter(|zone| name.is_within(zone));
            // Without zones, the servers of an apex cannot be told from a delegation.
            zones.max_by_key(|zone| zone.label_count()) == Some(apex)
                && !(apex.is_root() && *rtype == Rtype::NS)
        });
        Ok(records)
    }

    /// Gives changes the values that the server would make of them, and drops those that
    /// change nothing then.
    pub(super) async fn adjust(
        &mut self,
        client: &mut Client,
        plan: &mut Plan,
    ) -> Result<(), Failure> {
        self.adjusted.clear();
        drop_idle(plan);
        let mut wanted = Vec::new();
        for change in &plan.changes {
            wanted.extend(change.parts.iter().filter_map(|part| {
                let step = Step::deletion((change.name.clone(), part.rtype), &Records::new());
                Some(step.with(part.after.as_ref()?))
            }));
        }
        let mut waiting: Vec<_> = wanted.chunks(MOST_OPERATIONS).collect();
        let (mut unadjusted, mut halvings) = (BTreeSet::new(), 0);
        while let Some(steps) = waiting.pop() {
            let body = steps.iter().map(endpoint).collect();
            let answer = client
                .send(Method::POST, "/adjustendpoints", Some(&body))
                .await?;
            if answer.status == StatusCode::NOT_FOUND {
                return Ok(());
            }
            if !answer.status.is_success() {
                if steps.len() > 1 && halvings < MOST_HALVINGS {
                    halvings += 1;
                    waiting.extend(steps.chunks(steps.len().div_ceil(2)));
                } else {
                    // The write shows whether the server takes them.
                    unadjusted.extend(steps.iter().map(|step| &step.key));
                }
                continue;
            }
            let mut told: BTreeMap<_, _> = endpoints(&answer)?.into_iter().collect();
            let asked = steps.iter().filter_map(|step| told.remove_entry(&step.key));
            self.adjusted
                .extend(asked.filter(|(_, record)| !record.values.is_empty()));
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
                        Kept {
                            state: State::Refused,
                            why,
                        },
                    );
                }
            }
        }
        plan.keep(|change| dropped.remove(&change.name));
        drop_idle(plan);
        Ok(())
    }

    /// Makes steps, or some of them. What `is_planned` is sent as it was adjusted.
    pub(super) async fn write(
        &self,
        client: &mut Client,
        steps: &[Step],
        owner: &str,
        is_planned: bool,
    ) -> Result<Outcome, Failure> {
        let mut lists: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
        let mut add = |list, endpoint| lists.entry(list).or_default().push(endpoint);
        let whole = |record: &Record| serde_json::from_str::<Value>(&record.handle).ok();
        for step in steps {
            let mut listed = step.before.iter().filter_map(whole);
            if !step.values.is_empty() {
                let mut new = self
                    .adjusted
                    .get(&step.key)
                    .filter(|_| is_planned)
                    .and_then(whole)
                    .unwrap_or_else(|| endpoint(step));
                properties::add(&mut new, &step.kept_properties);
                new["labels"] = match &step.marked {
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
            status if status.is_success() => Outcome::Done,
            StatusCode::INTERNAL_SERVER_ERROR => Outcome::Error(answer.said),
            _ => Outcome::Refused(answer.said),
        })
    }
}

/// Drops changes that change nothing. A TTL of 0 is the server's own, and equals any.
fn drop_idle(plan: &mut Plan) {
    for part in plan.changes.iter_mut().flat_map(|change| &mut change.parts) {
        if let (Some(before), Some(after)) = (&mut part.before, &part.after)
            && (before.ttl == 0 || after.ttl == 0)
        {
            before.ttl = after.ttl;
        }
    }
    plan.changes
        .retain(|change| !change.retired.is_empty() || !change.parts.iter().all(Part::stays));
}

/// The endpoint that a step writes.
fn endpoint(step: &Step) -> Value {
    let mut endpoint = json!({
        "dnsName": bare(&step.key.0),
        "recordType": step.key.1.to_string(),
        "targets": step.values,
    });
    // external-dns sends its ownership records without a TTL, and UniFi refuses one on TXT.
    if step.ttl > 0 && step.marked.is_none() {
        endpoint["recordTTL"] = json!(step.ttl);
    }
    if let Some(given) = &step.provider_specific {
        properties::add(&mut endpoint, given);
    }
    endpoint
}

/// The endpoints of an answer.
fn endpoints(answer: &Answer) -> Result<Vec<(Key, Record)>, Failure> {
    let read = |item: &Value| {
        let key = (
            listing::name(item["dnsName"].as_str()?)?,
            listing::rtype(&item["recordType"]),
        );
        let record = Record {
            ttl: listing::ttl(&item["recordTTL"]),
            values: listing::texts(&item["targets"]),
            handle: item.to_string(),
            provider_specific: properties::read(item),
            ..Record::default()
        };
        Some((key, record))
    };
    match &answer.body {
        Some(Value::Array(items)) => Ok(items.iter().filter_map(read).collect()),
        // Go writes an empty list so.
        Some(Value::Null) => Ok(Vec::new()),
        _ => Err(Failure::Malformed(
            "it is not a list of endpoints, or the list is too long",
        )),
    }
}

/// The filter in the answer to the first request.
fn scope(answer: &Answer) -> Result<Scope, Failure> {
    let media_type = answer.header("content-type").unwrap_or_default();
    if !media_type.replace(' ', "").eq_ignore_ascii_case(MEDIA_TYPE) {
        return Err(Failure::NoApi(format!(
            "with a content type other than {MEDIA_TYPE}"
        )));
    }
    let domains = |pointer: &str| -> Vec<Domain> {
        let domain = |text: &String| {
            Some(Domain {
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
        let text = answer.at(pointer).as_str().filter(|text| !text.is_empty());
        text.map(Regex::new)
            .transpose()
            .map_err(|_| Failure::Malformed("its filter is not a valid regular expression"))
    };
    Ok(Scope {
        domains: [domains("/include"), domains("/filters")].concat(),
        shared: Vec::new(),
        excluded: domains("/exclude"),
        pattern: pattern("/regexInclude")?,
        excluded_pattern: pattern("/regexExclude")?,
    })
}
