//! Reports on a copy for `status`, `explain` and `records`.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use portolan_proto::{Name, Rtype};

use crate::answer::{AnswerEnd, MAX_EXAMINED_PER_QUERY, Resolver};
use crate::copy::KeyCopy;
use crate::entry::Entry;
use crate::exact::entries_of;
use crate::key::{key_of, path_of};
use crate::records::RecordBuilder;
use crate::select::KeyPattern;
use crate::service::RunningEtcd;
use crate::source::EtcdSource;

/// The state of a copy and of its connection. It contains no password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdStatus {
    /// The path and the configured endpoints.
    pub name: String,
    /// The URL of the member that responded last.
    pub endpoint: Option<String>,
    /// The revision of the copy, or `None` before the first load.
    pub revision: Option<i64>,
    /// The number of keys, including the skipped ones.
    pub keys: usize,
    /// The number of keys with an invalid name or value.
    pub skipped_keys: usize,
    /// The time of the last response from etcd.
    pub last_contact: Option<SystemTime>,
    /// The time since which the copy has not been kept current.
    pub failing_since: Option<SystemTime>,
    /// Whether the copy is not kept current because the path exceeds a limit.
    pub is_over_limit: bool,
    /// The most recent error. It remains after the connection has recovered.
    pub last_error: Option<String>,
}

/// The keys that determine the answer to a query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EtcdExplanation {
    /// The key that the queried name has or would have.
    pub own_key: String,
    /// Whether the name has any valid key, of whatever type.
    pub exists: bool,
    /// The keys that contribute to the answer, in the order in which they were used.
    pub used: Vec<EtcdKey>,
    /// The keys at or below the name that are skipped.
    pub skipped: Vec<EtcdKey>,
    /// Whether the name has more keys than one query examines.
    pub is_partial: bool,
    /// The reason why the query fails, if it does.
    pub failure: Option<&'static str>,
}

/// A key in an explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdKey {
    /// The key as printable text.
    pub key: String,
    /// The revision of its last change.
    pub revision: i64,
    /// The ID of its lease.
    pub lease: Option<i64>,
    /// The granted time of the lease in seconds, once it has been looked up.
    pub lease_seconds: Option<u32>,
    /// Whether it belongs to a name below the queried one.
    pub is_from_subtree: bool,
    /// The reason why it is skipped.
    pub skip_reason: Option<String>,
}

/// A record that one key provides.
#[derive(Clone, Copy, Debug)]
pub struct EtcdRecord<'a> {
    /// The zone of the directive that contains the record.
    pub apex: &'a Name,
    /// The key's name without `targetstrip` leading labels.
    pub name: &'a Name,
    /// The type of the record.
    pub rtype: Rtype,
    /// The TTL in seconds.
    pub ttl: u32,
    /// The RDATA in wire form.
    pub rdata: &'a [u8],
    /// The key, which contains only printable ASCII.
    pub key: &'a str,
}

impl EtcdStatus {
    /// Returns whether the copy has been loaded and is kept current.
    pub fn is_current(&self) -> bool {
        self.revision.is_some() && self.failing_since.is_none()
    }
}

impl EtcdSource {
    pub(crate) fn status(&self) -> EtcdStatus {
        let mirror = self.mirror.status();
        let copy = self.current();
        let copy = copy.as_deref();
        EtcdStatus {
            name: self.name().to_owned(),
            revision: copy.map(|copy| copy.revision),
            keys: copy.map_or(0, |copy| copy.valid.len() + copy.skipped.len()),
            skipped_keys: copy.map_or(0, |copy| copy.skipped.len()),
            is_over_limit: mirror.current_error().is_some_and(|it| it.is_over_limit()),
            endpoint: mirror.endpoint,
            last_contact: mirror.last_contact,
            failing_since: mirror.failing_since,
            last_error: mirror.last_error.map(|error| error.to_string()),
        }
    }
}

impl RunningEtcd {
    /// Returns the state of the directive's copy.
    pub fn status(&self) -> EtcdStatus {
        self.source.status()
    }

    /// Returns the keys for a query, or `None` if the name is outside the directive's zones.
    pub fn explain(&self, name: &Name, qtype: Rtype) -> Option<EtcdExplanation> {
        let apex = self.directive.zone_of(name)?;
        let mut explanation = EtcdExplanation {
            own_key: key_of(&self.directive.prefix, name),
            ..EtcdExplanation::default()
        };
        let Some(copy) = self.source.current().clone() else {
            return Some(explanation);
        };
        let used = if self.directive.is_exact {
            let (owner, entries) = exact_entries(&copy, apex, name);
            explanation.exists = !entries.is_empty();
            let sets = self.builder(&owner).all(&entries, owner == *apex);
            sets.into_iter()
                .filter(|set| set.rtype == qtype || set.rtype == Rtype::CNAME)
                .flat_map(|set| set.entries)
                .collect()
        } else {
            let mut resolver = Resolver::new(&copy, &self.directive, MAX_EXAMINED_PER_QUERY);
            let answer = resolver.answer(apex, name, qtype);
            explanation.exists = answer.end != AnswerEnd::Missing;
            explanation.is_partial = !resolver.is_complete;
            if let AnswerEnd::Failed(reason) = answer.end {
                explanation.failure = Some(reason);
            }
            answer.entries
        };
        let mut budget = MAX_EXAMINED_PER_QUERY;
        let skipped = KeyPattern::of_query(name, apex).select(&copy.skipped, &mut budget);
        explanation.used = used.iter().map(|it| describe(it, name)).collect();
        explanation.skipped = skipped
            .entries
            .iter()
            .map(|it| describe(it, name))
            .collect();
        Some(explanation)
    }

    /// Calls `visit` for each record of the `names`, listed under its key's own name. Without `names`,
    /// this reads all keys, so it belongs on a blocking thread.
    pub fn for_each_record(&self, names: Option<&[&Name]>, mut visit: impl FnMut(EtcdRecord<'_>)) {
        let copy = self.source.current().clone().unwrap_or_default();
        let mut owners: BTreeMap<Name, Vec<&Entry>> = BTreeMap::new();
        if let Some(names) = names {
            owners.extend(
                names
                    .iter()
                    .map(|&name| (name.clone(), entries_of(&copy, name))),
            );
            owners.retain(|_, entries| !entries.is_empty());
        } else {
            for entry in copy.valid.iter() {
                owners.entry(entry.owner()).or_default().push(entry);
            }
        }
        for (name, entries) in &owners {
            let Some(apex) = self.directive.zone_of(name) else {
                continue;
            };
            for set in self.builder(name).all(entries, name == apex) {
                for (rdata, entry) in &set.values {
                    let key = entry.map(Entry::key).unwrap_or_default();
                    let key = &String::from_utf8_lossy(key);
                    visit(EtcdRecord {
                        apex,
                        name,
                        rtype: set.rtype,
                        ttl: set.ttl,
                        rdata,
                        key,
                    });
                }
            }
        }
    }

    /// Returns the rules by which each key gives records to exactly one name.
    fn builder<'n>(&self, owner: &'n Name) -> RecordBuilder<'n> {
        RecordBuilder {
            owner,
            limits: self.directive.lease_ttl,
            is_exact: true,
        }
    }
}

/// Returns the name that answers for `name` with `exact`, which may be a wildcard, and its entries.
fn exact_entries<'c>(copy: &'c KeyCopy, apex: &Name, name: &Name) -> (Name, Vec<&'c Entry>) {
    let exists = copy.valid.subtree(&path_of(name)).next().is_some();
    let owner = if !exists && let Some(wildcard) = copy.wildcard(apex, name) {
        wildcard
    } else {
        name.clone()
    };
    let entries = entries_of(copy, &owner);
    (owner, entries)
}

fn describe(entry: &Entry, queried: &Name) -> EtcdKey {
    let owner = entry.owner();
    let lease = entry.lease.as_deref();
    let granted = lease.map(|lease| lease.granted.load(Ordering::Relaxed));
    EtcdKey {
        key: entry.key_text(),
        revision: entry.revision,
        lease: lease.map(|lease| lease.id),
        lease_seconds: granted.filter(|seconds| *seconds > 0),
        is_from_subtree: owner != *queried && owner.is_within(queried),
        skip_reason: entry.skip_reason.as_deref().map(str::to_owned),
    }
}
