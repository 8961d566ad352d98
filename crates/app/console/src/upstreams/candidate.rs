//! The servers that a change would give names to, and the directives with which a host would ask them.

use portolan_config::ValidatedConfig;
use portolan_forward::{
    AllowedClients, ForwardConfig, NeighborNetworks, StanzaBuildError, UpstreamChoice,
    UpstreamConfig, UpstreamTrial, UpstreamZone, stanza_for_choice,
};
use portolan_inspection::upstreams::ChosenUpstreams;
use portolan_proto::Name;

/// Servers that a change would give names to.
#[derive(Clone, Debug)]
pub(super) enum Candidate {
    Chosen(UpstreamChoice),
    /// The servers that get the names of this zone once it has no setting. Each host may have others.
    Reset(UpstreamZone),
}

/// A candidate, with the names that reveal a loop if they come back.
#[derive(Clone, Debug)]
pub(super) struct MarkedCandidate {
    pub(super) candidate: Candidate,
    pub(super) markers: Vec<Name>,
}

impl Candidate {
    pub(super) fn zone(&self) -> &UpstreamZone {
        match self {
            Self::Chosen(choice) => &choice.zone,
            Self::Reset(zone) => zone,
        }
    }

    pub(super) fn is_removed_zone(&self) -> bool {
        matches!(self, Self::Reset(zone) if *zone != UpstreamZone::Public)
    }

    pub(super) fn is_router(&self) -> bool {
        matches!(self, Self::Chosen(choice) if choice.is_router)
    }
}

/// Gives each candidate new markers.
pub(super) fn mark(candidates: impl Iterator<Item = Candidate>) -> Vec<MarkedCandidate> {
    candidates
        .map(|candidate| MarkedCandidate {
            markers: UpstreamTrial::markers(candidate.zone()),
            candidate,
        })
        .collect()
}

/// Gets ready to ask a candidate. Returns `None` if this host has nothing to test.
pub(super) async fn prepare(
    upstreams: &ChosenUpstreams,
    candidate: &Candidate,
) -> Option<Result<UpstreamTrial, StanzaBuildError>> {
    let config = upstreams.applied().config?;
    let is_overridden = config.choice_override(candidate.zone()).is_some();
    if is_overridden && matches!(candidate, Candidate::Reset(_)) {
        return None;
    }
    let (stanza, block) = directives_with(&config, upstreams, candidate)?;
    Some(UpstreamTrial::prepare(&stanza, &block, &upstreams.neighbors, &upstreams.loop_watch).await)
}

/// Returns the directive for a candidate, and all that its block would have beside the other choices.
fn directives_with(
    config: &ValidatedConfig,
    upstreams: &ChosenUpstreams,
    candidate: &Candidate,
) -> Option<(ForwardConfig, Vec<ForwardConfig>)> {
    let (block, template) = config.blocks_with_upstream_settings().next()?;
    let mut choices = upstreams.choices();
    choices.retain(|choice| choice.zone != *candidate.zone());
    if let Candidate::Chosen(choice) = candidate {
        choices.push(choice.clone());
    }
    let directives: Vec<_> = config
        .forward_with_choices(block, &choices)
        .into_iter()
        .map(|line| line.value)
        .collect();

    let stanza = match candidate {
        Candidate::Chosen(choice) => stanza_for_choice(template, choice),
        Candidate::Reset(UpstreamZone::Public) => template.value.clone(),
        Candidate::Reset(zone) => {
            let marker = UpstreamTrial::markers(zone).pop()?;
            let successor = directives.iter().find(|line| line.covers(&marker))?;
            with_local_servers(successor, &upstreams.neighbors)?
        }
    };
    Some((stanza, directives))
}

/// Returns a directive with only its servers in a local network. No other can send a query back, or may learn
/// of a private zone.
fn with_local_servers(
    stanza: &ForwardConfig,
    neighbors: &NeighborNetworks,
) -> Option<ForwardConfig> {
    let local = AllowedClients::local(neighbors.clone());
    let mut stanza = stanza.clone();
    stanza.backup_count = 0;
    stanza.upstreams.retain(|upstream| match upstream {
        UpstreamConfig::Addr(address) => local.contains(address.ip()),
        _ => false,
    });
    (!stanza.upstreams.is_empty()).then_some(stanza)
}
