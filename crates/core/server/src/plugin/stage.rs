//! Stages: directives that answer queries.
//!
//! Local names and upstreams are built into the crate, because they have to be fast. Every other
//! stage is a trait object that answers synchronously, before or after them.

use std::fmt;
use std::time::Duration;

use portolan_proto::{DecodedReply, ExtendedDnsError, Name, Qname};

use crate::{DnsRequest, SigningJob, SimpleStageQuery, SimpleStageResult};

/// A directive that answers a query itself or passes it on to the next stage.
pub trait QueryStage: fmt::Debug + Send + Sync {
    /// Returns the name of the directive, for metrics and logs.
    fn plugin(&self) -> &'static str;

    /// Returns `false` only if [`answer`](Self::answer) would pass the query on, so that the fast
    /// path may skip the stage.
    fn may_answer(&self, _: &DnsRequest<'_>) -> bool {
        true
    }

    /// Appends the response that [`answer`](Self::answer) would lead to, if the stage can write it
    /// directly. The fast path calls this for the stages that serve zones.
    fn answer_simple(&self, _: &SimpleStageQuery<'_>, _out: &mut Vec<u8>) -> SimpleStageResult {
        SimpleStageResult::Fallback
    }

    /// Returns whether the addresses in the stage's answers are rotated round-robin, like those of
    /// local names.
    fn rotates_addresses(&self) -> bool {
        false
    }

    /// Returns whether the stage would use compact denial of existence for the name (RFC 9824).
    fn denies_compactly(&self, _qname: &Qname) -> bool {
        false
    }

    /// Returns whether the stage serves class CH. In a block with such a stage, an unanswered CH
    /// query fails with SERVFAIL instead of being refused.
    fn serves_chaos_class(&self) -> bool {
        false
    }

    /// Returns whether the CNAMEs in the stage's replies are resolved upstream even if the client
    /// did not request recursion.
    fn always_resolves_cnames(&self) -> bool {
        false
    }

    /// Answers a query or passes it on to the next stage. `portolan explain` calls this too, so it
    /// must have no side effects.
    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult;
}

/// The result of running a stage on a query.
#[derive(Debug)]
pub enum QueryStageResult {
    /// The stage does not handle the query, so the next stage runs.
    Next,
    /// A response, with an optional extended error for clients that use EDNS. If it consists only of
    /// CNAMEs, the last is followed.
    Reply(DecodedReply, Option<(ExtendedDnsError, String)>),
    /// A response to be sent after a delay.
    Delayed(DecodedReply, Duration),
    /// No response is to be sent.
    NoResponse,
    /// A negative response that is sent only if no later stage can answer for the queried name.
    Denied(DecodedReply),
    /// A partial response whose CNAME or referral must be followed.
    Chase(PartialResponse),
    /// The answer lacks DNSSEC signatures. The query must be retried once the job has computed
    /// them.
    Unsigned(SigningJob),
    /// The stage failed with this error message.
    Failed(String),
}

/// A partial response that ends in a CNAME or a referral, and the name to resolve next. A client
/// that may not recurse gets the response as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartialResponse {
    /// The response so far.
    pub reply: DecodedReply,
    /// The name to resolve next.
    pub target: Name,
    /// The kind of record that leads to `target`.
    pub kind: PartialResponseKind,
}

/// The kind of record that leads from a response to another name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartialResponseKind {
    /// A CNAME, whose target is resolved like a query of the same client.
    Alias,
    /// A CNAME whose target is resolved even if the client did not request recursion.
    RecursiveAlias,
    /// A delegation. The names below it are resolved through upstreams.
    Referral,
}
