//! Queries and responses for a collector, in dnstap format.
//!
//! A [`Format`] encodes an [`Exchange`] as two Protocol Buffers messages, each in a frame of
//! Frame Streams. An [`Output`] buffers frames, and a task writes them to its [`Destination`].
//! No query waits for that: what the buffer has no room for is dropped, and counted.

#![forbid(unsafe_code)]

mod file;
mod frame;
mod message;
mod output;
mod problems;
mod socket;

pub use message::ClientExchange;
pub use message::DnstapEncoder;
pub use message::SocketProtocol;
pub use output::DnstapDestination;
pub use output::DnstapOutput;
pub use output::DnstapOutputs;
