//! Octets to messages.

use std::net::Ipv4Addr;
use std::net::Ipv6Addr;
use std::sync::Arc;

use portolan_feed::Ground;
use portolan_feed::MAX_PROPERTIES;
use portolan_feed::MAX_PROPERTY_LENGTH;
use portolan_feed::Offers;
use portolan_feed::ProviderSpecific;
use portolan_feed::Wanted;
use portolan_feed::Wish;
use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_table::Caption;
use portolan_table::Row;
use portolan_table::Source;
use portolan_target::Ballot;
use portolan_target::MAX_VOTES;

use super::Assertion;
use super::Bye;
use super::Delta;
use super::Digest;
use super::Entry;
use super::Inquiry;
use super::MAX_ENTRIES;
use super::MAX_EPOCH;
use super::MAX_ORIGIN;
use super::MAX_ROWS;
use super::MAX_VERSION;
use super::Message;
use super::Op;
use super::PROTOCOL;
use super::Poll;
use super::Pull;
use super::Restarted;
use super::Snapshot;
use super::Stamp;
use super::Statement;
use super::Votes;
use super::WireError;
use super::Zones;
use super::kind;
use super::op;
use super::write::rtype;
use crate::member::MAX_NAME;
use crate::member::MemberId;
use crate::versions::ZoneVersion;

/// Fewest octets of a record: the root, the type, the TTL, a root as data.
const MIN_ROW: usize = 4;

/// Fewest octets of a source: number, origin, number of records, a record.
const MIN_SOURCE: usize = 3 + MIN_ROW;

/// Fewest octets of a member's id: `#` and sixteen digits behind their length.
const MIN_ID: usize = 18;

/// Octets of a version of the root zone: the name, the serial, the digest.
const MIN_VERSION: usize = 13;

/// Most octets of a member's id: the name, `#` and sixteen digits.
const MAX_ID: usize = MAX_NAME + 17;

/// Octets that are still to be read.
struct Reader<'a> {
    /// The octets.
    rest: &'a [u8],
    /// So many records may still follow.
    rows_left: usize,
}

// === impl Message ===

impl Message {
    /// Reads a message.
    pub(crate) fn decode(octets: &[u8]) -> Result<Self, WireError> {
        let mut reader = Reader {
            rest: octets,
            rows_left: MAX_ROWS,
        };
        if reader.octet()? != PROTOCOL {
            return Err(WireError::Protocol);
        }
        let message = match reader.octet()? {
            kind::DELTA => Self::Delta(reader.delta()?),
            kind::DIGEST => Self::Digest(reader.digest()?),
            kind::PULL => Self::Pull(Pull {
                from: reader.member()?,
                owner: reader.member()?,
                have: reader.stamp()?,
            }),
            kind::SNAPSHOT => Self::Snapshot(reader.snapshot()?),
            kind::BYE => Self::Bye(Bye {
                owner: reader.member()?,
                stamp: reader.stamp()?,
                hold_ms: reader.number()?,
            }),
            kind::RESTARTED => Self::Restarted(Restarted {
                owner: reader.member()?,
                former: reader.member()?,
            }),
            kind::ZONES => Self::Zones(reader.zones()?),
            kind::INQUIRY => Self::Inquiry(reader.inquiry()?),
            kind::STATEMENT => Self::Statement(reader.statement(false)?),
            kind::STATEMENT_WITH_PROPERTIES => Self::Statement(reader.statement(true)?),
            kind::POLL => Self::Poll(reader.poll()?),
            kind::VOTES => Self::Votes(reader.votes()?),
            _ => return Err(WireError::Kind),
        };
        if reader.rest.is_empty() {
            Ok(message)
        } else {
            Err(WireError::Trailing)
        }
    }
}

/// What is left of a message behind parts of kinds that are not known; `None` if
/// that is nothing.
pub(crate) fn pass_over(octets: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader {
        rest: octets,
        rows_left: 0,
    };
    let mut left = octets;
    while reader.unknown().is_ok() {
        left = reader.rest;
        if left.is_empty() {
            return None;
        }
    }
    Some(left)
}

// === impl Reader ===

impl<'a> Reader<'a> {
    /// So many octets.
    fn take(&mut self, count: usize) -> Result<&'a [u8], WireError> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or(WireError::Short)?;
        self.rest = rest;
        Ok(taken)
    }

    /// So many octets, known in advance.
    fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        self.take(N)?.try_into().map_err(|_| WireError::Short)
    }

    /// One octet.
    fn octet(&mut self) -> Result<u8, WireError> {
        let [octet] = self.array()?;
        Ok(octet)
    }

    /// A part of a kind that is not known.
    fn unknown(&mut self) -> Result<(), WireError> {
        if self.octet()? != PROTOCOL {
            return Err(WireError::Protocol);
        }
        if self.octet()? <= kind::STATEMENT_WITH_PROPERTIES {
            return Err(WireError::Kind);
        }
        let length = self.count(1, usize::MAX)?;
        self.take(length).map(drop)
    }

    /// A varint.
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

    /// A varint that is at most so large.
    fn number_to(&mut self, most: u64) -> Result<u64, WireError> {
        let number = self.number()?;
        if number > most {
            Err(WireError::Number)
        } else {
            Ok(number)
        }
    }

    /// How many items follow, of so many octets each at least.
    fn count(&mut self, item: usize, most: usize) -> Result<usize, WireError> {
        let count = usize::try_from(self.number()?).map_err(|_| WireError::TooMuch)?;
        if count > most {
            return Err(WireError::TooMuch);
        }
        if count.saturating_mul(item) > self.rest.len() {
            return Err(WireError::Short);
        }
        Ok(count)
    }

    /// A flag.
    fn flag(&mut self) -> Result<bool, WireError> {
        match self.octet()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(WireError::Number),
        }
    }

    /// A text of so many octets at most.
    fn text(&mut self, most: usize) -> Result<&'a str, WireError> {
        let length = self.count(1, most)?;
        std::str::from_utf8(self.take(length)?).map_err(|_| WireError::Text)
    }

    /// A member.
    fn member(&mut self) -> Result<MemberId, WireError> {
        MemberId::parse(self.text(MAX_ID)?).ok_or(WireError::Text)
    }

    /// Where a set is.
    fn stamp(&mut self) -> Result<Stamp, WireError> {
        Ok(Stamp {
            epoch: self.number_to(MAX_EPOCH)?,
            version: self.number_to(MAX_VERSION)?,
        })
    }

    /// A name.
    fn name(&mut self) -> Result<Name, WireError> {
        let mut length = 0;
        loop {
            let label = *self.rest.get(length).ok_or(WireError::Short)?;
            length += 1 + usize::from(label);
            if label == 0 {
                break;
            }
        }
        Name::from_wire(self.take(length)?).map_err(|_| WireError::Row)
    }

    /// A record.
    fn row(&mut self) -> Result<Row, WireError> {
        let owner = self.name()?;
        let rtype = self.octet()?;
        let ttl = u32::try_from(self.number()?).map_err(|_| WireError::Number)?;
        let rdata = self.rdata(rtype)?;
        Ok(Row { owner, rdata, ttl })
    }

    /// The data of a record.
    fn rdata(&mut self, rtype: u8) -> Result<Rdata, WireError> {
        Ok(match rtype {
            rtype::A => Rdata::A(Ipv4Addr::from(self.array::<4>()?)),
            rtype::AAAA => Rdata::Aaaa(Ipv6Addr::from(self.array::<16>()?)),
            rtype::CNAME => Rdata::Cname(self.name()?),
            rtype::PTR => Rdata::Ptr(self.name()?),
            _ => return Err(WireError::Row),
        })
    }

    /// What a source asserts.
    fn assertion(&mut self) -> Result<Assertion, WireError> {
        let origin = Arc::from(self.text(MAX_ORIGIN)?);
        let count = self.count(MIN_ROW, self.rows_left)?;
        if count == 0 {
            return Err(WireError::Source);
        }
        self.rows_left -= count;
        let mut rows = Vec::with_capacity(count);
        for _ in 0..count {
            rows.push(self.row()?);
        }
        Ok(Assertion { origin, rows })
    }

    /// A change.
    fn op(&mut self) -> Result<Op, WireError> {
        match self.octet()? {
            op::PUT => Ok(Op::Put(self.number()?, self.assertion()?)),
            op::REMOVE => Ok(Op::Remove(self.number()?)),
            op::COMPLETE => Ok(Op::Complete),
            _ => Err(WireError::Kind),
        }
    }

    /// A delta, after its kind.
    fn delta(&mut self) -> Result<Delta, WireError> {
        let owner = self.member()?;
        let epoch = self.number_to(MAX_EPOCH)?;
        let first = self.number_to(MAX_VERSION)?;
        if first == 0 {
            return Err(WireError::Number);
        }
        let count = self.count(1, MAX_ROWS)?;
        let mut ops = Vec::new();
        for _ in 0..count {
            ops.push(self.op()?);
        }
        Ok(Delta {
            owner,
            epoch,
            first,
            ops,
        })
    }

    /// A digest, after its kind.
    fn digest(&mut self) -> Result<Digest, WireError> {
        let from = self.member()?;
        let reply = self.flag()?;
        let count = self.count(MIN_ID + 3, MAX_ENTRIES)?;
        let mut entries = Vec::with_capacity(count);
        for _ in 0..count {
            entries.push(Entry {
                owner: self.member()?,
                stamp: self.stamp()?,
                beat: self.number_to(MAX_VERSION)?,
            });
        }
        Ok(Digest {
            from,
            reply,
            entries,
        })
    }

    /// The length before the fields of later kinds.
    fn length(&mut self) -> Result<(), WireError> {
        match self.count(1, usize::MAX)? == self.rest.len() {
            true => Ok(()),
            false => Err(WireError::Trailing),
        }
    }

    /// A list, whose items count as records.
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

    /// An inquiry, after its kind.
    fn inquiry(&mut self) -> Result<Inquiry, WireError> {
        self.length()?;
        Ok(Inquiry {
            from: self.member()?,
            have: self.number_to(MAX_VERSION)?,
        })
    }

    /// A statement, after its kind.
    fn statement(&mut self, with_properties: bool) -> Result<Statement, WireError> {
        self.length()?;
        let from = self.member()?;
        let version = self.number_to(MAX_VERSION)?;
        let is_complete = self.flag()?;
        let missing = self.flag()?.then(|| self.member()).transpose()?;
        let offers = self.list(|it| Ok((it.number()?, it.flag()?)))?;
        if !offers.is_sorted_by(|one, next| one.0 < next.0) {
            return Err(WireError::Number);
        }
        let wish = |reader: &mut Self| reader.wish(with_properties);
        let sources = self.list(|it| Ok((it.text(MAX_ORIGIN)?, it.list(wish)?)))?;
        let mut wanted = Wanted::new();
        for (key, (origin, wishes)) in (0..).zip(sources) {
            let (member, caption) = (from.shared(), Caption(origin.into()));
            wanted.insert(
                Source::Remote {
                    member,
                    key,
                    caption,
                },
                wishes.into(),
            );
        }
        let statement = Statement {
            from,
            version,
            is_complete,
            missing,
            offers: Offers::from_iter(offers),
            wanted: Arc::new(wanted),
        };
        match statement.has_properties() == with_properties {
            true => Ok(statement),
            false => Err(WireError::Kind),
        }
    }

    /// A wish.
    fn wish(&mut self, with_properties: bool) -> Result<Wish, WireError> {
        Ok(Wish {
            name: self.name()?,
            data: self.list(|it| it.octet().and_then(|rtype| it.rdata(rtype)))?,
            ttl: self
                .flag()?
                .then(|| self.array().map(u32::from_be_bytes))
                .transpose()?,
            proxied: self.flag()?.then(|| self.flag()).transpose()?,
            publishers: self.list(|it| it.text(MAX_ORIGIN).map(Arc::from))?,
            ground: match self.octet()? {
                0 => Ground::Labelled,
                1 => Ground::Written,
                2 => Ground::Derived,
                _ => return Err(WireError::Number),
            },
            provider_specific: match with_properties {
                true => self.properties()?,
                false => None,
            },
        })
    }

    /// The provider-specific properties of a wish, in ascending order of their names.
    fn properties(&mut self) -> Result<Option<Arc<ProviderSpecific>>, WireError> {
        let mut properties = ProviderSpecific::new();
        for _ in 0..self.count(2, MAX_PROPERTIES)? {
            let name = self.text(MAX_PROPERTY_LENGTH)?.to_owned();
            if properties.keys().next_back() >= Some(&name) {
                return Err(WireError::Text);
            }
            properties.insert(name, self.text(MAX_PROPERTY_LENGTH)?.to_owned());
        }
        Ok((!properties.is_empty()).then(|| Arc::new(properties)))
    }

    /// A poll, after its kind.
    fn poll(&mut self) -> Result<Poll, WireError> {
        self.length()?;
        Ok(Poll {
            from: self.member()?,
            version: self.number_to(MAX_VERSION)?,
            have: self.number_to(MAX_VERSION)?,
        })
    }

    /// A ballot, after its kind.
    fn votes(&mut self) -> Result<Votes, WireError> {
        self.length()?;
        let (from, version) = (self.member()?, self.number_to(MAX_VERSION)?);
        let mut ballot = Ballot::new();
        for _ in 0..self.count(Votes::OCTETS, MAX_VOTES)? {
            let (target, vote) = (u64::from_be_bytes(self.array()?), self.number_to(2)?);
            if ballot
                .last_key_value()
                .is_some_and(|(last, _)| *last >= target)
            {
                return Err(WireError::Number);
            }
            ballot.insert(target, (vote < 2).then_some(vote == 1));
        }
        Ok(Votes {
            from,
            version,
            ballot,
        })
    }

    /// Versions of zones, after their kind.
    fn zones(&mut self) -> Result<Zones, WireError> {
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
        Ok(Zones { from, versions })
    }

    /// A snapshot, after its kind.
    fn snapshot(&mut self) -> Result<Snapshot, WireError> {
        let owner = self.member()?;
        let stamp = self.stamp()?;
        let complete = self.flag()?;
        let count = self.count(MIN_SOURCE, MAX_ROWS)?;
        let mut entries: Vec<(u64, Assertion)> = Vec::new();
        for _ in 0..count {
            let key = self.number()?;
            if entries.last().is_some_and(|(last, _)| *last >= key) {
                return Err(WireError::Source);
            }
            entries.push((key, self.assertion()?));
        }
        Ok(Snapshot {
            owner,
            stamp,
            complete,
            entries,
        })
    }
}
