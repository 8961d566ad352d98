//! The state of one object over time.

use std::sync::Arc;

use portolan_proto::{Name, Rdata};
use portolan_table::{DesiredRecord, PublishPrecedence, RecordPriority, RecordRow};
use tokio::time::Instant;

use crate::directive::K8sGateway;
use crate::kind::ResourceKind;
use crate::object::{KubeObject, ObjectKey, ObjectSpec};
use crate::outcome::{ObjectDnsRecords, SkippedNameReason, SkippedNamesReport};
use crate::reader::MAX_NAMES;

/// A Kubernetes object with its DNS names, and the timers that keep them served for a while after
/// it loses its addresses or is deleted.
pub(crate) struct TrackedKubeObject {
    /// The latest version of the object from the API server.
    listed: Arc<KubeObject>,
    /// The version of the object from which names are derived, possibly with addresses that it has
    /// recently lost. `None` once the grace period of a deleted object is over.
    pub(super) object: Option<Arc<KubeObject>>,
    /// The time until which addresses that the object has lost are still served, if any.
    held: Option<Instant>,
    /// The time until which the names of a deleted object are still served, or `None` if no such
    /// period is running.
    lingers: Option<Instant>,
    /// The names and records derived from the object.
    pub(crate) outcome: ObjectDnsRecords,
    /// The names for which another object takes precedence, sorted.
    pub(super) hidden: Vec<Name>,
    /// Whether the object has changed since it was last evaluated.
    pub(super) needs_reading: bool,
    /// Whether the entry has changes that have not been emitted yet.
    pub(super) is_dirty: bool,
    /// Whether the object has lost its addresses and that has not been logged yet.
    pub(crate) has_lost: bool,
    /// Whether a loss of the object's addresses has ever been reported.
    pub(crate) was_lost: bool,
    /// Whether the object's error has been logged.
    pub(crate) is_reported: bool,
}

impl TrackedKubeObject {
    pub(super) fn new(listed: Arc<KubeObject>) -> Self {
        Self {
            object: Some(Arc::clone(&listed)),
            listed,
            held: None,
            lingers: None,
            outcome: ObjectDnsRecords::default(),
            hidden: Vec::new(),
            needs_reading: true,
            is_dirty: false,
            has_lost: false,
            was_lost: false,
            is_reported: false,
        }
    }

    pub(crate) fn key(&self) -> &ObjectKey {
        &self.listed.key
    }

    /// Returns whether the object exists, has lost its addresses and has no new ones.
    pub(crate) fn lacks_address(&self) -> bool {
        if !self.was_lost || !self.listed.status.is_empty() {
            return false;
        }
        let is_needed = self.held.is_some() || self.has(SkippedNameReason::NoAddress);
        let is_gateway = self.key().kind == ResourceKind::Gateway && self.object.is_some();
        is_needed || is_gateway
    }

    /// Returns whether `object` is the same allocation as the listed version.
    pub(super) fn is_same_version(&self, object: &Arc<KubeObject>) -> bool {
        Arc::ptr_eq(&self.listed, object)
    }

    /// Updates the entry with a new version of the object, holding its old addresses if it has lost
    /// them.
    pub(super) fn replace(&mut self, listed: Arc<KubeObject>, config: &K8sGateway, now: Instant) {
        self.lingers = None;
        if self.is_same_version(&listed) && self.object.is_some() {
            return;
        }
        // After a change of class or type, the old addresses belong to another controller.
        let previous = self
            .object
            .take()
            .filter(|before| !before.status.is_empty() && before.class == listed.class);
        match previous {
            Some(before) if listed.status.is_empty() && !config.address_hold.is_zero() => {
                if self.held.is_none() {
                    self.held = Some(now + config.address_hold);
                    self.has_lost =
                        !self.outcome.names.is_empty() || listed.key.kind == ResourceKind::Gateway;
                    self.is_dirty |= self.has_lost;
                }
                self.object = Some(Arc::new(KubeObject {
                    status: before.status.clone(),
                    ..KubeObject::clone(&listed)
                }));
            }
            _ => {
                self.object = Some(Arc::clone(&listed));
                self.held = None;
            }
        }
        self.listed = listed;
        self.needs_reading = true;
    }

    /// Starts the grace period (`linger`) of an object that the API server no longer lists.
    /// EndpointSlices get no such period.
    pub(super) fn delete(&mut self, config: &K8sGateway, now: Instant) {
        if self.object.is_some() && self.lingers.is_none() {
            self.lingers = Some(match self.key().kind {
                ResourceKind::EndpointSlice => now,
                _ => now + config.linger,
            });
        }
    }

    /// Drops the lost addresses or the deleted object if their grace period has run out.
    pub(super) fn expire(&mut self, now: Instant) {
        if self.lingers.take_if(|until| *until <= now).is_some() {
            self.object = None;
            self.held = None;
            self.needs_reading = true;
        }
        if self.held.take_if(|until| *until <= now).is_some() {
            self.object = Some(Arc::clone(&self.listed));
            self.needs_reading = true;
        }
    }

    /// Returns the earliest time at which the grace period for lost addresses or for a deleted
    /// object ends, if any.
    pub(super) fn due(&self) -> Option<Instant> {
        self.held.into_iter().chain(self.lingers).min()
    }

    /// Adds the object's previous names to `read`, which may lack them because a resource kind that
    /// it depends on has not been listed yet.
    pub(super) fn keep_names(&self, read: &mut ObjectDnsRecords) {
        for desired in &self.outcome.names {
            match read.names.binary_search_by(|it| it.name.cmp(&desired.name)) {
                // Without its pods or Nodes, a Service was evaluated with the default target.
                Ok(index) if self.key().kind == ResourceKind::Service => {
                    read.names[index].clone_from(desired);
                }
                Err(index) if read.names.len() < MAX_NAMES => {
                    read.names.insert(index, desired.clone());
                }
                _ => {}
            }
        }
        read.drop_needless_omissions();
    }

    /// Stores the result of evaluating the object.
    pub(super) fn set(&mut self, outcome: ObjectDnsRecords) {
        self.is_dirty |= outcome != self.outcome;
        self.outcome = outcome;
        self.needs_reading = false;
    }

    /// Returns whether a name or value of the object was skipped for `reason`.
    pub(super) fn has(&self, reason: SkippedNameReason) -> bool {
        match reason {
            SkippedNameReason::Hidden => !self.hidden.is_empty(),
            _ => self.outcome.omissions.iter().any(|it| it.reason == reason),
        }
    }

    /// Returns the number of names for which the object provides records.
    pub(super) fn name_count(&self) -> usize {
        let others = self.outcome.records.chunk_by(|a, b| a.owner == b.owner);
        self.visible_names().count() + others.filter(|it| !self.has_name(&it[0].owner)).count()
    }

    /// Returns the object's rows for the record table.
    pub(crate) fn rows(&self) -> Vec<RecordRow> {
        let mut rows = Vec::with_capacity(self.outcome.names.len());
        for DesiredRecord {
            name, data, ttl, ..
        } in self.visible_names()
        {
            let unknown = [Rdata::A(0.into()), Rdata::Aaaa(0.into())];
            let known = data
                .iter()
                .filter(|it| data.len() == 1 || !unknown.contains(it));
            rows.extend(
                known.map(|rdata| {
                    RecordRow::new(name.clone(), rdata.clone(), ttl.unwrap_or_default())
                }),
            );
            if data.is_empty() {
                rows.push(RecordRow::placeholder(name.clone()));
            }
        }
        rows
    }

    /// Returns the object's records to publish to external DNS servers. With `has_grace`, names
    /// without an address are left unchanged there.
    pub(crate) fn desired_records(
        &self,
        config: &K8sGateway,
        has_grace: bool,
    ) -> Vec<DesiredRecord> {
        if self.outcome.is_withheld {
            return Vec::new();
        }
        // Each publisher prefers addresses among its own desired records, and chooses the TTLs for
        // `names all`.
        let (mut records, precedence) = if config.publish_only {
            (self.outcome.names.clone(), PublishPrecedence::Labelled)
        } else {
            (
                self.visible_names()
                    .map(|it| DesiredRecord {
                        ttl: None,
                        ..it.clone()
                    })
                    .collect(),
                PublishPrecedence::Explicit,
            )
        };
        for omission in &self.outcome.omissions {
            if has_grace && omission.reason == SkippedNameReason::NoAddress {
                records.extend(omission.names.iter().map(|name| DesiredRecord {
                    name: name.clone(),
                    data: Vec::new(),
                    ttl: config.publish_only.then_some(u32::MAX >> 1),
                    proxied: None,
                    provider_specific: None,
                    publishers: self.outcome.publishers.clone(),
                    priority: RecordPriority::Active,
                    precedence,
                }));
            }
        }
        records
    }

    /// Returns the reason why the object provides no answer for `name`, if it mentions that name.
    pub(crate) fn omission_for(
        &self,
        name: &Name,
        config: &K8sGateway,
    ) -> Option<SkippedNamesReport> {
        if self.hidden.contains(name) {
            return Some(SkippedNamesReport::new(
                SkippedNameReason::Hidden,
                "another object with this name takes precedence",
                "Remove one of them, or change the order of resources.",
            ));
        }
        let covers = |own: &Name| {
            own == name
                || own.is_wildcard()
                    && own
                        .parent()
                        .zip(name.parent())
                        .is_some_and(|(top, it)| it.is_within(&top))
        };

        let omissions = || self.outcome.omissions.iter();
        let about_name = omissions().find(|it| it.names.iter().any(covers));
        let lacks_target = about_name.map_or_else(
            || self.has_name(name),
            |it| it.reason == SkippedNameReason::NoAddress,
        );
        let bad_target = omissions().find(|it| {
            lacks_target && it.reason == SkippedNameReason::BadTarget && it.names.is_empty()
        });
        if let Some(omission) = bad_target.or(about_name) {
            return Some(omission.clone());
        }
        if let Some(omission) = self.unexposed(name, config) {
            return Some(omission);
        }

        let is_only_published =
            config.publish_only && !self.outcome.is_withheld && self.has_name(name);
        is_only_published.then(|| {
            SkippedNamesReport::new(
                SkippedNameReason::OnlyPublished,
                "publish_only makes it available to publishers only",
                "To also answer queries for the name, add a k8s_gateway without publish_only.",
            )
        })
    }

    /// Returns the time until which the object's lost addresses are still served, if one of them is
    /// in `values`.
    pub(crate) fn holds(&self, values: &[String]) -> Option<Instant> {
        let kept = &self.object.as_ref()?.status;
        let until = self.held?;
        let is_kept = |value: &String| kept.iter().any(|it| it.eq_ignore_ascii_case(value));
        values.iter().any(is_kept).then_some(until)
    }

    /// Explains why a cluster-internal Service lacks the name `NAME.NAMESPACE.ZONE`. Most Services
    /// are internal, so this is computed on demand instead of stored.
    fn unexposed(&self, name: &Name, config: &K8sGateway) -> Option<SkippedNamesReport> {
        let object = self.object.as_ref()?;
        let ObjectSpec::Service(service) = &object.spec else {
            return None;
        };
        let is_exposed = *object.class == *"LoadBalancer" || !service.external.is_empty();
        if is_exposed || config.publish_only || !self.outcome.names.is_empty() {
            return None;
        }
        let key = &object.key;
        let is_its = name
            .to_string()
            .starts_with(&format!("{}.{}.", key.name, key.namespace))
            && config.zones.contains(&name.parent()?.parent()?);
        is_its.then(|| {
            SkippedNamesReport::new(
                SkippedNameReason::NotSelected,
                "it is not a LoadBalancer and has no externalIPs",
                "Give it externalIPs, or make it a LoadBalancer.",
            )
        })
    }

    /// Returns whether the object has addresses or an alias for `name`.
    fn has_name(&self, name: &Name) -> bool {
        self.outcome
            .names
            .binary_search_by(|it| it.name.cmp(name))
            .is_ok()
    }

    /// Returns the object's names for which no other object takes precedence.
    fn visible_names(&self) -> impl Iterator<Item = &DesiredRecord> {
        self.outcome
            .names
            .iter()
            .filter(|it| self.hidden.binary_search(&it.name).is_err())
    }
}
