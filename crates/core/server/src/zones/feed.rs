//! Feeds, through which a directive contributes records of any type to a zone.

use std::fmt;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use portolan_proto::Name;
use portolan_zone::{OtherRrsets, RecordTree};

/// The records that one directive contributes to one zone. Several server blocks, and the
/// generations before and after a reload, may share a feed.
#[derive(Debug)]
pub struct ZoneFeed {
    kind: ZoneFeedKind,
    apex: Name,
    content: ArcSwapOption<ZoneFeedContent>,
    is_loaded: AtomicBool,
    shared_serials: Option<Arc<dyn SharedSerials>>,
    observers: Mutex<Vec<Weak<dyn ZoneFeedObserver>>>,
}

/// The directive behind a feed, which determines the precedence of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZoneFeedKind {
    /// `etcd` with `exact`. Its records come after those of the zone file and before those of
    /// containers. They cannot include an SOA or a delegation.
    Etcd,
    /// `dynupdate`. Its records come last, except that its SOA and apex NS records, if any, replace
    /// those of the zone.
    Dynamic,
}

/// One version of the records of a feed.
#[derive(Clone, Debug)]
pub struct ZoneFeedContent {
    /// The records.
    pub records: RecordTree,
    /// The serial that is stored with the records, if any. A zone that has no other source, is not
    /// signed and is not transferred is served with this serial.
    pub serial: Option<u32>,
    /// The serial that takes the place of a zone file's if the zone is transferred. Updates do not
    /// raise it, so a restored backup does not lower it.
    pub serial_base: Option<u32>,
    /// The number of changes that a shared store had made to these records, or else zero.
    pub commits: u64,
}

/// A store through which several hosts number the versions of a zone, so that no two of them give
/// one serial to different contents.
pub trait SharedSerials: fmt::Debug + Send + Sync {
    /// Returns the serial for a version, or `None` if the store cannot be used now. The store
    /// reports its own failures.
    fn serial_for(
        &self,
        request: SerialRequest,
    ) -> Pin<Box<dyn Future<Output = Option<u32>> + Send + '_>>;
}

/// A version of a zone that needs a serial.
#[derive(Clone, Debug)]
pub struct SerialRequest {
    /// The zone, which may be an alias of the feed's zone.
    pub apex: Name,
    /// The digest of everything that a secondary receives, apart from the serial.
    pub content: u64,
    /// The [number of changes](ZoneFeedContent::commits) that the version includes.
    pub commits: u64,
    /// The number that, added to the Unix time, gives the lowest new serial.
    pub clock_offset: u32,
    /// Whether the zone's SOA comes from a file, so that it never had the serial of the store.
    pub has_file: bool,
    /// The highest serial that this host has used or has seen on a secondary.
    pub highest: Option<u32>,
    /// Whether this host already serves this version as `highest`.
    pub is_numbered: bool,
}

/// A component that merges feeds into zones.
pub trait ZoneFeedObserver: Send + Sync {
    /// Merges the current content of the feeds, and returns once queries see it.
    fn on_feed_change(&self);
}

/// A view of the sources that take precedence over the dynamic records of a server block, and of the
/// serials with which its zones are served.
pub trait OtherZoneSources: fmt::Debug + Send + Sync {
    /// Returns the RRsets that these sources provide for `name` in the zone `apex`, or `None` if
    /// the zone is unavailable. This takes a lock, so query threads must not call it.
    fn rrsets(&self, apex: &Name, name: &Name) -> Option<OtherRrsets>;

    /// Returns the serial of a transferred zone if it is far ahead of the one that follows from the clock.
    fn leading_serial(&self, apex: &Name) -> Option<u32>;

    /// Keeps the serials of a transferred zone above `serial`, which its secondaries may have. This blocks.
    fn pass_serial(&self, apex: &Name, serial: u32);
}

impl ZoneFeed {
    /// Creates a feed for the zone `apex`. Until its first content is published, the zone gives no
    /// negative answers and cannot be transferred.
    pub fn new(
        kind: ZoneFeedKind,
        apex: Name,
        shared_serials: Option<Arc<dyn SharedSerials>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            kind,
            apex,
            shared_serials,
            content: ArcSwapOption::empty(),
            is_loaded: AtomicBool::new(false),
            observers: Mutex::default(),
        })
    }

    /// Replaces the content, and returns once the queries of all server blocks see it. Query
    /// threads must not call this.
    pub fn publish(&self, content: ZoneFeedContent) {
        self.content.store(Some(Arc::new(content)));
        let observers = self.observers.lock().clone();
        for observer in observers.iter().filter_map(Weak::upgrade) {
            observer.on_feed_change();
        }
        self.is_loaded.store(true, Ordering::Release);
    }

    /// Returns whether queries see the first content.
    pub fn is_loaded(&self) -> bool {
        self.is_loaded.load(Ordering::Acquire)
    }

    /// Returns the content that was last published.
    pub fn content(&self) -> Option<Arc<ZoneFeedContent>> {
        self.content.load_full()
    }

    /// Returns the store that numbers the zone's versions, if other hosts serve it too.
    pub fn shared_serials(&self) -> Option<&Arc<dyn SharedSerials>> {
        self.shared_serials.as_ref()
    }

    /// Returns the directive behind the feed.
    pub fn kind(&self) -> ZoneFeedKind {
        self.kind
    }

    /// Returns the name of the zone.
    pub fn apex(&self) -> &Name {
        &self.apex
    }

    /// Calls `observer` for each new content, for as long as it exists.
    pub fn add_observer(&self, observer: Weak<dyn ZoneFeedObserver>) {
        let mut observers = self.observers.lock();
        observers.retain(|it| it.strong_count() > 0);
        observers.push(observer);
    }
}

impl ZoneFeedKind {
    /// Returns the name of the directive.
    pub fn plugin(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::Dynamic => "dynupdate",
        }
    }
}
