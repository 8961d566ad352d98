//! The records of a response, as a zone file has them.

use portolan_proto::DecodedReply;
use portolan_proto::Rtype;
use portolan_proto::Section;
use portolan_zone::value_text;

use super::QueryTrace;
use super::TraceResult;

/// A record of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnswerRecord {
    /// Its owner, with a final dot.
    pub owner: String,
    /// Its TTL in seconds.
    pub ttl: u32,
    /// Its type.
    pub rtype: Rtype,
    /// Its value.
    pub value: String,
}

// === impl Trace ===

impl QueryTrace {
    /// The records of the answer, if there is a response already. What cannot be read is
    /// left out.
    pub fn answers(&self) -> Vec<AnswerRecord> {
        let TraceResult::Response(message) = &self.result else {
            return Vec::new();
        };
        let records = DecodedReply::from_message(message).records.into_iter();
        let records = records.filter(|record| record.section == Section::Answer);
        let records = records.map(|record| AnswerRecord {
            owner: record.owner.to_string(),
            ttl: record.ttl,
            rtype: record.rtype,
            value: value_text(record.rtype, &record.rdata),
        });
        records.collect()
    }
}
