//! What would become of a question, for people who want to know it. Nothing is sent,
//! counted or refreshed.

use std::sync::Arc;
use std::time::Instant;

use super::Resolver;
use super::UpstreamFetcher;
use super::loops::LoopDetector;
use crate::PeekedAnswer;
use crate::Question;
use crate::UpstreamStatus;

/// Who would be asked about a name now.
#[derive(Clone, Debug)]
pub struct ForwardPreview {
    /// Which of the stanzas that is.
    pub stanza: usize,
    /// Its upstreams, in the order in which they would be asked.
    pub upstreams: Vec<UpstreamStatus>,
}

// === impl Resolver ===

impl Resolver {
    /// The same without a cache: it answers as if nothing were kept, and keeps nothing.
    #[must_use]
    pub fn without_cache(&self) -> Self {
        Self {
            fetcher: Arc::new(UpstreamFetcher {
                cache: None,
                stanzas: self.fetcher.stanzas.clone(),
                context: self.fetcher.context.clone(),
                in_flight: Arc::default(),
                loops: LoopDetector::default(),
            }),
        }
    }

    /// The answer that the cache would give.
    pub fn peek(&self, question: &Question, now: Instant) -> Option<PeekedAnswer> {
        self.fetcher.cache.as_ref()?.peek(question, now)
    }

    /// Who would be asked now; `None` if no stanza is there for the name.
    pub fn preview(&self, question: &Question) -> Option<ForwardPreview> {
        let (stanza, forward) = self.fetcher.matching_stanza(&question.qname, 0)?;
        Some(ForwardPreview {
            stanza,
            upstreams: forward.order(question),
        })
    }
}
