//! Scripts for upstreams that accept connections but send nothing, or only part of a response.

use super::{ReceivedQuery, ReplyBuilder, UpstreamAction};

/// The ways in which an upstream can fail to complete a response over TCP.
pub const INCOMPLETE_RESPONSES: [LabeledScript; 4] = [
    ("silent", silent),
    ("half", half),
    ("stuck", stuck),
    ("octet", octet),
];

/// A label and the script of a misbehaving upstream.
pub type LabeledScript = (&'static str, fn(&ReceivedQuery) -> UpstreamAction);

/// Ignores the query.
fn silent(_: &ReceivedQuery) -> UpstreamAction {
    UpstreamAction::Drop
}

/// Sends half of a response and closes the connection.
fn half(query: &ReceivedQuery) -> UpstreamAction {
    let message = ReplyBuilder::to(query).a([192, 0, 2, 1], 60).build();
    let length = u16::try_from(message.len()).expect("a short message");
    let half = [&length.to_be_bytes(), &message[..message.len() / 2]].concat();
    UpstreamAction::Each(vec![UpstreamAction::Octets(half), UpstreamAction::Close])
}

/// Sends half of a response and leaves the connection open.
fn stuck(query: &ReceivedQuery) -> UpstreamAction {
    match half(query) {
        UpstreamAction::Each(mut steps) => {
            steps.truncate(1);
            UpstreamAction::Each(steps)
        }
        other => other,
    }
}

/// Sends one byte of the length prefix and closes the connection.
fn octet(_: &ReceivedQuery) -> UpstreamAction {
    UpstreamAction::Each(vec![UpstreamAction::Octets(vec![0]), UpstreamAction::Close])
}
