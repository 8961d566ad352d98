//! The form in which one query waits for the collector.

use crate::encoding::ByteReader;
use crate::entry::{EncodedEntry, QueryDetails, RecordedClient};

/// The fixed-size part of a record.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordHeader {
    /// The time of the query in microseconds since the Unix epoch.
    pub(super) time_us: u64,
    pub(super) duration_us: u32,
    pub(super) is_safe_search: bool,
    /// If the client is still being identified, the number of its block's exclusions.
    pub(super) pending: Option<u32>,
}

/// A record in a buffer.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueryRecord<'a> {
    pub(super) header: RecordHeader,
    pub(super) entry: EncodedEntry<'a>,
    /// The whole encoded record.
    pub(super) bytes: &'a [u8],
}

/// An upper bound on the size of a record, in bytes. Names and texts have limited lengths.
pub(super) const MAX_RECORD_LEN: usize = 1_280;

/// Appends a record. This does not allocate if `out` has room for [`MAX_RECORD_LEN`] bytes.
#[inline]
pub(super) fn write_record(
    out: &mut Vec<u8>,
    header: RecordHeader,
    client: &RecordedClient<'_>,
    name: &[u8],
    details: &QueryDetails<'_>,
    answer: &[u8],
) {
    out.extend_from_slice(&header.time_us.to_le_bytes());
    out.extend_from_slice(&header.duration_us.to_le_bytes());
    out.push(header.is_safe_search.into());
    out.extend_from_slice(&header.pending.unwrap_or(u32::MAX).to_le_bytes());
    write_field(out, |out| client.write(out));
    write_field(out, |out| out.extend_from_slice(name));
    write_field(out, |out| details.write(out));
    write_field(out, |out| out.extend_from_slice(answer));
}

impl<'a> QueryRecord<'a> {
    /// Reads the record at the start of `bytes`.
    #[inline]
    pub(super) fn read(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = ByteReader(bytes);
        let header = RecordHeader {
            time_us: u64::from_le_bytes(reader.array()?),
            duration_us: u32::from_le_bytes(reader.array()?),
            is_safe_search: reader.array()? != [0],
            pending: Some(u32::from_le_bytes(reader.array()?)).filter(|it| *it != u32::MAX),
        };
        let mut field = || {
            let length = u16::from_le_bytes(reader.array()?);
            reader.take(length.into())
        };
        let entry = EncodedEntry {
            id: 0,
            first_ms: header.time_us / 1_000,
            span_ms: 0,
            count: 1,
            duration_us: header.duration_us,
            client: field()?,
            name: field()?,
            details: field()?,
            answer: field()?,
        };
        let bytes = bytes.get(..bytes.len() - reader.0.len())?;
        Some(Self {
            header,
            entry,
            bytes,
        })
    }

    /// Iterates over consecutive records.
    pub(super) fn read_all(mut bytes: &'a [u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let record = Self::read(bytes)?;
            bytes = bytes.get(record.bytes.len()..)?;
            Some(record)
        })
    }
}

/// Appends what `write` writes, after its length as a 16-bit number.
#[inline]
fn write_field(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 2]);
    write(out);
    if let Some((length, field)) = out.get_mut(start..).and_then(<[u8]>::split_first_chunk_mut) {
        *length = u16::try_from(field.len()).unwrap_or(u16::MAX).to_le_bytes();
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use portolan_clients::MacAddress;
    use portolan_proto::Rcode;

    use super::*;
    use crate::testing::details;

    #[test]
    fn the_largest_record_fits_in_the_room_that_is_reserved_for_it() {
        let text = "é".repeat(1_000);
        let name = [1; 255];
        let client = RecordedClient {
            address: Ipv6Addr::LOCALHOST.into(),
            mac: Some(MacAddress([2; 6])),
            name: Some(&text),
        };
        let details = QueryDetails {
            rcode: Some(Rcode(u16::MAX)),
            ede: Some(u16::MAX),
            directive: &text,
            source: &text,
            target: &name,
            ..details()
        };
        let header = RecordHeader {
            is_safe_search: true,
            time_us: 7_000,
            duration_us: 8,
            pending: Some(0),
        };
        let mut out = Vec::new();
        write_record(&mut out, header, &client, &name, &details, &[0; 16]);
        assert!(out.len() <= MAX_RECORD_LEN, "{}", out.len());
        let record = QueryRecord::read(&out).unwrap();
        assert_eq!((record.bytes, record.header.pending), (&out[..], Some(0)));
        let read = QueryDetails::read(record.entry.details).unwrap();
        assert_eq!((read.ede, read.target), (details.ede, details.target));
        assert_eq!(read.source, "é".repeat(100));
    }
}
