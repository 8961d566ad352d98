//! Assembles incoming zone transfers (RFC 5936 §2.2, RFC 1995 §4).

use std::mem;
use std::sync::Arc;

use portolan_memory::{MemoryBudget, NotEnoughMemory};
use portolan_proto::{Class, Message, Name, Rcode, ReplyRecord, Rtype, Section};

use crate::master::record_memory;
use crate::zone::serial_of;
use crate::{LoadedZone, MAX_OCTETS, MAX_RECORDS, ParseError, Zone, ZoneDiff, is_newer};

/// A decoder that assembles the messages of one zone transfer. Nothing takes effect until the
/// transfer is complete.
#[derive(Debug)]
pub struct TransferDecoder {
    apex: Name,
    /// The local version for which an incremental transfer was requested.
    base: Option<Arc<Zone>>,
    /// The total size of the messages received so far, in bytes.
    octets: usize,
    /// The number of records received so far.
    records: usize,
    memory: MemoryBudget,
    state: TransferDecoderState,
}

/// The phase of an incoming transfer, with the records collected so far.
#[derive(Debug)]
enum TransferDecoderState {
    /// No record has been received.
    Start,
    /// Only the opening SOA has been received. The transfer ends with the same SOA.
    OpeningSoa(ReplyRecord),
    /// A full transfer is in progress.
    Full(Vec<ReplyRecord>),
    /// An incremental transfer is in progress.
    Incremental {
        /// The serial of the final version.
        last: u32,
        /// The differences that are complete.
        steps: Vec<ZoneDiff>,
        /// The IXFR difference being read. Once its `added` list is not empty, further records are
        /// additions.
        step: ZoneDiff,
    },
    /// A full transfer is complete.
    FullDone(Vec<ReplyRecord>),
    /// An incremental transfer is complete.
    IncrementalDone(Vec<ZoneDiff>),
}

/// The state of an incoming zone transfer after one of its messages has been processed.
#[derive(Debug)]
pub enum TransferProgress {
    /// More messages are expected.
    More,
    /// The local version is as new as the primary's.
    Unchanged,
    /// A full transfer is complete and has produced this zone.
    Full(Box<LoadedZone>),
    /// An incremental transfer is complete and has produced this zone.
    Changed(Box<Zone>),
}

/// The reason why an incoming zone transfer is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransferError {
    /// The primary answered with an error code.
    #[error("the primary answers {0}")]
    Refused(Rcode),
    /// The response is not a valid transfer of this zone.
    #[error("the response is not a valid transfer of the zone: {0}")]
    Malformed(&'static str),
    /// The zone exceeds the limit on records or bytes.
    #[error("the zone has more than {MAX_RECORDS} records, or {MAX_OCTETS} bytes")]
    TooLarge,
    /// The zone does not fit into the memory limit.
    #[error(transparent)]
    Memory(#[from] NotEnoughMemory),
    /// The incremental changes do not apply to the local version.
    #[error("the incremental changes do not match the local copy")]
    BaseMismatch,
    /// A record is invalid.
    #[error("{0}")]
    InvalidRecord(ParseError),
}

impl TransferDecoder {
    /// Creates a decoder for the zone `apex`. `base` is the local version if an incremental
    /// transfer was requested.
    pub fn new(apex: Name, base: Option<Arc<Zone>>) -> Self {
        Self {
            apex,
            base,
            octets: 0,
            records: 0,
            memory: MemoryBudget::default(),
            state: TransferDecoderState::Start,
        }
    }

    /// Processes the next message of the transfer.
    ///
    /// # Errors
    ///
    /// See [`TransferError`]. Any error ends the transfer.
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
            let (owner, rdata) = record
                .owner()
                .zip(record.expanded_rdata())
                .ok_or(TransferError::Malformed("a name cannot be read"))?;
            if record.class != Class::IN {
                return Err(TransferError::Malformed("a record has the wrong class"));
            }
            self.memory
                .spend(size_of::<ReplyRecord>() + record_memory(&owner, &rdata))?;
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

    /// Processes one record and returns the next state.
    fn next_state(&mut self, record: ReplyRecord) -> Result<TransferDecoderState, TransferError> {
        let is_soa = record.rtype == Rtype::SOA && record.owner == self.apex;
        let serial = is_soa.then(|| serial_of(&record.rdata)).flatten();
        let state = mem::replace(&mut self.state, TransferDecoderState::Start);
        Ok(match (state, serial) {
            (TransferDecoderState::Start, Some(_)) => TransferDecoderState::OpeningSoa(record),
            (TransferDecoderState::Start, None) => {
                return Err(TransferError::Malformed("it does not begin with the SOA"));
            }
            (TransferDecoderState::OpeningSoa(soa), Some(serial)) => match serial_of(&soa.rdata) {
                // The zone contains only its SOA.
                Some(last) if last == serial => TransferDecoderState::FullDone(vec![soa]),
                Some(last) if self.base.is_some() => TransferDecoderState::Incremental {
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
            (TransferDecoderState::OpeningSoa(soa), None) => {
                TransferDecoderState::Full(vec![soa, record])
            }
            (TransferDecoderState::Full(mut records), None) => {
                records.push(record);
                TransferDecoderState::Full(records)
            }
            (TransferDecoderState::Full(records), Some(serial)) => {
                let first = records.first().and_then(|soa| serial_of(&soa.rdata));
                if first != Some(serial) {
                    return Err(TransferError::Malformed(
                        "it ends with a different SOA record",
                    ));
                }
                TransferDecoderState::FullDone(records)
            }
            (TransferDecoderState::Incremental { last, steps, step }, serial) => {
                next_step(last, steps, step, record, serial)?
            }
            (TransferDecoderState::FullDone(_) | TransferDecoderState::IncrementalDone(_), _) => {
                return Err(TransferError::Malformed(
                    "data follows the final SOA record",
                ));
            }
        })
    }

    /// Builds the zone if the transfer is complete, and reports the progress.
    fn progress(&mut self) -> Result<TransferProgress, TransferError> {
        match mem::replace(&mut self.state, TransferDecoderState::Start) {
            TransferDecoderState::FullDone(records) => Zone::from_records(&self.apex, records)
                .map(|loaded| TransferProgress::Full(Box::new(loaded)))
                .map_err(TransferError::InvalidRecord),
            TransferDecoderState::IncrementalDone(steps) => {
                let base = self.base.as_ref().ok_or(TransferError::BaseMismatch)?;
                let first = Zone::clone(base);
                let last = steps
                    .iter()
                    .try_fold(first, |zone, step| step.apply(&zone))
                    .filter(|zone| zone.record_count() <= MAX_RECORDS)
                    .ok_or(TransferError::BaseMismatch)?;
                Ok(TransferProgress::Changed(Box::new(last)))
            }
            TransferDecoderState::OpeningSoa(soa) => {
                // RFC 1995 §2, §4: a lone SOA that is not newer means that the zone is unchanged. A
                // newer one starts a transfer.
                let base = self.base.as_ref().map(|base| base.soa().serial);
                let serials = serial_of(&soa.rdata).zip(base);
                self.state = TransferDecoderState::OpeningSoa(soa);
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

/// Processes one record of an incremental transfer. Each difference is a SOA with the removed
/// records, followed by a SOA with the added records (RFC 1995 §4).
fn next_step(
    last: u32,
    mut steps: Vec<ZoneDiff>,
    mut step: ZoneDiff,
    record: ReplyRecord,
    serial: Option<u32>,
) -> Result<TransferDecoderState, TransferError> {
    let reached = step.added.first().and_then(|soa| serial_of(&soa.rdata));
    match (serial, reached) {
        (None, None) => step.removed.push(record),
        (Some(_), None) | (None, Some(_)) => step.added.push(record),
        (Some(serial), Some(reached)) => {
            // The next difference must begin at the serial where this one ends. After the last one,
            // this SOA closes the transfer.
            if serial != reached {
                return Err(TransferError::Malformed("a change is missing"));
            }
            steps.push(step);
            if reached == last {
                return Ok(TransferDecoderState::IncrementalDone(steps));
            }
            step = ZoneDiff {
                removed: vec![record],
                added: Vec::new(),
            };
        }
    }
    Ok(TransferDecoderState::Incremental { last, steps, step })
}
