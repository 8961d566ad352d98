//! Remembers the sorted names of a listing between its pages, so that a later page reads only its own
//! names. The record table is a hash table, and cannot continue at a name.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_proto::Name;
use portolan_runtime::Tasks;

use super::filter::RecordFilter;
use super::sort_key::{name_of, sort_key, zone_prefixes};

/// The listings that clients are paging through, oldest first. Clones share them.
#[derive(Clone, Debug)]
pub struct OpenListings {
    open: Arc<Mutex<VecDeque<Arc<OpenListing>>>>,
    tasks: Tasks,
}

/// The names that match a filter in one version of the records. A client that goes on from page to page keeps
/// them when the records change. Each page would otherwise read all records of a busy server.
#[derive(Debug)]
pub(super) struct OpenListing {
    pub(super) id: ListingId,
    /// The name after which the next page starts.
    pub(super) position: Mutex<Option<String>>,
    pub(super) names: SortedNames,
    /// The number of matching records.
    pub(super) total: usize,
}

/// The version of the records, and a filter without its page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ListingId {
    version: String,
    filter: RecordFilter,
}

/// The sort keys of names, in the order in which they were found.
#[derive(Debug, Default)]
pub(super) struct NameCollector {
    octets: Vec<u8>,
    keys: Vec<Range<u32>>,
}

/// The sort keys of distinct names, in their order.
#[derive(Debug)]
pub(super) struct SortedNames {
    octets: Box<[u8]>,
    keys: Box<[Range<u32>]>,
}

/// The names of one page, with their sort keys.
#[derive(Debug)]
pub(super) struct PageNames {
    names: Vec<(Vec<u8>, Name)>,
    pub(super) has_more: bool,
}

const MAX_OPEN_LISTINGS: usize = 4;

/// The time after which a listing is forgotten, because its client may never ask for the last page.
const LIFETIME: Duration = Duration::from_secs(30);

impl OpenListings {
    /// Creates an empty set, whose timers run as `tasks`.
    pub fn new(tasks: &Tasks) -> Self {
        Self {
            open: Arc::default(),
            tasks: tasks.clone(),
        }
    }

    /// Returns the newest listing for the page that starts `after` a name. One of an earlier version must have
    /// stopped there, so that a client that starts anew sees all names.
    pub(super) fn get(&self, id: &ListingId, after: Option<&Name>) -> Option<Arc<OpenListing>> {
        let after = after.map(Name::to_string);
        let is_continued = |listing: &OpenListing| {
            listing.id.filter == id.filter && after.is_some() && *listing.position.lock() == after
        };
        self.open
            .lock()
            .iter()
            .rfind(|listing| listing.id == *id || is_continued(listing))
            .cloned()
    }

    /// Adds a listing, in the place of the oldest if there are too many.
    pub(super) fn add(&self, listing: OpenListing) {
        let id = listing.id.clone();
        let mut open = self.open.lock();
        if open.len() == MAX_OPEN_LISTINGS {
            open.pop_front();
        }
        open.push_back(Arc::new(listing));
        let listings = self.clone();
        self.tasks.spawn(async move {
            tokio::time::sleep(LIFETIME).await;
            listings.remove(&id);
        });
    }

    pub(super) fn remove(&self, id: &ListingId) {
        self.open.lock().retain(|listing| listing.id != *id);
    }
}

impl ListingId {
    pub(super) fn new(version: String, filter: &RecordFilter) -> Self {
        let filter = RecordFilter {
            after: None,
            limit: 0,
            ..filter.clone()
        };
        Self { version, filter }
    }
}

impl NameCollector {
    pub(super) fn add(&mut self, key: &[u8]) -> Result<(), NotEnoughMemory> {
        if self.octets.len() + key.len() > self.octets.capacity() {
            // Both vectors are about to double.
            GrowthBudget::check(self.octets.len() + size_of_val(&*self.keys))?;
        }
        let end = |octets: &[u8]| u32::try_from(octets.len()).unwrap_or(u32::MAX);
        let start = end(&self.octets);
        self.octets.extend_from_slice(key);
        self.keys.push(start..end(&self.octets));
        Ok(())
    }

    pub(super) fn into_sorted(self) -> SortedNames {
        let Self { octets, mut keys } = self;
        keys.sort_unstable_by_key(|key| key_at(&octets, key));
        keys.dedup_by_key(|key| key_at(&octets, key));
        SortedNames {
            octets: octets.into(),
            keys: keys.into(),
        }
    }
}

impl SortedNames {
    /// Returns the names on the page of `filter`.
    pub(super) fn page(&self, filter: &RecordFilter) -> PageNames {
        let after = filter.after.as_ref().map(sort_key).unwrap_or_default();
        let first = self
            .keys
            .partition_point(|key| *key_at(&self.octets, key) <= *after);
        let rest = &self.keys[first..];
        PageNames {
            names: rest
                .iter()
                .take(filter.limit)
                .map(|key| key_at(&self.octets, key))
                .filter_map(|key| Some((key.to_vec(), name_of(key)?)))
                .collect(),
            has_more: rest.len() > filter.limit,
        }
    }
}

impl PageNames {
    /// Iterates over the names at and below `apex`.
    pub(super) fn within(&self, apex: &Name) -> impl Iterator<Item = &Name> + use<'_> {
        zone_prefixes(apex).into_iter().flat_map(|prefix| {
            let first = self.names.partition_point(|(key, _)| *key < prefix);
            self.names[first..]
                .iter()
                .take_while(move |(key, _)| key.starts_with(&prefix))
                .map(|(_, name)| name)
        })
    }

    pub(super) fn last(&self) -> Option<&Name> {
        self.names.last().map(|(_, name)| name)
    }
}

fn key_at<'o>(octets: &'o [u8], key: &Range<u32>) -> &'o [u8] {
    &octets[key.start as usize..key.end as usize]
}
