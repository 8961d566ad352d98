//! Decoding of cluster messages.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use portolan_proto::{Name, Rdata};
use portolan_table::{
    DesiredRecord, DesiredRecordsBySource, MAX_PROPERTIES, MAX_PROPERTY_LENGTH, ProviderProperties,
    PublishPrecedence, RecordPriority, RecordRow, RecordSource, RemoteSourceDescription,
};
use portolan_targets::{HealthBallot, MAX_VOTES};

use super::write::rtype;
use super::{
    AntiEntropyDigestEntry, ClusterMessage, DesiredRecordsMessage, DesiredRecordsRequest, Digest,
    HealthBallotMessage, HealthBallotPoll, HeldRecordSet, LeaveNotice, MAX_ENTRIES, MAX_EPOCH,
    MAX_ORIGIN, MAX_ROWS, MAX_VERSION, PROTOCOL, RecordSetChange, RecordSetDelta, RecordSetRequest,
    RecordSetSnapshot, RecordSetVersion, RestartNotice, SourceRecords, WireError, ZoneAnnouncement,
    kind, op,
};
use crate::features::ProtocolFeatures;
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
struct WireReader<'a> {
    rest: &'a [u8],
    /// The number of records that the message may still contain.
    rows_left: usize,
}

impl ClusterMessage {
    pub(crate) fn decode(octets: &[u8]) -> Result<Self, WireError> {
        let mut reader = WireReader {
            rest: octets,
            rows_left: MAX_ROWS,
        };
        if reader.octet()? != PROTOCOL {
            return Err(WireError::Protocol);
        }
        let message = match reader.octet()? {
            kind::DELTA => Self::Delta(reader.delta()?),
            kind::DIGEST => Self::Digest(reader.digest(MIN_ID, WireReader::member)?),
            kind::SHORT_DIGEST => {
                reader.length()?;
                Self::ShortDigest(reader.digest(size_of::<ShortMemberId>(), WireReader::array)?)
            }
            kind::PULL => Self::Pull(RecordSetRequest {
                from: reader.member()?,
                owner: reader.member()?,
                have: reader.set_version()?,
            }),
            kind::SNAPSHOT => Self::Snapshot(reader.snapshot()?),
            kind::BYE => Self::Bye(LeaveNotice {
                owner: reader.member()?,
                stamp: reader.set_version()?,
                hold_ms: reader.number()?,
            }),
            kind::RESTARTED => Self::Restarted(RestartNotice {
                owner: reader.member()?,
                former: reader.member()?,
            }),
            kind::ZONES => Self::Zones(reader.zones()?),
            kind::DESIRED_SET_REQUEST => Self::DesiredSetRequest(reader.desired_set_request()?),
            kind @ (kind::DESIRED_SET
            | kind::DESIRED_SET_WITH_PROPERTIES
            | kind::DESIRED_SET_WITH_PRIORITIES) => Self::DesiredSet(reader.desired_set(kind)?),
            kind::POLL => Self::Poll(reader.poll()?),
            kind::VOTES => Self::Votes(reader.votes()?),
            kind::HELD_SET => Self::HeldSet(reader.held_set()?),
            _ => return Err(WireError::Kind),
        };
        if reader.rest.is_empty() {
            Ok(message)
        } else {
            Err(WireError::Trailing)
        }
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
    let mut reader = WireReader {
        rest: octets.strip_prefix(&[PROTOCOL, kind])?,
        rows_left: 0,
    };
    let length = reader.count(1, usize::MAX).ok()?;
    (length == reader.rest.len()).then(|| octets.slice_ref(reader.rest))
}

/// Skips leading message parts whose kind this version does not know, and returns the rest, or
/// `None` if nothing is left.
pub fn skip_unknown_kinds(octets: &[u8]) -> Option<&[u8]> {
    let mut reader = WireReader {
        rest: octets,
        rows_left: 0,
    };
    let mut left = octets;
    while reader.skip_unknown().is_ok() {
        left = reader.rest;
        if left.is_empty() {
            return None;
        }
    }
    Some(left)
}

impl<'a> WireReader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], WireError> {
        let (taken, rest) = self
            .rest
            .split_at_checked(count)
            .ok_or(WireError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        self.take(N)?.try_into().map_err(|_| WireError::Truncated)
    }

    fn octet(&mut self) -> Result<u8, WireError> {
        let [octet] = self.array()?;
        Ok(octet)
    }

    /// Skips one message part whose kind this version does not know. Fails if the kind is known.
    fn skip_unknown(&mut self) -> Result<(), WireError> {
        if self.octet()? != PROTOCOL {
            return Err(WireError::Protocol);
        }
        if let ..=kind::DESIRED_SET_WITH_PROPERTIES | kind::HELD_SET..=kind::SHORT_DIGEST =
            self.octet()?
        {
            return Err(WireError::Kind);
        }
        let length = self.count(1, usize::MAX)?;
        self.take(length).map(drop)
    }

    /// Reads a varint.
    fn number(&mut self) -> Result<u64, WireError> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let octet = self.octet()?;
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
    fn bounded_number(&mut self, max: u64) -> Result<u64, WireError> {
        let number = self.number()?;
        if number > max {
            Err(WireError::Number)
        } else {
            Ok(number)
        }
    }

    /// Reads an item count of at most `max`, and checks that the remaining input can hold that many
    /// items of `min_item_size` octets.
    fn count(&mut self, min_item_size: usize, max: usize) -> Result<usize, WireError> {
        let count = usize::try_from(self.number()?).map_err(|_| WireError::LimitExceeded)?;
        if count > max {
            return Err(WireError::LimitExceeded);
        }
        if count.saturating_mul(min_item_size) > self.rest.len() {
            return Err(WireError::Truncated);
        }
        Ok(count)
    }

    fn flag(&mut self) -> Result<bool, WireError> {
        match self.octet()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(WireError::Number),
        }
    }

    /// Reads a length-prefixed UTF-8 string of at most `max` octets.
    fn text(&mut self, max: usize) -> Result<&'a str, WireError> {
        let length = self.count(1, max)?;
        std::str::from_utf8(self.take(length)?).map_err(|_| WireError::Text)
    }

    fn member(&mut self) -> Result<MemberId, WireError> {
        MemberId::parse(self.text(MAX_ID)?).ok_or(WireError::Text)
    }

    fn set_version(&mut self) -> Result<RecordSetVersion, WireError> {
        Ok(RecordSetVersion {
            epoch: self.bounded_number(MAX_EPOCH)?,
            version: self.bounded_number(MAX_VERSION)?,
        })
    }

    fn name(&mut self) -> Result<Name, WireError> {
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

    fn row(&mut self) -> Result<RecordRow, WireError> {
        let owner = self.name()?;
        let rtype = self.octet()?;
        let ttl = u32::try_from(self.number()?).map_err(|_| WireError::Number)?;
        let rdata = self.rdata(rtype)?;
        Ok(RecordRow { owner, rdata, ttl })
    }

    fn rdata(&mut self, rtype: u8) -> Result<Rdata, WireError> {
        Ok(match rtype {
            rtype::A => Rdata::A(Ipv4Addr::from(self.array::<4>()?)),
            rtype::AAAA => Rdata::Aaaa(Ipv6Addr::from(self.array::<16>()?)),
            rtype::CNAME => Rdata::Cname(self.name()?),
            rtype::PTR => Rdata::Ptr(self.name()?),
            _ => return Err(WireError::Row),
        })
    }

    fn source_records(&mut self) -> Result<SourceRecords, WireError> {
        let origin = self.text(MAX_ORIGIN)?.into();
        let count = self.count(MIN_ROW, self.rows_left)?;
        if count == 0 {
            return Err(WireError::Source);
        }
        self.rows_left -= count;
        let mut rows = Vec::with_capacity(count);
        for _ in 0..count {
            rows.push(self.row()?);
        }
        Ok(SourceRecords { origin, rows })
    }

    fn op(&mut self) -> Result<RecordSetChange, WireError> {
        match self.octet()? {
            op::PUT => Ok(RecordSetChange::Put(self.number()?, self.source_records()?)),
            op::REMOVE => Ok(RecordSetChange::Remove(self.number()?)),
            op::COMPLETE => Ok(RecordSetChange::Complete),
            _ => Err(WireError::Kind),
        }
    }

    fn delta(&mut self) -> Result<RecordSetDelta, WireError> {
        let owner = self.member()?;
        let epoch = self.bounded_number(MAX_EPOCH)?;
        let first = self.bounded_number(MAX_VERSION)?;
        if first == 0 {
            return Err(WireError::Number);
        }
        let count = self.count(1, MAX_ROWS)?;
        let mut ops = Vec::new();
        for _ in 0..count {
            ops.push(self.op()?);
        }
        Ok(RecordSetDelta {
            owner,
            epoch,
            first,
            ops,
        })
    }

    fn digest<Owner>(
        &mut self,
        min_owner_size: usize,
        owner: impl Fn(&mut Self) -> Result<Owner, WireError>,
    ) -> Result<Digest<Owner>, WireError> {
        let from = self.member()?;
        let reply = self.flag()?;
        let count = self.count(min_owner_size + 3, MAX_ENTRIES)?;
        let mut entries = Vec::with_capacity(count);
        for _ in 0..count {
            entries.push(AntiEntropyDigestEntry {
                owner: owner(self)?,
                stamp: self.set_version()?,
                beat: self.bounded_number(MAX_VERSION)?,
            });
        }
        Ok(Digest {
            from,
            reply,
            entries,
        })
    }

    /// Reads the length prefix of the newer message kinds and checks it against the remaining
    /// input.
    fn length(&mut self) -> Result<(), WireError> {
        if self.count(1, usize::MAX)? == self.rest.len() {
            Ok(())
        } else {
            Err(WireError::Trailing)
        }
    }

    /// Reads a list whose items count toward the message's record limit.
    fn list<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        let count = self.count(1, self.rows_left)?;
        self.rows_left -= count;
        let mut items = (0..count)
            .map(|_| item(self))
            .collect::<Result<Vec<T>, _>>()?;
        items.shrink_to_fit();
        Ok(items)
    }

    fn desired_set_request(&mut self) -> Result<DesiredRecordsRequest, WireError> {
        self.length()?;
        Ok(DesiredRecordsRequest {
            from: self.member()?,
            have: self.bounded_number(MAX_VERSION)?,
        })
    }

    fn desired_set(&mut self, kind: u8) -> Result<DesiredRecordsMessage, WireError> {
        self.length()?;
        let from = self.member()?;
        let version = self.bounded_number(MAX_VERSION)?;
        let is_complete = self.flag()?;
        let missing = self.flag()?.then(|| self.member()).transpose()?;
        let offers = self.list(|it| Ok((it.number()?, it.flag()?)))?;
        if !offers.is_sorted_by(|one, next| one.0 < next.0) {
            return Err(WireError::Number);
        }
        let sources = self.list(|reader| {
            let origin = reader.text(MAX_ORIGIN)?;
            let records = reader.list(|reader| reader.desired_record(kind))?;
            Ok((origin, records))
        })?;

        let mut wanted = DesiredRecordsBySource::new();
        for (key, (origin, records)) in (0..).zip(sources) {
            let source = RecordSource::Remote {
                member: from.shared(),
                key,
                caption: RemoteSourceDescription(origin.into()),
            };
            wanted.insert(source, records.into());
        }
        let desired_set = DesiredRecordsMessage {
            from,
            version,
            is_complete,
            missing,
            offers: offers.into_iter().collect(),
            wanted: Arc::new(wanted),
        };
        if desired_set.kind(ProtocolFeatures::OURS) == kind {
            Ok(desired_set)
        } else {
            Err(WireError::Kind)
        }
    }

    fn desired_record(&mut self, kind: u8) -> Result<DesiredRecord, WireError> {
        Ok(DesiredRecord {
            name: self.name()?,
            data: self.list(|it| it.octet().and_then(|rtype| it.rdata(rtype)))?,
            ttl: self
                .flag()?
                .then(|| self.array().map(u32::from_be_bytes))
                .transpose()?,
            proxied: self.flag()?.then(|| self.flag()).transpose()?,
            publishers: self.list(|it| it.text(MAX_ORIGIN).map(Arc::from))?,
            precedence: match self.octet()? {
                0 => PublishPrecedence::Labelled,
                1 => PublishPrecedence::Explicit,
                2 => PublishPrecedence::Derived,
                _ => return Err(WireError::Number),
            },
            provider_specific: match kind {
                kind::DESIRED_SET => None,
                _ => self.properties()?,
            },
            priority: match kind {
                kind::DESIRED_SET_WITH_PRIORITIES => self.priority()?,
                _ => RecordPriority::Active,
            },
        })
    }

    fn priority(&mut self) -> Result<RecordPriority, WireError> {
        let number = self.octet()?;
        let priority = RecordPriority::read(number);
        (priority as u8 == number)
            .then_some(priority)
            .ok_or(WireError::Number)
    }

    /// Reads the DNS-provider-specific properties of a record to publish, which must be sorted by
    /// name. Returns `None` if there are none.
    fn properties(&mut self) -> Result<Option<Arc<ProviderProperties>>, WireError> {
        let mut properties = ProviderProperties::new();
        for _ in 0..self.count(2, MAX_PROPERTIES)? {
            let name = self.text(MAX_PROPERTY_LENGTH)?.to_owned();
            if properties.keys().next_back() >= Some(&name) {
                return Err(WireError::Text);
            }
            properties.insert(name, self.text(MAX_PROPERTY_LENGTH)?.to_owned());
        }
        Ok((!properties.is_empty()).then(|| Arc::new(properties)))
    }

    fn poll(&mut self) -> Result<HealthBallotPoll, WireError> {
        self.length()?;
        Ok(HealthBallotPoll {
            from: self.member()?,
            version: self.bounded_number(MAX_VERSION)?,
            have: self.bounded_number(MAX_VERSION)?,
        })
    }

    fn votes(&mut self) -> Result<HealthBallotMessage, WireError> {
        self.length()?;
        let from = self.member()?;
        let version = self.bounded_number(MAX_VERSION)?;
        let mut ballot = HealthBallot::new();
        for _ in 0..self.count(HealthBallotMessage::VOTE_SIZE, MAX_VOTES)? {
            let target = u64::from_be_bytes(self.array()?);
            let vote = self.bounded_number(2)?;
            if ballot
                .last_key_value()
                .is_some_and(|(last, _)| *last >= target)
            {
                return Err(WireError::Number);
            }
            ballot.insert(target, (vote < 2).then_some(vote == 1));
        }
        Ok(HealthBallotMessage {
            from,
            version,
            ballot,
        })
    }

    fn zones(&mut self) -> Result<ZoneAnnouncement, WireError> {
        self.length()?;
        let from = self.member()?;
        let count = self.count(MIN_VERSION, MAX_ENTRIES)?;
        let mut versions = Vec::with_capacity(count);
        for _ in 0..count {
            versions.push(ZoneVersion {
                zone: self.name()?,
                serial: u32::from_be_bytes(self.array()?),
                content: u64::from_be_bytes(self.array()?),
            });
        }
        Ok(ZoneAnnouncement { from, versions })
    }

    fn held_set(&mut self) -> Result<HeldRecordSet, WireError> {
        self.length()?;
        let ip = if self.flag()? {
            IpAddr::from(self.array::<16>()?)
        } else {
            IpAddr::from(self.array::<4>()?)
        };
        Ok(HeldRecordSet {
            address: SocketAddr::new(ip, u16::from_be_bytes(self.array()?)),
            has_left: self.flag()?,
            remaining_ms: self.number()?,
            set: self.snapshot()?,
        })
    }

    fn snapshot(&mut self) -> Result<RecordSetSnapshot, WireError> {
        let owner = self.member()?;
        let stamp = self.set_version()?;
        let complete = self.flag()?;
        let count = self.count(MIN_SOURCE, MAX_ROWS)?;
        let mut entries: Vec<(u64, SourceRecords)> = Vec::new();
        for _ in 0..count {
            let key = self.number()?;
            if entries.last().is_some_and(|(last, _)| *last >= key) {
                return Err(WireError::Source);
            }
            entries.push((key, self.source_records()?));
        }
        Ok(RecordSetSnapshot {
            owner,
            stamp,
            complete,
            entries,
        })
    }
}
