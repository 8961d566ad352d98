//! Previews how a query would be forwarded, for diagnostics. Nothing is sent, counted or refreshed.

use std::sync::Arc;
use std::time::Instant;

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
        self.fetcher.cache.as_ref()?.peek(question, now)
    }

    /// Returns the upstreams that would be tried now, or `None` if no `forward` directive matches
    /// the name.
    pub fn preview(&self, question: &Question) -> Option<ForwardPreview> {
        let (mut stanza, mut forward) = self.fetcher.matching_stanza(&question.qname)?;
        // A special-use name skips the directives that do not forward it.
        let usable = self.fetcher.usable_stanzas(question).next();
        while usable.is_some_and(|usable| !Arc::ptr_eq(usable, forward)) {
            (stanza, forward) = self.fetcher.stanzas.find(&question.qname, stanza + 1)?;
        }
        Some(ForwardPreview {
            stanza,
            upstreams: forward.order(question),
        })
    }
}
