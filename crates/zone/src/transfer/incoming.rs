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

use crate::Difference;
use crate::Loaded;
use crate::MAX_OCTETS;
use crate::MAX_RECORDS;
use crate::Mistake;
use crate::Zone;
use crate::is_newer;
use crate::zone::serial_of;

/// Puts the messages of a transfer together. Nothing of it counts before its end.
#[derive(Debug)]
pub struct Incoming {
    /// The zone.
    apex: Name,
    /// The copy that changes are asked for.
    base: Option<Arc<Zone>>,
    /// Octets of the messages so far.
    octets: usize,
    /// Records so far.
    records: usize,
    /// What they are.
    state: State,
}

/// How far a transfer is.
#[derive(Debug)]
enum State {
    /// Nothing has come.
    Nothing,
    /// The SOA has come that the transfer ends with, too.
    Begun(ReplyRecord),
    /// All records of the zone are coming.
    Whole(Vec<ReplyRecord>),
    /// Changes are coming.
    Steps {
        /// Serial of the last version.
        last: u32,
        /// Those that are complete.
        steps: Vec<Difference>,
        /// The one in hand. It has come to what is new if there is something.
        step: Difference,
    },
    /// All records of the zone have come.
    AllRecords(Vec<ReplyRecord>),
    /// All changes have come.
    AllSteps(Vec<Difference>),
}

/// What a message has led to.
#[derive(Debug)]
pub enum Progress {
    /// There is more to come.
    More,
    /// The copy is as new as the primary's.
    Unchanged,
    /// The zone, whole.
    Whole(Box<Loaded>),
    /// The zone after changes.
    Changed(Box<Zone>),
}

/// Why a transfer is not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Broken {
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
    Unfit,
    /// A record is not sound.
    #[error("{0}")]
    Mistake(Mistake),
}

// === impl Incoming ===

impl Incoming {
    /// Expects the answer to a question for a zone; for changes of `base`, if there is
    /// one.
    pub fn new(apex: Name, base: Option<Arc<Zone>>) -> Self {
        Self {
            apex,
            base,
            octets: 0,
            records: 0,
            state: State::Nothing,
        }
    }

    /// Takes the next message.
    ///
    /// # Errors
    ///
    /// See [`Broken`]. The transfer is over then.
    pub fn take(&mut self, message: &Message) -> Result<Progress, Broken> {
        if message.rcode() != Rcode::NOERROR {
            return Err(Broken::Refused(message.rcode()));
        }
        self.octets += message.wire().len();
        let mut answers = message
            .records()
            .filter(|record| record.section == Section::Answer)
            .peekable();
        if answers.peek().is_none() {
            return Err(Broken::Malformed("a message has no answer records"));
        }
        for record in answers {
            self.records += 1;
            // The SOA is sent twice (RFC 5936 §2.2).
            if self.octets > MAX_OCTETS || self.records > MAX_RECORDS + 1 {
                return Err(Broken::TooLarge);
            }
            let names = record.owner().zip(record.expanded_rdata());
            let (owner, rdata) = names.ok_or(Broken::Malformed("a name cannot be read"))?;
            if record.class != Class::IN {
                return Err(Broken::Malformed("a record has the wrong class"));
            }
            let record = ReplyRecord {
                section: Section::Answer,
                owner,
                rtype: record.rtype,
                class: record.class,
                ttl: record.ttl,
                rdata,
            };
            self.state = self.next(record)?;
        }
        self.progress()
    }

    /// Takes the next record.
    fn next(&mut self, record: ReplyRecord) -> Result<State, Broken> {
        let is_soa = record.rtype == Rtype::SOA && record.owner == self.apex;
        let serial = is_soa.then(|| serial_of(&record.rdata)).flatten();
        let state = mem::replace(&mut self.state, State::Nothing);
        Ok(match (state, serial) {
            (State::Nothing, Some(_)) => State::Begun(record),
            (State::Nothing, None) => {
                return Err(Broken::Malformed("it does not begin with the SOA"));
            }
            (State::Begun(soa), Some(serial)) => match serial_of(&soa.rdata) {
                // A zone that has nothing else.
                Some(last) if last == serial => State::AllRecords(vec![soa]),
                Some(last) if self.base.is_some() => State::Steps {
                    last,
                    steps: Vec::new(),
                    step: Difference {
                        removed: vec![record],
                        added: Vec::new(),
                    },
                },
                _ => {
                    return Err(Broken::Malformed(
                        "it contains incremental changes that were not requested",
                    ));
                }
            },
            (State::Begun(soa), None) => State::Whole(vec![soa, record]),
            (State::Whole(mut records), None) => {
                records.push(record);
                State::Whole(records)
            }
            (State::Whole(records), Some(serial)) => {
                let first = records.first().and_then(|soa| serial_of(&soa.rdata));
                if first != Some(serial) {
                    return Err(Broken::Malformed("it ends with a different SOA record"));
                }
                State::AllRecords(records)
            }
            (State::Steps { last, steps, step }, serial) => {
                next_step(last, steps, step, record, serial)?
            }
            (State::AllRecords(_) | State::AllSteps(_), _) => {
                return Err(Broken::Malformed("data follows the final SOA record"));
            }
        })
    }

    /// What the records so far lead to.
    fn progress(&mut self) -> Result<Progress, Broken> {
        match mem::replace(&mut self.state, State::Nothing) {
            State::AllRecords(records) => Zone::from_records(&self.apex, records)
                .map(|loaded| Progress::Whole(Box::new(loaded)))
                .map_err(Broken::Mistake),
            State::AllSteps(steps) => {
                let base = self.base.as_ref().ok_or(Broken::Unfit)?;
                let first = Zone::clone(base);
                let last = steps.iter().try_fold(first, |zone, step| step.apply(&zone));
                let last = last.filter(|zone| zone.record_count() <= MAX_RECORDS);
                Ok(Progress::Changed(Box::new(last.ok_or(Broken::Unfit)?)))
            }
            State::Begun(soa) => {
                // RFC 1995 §2, §4: a SOA alone says that there is nothing newer. If there
                // is, it is the beginning.
                let base = self.base.as_ref().map(|base| base.soa().serial);
                let serials = serial_of(&soa.rdata).zip(base);
                self.state = State::Begun(soa);
                Ok(match serials {
                    Some((new, old)) if !is_newer(new, old) => Progress::Unchanged,
                    _ => Progress::More,
                })
            }
            more => {
                self.state = more;
                Ok(Progress::More)
            }
        }
    }
}

/// Takes the next record of changes: each is a SOA with what goes, and a SOA with what
/// comes (RFC 1995 §4).
fn next_step(
    last: u32,
    mut steps: Vec<Difference>,
    mut step: Difference,
    record: ReplyRecord,
    serial: Option<u32>,
) -> Result<State, Broken> {
    let reached = step.added.first().and_then(|soa| serial_of(&soa.rdata));
    match (serial, reached) {
        (None, None) => step.removed.push(record),
        (Some(_), None) | (None, Some(_)) => step.added.push(record),
        (Some(serial), Some(reached)) => {
            // The next change begins where this one ends, and behind the last one the
            // SOA closes the transfer.
            if serial != reached {
                return Err(Broken::Malformed("a change is missing"));
            }
            steps.push(step);
            if reached == last {
                return Ok(State::AllSteps(steps));
            }
            step = Difference {
                removed: vec![record],
                added: Vec::new(),
            };
        }
    }
    Ok(State::Steps { last, steps, step })
}
