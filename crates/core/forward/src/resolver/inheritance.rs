//! Carries the cached answers that a change of `forward` directives has not outdated into a new cache.
//!
//! Flushing the others from the old cache would not do: the replaced upstreams may still deliver answers to it.

use std::collections::HashMap;
use std::sync::Arc;

use portolan_proto::{Name, Qname, Rtype};

use crate::{ForwardStanza, Resolver};

impl Resolver {
    /// Takes over the cached answers of `previous` whose questions reach the same directives in both resolvers.
    pub fn inherit_answers(&self, previous: &Self) {
        let (Some(cache), Some(previous_cache)) = (&self.fetcher.cache, &previous.fetcher.cache)
        else {
            return;
        };

        // A directive can have thousands of zones, so each pair is compared once.
        let mut compared = HashMap::new();
        let mut are_equal = |one: &Arc<ForwardStanza>, other: &Arc<ForwardStanza>| {
            *compared
                .entry((Arc::as_ptr(one), Arc::as_ptr(other)))
                .or_insert_with(|| one.is_configured_like(other))
        };
        cache.copy_from(previous_cache, &mut |name: &Name, qtype: Rtype| {
            let qname = Qname::from(name);
            let mut before = previous.fetcher.stanzas.reachable(&qname, qtype);
            let mut after = self.fetcher.stanzas.reachable(&qname, qtype);
            after.all(|stanza| before.next().is_some_and(|old| are_equal(old, stanza)))
                && before.next().is_none()
        });
    }
}
