//! Splitting of a byte stream into length-prefixed DNS messages.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::time::timeout;

use crate::listen::connections::BufferReservation;

/// The buffer size that fits most messages, in octets. A buffer of this size does not count toward
/// the connection's memory limit.
const SMALL_BUFFER_SIZE: usize = 512;

/// The maximum amount by which the buffer grows ahead of the received data, in octets. A message's
/// length prefix alone allocates nothing.
const MAX_BUFFER_GROWTH: usize = 8 << 10;

/// A reader that splits a byte stream into length-prefixed DNS messages.
pub(super) struct FrameReader<S> {
    stream: S,
    /// The octets that were read but not yet returned as a message.
    buffer: Vec<u8>,
    /// Counts the buffer toward the connection's memory limit, unless the buffer is small.
    reservation: BufferReservation,
}

impl<S: AsyncRead + Unpin> FrameReader<S> {
    /// Creates a reader whose buffer is charged to `reservation`.
    pub(super) fn new(stream: S, reservation: BufferReservation) -> Self {
        Self {
            stream,
            buffer: Vec::new(),
            reservation,
        }
    }

    /// Returns whether part of a message has been read.
    pub(super) fn has_partial_message(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// Reads the next message. Its first octet must arrive within `idle`, and the rest within
    /// `read`. Cancel safe: octets that were read stay in the buffer.
    pub(super) async fn next(&mut self, idle: Duration, read: Duration) -> io::Result<Vec<u8>> {
        if !self.has_partial_message() {
            timeout(idle, self.fill())
                .await
                .map_err(|_| io::ErrorKind::TimedOut)??;
        }
        // Most messages arrive in one piece, and need no second timer.
        if let Some(message) = self.take_message() {
            return Ok(message);
        }
        timeout(read, async {
            loop {
                self.fill().await?;
                if let Some(message) = self.take_message() {
                    return Ok(message);
                }
            }
        })
        .await
        .map_err(|_| io::ErrorKind::TimedOut)?
    }

    async fn fill(&mut self) -> io::Result<()> {
        if self.buffer.len() == self.buffer.capacity() {
            let more = self
                .buffer
                .len()
                .clamp(SMALL_BUFFER_SIZE, MAX_BUFFER_GROWTH);
            self.buffer.reserve_exact(more);
            self.update_reservation();
        }
        match self.stream.read_buf(&mut self.buffer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Removes and returns the first message in the buffer if it is complete.
    fn take_message(&mut self) -> Option<Vec<u8>> {
        let (length, rest) = self.buffer.split_first_chunk::<2>()?;
        let length = usize::from(u16::from_be_bytes(*length));
        let message = rest.get(..length)?.to_vec();
        self.buffer.drain(..2 + length);
        if self.buffer.len() <= SMALL_BUFFER_SIZE && self.buffer.capacity() > SMALL_BUFFER_SIZE {
            self.buffer.shrink_to(SMALL_BUFFER_SIZE);
            self.update_reservation();
        }
        Some(message)
    }

    /// Updates the reservation to match the buffer's capacity.
    fn update_reservation(&mut self) {
        let held = self.buffer.capacity();
        self.reservation
            .set(if held > SMALL_BUFFER_SIZE { held } else { 0 });
    }
}

#[cfg(test)]
mod tests;
