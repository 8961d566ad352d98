//! The upstreams of a stanza, and the subset that is queried for private names.

use std::net::IpAddr;
use std::sync::Arc;

use crate::upstream::Upstream;

/// The upstreams of a `forward` directive, or those of them that may get a name.
#[derive(Debug)]
pub(crate) struct UpstreamSet {
    /// The main upstreams, followed by the backups.
    all: Arc<Vec<Arc<Upstream>>>,
    main_count: usize,
}

impl UpstreamSet {
    /// Creates a set in which the upstreams after the first `main_count` are backups.
    pub(crate) fn new(all: Vec<Arc<Upstream>>, main_count: usize) -> Self {
        Self {
            main_count: main_count.min(all.len()),
            all: Arc::new(all),
        }
    }

    pub(crate) fn all(&self) -> &Arc<Vec<Arc<Upstream>>> {
        &self.all
    }

    /// Returns the upstreams that are not backups.
    pub(crate) fn main(&self) -> &[Arc<Upstream>] {
        &self.all[..self.main_count]
    }

    pub(crate) fn backups(&self) -> &[Arc<Upstream>] {
        &self.all[self.main_count..]
    }

    /// Returns the upstreams for a private name. A router may know it, whereas it would merely leak
    /// to a public resolver. The result is not cached, because this host's networks change.
    pub(crate) fn only_local(self: Arc<Self>) -> Arc<Self> {
        let is_local = |upstream: &&Arc<Upstream>| upstream.is_local();
        if self.all.iter().all(|upstream| upstream.is_local()) {
            return self;
        }
        let mut local: Vec<_> = self.main().iter().filter(is_local).cloned().collect();
        let main_count = local.len();
        local.extend(self.backups().iter().filter(is_local).cloned());
        Arc::new(Self::new(local, main_count))
    }

    /// Returns whether any upstream may know the names of private networks.
    pub(crate) fn has_local(&self) -> bool {
        self.all.iter().any(|upstream| upstream.is_local())
    }

    /// Returns whether one of the upstreams has the address `sought`.
    pub(crate) fn contains_address(&self, sought: IpAddr) -> bool {
        self.all
            .iter()
            .any(|upstream| upstream.target().addr.ip().to_canonical() == sought)
    }
}
