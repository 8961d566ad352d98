//! Reads the records of `dynupdate` and `etcd`, for merging into a block's zones.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_proto::{Name, Rtype};
use portolan_server::{ZoneFeed, ZoneFeedContent, ZoneFeedKind};
use portolan_zone::{OverlayRrsets, RecordTree};

/// The feeds of a server block, each with its content as last merged.
pub(super) struct FeedTracker(Vec<(Arc<ZoneFeed>, Option<Arc<ZoneFeedContent>>)>);

/// The changes to a block's feeds since they were last merged.
#[derive(Default)]
pub(super) struct FeedChanges {
    /// The names that were added, changed or removed.
    pub(super) names: BTreeSet<Name>,
    /// The zones that must be assembled again, because their feed has loaded or has changed the SOA,
    /// NS or DNAME records of their apex.
    pub(super) restructured: BTreeSet<Name>,
    /// The other names at which a delegation or a DNAME record was added, changed or removed.
    pub(super) cuts: BTreeSet<Name>,
}

impl FeedTracker {
    pub(super) fn new(feeds: &[Arc<ZoneFeed>]) -> Self {
        Self(feeds.iter().map(|feed| (Arc::clone(feed), None)).collect())
    }

    pub(super) fn feeds(&self) -> impl Iterator<Item = &Arc<ZoneFeed>> {
        self.0.iter().map(|(feed, _)| feed)
    }

    /// Advances to the current content of each feed.
    pub(super) fn take_changes(&mut self) -> FeedChanges {
        let mut changes = FeedChanges::default();
        for (feed, merged) in &mut self.0 {
            let before = std::mem::replace(merged, feed.content());
            let is_restructured = match (before, merged) {
                (Some(before), Some(now)) if !Arc::ptr_eq(&before, now) => {
                    let before = &before.records;
                    let now = &now.records;
                    let names = now.changed_names(before);
                    let cuts = names
                        .iter()
                        .filter(|name| !now.has_same_structure(before, name))
                        .filter(|name| *name != feed.apex())
                        .cloned();
                    changes.cuts.extend(cuts);
                    changes.names.extend(names);
                    !now.has_same_structure(before, feed.apex())
                }
                (before, now) => before.is_none() && now.is_some(),
            };
            if is_restructured {
                changes.restructured.insert(feed.apex().clone());
            }
        }
        changes
    }

    /// Returns the names of all feeds of one kind.
    pub(super) fn names(&self, kind: ZoneFeedKind) -> impl Iterator<Item = Name> {
        self.0
            .iter()
            .filter(move |(feed, _)| feed.kind() == kind)
            .filter_map(|(_, content)| content.as_ref())
            .flat_map(|content| content.records.iter().map(|(name, _)| name))
    }

    /// Returns the records of all feeds.
    pub(super) fn trees(&self) -> Vec<&RecordTree> {
        self.0
            .iter()
            .filter_map(|(_, content)| content.as_ref())
            .map(|content| &content.records)
            .collect()
    }

    /// Adds the RRsets that the feeds of the zone `apex` have for `name`.
    pub(super) fn add_claims(&self, apex: &Name, name: &Name, claims: &mut OverlayRrsets) {
        for content in self.contents(apex, ZoneFeedKind::Etcd) {
            claims.after.push(content.records.rrsets(name).to_vec());
        }
        if let Some(records) = self.dynamic_records(apex)
            && claims.dynamic.is_empty()
        {
            claims.dynamic = records.rrsets(name).to_vec();
        }
    }

    /// Returns the records that `dynupdate` has for the zone `apex`.
    pub(super) fn dynamic_records(&self, apex: &Name) -> Option<&RecordTree> {
        self.dynamic_content(apex).map(|content| &content.records)
    }

    /// Returns whether the dynamic records of the zone `apex` include its SOA.
    pub(super) fn is_seeded(&self, apex: &Name) -> bool {
        let records = self.dynamic_records(apex);
        records.is_some_and(|it| it.rrsets(apex).iter().any(|set| set.rtype() == Rtype::SOA))
    }

    /// Returns the content of `dynupdate` for the zone `apex`.
    pub(super) fn dynamic_content(&self, apex: &Name) -> Option<&ZoneFeedContent> {
        self.contents(apex, ZoneFeedKind::Dynamic).next()
    }

    /// Returns the number of feeds of the zone `apex`.
    pub(super) fn count(&self, apex: &Name) -> usize {
        self.feeds().filter(|feed| feed.apex() == apex).count()
    }

    /// Returns the zones with a feed that has no content yet.
    pub(super) fn loading(&self) -> BTreeSet<Name> {
        self.0
            .iter()
            .filter(|(_, content)| content.is_none())
            .map(|(feed, _)| feed.apex().clone())
            .collect()
    }

    fn contents(&self, apex: &Name, kind: ZoneFeedKind) -> impl Iterator<Item = &ZoneFeedContent> {
        let apex = apex.clone();
        self.0
            .iter()
            .filter(move |(feed, _)| feed.kind() == kind && *feed.apex() == apex)
            .filter_map(|(_, content)| content.as_deref())
    }
}
