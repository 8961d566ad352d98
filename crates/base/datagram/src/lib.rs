//! Batched sending and receiving of UDP datagrams and their control messages, with `sendmmsg` and
//! `recvmmsg`.
//!
//! The system calls are made directly, because the C libraries add cost: musl sends the messages of
//! one `sendmmsg` one by one, and in glibc each call is a cancellation point, which costs as much
//! as a table lookup. This is the only library in the workspace with `unsafe` code. Its invariants
//! are:
//!
//! 1. A header points to data, an address and control messages that live until the call returns,
//!    and holds their true lengths.
//! 2. Memory that the kernel writes to is borrowed exclusively.
//! 3. Only as many bytes are read as the kernel reports having written.
//! 4. Buffers that headers point to across calls neither grow nor move.
//!
//! Control messages are encoded and decoded as bytes, without pointers: see [`control`].
//!
//! [`request_short_time_slice`] lets a thread answer a datagram without waiting for other threads.

mod control;
mod receive;
mod scheduling;
mod send;

pub use control::{LocalAddress, SendControlMessages};
pub use receive::{DatagramBatchReceiver, MAX_RECEIVE_BATCH, ReceivedDatagram};
pub use scheduling::request_short_time_slice;
pub use send::{DatagramBatchSender, MAX_SEND_BATCH, send_one, unsent_octets};
