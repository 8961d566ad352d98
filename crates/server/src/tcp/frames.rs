//! A stream, taken apart into messages.

use std::io;
use std::time::Duration;

use tokio::io::AsyncRead;
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use crate::connections::BufferReservation;

/// Octets that most messages fit: room for these is not counted.
const SMALL_BUFFER_SIZE: usize = 512;

/// Most octets of room beyond what has come. What a message announces takes
/// nothing before it comes.
const MAX_BUFFER_GROWTH: usize = 8 << 10;

/// Splits a stream into messages.
pub(super) struct FrameReader<S> {
    /// The stream.
    stream: S,
    /// What was read and not yet taken.
    buffer: Vec<u8>,
    /// Its octets, unless they are few.
    reservation: BufferReservation,
}

// === impl Frames ===

impl<S: AsyncRead + Unpin> FrameReader<S> {
    /// Nothing was read yet. What is read is counted as `share`.
    pub(super) fn new(stream: S, reservation: BufferReservation) -> Self {
        Self {
            stream,
            buffer: Vec::new(),
            reservation,
        }
    }

    /// Whether a message was begun.
    pub(super) fn has_partial_message(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// The next message: its first octet within `idle`, the rest within
    /// `read`. Cancel safe: what was read stays in the buffer.
    pub(super) async fn next(&mut self, idle: Duration, read: Duration) -> io::Result<Vec<u8>> {
        if !self.has_partial_message() {
            timeout(idle, self.fill())
                .await
                .map_err(|_| io::ErrorKind::TimedOut)??;
        }
        timeout(read, async {
            loop {
                if let Some(message) = self.take_message() {
                    return Ok(message);
                }
                self.fill().await?;
            }
        })
        .await
        .map_err(|_| io::ErrorKind::TimedOut)?
    }

    /// Reads some more.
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

    /// Takes a message that is complete off the buffer.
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

    /// Counts what is held.
    fn update_reservation(&mut self) {
        let held = self.buffer.capacity();
        self.reservation
            .set(if held > SMALL_BUFFER_SIZE { held } else { 0 });
    }
}

#[cfg(test)]
mod tests;
