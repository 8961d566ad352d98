//! The stored form of the statistics.
//!
//! The file has [`HEADER`], whose last byte is the version, and the little-endian CRC-32 of the
//! rest. That consists of the time of the newest entry, the hours, the rankings and the
//! measurements, in the numbers and strings of [`crate::encoding`]. Each list follows its length.
//! Version 1 has no measurements.

use std::sync::Arc;

use super::ranking::{Ranking, Tallies, Tally};
use super::{Measurements, OutcomeCounts, Statistics};
use crate::encoding::{ByteReader, write_bytes, write_number};
use crate::store::{SegmentReadError, check_header};

/// The name of the file in the directory of the history.
pub(crate) const STATISTICS_FILE: &str = "statistics";

const HEADER: [u8; 8] = *b"PLNSTAT\x02";

impl Statistics {
    /// Returns the content of the file, or `None` if nothing has been counted.
    pub(crate) fn encode(&self) -> Option<Vec<u8>> {
        let mut body = Vec::new();
        write_numbers(&mut body, [self.newest_ms, self.hours.len() as u64]);
        for (hour, counts) in &self.hours {
            write_number(&mut body, *hour);
            write_numbers(&mut body, *counts);
        }
        write_number(&mut body, self.rankings.len() as u64);
        for (hour, ranking) in &self.rankings {
            write_numbers(&mut body, [*hour, ranking.oldest_ms]);
            for tallies in [&ranking.names, &ranking.blocked_names, &ranking.clients] {
                write_tallies(&mut body, tallies);
            }
        }
        write_number(&mut body, self.measurements.len() as u64);
        for (hour, sums) in &self.measurements {
            write_numbers(
                &mut body,
                [*hour, sums.queries, sums.duration_us, sums.safe_search],
            );
        }
        (!self.hours.is_empty())
            .then(|| [&HEADER[..], &crc32fast::hash(&body).to_le_bytes(), &body].concat())
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, SegmentReadError> {
        let mut reader = ByteReader(bytes);
        let has_measurements = match check_header(&mut reader, HEADER) {
            Err(SegmentReadError::UnknownVersion(1)) => false,
            checked => checked.map(|()| true)?,
        };
        Self::read(&mut reader, has_measurements).ok_or(SegmentReadError::Damaged)
    }

    fn read(reader: &mut ByteReader<'_>, has_measurements: bool) -> Option<Self> {
        if u32::from_le_bytes(reader.array()?) != crc32fast::hash(reader.0) {
            return None;
        }
        let mut statistics = Self {
            newest_ms: reader.number()?,
            ..Self::default()
        };
        for _ in 0..reader.number::<u16>()? {
            let hour = reader.number()?;
            let mut counts = OutcomeCounts::default();
            for count in &mut counts {
                *count = reader.number()?;
            }
            statistics.hours.insert(hour, counts);
        }
        for _ in 0..reader.number::<u16>()? {
            let hour = reader.number()?;
            let ranking = Ranking {
                oldest_ms: reader.number()?,
                names: read_tallies(reader)?,
                blocked_names: read_tallies(reader)?,
                clients: read_tallies(reader)?,
            };
            statistics.rankings.insert(hour, Arc::new(ranking));
        }
        let measured_hours = if has_measurements {
            reader.number::<u16>()?
        } else {
            0
        };
        for _ in 0..measured_hours {
            let hour = reader.number()?;
            let sums = Measurements {
                queries: reader.number()?,
                duration_us: reader.number()?,
                safe_search: reader.number()?,
            };
            statistics.measurements.insert(hour, sums);
        }
        reader.0.is_empty().then_some(statistics)
    }
}

fn write_numbers<const N: usize>(out: &mut Vec<u8>, numbers: [u64; N]) {
    for number in numbers {
        write_number(out, number);
    }
}

/// Writes the values in order, so that the file need not be written again while they stay the same.
fn write_tallies(out: &mut Vec<u8>, tallies: &Tallies) {
    let mut sorted = Vec::from_iter(tallies);
    sorted.sort_unstable_by_key(|(value, _)| *value);
    write_number(out, sorted.len() as u64);
    for (value, tally) in sorted {
        write_bytes(out, value);
        write_numbers(out, [tally.queries, tally.blocked, tally.last_ms]);
    }
}

fn read_tallies(reader: &mut ByteReader<'_>) -> Option<Tallies> {
    let tallies = (0..reader.number::<u16>()?).map(|_| {
        let value = reader.bytes()?.into();
        Some((
            value,
            Tally {
                queries: reader.number()?,
                blocked: reader.number()?,
                last_ms: reader.number()?,
            },
        ))
    });
    tallies.collect()
}
