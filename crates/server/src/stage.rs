//! Stages: they answer questions.
//!
//! Local names and upstreams are stages that the crate knows itself, for they have
//! to be fast. Any other is an object that answers at once, before them or behind
//! them.

use std::fmt;
use std::time::Duration;

use portolan_proto::DecodedReply;
use portolan_proto::Ede;
use portolan_proto::Name;
use portolan_proto::Qname;

use crate::DnsRequest;
use crate::SigningJob;

/// A directive that answers by itself.
pub trait Stage: fmt::Debug + Send + Sync {
    /// Name of the directive, for metrics and logs.
    fn plugin(&self) -> &'static str;

    /// Whether it passes on every question of class IN and a type other than ANY. Then
    /// these may be answered without asking it.
    fn allows_fast_path(&self) -> bool {
        false
    }

    /// Tells the few names that it has to be asked about, although it passes ordinary questions.
    fn fast_path_exception(&self) -> Option<fn(&Qname) -> bool> {
        None
    }

    /// Whether the addresses in its answers take turns to be first, as those of local names.
    fn rotates_addresses(&self) -> bool {
        false
    }

    /// Whether it would deny a name with a compact denial (RFC 9824).
    fn denies_compactly(&self, _qname: &Qname) -> bool {
        false
    }

    /// What it says to a question.
    fn answer(&self, request: &DnsRequest<'_>) -> StageResult;
}

/// What a stage says to a question.
#[derive(Debug)]
pub enum StageResult {
    /// Nothing: the next stage is asked.
    Next,
    /// A response, and an extended error for clients with EDNS. An alias at its end is
    /// followed.
    Reply(DecodedReply, Option<(Ede, String)>),
    /// A response that comes after a while.
    Delayed(DecodedReply, Duration),
    /// That there is no response.
    NoResponse,
    /// A response for the case that no later stage has the name.
    Denied(DecodedReply),
    /// A response that leads on to another name.
    Chase(Chase),
    /// That it is to be asked again once signatures are made.
    Unsigned(SigningJob),
    /// That it failed, and why.
    Failed(String),
}

/// A response that does not end the search. Whoever may not go on gets it as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chase {
    /// The response.
    pub reply: DecodedReply,
    /// The name to go on with.
    pub target: Name,
    /// What leads there.
    pub kind: ChaseKind,
}

/// What leads from one name to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChaseKind {
    /// The aliases in the response. Any stage may have their target.
    Alias,
    /// The delegation in the response: upstreams know what is below it.
    Referral,
}
