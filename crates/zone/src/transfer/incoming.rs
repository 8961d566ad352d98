//! A transfer as it comes in (RFC 5936 §2.2, RFC 1995 §4).

use std::mem;
use std::sync::Arc;

use portolan_proto::Class;
use portolan_proto::Message;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_proto::ReplyRecord;
use portolan_proto::Rtype;
use portolan_proto::Section;

use crate::LoadedZone;
use crate::MAX_OCTETS;
use crate::MAX_RECORDS;
use crate::ParseError;
use crate::Zone;
use crate::ZoneDiff;
use crate::is_newer;
use crate::zone::serial_of;

/// Puts the messages of a transfer together. Nothing of it counts before its end.
#[derive(Debug)]
pub struct TransferDecoder {
    /// The zone.
    apex: Name,
    /// The copy that changes are asked for.
    base: Option<Arc<Zone>>,
    /// Octets of the messages so far.
    octets: usize,
    /// Records so far.
    records: usize,
    /// What they are.
    state: DecoderState,
}

/// How far a transfer is.
#[derive(Debug)]
enum DecoderState {
    /// Nothing has come.
    Start,
    /// The SOA has come that the transfer ends with, too.
    OpeningSoa(ReplyRecord),
    /// All records of the zone are coming.
    Full(Vec<ReplyRecord>),
    /// Changes are coming.
    Incremental {
        /// Serial of the last version.
        last: u32,
        /// Those that are complete.
        steps: Vec<ZoneDiff>,
        /// The one in hand. It has come to what is new if there is something.
        step: ZoneDiff,
    },
    /// All records of the zone have come.
    FullDone(Vec<ReplyRecord>),
    /// All changes have come.
    IncrementalDone(Vec<ZoneDiff>),
}

/// What a message has led to.
#[derive(Debug)]
pub enum TransferProgress {
    /// There is more to come.
    More,
    /// The copy is as new as the primary's.
    Unchanged,
    /// The zone, whole.
    Full(Box<LoadedZone>),
    /// The zone after changes.
    Changed(Box<Zone>),
}

/// Why a transfer is not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransferError {
    /// The primary refuses it.
    #[error("the primary answers {0}")]
    Refused(Rcode),
    /// What comes is no transfer of this zone.
    #[error("the response is not a valid transfer of the zone: {0}")]
    Malformed(&'static str),
    /// The zone is larger than any that is taken.
    #[error("the zone has more than {MAX_RECORDS} records, or {MAX_OCTETS} bytes")]
    TooLarge,
    /// The changes are not about the copy that is there.
    #[error("the incremental changes do not match the local copy")]
    BaseMismatch,
    /// A record is not sound.
    #[error("{0}")]
    InvalidRecord(ParseError),
}

// === impl Incoming ===

impl TransferDecoder {
    /// Expects the answer to a question for a zone; for changes of `base`, if there is
    /// one.
    pub fn new(apex: Name, base: Option<Arc<Zone>>) -> Self {
        Self {
            apex,
            base,
            octets: 0,
            records: 0,
            state: DecoderState::Start,
        }
    }

    /// Takes the next message.
    ///
    /// # Errors
    ///
    /// See [`Broken`]. The transfer is over then.
    pub fn push(&mut self, message: &Message) -> Result<TransferProgress, TransferError> {
        if message.rcode() != Rcode::NOERROR {
            return Err(TransferError::Refused(message.rcode()));
        }
        self.octets += message.wire().len();
        let mut answers = message
            .records()
            .filter(|record| record.section == Section::Answer)
            .peekable();
        if answers.peek().is_none() {
            return Err(TransferError::Malformed("a message has no answer records"));
        }
        for record in answers {
            self.records += 1;
            // The SOA is sent twice (RFC 5936 §2.2).
            if self.octets > MAX_OCTETS || self.records > MAX_RECORDS + 1 {
                return Err(TransferError::TooLarge);
            }
            let names = record.owner().zip(record.expanded_rdata());
            let (owner, rdata) = names.ok_or(TransferError::Malformed("a name cannot be read"))?;
            if record.class != Class::IN {
                return Err(TransferError::Malformed("a record has the wrong class"));
            }
            let record = ReplyRecord {
                section: Section::Answer,
                owner,
                rtype: record.rtype,
                class: record.class,
                ttl: record.ttl,
                rdata,
            };
            self.state = self.next_state(record)?;
        }
        self.progress()
    }

    /// Takes the next record.
    fn next_state(&mut self, record: ReplyRecord) -> Result<DecoderState, TransferError> {
        let is_soa = record.rtype == Rtype::SOA && record.owner == self.apex;
        let serial = is_soa.then(|| serial_of(&record.rdata)).flatten();
        let state = mem::replace(&mut self.state, DecoderState::Start);
        Ok(match (state, serial) {
            (DecoderState::Start, Some(_)) => DecoderState::OpeningSoa(record),
            (DecoderState::Start, None) => {
                return Err(TransferError::Malformed("it does not begin with the SOA"));
            }
            (DecoderState::OpeningSoa(soa), Some(serial)) => match serial_of(&soa.rdata) {
                // A zone that has nothing else.
                Some(last) if last == serial => DecoderState::FullDone(vec![soa]),
                Some(last) if self.base.is_some() => DecoderState::Incremental {
                    last,
                    steps: Vec::new(),
                    step: ZoneDiff {
                        removed: vec![record],
                        added: Vec::new(),
                    },
                },
                _ => {
                    return Err(TransferError::Malformed(
                        "it contains incremental changes that were not requested",
                    ));
                }
            },
            (DecoderState::OpeningSoa(soa), None) => DecoderState::Full(vec![soa, record]),
            (DecoderState::Full(mut records), None) => {
                records.push(record);
                DecoderState::Full(records)
            }
            (DecoderState::Full(records), Some(serial)) => {
                let first = records.first().and_then(|soa| serial_of(&soa.rdata));
                if first != Some(serial) {
                    return Err(TransferError::Malformed(
                        "it ends with a different SOA record",
                    ));
                }
                DecoderState::FullDone(records)
            }
            (DecoderState::Incremental { last, steps, step }, serial) => {
                next_step(last, steps, step, record, serial)?
            }
            (DecoderState::FullDone(_) | DecoderState::IncrementalDone(_), _) => {
                return Err(TransferError::Malformed(
                    "data follows the final SOA record",
                ));
            }
        })
    }

    /// What the records so far lead to.
    fn progress(&mut self) -> Result<TransferProgress, TransferError> {
        match mem::replace(&mut self.state, DecoderState::Start) {
            DecoderState::FullDone(records) => Zone::from_records(&self.apex, records)
                .map(|loaded| TransferProgress::Full(Box::new(loaded)))
                .map_err(TransferError::InvalidRecord),
            DecoderState::IncrementalDone(steps) => {
                let base = self.base.as_ref().ok_or(TransferError::BaseMismatch)?;
                let first = Zone::clone(base);
                let last = steps.iter().try_fold(first, |zone, step| step.apply(&zone));
                let last = last.filter(|zone| zone.record_count() <= MAX_RECORDS);
                Ok(TransferProgress::Changed(Box::new(
                    last.ok_or(TransferError::BaseMismatch)?,
                )))
            }
            DecoderState::OpeningSoa(soa) => {
                // RFC 1995 §2, §4: a SOA alone says that there is nothing newer. If there
                // is, it is the beginning.
                let base = self.base.as_ref().map(|base| base.soa().serial);
                let serials = serial_of(&soa.rdata).zip(base);
                self.state = DecoderState::OpeningSoa(soa);
                Ok(match serials {
                    Some((new, old)) if !is_newer(new, old) => TransferProgress::Unchanged,
                    _ => TransferProgress::More,
                })
            }
            more => {
                self.state = more;
                Ok(TransferProgress::More)
            }
        }
    }
}

/// Takes the next record of changes: each is a SOA with what goes, and a SOA with what
/// comes (RFC 1995 §4).
fn next_step(
    last: u32,
    mut steps: Vec<ZoneDiff>,
    mut step: ZoneDiff,
    record: ReplyRecord,
    serial: Option<u32>,
) -> Result<DecoderState, TransferError> {
    let reached = step.added.first().and_then(|soa| serial_of(&soa.rdata));
    match (serial, reached) {
        (None, None) => step.removed.push(record),
        (Some(_), None) | (None, Some(_)) => step.added.push(record),
        (Some(serial), Some(reached)) => {
            // The next change begins where this one ends, and behind the last one the
            // SOA closes the transfer.
            if serial != reached {
                return Err(TransferError::Malformed("a change is missing"));
            }
            steps.push(step);
            if reached == last {
                return Ok(DecoderState::IncrementalDone(steps));
            }
            step = ZoneDiff {
                removed: vec![record],
                added: Vec::new(),
            };
        }
    }
    Ok(DecoderState::Incremental { last, steps, step })
}
