//! Responses to the queries that a UDP worker has forwarded over connections.

use std::iter;
use std::net::UdpSocket;
use std::sync::Arc;

use portolan_forward::{InlineForwardOutcome, InlineOutcomeSink};

use super::peer::PeerAddr;
use super::{ForwardedQuery, UdpWorker, response_sender, send};
use crate::fast::for_each_catching_panics;
use crate::pipeline::queries::{PendingQueryGaugeGuard, QueryRunner};
use crate::pipeline::received::ServerState;

/// Sends those responses from the worker's socket, on the thread that has read the upstream's answer.
pub(super) struct StreamAnswerSender {
    socket: Arc<UdpSocket>,
    shared: Arc<ServerState>,
    queries: Arc<QueryRunner>,
    response: Vec<u8>,
    waiting: PendingQueryGaugeGuard,
}

impl StreamAnswerSender {
    pub(super) fn new(worker: &UdpWorker) -> Self {
        Self {
            socket: Arc::clone(&worker.socket),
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
                if !self.response.is_empty()
                    && !send(&self.socket, &self.response, peer.to_std(), local)
                {
                    self.shared.families.send_errors.inc();
                }
            }
            InlineForwardOutcome::Unfinished(started) => {
                let respond = response_sender(&self.socket, &self.shared, peer.to_std(), local);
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
