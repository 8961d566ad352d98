//! Previews how a query would be forwarded, for diagnostics. Nothing is sent, counted or refreshed.

use std::sync::Arc;
use std::time::Instant;

use portolan_proto::Name;

use super::loops::LoopDetector;
use super::{Resolver, UpstreamFetcher};
use crate::{PeekedCacheAnswer, Question, UpstreamStatus};

/// The `forward` directive and upstreams that would handle a query right now.
#[derive(Clone, Debug)]
pub struct ForwardPreview {
    /// The index of the `forward` directive in its server block.
    pub stanza: usize,
    /// The stanza's upstreams, in the order in which they would be tried.
    pub upstreams: Vec<UpstreamStatus>,
    /// The directive to which `next` or `next_on_nodata` may pass the query.
    pub next: Option<Box<Self>>,
}

impl Resolver {
    /// Returns a resolver with the same `forward` directives that neither reads nor writes a cache.
    #[must_use]
    pub fn without_cache(&self) -> Self {
        Self {
            fetcher: Arc::new(UpstreamFetcher {
                cache: None,
                stanzas: Arc::clone(&self.fetcher.stanzas),
                context: self.fetcher.context.clone(),
                in_flight: Arc::default(),
                loops: LoopDetector::default(),
            }),
        }
    }

    /// Returns the answer that the cache would serve, without side effects.
    pub fn peek(&self, question: &Question, now: Instant) -> Option<PeekedCacheAnswer> {
        let forwarding = self.fetcher.forwarding_state(question);
        self.fetcher.cache.as_ref()?.peek(question, forwarding, now)
    }

    /// Returns up to `limit` names whose addresses are in the cache.
    pub fn cached_names(&self, limit: usize) -> Vec<Name> {
        let cache = self.fetcher.cache.as_ref();
        cache.map_or_else(Vec::new, |cache| cache.host_names(limit))
    }

    /// Returns the upstreams that would be tried now, or `None` if no `forward` directive matches
    /// the name.
    pub fn preview(&self, question: &Question) -> Option<ForwardPreview> {
        let first = self.fetcher.matching_stanza(question)?;
        let next_match = |(position, _): &(usize, _)| {
            self.fetcher
                .stanzas
                .find(&question.qname, question.qtype, position + 1)
        };
        let mut matching = std::iter::successors(Some(first), next_match);

        // A special-use name skips the directives that do not forward it. The others are looked
        // up among the matching ones to learn their positions.
        let mut chain: Vec<_> = self
            .fetcher
            .usable_stanzas(question)
            .filter_map(|usable| matching.find(|(_, stanza)| Arc::ptr_eq(usable, stanza)))
            .collect();
        if chain.is_empty() {
            chain.push(first);
        }

        // Each preview contains the next, so the last one is built first.
        let mut preview = None;
        for (position, stanza) in chain.into_iter().rev() {
            preview = Some(ForwardPreview {
                stanza: position,
                upstreams: stanza.upstreams_in_order(question),
                next: preview.map(Box::new),
            });
        }
        preview
    }
}

impl ForwardPreview {
    /// Iterates over this directive and those to which the query may be passed.
    pub fn chain(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |preview| preview.next.as_deref())
    }
}
