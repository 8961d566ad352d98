//! The hook through which the server passes forwarded queries and their answers to the filter.

mod explain;

use std::sync::Arc;

use portolan_clients::ClientDirectory;
use portolan_proto::{Message, Name};
use portolan_runtime::clock::now;
use portolan_server::{
    BlockReason, BlockResponseKind, BlockedResponse, DnsRequest, ForwardPolicy, ResponseVerdict,
};
use prometheus::IntCounter;

use crate::filter::{AnswerFinding, BlockFilter, ClientFilter, RuleOrigin, RuleVerdict};
use crate::metrics::BlocklistMetrics;
use crate::overrides::OverrideStore;
use crate::subject::CheckedName;
use crate::upstreams::BlockUpstreams;

/// The forward policy of one server block. Cloning is cheap.
#[derive(Clone, Debug)]
pub(crate) struct BlocklistPolicy {
    pub(crate) filter: Arc<BlockFilter>,
    pub(crate) overrides: Arc<OverrideStore>,
    pub(crate) clients: ClientDirectory,
    pub(crate) upstreams: BlockUpstreams,
    pub(crate) causes: Arc<UnlistedCauses>,
    pub(crate) counts_queries: bool,
}

/// The causes of blocked queries other than lists.
#[derive(Debug)]
pub(crate) struct UnlistedCauses {
    configured: BlockCause,
    runtime: BlockCause,
    rebinding: BlockCause,
    upstream: BlockCause,
}

/// The list or rule that a blocked query is attributed to.
#[derive(Debug)]
struct BlockCause {
    name: Arc<str>,
    blocked: IntCounter,
}

/// The TTL of a blocked response, and of any other while a list is loading, in seconds.
const BLOCKED_TTL: u32 = 10;

/// The TTL of all responses while the client's identity is being looked up, in seconds.
const PENDING_TTL: u32 = 1;

impl ForwardPolicy for BlocklistPolicy {
    fn check_query(&self, request: &DnsRequest<'_>) -> Option<BlockedResponse> {
        let overrides = self.overrides.current.load();
        let filter = self
            .filter
            .for_client(&overrides, || self.clients.identify(request));
        let name = CheckedName::new(request.query.qname.as_wire(), request.query.qtype);
        let rule = filter.check_name(&name).blocking()?;
        filter
            .pause()
            .is_none()
            .then(|| self.block_by_rule(&filter, &rule, None))
    }

    fn check_response(&self, request: &DnsRequest<'_>, response: &Message) -> ResponseVerdict {
        let overrides = self.overrides.current.load();
        let filter = self
            .filter
            .for_client(&overrides, || self.clients.identify(request));
        let name = CheckedName::new(request.query.qname.as_wire(), request.query.qtype);
        let Some(finding) = filter.check_answer(&name, response) else {
            return max_ttl(&filter).map_or(ResponseVerdict::Pass, ResponseVerdict::LimitTtl);
        };
        let unlisted =
            |cause: &BlockCause, kind| self.block(&filter, &cause.name, &cause.blocked, kind);
        ResponseVerdict::Block(match finding {
            AnswerFinding::Alias(target, rule) => self.block_by_rule(&filter, &rule, Some(target)),
            AnswerFinding::Address(_, rule) => self.block_by_rule(&filter, &rule, None),
            AnswerFinding::Rebinding(..) => {
                unlisted(&self.causes.rebinding, BlockResponseKind::NoData)
            }
            AnswerFinding::FilteringUpstream(_, directive) => {
                unlisted(&self.causes.upstream, directive.response)
            }
        })
    }

    fn without_metrics(&self) -> Arc<dyn ForwardPolicy> {
        Arc::new(Self {
            counts_queries: false,
            ..self.clone()
        })
    }
}

impl BlocklistPolicy {
    fn block_by_rule(
        &self,
        filter: &ClientFilter<'_>,
        rule: &RuleVerdict<'_>,
        target: Option<Name>,
    ) -> BlockedResponse {
        let (configured, runtime) = (&self.causes.configured, &self.causes.runtime);
        let (name, counter) = match rule.origin {
            RuleOrigin::List(list, _) => (&list.name, &list.metrics.blocked),
            RuleOrigin::Configured(_) => (&configured.name, &configured.blocked),
            RuleOrigin::Runtime(_) => (&runtime.name, &runtime.blocked),
        };
        let mut response = self.block(filter, name, counter, rule.response());
        response.reason.target = target;
        response
    }

    /// Counts a blocked query and returns its response.
    fn block(
        &self,
        filter: &ClientFilter<'_>,
        list: &Arc<str>,
        counter: &IntCounter,
        kind: BlockResponseKind,
    ) -> BlockedResponse {
        if self.counts_queries {
            counter.inc();
        }
        BlockedResponse {
            kind,
            ttl: if filter.is_pending {
                PENDING_TTL
            } else {
                BLOCKED_TTL
            },
            reason: BlockReason {
                list: Arc::clone(list),
                target: None,
            },
        }
    }
}

/// Returns how long a client may keep an answer that may soon be blocked.
#[inline]
fn max_ttl(filter: &ClientFilter<'_>) -> Option<u32> {
    if filter.is_pending {
        return Some(PENDING_TTL);
    }
    let Some(pause) = filter.pause() else {
        return filter.is_loading().then_some(BLOCKED_TTL);
    };
    let remaining = pause.ends.saturating_duration_since(now());
    u32::try_from(remaining.as_secs() + 1).ok()
}

impl UnlistedCauses {
    pub(crate) fn new(metrics: &BlocklistMetrics) -> Self {
        let cause = |name: &str| BlockCause {
            name: name.into(),
            blocked: metrics.blocked(name),
        };
        Self {
            configured: cause("deny"),
            runtime: cause("run-time rule"),
            rebinding: cause("rebind_protection"),
            upstream: cause("upstream"),
        }
    }

    pub(crate) fn blocked_queries(&self) -> u64 {
        let causes = [
            &self.configured,
            &self.runtime,
            &self.rebinding,
            &self.upstream,
        ];
        causes.iter().map(|cause| cause.blocked.get()).sum()
    }
}
