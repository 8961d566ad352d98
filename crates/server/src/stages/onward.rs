//! Names that an answer leads on to.
//!
//! The target of an alias may belong to any stage of any block of the listener, so it is
//! asked for as a client would ask, and its answer is put behind the aliases.

use std::mem;
use std::sync::Arc;

use portolan_forward::Resolver;
use portolan_proto::Class;
use portolan_proto::Flags;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Query;
use portolan_proto::Rcode;
use portolan_proto::Reply;
use portolan_proto::ReplyRecord;
use portolan_proto::RrsetRef;
use portolan_proto::Rtype;
use portolan_proto::Section;

use super::Stages;
use crate::Onward;
use crate::Revert as _;
use crate::Way;
use crate::aliases::Lead;
use crate::aliases::MAX_ALIASES;
use crate::aliases::is_about_aliases;
use crate::aliases::may_redirect;
use crate::aliases::query_about;
use crate::aliases::redirect;
use crate::aliases::redirected;
use crate::outcome::Outcome;
use crate::pending::Pending;
use crate::pending::Sent;
use crate::received::Received;

// === impl Stages ===

impl Stages<'_> {
    /// Goes on with the name that a response leads to.
    pub(super) fn onward(
        &self,
        plugin: &'static str,
        onward: Onward,
        out: &mut Vec<u8>,
    ) -> Result<Outcome, Box<Pending>> {
        let onward = self.redirect(onward);
        self.lead_on(plugin, onward, out)
    }

    /// Goes on where an alias points to now that a response has, if that is another name
    /// than the response says.
    pub(super) fn redirected(
        &self,
        outcome: Outcome,
        out: &mut Vec<u8>,
    ) -> Result<Outcome, Box<Pending>> {
        if !may_redirect(self.reverts) {
            return Ok(outcome);
        }
        let message = Message::parse(out.clone()).ok();
        let Some(onward) = message.and_then(|message| redirected(self.reverts, &message)) else {
            return Ok(outcome);
        };
        if is_about_aliases(self.query.qtype) {
            return Ok(self.write(outcome.plugin, &onward.reply, None, out));
        }
        self.lead_on(outcome.plugin, onward, out)
    }

    /// The same, where the last alias of a response points to another name than it says.
    fn redirect(&self, mut onward: Onward) -> Onward {
        let other = match onward.way {
            Way::Alias => redirect(self.reverts, &onward.target),
            Way::Referral => None,
        };
        let alias = onward
            .reply
            .records
            .iter_mut()
            .rfind(|it| it.rtype == Rtype::CNAME);
        let Some((other, alias)) = other.zip(alias) else {
            return onward;
        };
        alias.rdata = other.as_wire().to_vec();
        onward.target = other;
        onward
    }

    /// Asks for the name that a response leads to, and puts both together.
    fn lead_on(
        &self,
        plugin: &'static str,
        onward: Onward,
        out: &mut Vec<u8>,
    ) -> Result<Outcome, Box<Pending>> {
        let Onward { reply, target, way } = onward;
        if way == Way::Referral {
            // A stub has no use for a referral, and a resolver that does not want
            // recursion has.
            let resolver = self.block.resolver();
            let Some(resolver) = resolver.filter(|resolver| self.may_use(resolver, &target)) else {
                return Ok(self.write(plugin, &reply, None, out));
            };
            if target == self.query.qname.to_name() {
                return self.forward(resolver, out, &mut None);
            }
        }
        if self.received.aliases >= MAX_ALIASES {
            return Ok(self.circle(plugin, out));
        }
        let message = query_about(&target, self.received.message, self.query);
        let received = Received {
            message: &message,
            aliases: self.received.aliases + 1,
            ..*self.received
        };
        let query = Query::read(&message).ok();
        let of_target = |query| self.block.of_target(&received.request(query));
        let (Some(block), Some(query)) = (query.as_ref().and_then(of_target), &query) else {
            return Ok(self.write(plugin, &reply, None, out));
        };
        let (shared, snapshot) = (self.shared, self.snapshot);
        let asked = (self.ask)(shared, snapshot, &block, query, &received, out, &mut None);
        match asked {
            Ok(outcome) if is_nobodys(&outcome) => Ok(self.write(plugin, &reply, None, out)),
            Ok(outcome) => {
                let Ok(message) = Message::parse(mem::take(out)) else {
                    return Ok(self.write(plugin, &reply, None, out));
                };
                let mut whole = Reply::of(&message);
                Lead::of(reply).revert(&mut whole);
                let ede = message.ede().map(|ede| (ede, String::new()));
                let written = self.write(plugin, &whole, ede, out);
                Ok(Outcome {
                    error: written.error.or(outcome.error),
                    ..written
                })
            }
            // The whole question begins anew once more is known.
            Err(pending) => Err(match pending.awaited() {
                Some(awaited) => self.pending("", Vec::new(), None).early(awaited),
                None => pending.led_by(
                    plugin,
                    Sent {
                        block: Arc::clone(self.block),
                        message: self.received.message.to_vec(),
                        reverts: vec![Arc::new(Lead::of(reply))],
                    },
                ),
            }),
        }
    }

    /// What the CNAME of a local name leads to.
    pub(super) fn behind(&self, alias: RrsetRef<'_>) -> Option<Onward> {
        let rdata = alias.rdata().next()?;
        let record = ReplyRecord {
            section: Section::Answer,
            owner: self.query.qname.to_name(),
            rtype: Rtype::CNAME,
            class: Class::IN,
            ttl: alias.ttl(),
            rdata: rdata.to_vec(),
        };
        Some(Onward {
            reply: Reply {
                rcode: Rcode::NOERROR,
                flags: Flags(Flags::AUTHORITATIVE),
                records: vec![record],
            },
            target: Name::from_wire(rdata).ok()?,
            way: Way::Alias,
        })
    }

    /// Whether a name that something led to may be asked of upstreams.
    pub(super) fn may_use(&self, resolver: &Resolver, name: &Name) -> bool {
        let qname = name.into();
        self.query.flags.has(Flags::RECURSION_DESIRED)
            && resolver.claims(&qname)
            && resolver.allows(&qname, self.received.client.ip())
    }

    /// Says that aliases do not end.
    pub(super) fn circle(&self, plugin: &'static str, out: &mut Vec<u8>) -> Outcome {
        self.shared.families.cname_loops.inc();
        let outcome = self.empty(out, plugin, Rcode::SERVFAIL);
        outcome.because("the CNAME chain loops or is too long")
    }
}

/// Whether nobody had anything to say about a name.
pub(crate) fn is_nobodys(outcome: &Outcome) -> bool {
    outcome.plugin.is_empty() || matches!(outcome.rcode, None | Some(Rcode::REFUSED))
}
