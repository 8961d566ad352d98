//! Acknowledges a response at once if more are expected.
//!
//! An upstream that uses Nagle's algorithm, such as Knot DNS, holds back further responses until the first
//! is acknowledged. Linux delays that by 40 ms, unless another query is sent (RFC 1122 §4.2.3.2, §4.2.3.4).

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, ReadBuf};
use tokio::net::tcp::OwnedReadHalf;

/// A handle that asks a [`PromptAckReader`] for an acknowledgement.
#[derive(Clone, Debug, Default)]
pub(crate) struct AckRequest(Arc<AtomicBool>);

/// The reading half of a connection. On request, it acknowledges what it has read before it waits for more.
pub(super) struct PromptAckReader {
    pub(super) half: OwnedReadHalf,
    pub(super) request: AckRequest,
}

impl AckRequest {
    pub(super) fn set(&self, is_wanted: bool) {
        self.0.store(is_wanted, Ordering::Relaxed);
    }
}

impl AsyncRead for PromptAckReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let progress = Pin::new(&mut self.half).poll_read(context, buffer);
        if progress.is_pending() && self.request.0.swap(false, Ordering::Relaxed) {
            // If the system refuses, the responses only arrive later.
            drop(self.half.as_ref().set_quickack(true));
        }
        progress
    }
}
