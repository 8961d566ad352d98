//! Responses to the queries that a UDP worker has forwarded over connections.

use std::iter;
use std::sync::Arc;

use portolan_forward::{InlineForwardOutcome, InlineOutcomeSink};

use super::peer::PeerAddr;
use super::{ForwardedQuery, UdpWorker, response_sender};
use crate::fast::for_each_catching_panics;
use crate::listen::sender::{Datagram, UdpSender};
use crate::pipeline::queries::{PendingQueryGaugeGuard, QueryRunner};
use crate::pipeline::received::ServerState;

/// Sends those responses from the worker's socket, on the thread that has read the upstream's answer.
pub(super) struct StreamAnswerSender {
    sender: Arc<UdpSender>,
    shared: Arc<ServerState>,
    queries: Arc<QueryRunner>,
    response: Vec<u8>,
    waiting: PendingQueryGaugeGuard,
}

impl StreamAnswerSender {
    pub(super) fn new(worker: &UdpWorker) -> Self {
        Self {
            sender: Arc::clone(&worker.sender),
            shared: Arc::clone(&worker.shared),
            queries: Arc::clone(&worker.queries),
            response: Vec::new(),
            waiting: PendingQueryGaugeGuard::new(&worker.shared, 0),
        }
    }

    fn respond<P: PeerAddr>(
        &mut self,
        forwarded: ForwardedQuery<P>,
        outcome: InlineForwardOutcome,
    ) {
        let ForwardedQuery {
            pending,
            peer,
            local,
        } = forwarded;
        match outcome {
            InlineForwardOutcome::Answer { answer, at } => {
                self.response.clear();
                pending.respond(&self.shared, Ok(answer), at, None, &mut self.response);
                if !self.response.is_empty() {
                    self.sender.send(Datagram {
                        octets: &self.response,
                        peer: peer.to_std(),
                        local,
                    });
                }
            }
            InlineForwardOutcome::Unfinished(started) => {
                let respond = response_sender(&self.sender, peer.to_std(), local);
                self.queries
                    .spawn(&self.shared, Box::new(pending), Some(started), respond);
            }
        }
    }
}

impl<P: PeerAddr> InlineOutcomeSink<ForwardedQuery<P>> for StreamAnswerSender {
    fn accept(&mut self, forwarded: ForwardedQuery<P>, outcome: InlineForwardOutcome) {
        for_each_catching_panics(iter::once((forwarded, outcome)), |(forwarded, outcome)| {
            self.respond(forwarded, outcome);
        });
    }

    fn set_waiting(&mut self, count: usize) {
        self.waiting.set(count);
    }
}
