//! A small RFC 2136 client, for tests that send many updates or unusual ones.

use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Context as _, anyhow, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::rdata::opt::{EdnsCode, EdnsOption};
use hickory_proto::rr::{Name, RData, RecordType};
use hickory_proto::serialize::binary::BinEncodable as _;
use portolan_runtime::clock::unix_time;
use portolan_testkit::client::DnsClient;
use portolan_testkit::wait::TEST_TIMEOUT;
use portolan_tsig::{TsigAlgorithm, TsigExchange, TsigKey};

use super::fixture::SECRET;

pub(crate) const CLASS_IN: u16 = 1;
pub(crate) const CLASS_NONE: u16 = 254;
pub(crate) const CLASS_ANY: u16 = 255;

/// An UPDATE message under construction.
///
/// Owner names are relative to the zone unless they end with a dot, and `@` is the apex. Record
/// data is in zone file syntax with absolute names, or in the generic form `\# 2 abcd`.
#[derive(Clone, Debug)]
pub(crate) struct Update {
    zone: String,
    /// The name of the TSIG key, or `None` for an unsigned update.
    key: Option<String>,
    prerequisites: Vec<UpdateRecord>,
    updates: Vec<UpdateRecord>,
}

/// A record of the prerequisite or update section.
#[derive(Clone, Debug)]
pub(crate) struct UpdateRecord {
    name: String,
    class: u16,
    ttl: u32,
    /// A mnemonic such as `A`, or the generic form `TYPE49`.
    rtype: String,
    /// The record data, which is empty if the record has none.
    data: String,
}

/// The outcome of an update.
#[derive(Clone, Debug)]
pub(crate) struct UpdateReply {
    pub(crate) rcode: ResponseCode,
    /// The code and text of the extended error (RFC 8914), if any.
    pub(crate) ede: Option<(u16, String)>,
}

impl Update {
    /// Creates an empty update of `zone` that is signed with the key `admin`.
    pub(crate) fn new(zone: &str) -> Self {
        Self {
            zone: format!("{}.", zone.trim_end_matches('.')),
            key: Some("admin".to_owned()),
            prerequisites: Vec::new(),
            updates: Vec::new(),
        }
    }

    /// Selects another key of the fixture.
    pub(crate) fn key(mut self, name: &str) -> Self {
        self.key = Some(name.to_owned());
        self
    }

    pub(crate) fn unsigned(mut self) -> Self {
        self.key = None;
        self
    }

    /// Adds a record (RFC 2136 §2.5.1).
    pub(crate) fn add(self, name: &str, ttl: u32, rtype: &str, data: &str) -> Self {
        self.change(UpdateRecord::new(name, CLASS_IN, ttl, rtype, data))
    }

    /// Deletes an RRset, or all RRsets of the name if the type is `ANY` (RFC 2136 §2.5.2, §2.5.3).
    pub(crate) fn delete_rrset(self, name: &str, rtype: &str) -> Self {
        self.change(UpdateRecord::new(name, CLASS_ANY, 0, rtype, ""))
    }

    /// Deletes one record (RFC 2136 §2.5.4).
    pub(crate) fn delete(self, name: &str, rtype: &str, data: &str) -> Self {
        self.change(UpdateRecord::new(name, CLASS_NONE, 0, rtype, data))
    }

    /// Requires that an RRset exists, or the name if the type is `ANY` (RFC 2136 §2.4.1, §2.4.4).
    pub(crate) fn if_present(self, name: &str, rtype: &str) -> Self {
        self.prerequisite(UpdateRecord::new(name, CLASS_ANY, 0, rtype, ""))
    }

    /// Requires that an RRset does not exist, or the name if the type is `ANY` (RFC 2136 §2.4.3,
    /// §2.4.5).
    pub(crate) fn if_absent(self, name: &str, rtype: &str) -> Self {
        self.prerequisite(UpdateRecord::new(name, CLASS_NONE, 0, rtype, ""))
    }

    /// Requires that an RRset consists of the values given in such calls (RFC 2136 §2.4.2).
    pub(crate) fn if_equal(self, name: &str, rtype: &str, data: &str) -> Self {
        self.prerequisite(UpdateRecord::new(name, CLASS_IN, 0, rtype, data))
    }

    /// Appends any record to the prerequisite section.
    pub(crate) fn prerequisite(mut self, record: UpdateRecord) -> Self {
        self.prerequisites.push(record);
        self
    }

    /// Appends any record to the update section.
    pub(crate) fn change(mut self, record: UpdateRecord) -> Self {
        self.updates.push(record);
        self
    }

    /// Sends the update once. Fails unless the response to a signed update is correctly signed.
    pub(crate) fn send(&self, client: DnsClient) -> anyhow::Result<UpdateReply> {
        send_bytes(client, self.encode()?, self.key.as_deref())
    }

    /// Sends the update, and fails unless the response has the code `expected`.
    pub(crate) fn expect(
        &self,
        client: DnsClient,
        expected: ResponseCode,
    ) -> anyhow::Result<UpdateReply> {
        // The response follows the write to the disk, which a busy machine can delay for seconds.
        let reply = self.send(client.timeout(TEST_TIMEOUT))?;
        ensure!(reply.rcode == expected, "not {expected:?}: {reply:?}");
        Ok(reply)
    }

    /// Sends the update, and fails unless it is accepted.
    pub(crate) fn apply(&self, client: DnsClient) -> anyhow::Result<()> {
        self.expect(client, ResponseCode::NoError).map(drop)
    }

    /// Encodes the update with a new ID and an OPT record, but without a signature.
    pub(crate) fn encode(&self) -> anyhow::Result<Vec<u8>> {
        static NEXT_ID: AtomicU16 = AtomicU16::new(1);
        let header = [
            NEXT_ID.fetch_add(1, Ordering::Relaxed),
            5 << 11,
            1,
            u16::try_from(self.prerequisites.len())?,
            u16::try_from(self.updates.len())?,
            1,
        ];
        let mut message: Vec<_> = header.into_iter().flat_map(u16::to_be_bytes).collect();
        message.extend(Name::from_ascii(&self.zone)?.to_bytes()?);
        message.extend(b"\0\x06\0\x01");
        for record in self.prerequisites.iter().chain(&self.updates) {
            record.encode(&self.zone, &mut message)?;
        }
        message.extend(b"\0\0\x29\x04\xd0\0\0\0\0\0\0");
        Ok(message)
    }
}

impl UpdateRecord {
    pub(crate) fn new(name: &str, class: u16, ttl: u32, rtype: &str, data: &str) -> Self {
        Self {
            name: name.to_owned(),
            class,
            ttl,
            rtype: rtype.to_owned(),
            data: data.to_owned(),
        }
    }

    fn encode(&self, zone: &str, message: &mut Vec<u8>) -> anyhow::Result<()> {
        let owner = match self.name.as_str() {
            "@" => zone.to_owned(),
            name if name.ends_with('.') => name.to_owned(),
            name => format!("{name}.{zone}"),
        };
        let rtype = record_type(&self.rtype)?;
        let data = encode_data(rtype, &self.data)?;
        message.extend(Name::from_ascii(owner)?.to_bytes()?);
        message.extend(u16::from(rtype).to_be_bytes());
        message.extend(self.class.to_be_bytes());
        message.extend(self.ttl.to_be_bytes());
        message.extend(u16::try_from(data.len())?.to_be_bytes());
        message.extend(data);
        Ok(())
    }
}

/// Signs `message` with the fixture's key of that name, if one is given, and sends it once. Fails
/// unless the response to a signed message is correctly signed.
pub(crate) fn send_bytes(
    client: DnsClient,
    mut message: Vec<u8>,
    key: Option<&str>,
) -> anyhow::Result<UpdateReply> {
    let exchange = key.map(|key| sign(&mut message, key)).transpose()?;
    let mut response = client.exchange(&message)?.context("no response")?;
    ensure!(response.get(..2) == message.get(..2), "another message ID");
    if let Some(mut exchange) = exchange {
        exchange
            .verify(&mut response, unix_time().as_secs())
            .with_context(|| format!("response {response:02x?}"))?;
    }
    let response = Message::from_vec(&response)?;
    Ok(UpdateReply {
        rcode: response.metadata.response_code,
        ede: extended_error(&response),
    })
}

/// Signs `message` with a key of the fixture, and returns the state that verifies the response.
pub(crate) fn sign(message: &mut Vec<u8>, key: &str) -> anyhow::Result<TsigExchange> {
    let name = key.parse().map_err(|_| anyhow!("not a name: {key}"))?;
    let key = TsigKey::new(name, TsigAlgorithm::Sha256, &STANDARD.decode(SECRET)?);
    Ok(TsigExchange::begin(&key, message, unix_time().as_secs()))
}

/// Parses a mnemonic such as `A`, or the generic form `TYPE49`.
pub(crate) fn record_type(text: &str) -> anyhow::Result<RecordType> {
    Ok(match text.strip_prefix("TYPE") {
        Some(number) => number.parse::<u16>()?.into(),
        None if text == "DHCID" => 49.into(),
        None if text == "DNAME" => 39.into(),
        None => text.parse()?,
    })
}

fn encode_data(rtype: RecordType, text: &str) -> anyhow::Result<Vec<u8>> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    if let Some(generic) = text.strip_prefix("\\# ") {
        let (_, digits) = generic.split_once(' ').unwrap_or_default();
        return digits
            .as_bytes()
            .chunks(2)
            .map(|pair| Ok(u8::from_str_radix(str::from_utf8(pair)?, 16)?))
            .collect();
    }
    // The encoder would compress the second name of a SOA record with an offset into its own
    // buffer, which is wrong in a message.
    let fields: Vec<_> = text.split(' ').collect();
    if rtype == RecordType::SOA
        && let [primary, mailbox, numbers @ ..] = fields.as_slice()
    {
        let mut data = Name::from_ascii(primary)?.to_bytes()?;
        data.extend(Name::from_ascii(mailbox)?.to_bytes()?);
        for number in numbers {
            data.extend(number.parse::<u32>()?.to_be_bytes());
        }
        return Ok(data);
    }
    Ok(RData::try_from_str(rtype, text)?.to_bytes()?)
}

fn extended_error(response: &Message) -> Option<(u16, String)> {
    let EdnsOption::Unknown(_, data) = response.edns.as_ref()?.option(EdnsCode::Unknown(15))?
    else {
        return None;
    };
    let (code, text) = data.split_first_chunk()?;
    let text = String::from_utf8_lossy(text).into_owned();
    Some((u16::from_be_bytes(*code), text))
}
