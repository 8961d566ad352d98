//! Logging of queries and responses to a collector, in dnstap format.
//!
//! A [`DnstapEncoder`] encodes a [`ClientExchange`] as two Protocol Buffers messages, each in a
//! Frame Streams frame. An [`DnstapOutput`] buffers the frames, and a task writes them to its
//! [`DnstapDestination`]. Queries never wait for that: frames that do not fit into the buffer are
//! dropped and counted.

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
