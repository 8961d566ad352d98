//! Whether clients can expect answers from the upstreams, as far as queries and probes have shown.

use std::sync::Arc;

use portolan_proto::{Name, Rcode};

use super::ForwardStanza;
use crate::upstream::Upstream;
use crate::upstream::error::ExchangeErrorKind;
use crate::upstream::health::UpstreamCondition;
use crate::{Resolver, UpstreamConfig, UpstreamOrigin, problems};

impl Resolver {
    /// Returns whether the `forward` directives for all names work, or `None` if there are none.
    pub fn resolves_all_names(&self) -> Option<bool> {
        self.default_chain()
            .into_iter()
            .rfold(None, |next_works, stanza| {
                let passes_denials =
                    stanza.config.next_on_nodata || stanza.config.next.contains(&Rcode::NXDOMAIN);
                Some(match (stanza.works(), next_works) {
                    (true, Some(false)) => !passes_denials,
                    (false, Some(true)) => stanza.passes_its_errors_on(),
                    (works, _) => works,
                })
            })
    }

    /// Probes the upstreams for all names, so that their state is known without any client.
    pub fn request_probes(&self) {
        for stanza in self.default_chain() {
            stanza
                .upstreams
                .load()
                .all()
                .iter()
                .for_each(Upstream::request_probe);
        }
    }

    /// Iterates over the configured upstreams that get public names while they work.
    pub fn public_upstreams(&self) -> impl Iterator<Item = &UpstreamConfig> {
        self.default_chain().into_iter().flat_map(|stanza| {
            let config = &stanza.config;
            &config.upstreams[..config.upstreams.len().saturating_sub(config.backup_count)]
        })
    }

    /// Returns the first directive for all names, and those that `next` reaches from it.
    fn default_chain(&self) -> Vec<&ForwardStanza> {
        let mut chain = Vec::new();
        for stanza in self
            .stanzas()
            .iter()
            .filter(|stanza| stanza.settings.health.is_for_root)
        {
            chain.push(&**stanza);
            if !stanza.may_fall_through() {
                break;
            }
        }
        chain
    }
}

impl ForwardStanza {
    /// Returns the zones that the directive forwards, or the first 64 of them.
    pub fn forwarded_zones(&self) -> &[Name] {
        &self.scope
    }

    /// Returns where the upstreams come from.
    pub fn origin(&self) -> UpstreamOrigin {
        self.config.origin
    }

    /// Returns the sentence that says how to use other upstreams, unless that takes an edit of the Corefile.
    pub fn change_advice(&self) -> Option<String> {
        problems::change_advice(&self.config)
    }

    /// Returns whether an upstream works, and none denies every name.
    pub fn works(&self) -> bool {
        can_resolve(self.upstreams.load().all())
    }

    /// Returns whether the upstreams are tested after a failure, which `max_fails 0` turns off.
    pub fn tests_upstreams(&self) -> bool {
        self.settings.health.max_fails > 0
    }

    /// Returns whether an upstream fails with a response code that `next` names.
    pub(super) fn passes_its_errors_on(&self) -> bool {
        self.upstreams.load().all().iter().any(|upstream| {
            let (Some(ExchangeErrorKind::ServerFailure(rcode)), _) = upstream.failure() else {
                return false;
            };
            upstream.condition().is_failing() && self.config.next.contains(&rcode)
        })
    }
}

/// Returns whether one of the upstreams works, and none denies every name.
pub(crate) fn can_resolve(upstreams: &[Arc<Upstream>]) -> bool {
    let conditions = || upstreams.iter().map(|upstream| upstream.condition());
    conditions().any(UpstreamCondition::works)
        && !conditions().any(|condition| condition == UpstreamCondition::DeniesAll)
}
