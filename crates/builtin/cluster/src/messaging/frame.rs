//! The format of direct messages: a header in JSON, a newline, and a body.
//!
//! Unknown fields of the header are ignored, so later releases can add some.

use bytes::Bytes;
use portolan_replication::wire;
use portolan_state::{MAX_REPLY_BYTES, MemberFailureReason, SettingsChecksums};
use serde::{Deserialize, Serialize};

/// A message from one member to one other member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DirectMessage {
    pub(super) header: DirectMessageHeader,
    pub(super) body: Bytes,
}

/// The sender, the recipient and the meaning of a direct message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DirectMessageHeader {
    /// The ID of the sending member.
    pub(super) from: String,
    /// The ID of the receiving member.
    pub(super) to: String,
    pub(super) content: DirectMessageContent,
}

/// The meaning of a direct message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum DirectMessageContent {
    /// The checksums of the sender's settings.
    Checksums(Box<ChecksumAnnouncement>),
    /// Entries of the settings. The body has one JSON object on each line.
    Settings,
    /// A request. A member numbers its requests in ascending order.
    Request { number: u64, topic: String },
    /// The reply to the request with this number.
    Reply {
        number: u64,
        failure: Option<MemberFailureReason>,
    },
}

/// The checksums of a member's settings, which the recipient compares with its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ChecksumAnnouncement {
    pub(super) checksums: SettingsChecksums,
    /// Whether this replies to an announcement, in which case it gets no announcement in return.
    pub(super) is_reply: bool,
}

/// The maximum size of a header in bytes.
const MAX_HEADER_BYTES: usize = 8 << 10;

impl DirectMessage {
    /// Encodes the message for the cluster's transport.
    pub(super) fn encode(&self) -> Bytes {
        // Serializing strings and numbers cannot fail.
        let mut fields = serde_json::to_vec(&self.header).unwrap_or_default();
        fields.push(b'\n');
        fields.extend_from_slice(&self.body);
        wire::direct_message(&fields)
    }

    /// Decodes the fields of a message. Returns `None` if they are invalid or exceed a limit.
    pub(super) fn decode(fields: &Bytes) -> Option<Self> {
        let end = fields
            .iter()
            .take(MAX_HEADER_BYTES)
            .position(|byte| *byte == b'\n')?;
        let header = serde_json::from_slice(fields.get(..end)?).ok()?;
        let body = fields.slice(end + 1..);
        (body.len() <= MAX_REPLY_BYTES).then_some(Self { header, body })
    }
}

#[cfg(test)]
mod tests {
    use portolan_replication::{MAX_GOSSIP, MAX_NAME, MemberId};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_request_keeps_its_encoding() {
        let fields = b"{\"from\":\"a\",\"to\":\"b\",\
                       \"content\":{\"request\":{\"number\":7,\"topic\":\"t\"}}}\nx\ny";
        let message = DirectMessage::decode(&Bytes::from_static(fields)).unwrap();
        assert_eq!(message.body, "x\ny");
        let length = u8::try_from(fields.len()).unwrap();
        let encoded = message.encode();
        assert_eq!(encoded, [&[1, 13, length][..], fields].concat());
        assert_eq!(wire::direct_message_fields(&encoded).unwrap(), fields[..]);
    }

    #[test]
    fn checksums_settings_and_replies_keep_their_encoding() {
        let zeros = [0; 32];
        let checksums = serde_json::from_value(json!(zeros)).unwrap();
        let announcement = ChecksumAnnouncement {
            checksums,
            is_reply: true,
        };
        let reply = |failure| DirectMessageContent::Reply { number: 7, failure };
        for (content, expected) in [
            (
                DirectMessageContent::Checksums(Box::new(announcement)),
                json!({"checksums": {"checksums": zeros, "is_reply": true}}),
            ),
            (DirectMessageContent::Settings, json!("settings")),
            (
                reply(None),
                json!({"reply": {"number": 7, "failure": null}}),
            ),
            (
                reply(Some(MemberFailureReason::NoHandler)),
                json!({"reply": {"number": 7, "failure": "no_handler"}}),
            ),
        ] {
            assert_eq!(serde_json::to_value(content).unwrap(), expected);
        }
    }

    #[test]
    fn malformed_and_oversized_messages_are_rejected() {
        let header = r#"{"from":"a","to":"b","content":"settings"}"#;
        let decode = |text: String| DirectMessage::decode(&text.into());
        assert!(decode(format!("{header}\n")).is_some());
        for text in [
            header.to_owned(),
            "{}\n".to_owned(),
            format!("{}\n", header.replace("settings", "unknown")),
            format!("{header}{}\n", " ".repeat(MAX_HEADER_BYTES)),
            format!("{header}\n{}", "x".repeat(MAX_REPLY_BYTES + 1)),
        ] {
            assert_eq!(decode(text), None);
        }
    }

    #[test]
    fn checksums_fit_into_a_datagram() {
        let id = MemberId::new(&"n".repeat(MAX_NAME), 0).to_string();
        let checksums = serde_json::from_value(json!(vec![u64::MAX; 32])).unwrap();
        let announcement = ChecksumAnnouncement {
            checksums,
            is_reply: false,
        };
        let header = DirectMessageHeader {
            from: id.clone(),
            to: id,
            content: DirectMessageContent::Checksums(Box::new(announcement)),
        };
        let body = Bytes::new();
        assert!(DirectMessage { header, body }.encode().len() <= MAX_GOSSIP);
    }
}
