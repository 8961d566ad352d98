//! Decoding of cluster messages.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use portolan_proto::{Name, Rdata};
use portolan_table::{
    Annotation, DesiredRecord, DesiredRecordsBySource, MAX_PROPERTIES, MAX_PROPERTY_LENGTH,
    ProviderProperties, PublishPrecedence, RecordPriority, RecordRow, RecordSource, SourceOrigin,
};
use portolan_targets::{HealthBallot, MAX_VOTES};

use super::item::MAX_ITEM;
use super::write::rtype;
use super::{
    AntiEntropyDigestEntry, ClusterMessage, DesiredRecordsMessage, DesiredRecordsRequest, Digest,
    HealthBallotMessage, HealthBallotPoll, HeldRecordSet, LeaveNotice, MAX_ENTRIES, MAX_EPOCH,
    MAX_ORIGIN, MAX_ROWS, MAX_VERSION, PROTOCOL, RecordSetChange, RecordSetDelta, RecordSetRequest,
    RecordSetSnapshot, RecordSetVersion, RestartNotice, SourceRecords, WireError, ZoneAnnouncement,
    item, kind, op, ttl_field,
};
use crate::member::{MAX_NAME, MemberId, ShortMemberId};
use crate::wire::ZoneVersion;

/// Minimum encoded size of a record: the root as owner, the type, the TTL and the root as data.
const MIN_ROW: usize = 4;

/// Minimum encoded size of a source: key, origin, record count and one record.
const MIN_SOURCE: usize = 3 + MIN_ROW;

/// Minimum encoded size of a member id: the length, `#` and sixteen digits.
const MIN_ID: usize = 18;

/// Minimum encoded size of a zone version: the root name, the serial and the digest.
const MIN_VERSION: usize = 13;

/// Maximum length of a member id: the name, `#` and sixteen digits.
const MAX_ID: usize = MAX_NAME + 17;

/// A cursor over the undecoded rest of a message.
pub(super) struct WireReader<'a> {
    rest: &'a [u8],
    /// The number of records that the message may still contain.
    rows_left: usize,
}

impl ClusterMessage {
    pub(crate) fn decode(octets: &[u8]) -> Result<Self, WireError> {
        let mut reader = WireReader::new(octets);
        if reader.read_octet()? != PROTOCOL {
            return Err(WireError::Protocol);
        }
        let message = match reader.read_octet()? {
            kind::DELTA => Self::Delta(reader.read_delta()?),
            kind::DIGEST => Self::Digest(reader.read_digest(MIN_ID, WireReader::read_member)?),
            kind::SHORT_DIGEST => {
                reader.read_length_prefix()?;
                Self::ShortDigest(
                    reader.read_digest(size_of::<ShortMemberId>(), WireReader::read_array)?,
                )
            }
            kind::PULL => Self::Pull(RecordSetRequest {
                from: reader.read_member()?,
                owner: reader.read_member()?,
                have: reader.read_set_version()?,
                needs_items: reader.read_flag().unwrap_or(false),
            }),
            kind::SNAPSHOT => Self::Snapshot(reader.read_snapshot()?),
            kind::BYE => Self::Bye(LeaveNotice {
                owner: reader.read_member()?,
                stamp: reader.read_set_version()?,
                hold_ms: reader.read_number()?,
            }),
            kind::RESTARTED => Self::Restarted(RestartNotice {
                owner: reader.read_member()?,
                former: reader.read_member()?,
            }),
            kind::ZONES => Self::Zones(reader.read_zones()?),
            kind::DESIRED_SET_REQUEST => {
                Self::DesiredSetRequest(reader.read_desired_set_request()?)
            }
            kind @ (kind::DESIRED_SET
            | kind::DESIRED_SET_WITHOUT_PRIORITIES
            | kind::PLAIN_DESIRED_SET) => Self::DesiredSet(reader.read_desired_set(kind)?),
            kind::POLL => Self::Poll(reader.read_poll()?),
            kind::VOTES => Self::Votes(reader.read_votes()?),
            kind::HELD_SET => Self::HeldSet(reader.read_held_set()?),
            _ => return Err(WireError::Kind),
        };
        // Any further octets are the fields of a later release.
        Ok(message)
    }
}

/// Returns the fields of a direct message between two members, or `None` for any other message.
pub fn direct_message_fields(octets: &Bytes) -> Option<Bytes> {
    fields_of_kind(kind::DIRECT, octets)
}

/// Returns the member whose state is in a push/pull exchange.
pub fn exchange_sender(octets: &[u8]) -> Option<MemberId> {
    match ClusterMessage::decode(octets) {
        Ok(ClusterMessage::Digest(digest)) => Some(digest.from),
        _ => None,
    }
}

/// Returns the fields of a part of a longer message, or `None` for any other message.
pub fn fragment_fields(octets: &Bytes) -> Option<Bytes> {
    fields_of_kind(kind::FRAGMENT, octets)
}

fn fields_of_kind(kind: u8, octets: &Bytes) -> Option<Bytes> {
    let mut reader = WireReader::new(octets.strip_prefix(&[PROTOCOL, kind])?);
    let length = reader.read_count(1, usize::MAX).ok()?;
    (length == reader.rest.len()).then(|| octets.slice_ref(reader.rest))
}

/// Skips leading message parts whose kind this version does not know, and returns the rest, or
/// `None` if nothing is left.
pub fn skip_unknown_kinds(octets: &[u8]) -> Option<&[u8]> {
    let mut reader = WireReader::new(octets);
    let mut rest = octets;
    while reader.skip_unknown().is_ok() {
        rest = reader.rest;
        if rest.is_empty() {
            return None;
        }
    }
    Some(rest)
}

/// Returns whether a message of this kind is left to [`ClusterMessage::decode`].
fn is_decoded_kind(kind: u8) -> bool {
    matches!(kind, 0..=kind::DESIRED_SET_WITHOUT_PRIORITIES | kind::HELD_SET..=kind::SHORT_DIGEST)
}

impl<'a> WireReader<'a> {
    pub(super) fn new(octets: &'a [u8]) -> Self {
        Self {
            rest: octets,
            rows_left: MAX_ROWS,
        }
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8], WireError> {
        let (taken, rest) = self
            .rest
            .split_at_checked(count)
            .ok_or(WireError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        self.take(N)?.try_into().map_err(|_| WireError::Truncated)
    }

    fn read_octet(&mut self) -> Result<u8, WireError> {
        let [octet] = self.read_array()?;
        Ok(octet)
    }

    /// Skips one message part whose kind this version does not know. Fails if the kind is known.
    fn skip_unknown(&mut self) -> Result<(), WireError> {
        if self.read_octet()? != PROTOCOL {
            return Err(WireError::Protocol);
        }
        if is_decoded_kind(self.read_octet()?) {
            return Err(WireError::Kind);
        }
        self.read_octets().map(drop)
    }

    /// Reads octets that are prefixed with their length.
    pub(super) fn read_octets(&mut self) -> Result<&'a [u8], WireError> {
        let length = self.read_count(1, usize::MAX)?;
        self.take(length)
    }

    /// Reads a varint.
    pub(super) fn read_number(&mut self) -> Result<u64, WireError> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let octet = self.read_octet()?;
            let bits = u64::from(octet & 0x7f);
            if shift == 63 && bits > 1 {
                return Err(WireError::Number);
            }
            number |= bits << shift;
            if octet & 0x80 == 0 {
                let is_padded = octet == 0 && shift > 0;
                return if is_padded {
                    Err(WireError::Number)
                } else {
                    Ok(number)
                };
            }
        }
        Err(WireError::Number)
    }

    /// Reads a varint that must not exceed `max`.
    fn read_bounded_number(&mut self, max: u64) -> Result<u64, WireError> {
        let number = self.read_number()?;
        if number > max {
            Err(WireError::Number)
        } else {
            Ok(number)
        }
    }

    /// Reads an item count of at most `max`, and checks that the remaining input can hold that many
    /// items of `min_item_size` octets.
    fn read_count(&mut self, min_item_size: usize, max: usize) -> Result<usize, WireError> {
        let count = usize::try_from(self.read_number()?).map_err(|_| WireError::LimitExceeded)?;
        if count > max {
            return Err(WireError::LimitExceeded);
        }
        if count.saturating_mul(min_item_size) > self.rest.len() {
            return Err(WireError::Truncated);
        }
        Ok(count)
    }

    fn read_flag(&mut self) -> Result<bool, WireError> {
        match self.read_octet()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(WireError::Number),
        }
    }

    /// Reads a length-prefixed UTF-8 string of at most `max` octets.
    fn read_text(&mut self, max: usize) -> Result<&'a str, WireError> {
        let length = self.read_count(1, max)?;
        std::str::from_utf8(self.take(length)?).map_err(|_| WireError::Text)
    }

    fn read_member(&mut self) -> Result<MemberId, WireError> {
        MemberId::parse(self.read_text(MAX_ID)?).ok_or(WireError::Text)
    }

    fn read_set_version(&mut self) -> Result<RecordSetVersion, WireError> {
        Ok(RecordSetVersion {
            epoch: self.read_bounded_number(MAX_EPOCH)?,
            version: self.read_bounded_number(MAX_VERSION)?,
        })
    }

    fn read_name(&mut self) -> Result<Name, WireError> {
        let mut length = 0;
        loop {
            let label = *self.rest.get(length).ok_or(WireError::Truncated)?;
            length += 1 + usize::from(label);
            if label == 0 {
                break;
            }
        }
        Name::from_wire(self.take(length)?).map_err(|_| WireError::Row)
    }

    /// Reads a record, or skips it and returns `None` if its type is unknown.
    fn read_row(&mut self) -> Result<Option<RecordRow>, WireError> {
        let owner = self.read_name()?;
        let rtype = self.read_octet()?;
        let field = u32::try_from(self.read_number()?).map_err(|_| WireError::Number)?;
        let (ttl, state) = ttl_field::decode(field);
        let Some(rdata) = self.read_rdata(rtype)? else {
            self.read_octets()?;
            return Ok(None);
        };
        Ok(Some(RecordRow {
            owner,
            rdata,
            ttl,
            state,
        }))
    }

    /// Reads the data of a record, or returns `None` if its type is unknown.
    fn read_rdata(&mut self, rtype: u8) -> Result<Option<Rdata>, WireError> {
        Ok(Some(match rtype {
            rtype::A => Rdata::A(Ipv4Addr::from(self.read_array::<4>()?)),
            rtype::AAAA => Rdata::Aaaa(Ipv6Addr::from(self.read_array::<16>()?)),
            rtype::CNAME => Rdata::Cname(self.read_name()?),
            rtype::PTR => Rdata::Ptr(self.read_name()?),
            _ => return Ok(None),
        }))
    }

    fn read_source_records(&mut self) -> Result<SourceRecords, WireError> {
        let origin = SourceOrigin::titled(self.read_text(MAX_ORIGIN)?);
        let count = self.read_count(MIN_ROW, self.rows_left)?;
        if count == 0 {
            return Err(WireError::Source);
        }
        self.rows_left -= count;
        let mut source = SourceRecords::new(origin, Vec::with_capacity(count));
        for _ in 0..count {
            let start = self.rest;
            if let Some(row) = self.read_row()? {
                source.rows.push(row);
            } else {
                let (octets, _) = start.split_at(start.len() - self.rest.len());
                source.unknown_rows.push(octets.into());
            }
        }
        // The limits on a record set do not cover the room that was reserved for unknown records.
        source.rows.shrink_to_fit();
        Ok(source)
    }

    /// Reads the field with the item of each source, which a message need not have. The records are valid
    /// without it, so no fault in it is an error.
    fn read_items<'s>(&mut self, sources: impl Iterator<Item = &'s mut SourceRecords>) {
        let mut items = Self::new(self.read_octets().unwrap_or_default());
        for source in sources {
            let Ok(octets) = items.read_octets() else {
                return;
            };
            if octets.len() <= MAX_ITEM {
                source.origin.item = item::decode(octets).ok().map(Arc::new);
                source.encoded_item = octets.into();
            }
        }
    }

    fn read_op(&mut self) -> Result<RecordSetChange, WireError> {
        match self.read_octet()? {
            op::PUT => Ok(RecordSetChange::Put(
                self.read_number()?,
                self.read_source_records()?,
            )),
            op::REMOVE => Ok(RecordSetChange::Remove(self.read_number()?)),
            op::COMPLETE => Ok(RecordSetChange::Complete),
            _ => Err(WireError::Kind),
        }
    }

    fn read_delta(&mut self) -> Result<RecordSetDelta, WireError> {
        let owner = self.read_member()?;
        let epoch = self.read_bounded_number(MAX_EPOCH)?;
        let first = self.read_bounded_number(MAX_VERSION)?;
        if first == 0 {
            return Err(WireError::Number);
        }
        let count = self.read_count(1, MAX_ROWS)?;
        let mut ops = Vec::new();
        for _ in 0..count {
            ops.push(self.read_op()?);
        }
        self.read_items(ops.iter_mut().filter_map(RecordSetChange::source_mut));
        Ok(RecordSetDelta {
            owner,
            epoch,
            first,
            ops,
        })
    }

    fn read_digest<Owner>(
        &mut self,
        min_owner_size: usize,
        owner: impl Fn(&mut Self) -> Result<Owner, WireError>,
    ) -> Result<Digest<Owner>, WireError> {
        let from = self.read_member()?;
        let reply = self.read_flag()?;
        let count = self.read_count(min_owner_size + 3, MAX_ENTRIES)?;
        let mut entries = Vec::with_capacity(count);
        for _ in 0..count {
            entries.push(AntiEntropyDigestEntry {
                owner: owner(self)?,
                stamp: self.read_set_version()?,
                beat: self.read_bounded_number(MAX_VERSION)?,
            });
        }
        Ok(Digest {
            from,
            reply,
            entries,
        })
    }

    /// Reads the length prefix of a message and checks it against the remaining input.
    fn read_length_prefix(&mut self) -> Result<(), WireError> {
        if self.read_count(1, usize::MAX)? == self.rest.len() {
            Ok(())
        } else {
            Err(WireError::Length)
        }
    }

    /// Reads a list whose items count toward the message's record limit.
    fn read_list<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        let count = self.read_count(1, self.rows_left)?;
        self.rows_left -= count;
        let mut items = (0..count)
            .map(|_| item(self))
            .collect::<Result<Vec<T>, _>>()?;
        items.shrink_to_fit();
        Ok(items)
    }

    fn read_desired_set_request(&mut self) -> Result<DesiredRecordsRequest, WireError> {
        self.read_length_prefix()?;
        Ok(DesiredRecordsRequest {
            from: self.read_member()?,
            have: self.read_bounded_number(MAX_VERSION)?,
        })
    }

    fn read_desired_set(&mut self, kind: u8) -> Result<DesiredRecordsMessage, WireError> {
        self.read_length_prefix()?;
        let from = self.read_member()?;
        let version = self.read_bounded_number(MAX_VERSION)?;
        let is_complete = self.read_flag()?;
        let missing = self.read_flag()?.then(|| self.read_member()).transpose()?;
        let offers = self.read_list(|reader| Ok((reader.read_number()?, reader.read_flag()?)))?;
        if !offers.is_sorted_by(|one, next| one.0 < next.0) {
            return Err(WireError::Number);
        }
        let wanted = self.read_wanted(&from, kind)?;

        Ok(DesiredRecordsMessage {
            from,
            version,
            is_complete,
            missing,
            offers: offers.into_iter().collect(),
            wanted: Arc::new(wanted),
        })
    }

    /// Reads the records to publish of each source of the member `from`.
    fn read_wanted(
        &mut self,
        from: &MemberId,
        kind: u8,
    ) -> Result<DesiredRecordsBySource, WireError> {
        let sources = self.read_list(|reader| {
            let origin = reader.read_text(MAX_ORIGIN)?;
            let records = reader.read_list(|reader| reader.read_desired_record(kind))?;
            Ok((origin, records))
        })?;

        let mut wanted = DesiredRecordsBySource::new();
        for (key, (origin, records)) in (0..).zip(sources) {
            let source = RecordSource::Remote {
                member: from.shared(),
                key,
                origin: Annotation(SourceOrigin::titled(origin)),
            };
            wanted.insert(source, records.into());
        }
        Ok(wanted)
    }

    fn read_desired_record(&mut self, kind: u8) -> Result<DesiredRecord, WireError> {
        Ok(DesiredRecord {
            name: self.read_name()?,
            data: self.read_list(|reader| {
                // With a value left out, a publisher would delete it at the provider.
                let rtype = reader.read_octet()?;
                reader.read_rdata(rtype)?.ok_or(WireError::Row)
            })?,
            ttl: self
                .read_flag()?
                .then(|| self.read_array().map(u32::from_be_bytes))
                .transpose()?,
            proxied: self.read_flag()?.then(|| self.read_flag()).transpose()?,
            publishers: self.read_list(|reader| reader.read_text(MAX_ORIGIN).map(Arc::from))?,
            precedence: match self.read_octet()? {
                0 => PublishPrecedence::Labelled,
                1 => PublishPrecedence::Explicit,
                2 => PublishPrecedence::Derived,
                _ => return Err(WireError::Number),
            },
            provider_specific: match kind {
                kind::PLAIN_DESIRED_SET => None,
                _ => self.read_properties()?,
            },
            priority: match kind {
                kind::DESIRED_SET => self.read_priority()?,
                _ => RecordPriority::Active,
            },
        })
    }

    fn read_priority(&mut self) -> Result<RecordPriority, WireError> {
        let number = self.read_octet()?;
        let priority = RecordPriority::read(number);
        (priority as u8 == number)
            .then_some(priority)
            .ok_or(WireError::Number)
    }

    /// Reads the DNS-provider-specific properties of a record to publish, which must be sorted by
    /// name. Returns `None` if there are none.
    fn read_properties(&mut self) -> Result<Option<Arc<ProviderProperties>>, WireError> {
        let mut properties = ProviderProperties::new();
        for _ in 0..self.read_count(2, MAX_PROPERTIES)? {
            let name = self.read_text(MAX_PROPERTY_LENGTH)?.to_owned();
            if properties.keys().next_back() >= Some(&name) {
                return Err(WireError::Text);
            }
            properties.insert(name, self.read_text(MAX_PROPERTY_LENGTH)?.to_owned());
        }
        Ok((!properties.is_empty()).then(|| Arc::new(properties)))
    }

    fn read_poll(&mut self) -> Result<HealthBallotPoll, WireError> {
        self.read_length_prefix()?;
        Ok(HealthBallotPoll {
            from: self.read_member()?,
            version: self.read_bounded_number(MAX_VERSION)?,
            have: self.read_bounded_number(MAX_VERSION)?,
        })
    }

    fn read_votes(&mut self) -> Result<HealthBallotMessage, WireError> {
        self.read_length_prefix()?;
        let from = self.read_member()?;
        let version = self.read_bounded_number(MAX_VERSION)?;
        let mut ballot = HealthBallot::new();
        for _ in 0..self.read_count(HealthBallotMessage::VOTE_SIZE, MAX_VOTES)? {
            let target = u64::from_be_bytes(self.read_array()?);
            let vote = match self.read_bounded_number(2)? {
                0 => Some(false),
                1 => Some(true),
                _ => None,
            };
            if ballot
                .last_key_value()
                .is_some_and(|(last, _)| *last >= target)
            {
                return Err(WireError::Number);
            }
            ballot.insert(target, vote);
        }
        Ok(HealthBallotMessage {
            from,
            version,
            ballot,
        })
    }

    fn read_zones(&mut self) -> Result<ZoneAnnouncement, WireError> {
        self.read_length_prefix()?;
        let from = self.read_member()?;
        let count = self.read_count(MIN_VERSION, MAX_ENTRIES)?;
        let mut versions = Vec::with_capacity(count);
        for _ in 0..count {
            versions.push(ZoneVersion {
                zone: self.read_name()?,
                serial: u32::from_be_bytes(self.read_array()?),
                content: u64::from_be_bytes(self.read_array()?),
            });
        }
        Ok(ZoneAnnouncement { from, versions })
    }

    fn read_held_set(&mut self) -> Result<HeldRecordSet, WireError> {
        self.read_length_prefix()?;
        let ip = if self.read_flag()? {
            IpAddr::from(self.read_array::<16>()?)
        } else {
            IpAddr::from(self.read_array::<4>()?)
        };
        Ok(HeldRecordSet {
            address: SocketAddr::new(ip, u16::from_be_bytes(self.read_array()?)),
            has_left: self.read_flag()?,
            remaining_ms: self.read_number()?,
            set: self.read_snapshot()?,
        })
    }

    fn read_snapshot(&mut self) -> Result<RecordSetSnapshot, WireError> {
        let owner = self.read_member()?;
        let stamp = self.read_set_version()?;
        let complete = self.read_flag()?;
        let count = self.read_count(MIN_SOURCE, MAX_ROWS)?;
        let mut entries: Vec<(u64, SourceRecords)> = Vec::new();
        for _ in 0..count {
            let key = self.read_number()?;
            if entries.last().is_some_and(|(last, _)| *last >= key) {
                return Err(WireError::Source);
            }
            entries.push((key, self.read_source_records()?));
        }
        self.read_items(entries.iter_mut().map(|(_, source)| source));
        Ok(RecordSetSnapshot {
            owner,
            stamp,
            complete,
            entries,
        })
    }
}
