//! The guests and nodes of a cluster, and the next request about them. This does no I/O, and reads no clock.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_clients::NeighborView;
use portolan_source::Item;

use crate::api::ApiError;
use crate::cards::GuestConfig;
use crate::guest::{RunningGuest, VisitOutcome, VisitStep};
use crate::replies::{self, ClusterStatus, GuestKind, GuestStatus, ListedGuest, ResourceList};

/// All that is known about a cluster.
#[derive(Debug, Default)]
pub(crate) struct Cluster {
    pub(crate) guests: BTreeMap<u32, Guest>,
    pub(crate) nodes: BTreeMap<Arc<str>, Node>,
    /// The last status, unless the token may not read it.
    pub(crate) status: Option<ClusterStatus>,
    /// Whether the server has answered the last request. Otherwise the visits wait for the next list.
    pub(crate) is_connected: bool,
}

#[derive(Debug)]
pub(crate) struct Guest {
    /// Its entry in the last list that knew its status.
    pub(crate) listed: ListedGuest,
    /// Whether a later list did not.
    pub(crate) is_unknown: bool,
    /// Its state, if it runs and is not excluded.
    pub(crate) running: Option<Box<RunningGuest>>,
    /// The number of times that it has started or moved.
    run: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Node {
    is_offline: bool,
    /// The time of the next attempt, while requests do not reach it.
    retry_at: Option<Instant>,
    /// The guest whose request has timed out, if that was the node's last one.
    late_guest: Option<u32>,
}

/// The reason why nothing is known about the guests of a node at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeAbsence {
    Offline,
    Unreachable,
    /// The server has no quorum, so its states of the other nodes are old.
    NoQuorum,
}

/// A queue of requests, which are sent one at a time. A silent agent blocks one of the three workers of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Queue {
    Guests,
    Agents,
}

/// A request about one guest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GuestRequest {
    pub(crate) path: String,
    id: u32,
    run: u32,
    step: VisitStep,
}

/// The next action of a queue.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NextAction {
    Send(GuestRequest),
    /// It waits for a change of the cluster, or until this time.
    Wait(Option<Instant>),
}

/// The time between attempts to reach a node that is listed as online.
const NODE_RETRY_DELAY: Duration = Duration::from_mins(1);

impl Cluster {
    /// Takes a list. `last_known` returns the item that a guest had before a restart of this server.
    pub(crate) fn take_list(
        &mut self,
        list: ResourceList,
        status: Option<ClusterStatus>,
        last_known: impl Fn(&ListedGuest) -> Option<Item>,
        now: Instant,
    ) {
        self.is_connected = true;
        self.status = status;
        self.nodes
            .retain(|name, node| list.nodes.get(name) == Some(&node.is_offline));
        for (name, is_offline) in list.nodes {
            self.nodes.entry(name).or_default().is_offline = is_offline;
        }

        let mut former = std::mem::take(&mut self.guests);
        for listed in list.guests {
            let mut guest = former
                .remove(&listed.id)
                .filter(|guest| guest.listed.kind == listed.kind)
                .unwrap_or_else(|| Guest::new(listed.clone()));
            guest.take_entry(listed, &last_known, now);
            self.guests.insert(guest.listed.id, guest);
        }

        // Only a request about a guest could show that a node is back.
        let asked: BTreeSet<_> = self
            .visitable()
            .map(|(guest, ..)| Arc::clone(&guest.listed.node))
            .collect();
        for (_, node) in self
            .nodes
            .iter_mut()
            .filter(|(name, _)| !asked.contains(*name))
        {
            node.retry_at = None;
        }
    }

    pub(crate) fn absence_of(&self, name: &str) -> Option<NodeAbsence> {
        if let Some(status) = &self.status
            && status.lacks_quorum
        {
            let is_local = status.local_node.as_deref() == Some(name);
            return (!is_local).then_some(NodeAbsence::NoQuorum);
        }
        let node = self.nodes.get(name)?;
        if node.is_offline {
            return Some(NodeAbsence::Offline);
        }
        node.retry_at.map(|_| NodeAbsence::Unreachable)
    }

    /// Returns whether each guest that can be visited has been.
    pub(crate) fn is_visited(&self) -> bool {
        self.visitable()
            .all(|(_, running, _)| running.outcome != VisitOutcome::Pending)
    }

    pub(crate) fn next_action(&self, queue: Queue, now: Instant) -> NextAction {
        if !self.is_connected {
            return NextAction::Wait(None);
        }
        let queued = || {
            self.visitable().filter(|(guest, running, _)| {
                running.awaits_agent(&guest.listed) == (queue == Queue::Agents)
            })
        };
        let most_urgent = queued()
            .filter(|(.., due)| *due <= now)
            .min_by_key(|(guest, running, _)| running.urgency(&guest.listed));
        match most_urgent {
            Some((guest, running, _)) => {
                NextAction::Send(guest.request(running.next_step(&guest.listed, now)))
            }
            None => NextAction::Wait(queued().map(|(.., due)| due).min()),
        }
    }

    /// Takes the response to a request. `random` is in `0.0..1.0`.
    pub(crate) fn take_response(
        &mut self,
        request: &GuestRequest,
        response: Result<Vec<u8>, ApiError>,
        now: Instant,
        random: f64,
    ) {
        if matches!(
            response,
            Err(ApiError::Connection(_) | ApiError::Untrusted(_) | ApiError::TokenRefused)
        ) {
            self.is_connected = false;
        }
        let guest = self
            .guests
            .get_mut(&request.id)
            .filter(|guest| guest.run == request.run);
        let Some(Guest {
            listed,
            running: Some(running),
            ..
        }) = guest
        else {
            return;
        };
        let node = self.nodes.entry(Arc::clone(&listed.node)).or_default();
        node.take_error(response.as_ref().err(), listed.id, now);

        let is_for_agent = request.step == VisitStep::Interfaces && listed.kind == GuestKind::Vm;
        let outcome =
            match response.and_then(|body| take_body(running, listed, request.step, &body, now)) {
                Ok(None) => return,
                Ok(Some(outcome)) => outcome,
                Err(ApiError::Forbidden) if is_for_agent => VisitOutcome::AgentForbidden,
                Err(ApiError::Failed { .. }) if is_for_agent => VisitOutcome::AgentSilent,
                Err(error) => VisitOutcome::Failed(error.to_string()),
            };
        running.finish_visit(listed, outcome, now, random);
        // The next attempt needs a guest that is due.
        running.due = running.due.min(node.retry_at.unwrap_or(running.due));
    }

    /// Follows the running guests in the neighbor table. `hints` returns the addresses that a guest's name has.
    /// Returns whether anything has changed.
    pub(crate) fn locate(
        &mut self,
        hints: impl Fn(&ListedGuest) -> Vec<IpAddr>,
        view: &mut NeighborView,
        now: Instant,
    ) -> bool {
        let mut has_changed = false;
        for Guest {
            listed, running, ..
        } in self.guests.values_mut()
        {
            if let Some(running) = running {
                has_changed |= running.locate(|| hints(listed), view, now);
            }
        }
        has_changed
    }

    /// Iterates over the guests that may be asked, each with the time from which it may.
    fn visitable(&self) -> impl Iterator<Item = (&Guest, &RunningGuest, Instant)> {
        self.guests.values().filter_map(|guest| {
            let running = guest.running.as_deref()?;
            // A busy VM is asked only for its configuration, which has its static addresses.
            if guest.is_unknown
                || guest.listed.is_busy() && running.outcome != VisitOutcome::Pending
            {
                return None;
            }
            let node = &guest.listed.node;
            let due = match self.absence_of(node) {
                None => running.due,
                Some(NodeAbsence::Unreachable) => running.due.max(self.nodes.get(node)?.retry_at?),
                Some(NodeAbsence::Offline | NodeAbsence::NoQuorum) => return None,
            };
            Some((guest, running, due))
        })
    }
}

impl Guest {
    fn new(listed: ListedGuest) -> Self {
        Self {
            listed,
            is_unknown: false,
            running: None,
            run: 0,
        }
    }

    fn take_entry(
        &mut self,
        listed: ListedGuest,
        last_known: impl Fn(&ListedGuest) -> Option<Item>,
        now: Instant,
    ) {
        self.is_unknown = listed.status == GuestStatus::Unknown;
        if self.is_unknown {
            self.listed.node = listed.node;
            return;
        }
        if listed.status == GuestStatus::Stopped || listed.is_excluded {
            self.running = None;
        } else if let Some(running) = &mut self.running {
            if listed.uptime < self.listed.uptime || listed.node != self.listed.node {
                running.restart(now);
                self.run = self.run.wrapping_add(1);
            }
        } else {
            self.running = Some(Box::new(RunningGuest::new(
                last_known(&listed).as_ref(),
                now,
            )));
            self.run = self.run.wrapping_add(1);
        }
        self.listed = listed;
    }

    fn request(&self, step: VisitStep) -> GuestRequest {
        let ListedGuest { id, kind, node, .. } = &self.listed;
        let route = match (step, kind) {
            (VisitStep::Config, _) => "config?current=1",
            (VisitStep::Interfaces, GuestKind::Container) => "interfaces",
            (VisitStep::Interfaces, GuestKind::Vm) => "agent/network-get-interfaces",
        };
        GuestRequest {
            path: format!("/nodes/{node}/{}/{id}/{route}", kind.word()),
            id: *id,
            run: self.run,
            step,
        }
    }
}

impl Node {
    /// Takes the error, if any, of a request about one of its guests.
    fn take_error(&mut self, error: Option<&ApiError>, guest: u32, now: Instant) {
        let is_unreachable = match error {
            Some(ApiError::NodeUnreachable) => true,
            // A single guest can hang by itself.
            Some(ApiError::Timeout) => {
                self.retry_at.is_some() || self.late_guest.is_some_and(|late| late != guest)
            }
            _ => false,
        };
        self.retry_at = is_unreachable.then(|| now + NODE_RETRY_DELAY);
        self.late_guest = matches!(error, Some(ApiError::Timeout)).then_some(guest);
    }
}

/// Passes a successful response to its guest. Returns the outcome if that ends the visit.
fn take_body(
    running: &mut RunningGuest,
    listed: &ListedGuest,
    step: VisitStep,
    body: &[u8],
    now: Instant,
) -> Result<Option<VisitOutcome>, ApiError> {
    if step == VisitStep::Config {
        return Ok(running.take_config(listed, GuestConfig::read(body)?, now));
    }
    let outcome = match (replies::interfaces(body, listed.kind)?, listed.kind) {
        (Some(reported), _) => {
            running.take_report(&reported);
            VisitOutcome::Reported
        }
        (None, GuestKind::Vm) => VisitOutcome::AgentRefuses,
        (None, GuestKind::Container) => {
            VisitOutcome::Failed("it has just stopped or moved".to_owned())
        }
    };
    Ok(Some(outcome))
}
