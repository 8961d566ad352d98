//! Following of an upstream's alias into a forwarded zone.
//!
//! The two answers are joined into one that counts as the first upstream's. So the forward policy
//! checks it under the name that the client has asked for, with its protection against rebinding.

use std::sync::Arc;
use std::time::Instant;

use portolan_forward::{ForwardAnswer, ForwardError, QueryOrigin, Question};
use portolan_proto::{DecodedReply, Flags, Message, Name, Rtype};

use super::{AliasCheck, ChainOrigin, NameOrigin, PublicAlias};
use crate::RuntimeServerBlock;
use crate::pipeline::stages::forward::upstream_question;

/// The target of an alias that is looked up in a forwarded zone.
pub(crate) struct ZoneTarget {
    name: Name,
    /// The aliases that lead to the target.
    aliases: DecodedReply,
    /// The block that forwards the zone.
    pub(crate) block: Arc<RuntimeServerBlock>,
    pub(crate) question: Arc<Question>,
}

impl AliasCheck<'_> {
    /// Returns the first target in a forwarded zone, if the upstream has denied the end of the chain.
    pub(crate) fn zone_target(&self, message: &Message) -> Option<ZoneTarget> {
        let may_follow = self.origin == ChainOrigin::Upstream
            && self.query.flags.has(Flags::RECURSION_DESIRED)
            && ForwardAnswer::has_dangling_alias(message)
            && message.block_sign().is_none();
        if !may_follow {
            return None;
        }

        let mut aliases = DecodedReply::from_message(message);
        let chain = self.chain(&aliases)?;
        let position = chain
            .iter()
            .position(|target| target.origin == NameOrigin::Zone)?;
        let (earlier, rest) = chain.split_at_checked(position)?;
        let name = rest.first()?.name.clone();
        let qname = self.query.qname.to_name();
        aliases.records.retain(|record| {
            let leads_to_target =
                record.owner == qname || earlier.iter().any(|target| target.name == record.owner);
            record.rtype == Rtype::CNAME && leads_to_target
        });

        let (block, mut question) = self.route(&name, self.query.qtype, |block, request| {
            let question = upstream_question(block, request.query, request.transport);
            (Arc::clone(block), question)
        })?;
        let client = self.received.client.ip();
        if !block.resolver()?.admit(&mut question, client) {
            return None;
        }
        self.report(&PublicAlias::Followed(name.clone()), message);
        Some(ZoneTarget {
            name,
            aliases,
            block,
            question: Arc::new(question),
        })
    }

    /// Replaces the denial in the `first` answer with what was `found` for its `target`.
    pub(crate) fn join(
        &self,
        first: ForwardAnswer,
        target: ZoneTarget,
        found: ForwardAnswer,
    ) -> ForwardAnswer {
        let mut whole = target.aliases;
        let end = DecodedReply::from_message(&found.message);
        whole.rcode = end.rcode;
        whole.records.extend(end.records);
        whole.flags.0 &= !Flags::AUTHENTIC_DATA;
        let Some(mut message) = whole.to_message(self.query.question) else {
            return first;
        };
        message.set_from_zone_upstream(first.message.is_from_zone_upstream());
        self.report(&PublicAlias::Followed(target.name), &message);
        ForwardAnswer {
            message,
            ede: found.ede.or(first.ede),
            upstream: first.upstream.or(found.upstream),
        }
    }
}

impl ZoneTarget {
    /// Returns the answer for the target, if that needs no upstream.
    pub(crate) fn cached(&self, now: Instant) -> Option<ForwardAnswer> {
        self.block.resolver()?.cached(&self.question, now)
    }

    /// Returns the result from the cache or the upstreams, or `None` if the block has no resolver.
    pub(crate) async fn resolve(
        &self,
        origin: QueryOrigin,
        now: Instant,
    ) -> Option<Result<ForwardAnswer, ForwardError>> {
        Some(match self.cached(now) {
            Some(answer) => Ok(answer),
            None => self.block.resolver()?.resolve(&self.question, origin).await,
        })
    }
}
