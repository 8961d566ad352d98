//! The records of a traced response in zone file notation.

use portolan_proto::{DecodedReply, Rtype, Section};
use portolan_zone::value_text;

use super::{QueryTrace, QueryTraceResult};

/// One answer record of a traced response, in presentation format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnswerRecord {
    /// The owner name, with a trailing dot.
    pub owner: String,
    /// The TTL in seconds.
    pub ttl: u32,
    /// The record type.
    pub rtype: Rtype,
    /// The RDATA as written in a zone file.
    pub value: String,
}

impl QueryTrace {
    /// Returns the records of the answer section, or nothing if there is no response yet.
    /// Unreadable records are omitted.
    pub fn answers(&self) -> Vec<AnswerRecord> {
        let QueryTraceResult::Response(message) = &self.result else {
            return Vec::new();
        };
        DecodedReply::from_message(message)
            .records
            .into_iter()
            .filter(|record| record.section == Section::Answer)
            .map(|record| AnswerRecord {
                owner: record.owner.to_string(),
                ttl: record.ttl,
                rtype: record.rtype,
                value: value_text(record.rtype, &record.rdata),
            })
            .collect()
    }
}
