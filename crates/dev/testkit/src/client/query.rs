//! A builder for test queries.

use std::fmt;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Context as _, ensure};
use hickory_proto::op;
use hickory_proto::op::{Edns, Message, MessageType, OpCode};
use hickory_proto::rr::rdata::opt::EdnsOption;
use hickory_proto::rr::{DNSClass, Name, RecordType};

/// A DNS query with configurable flags and EDNS options.
#[derive(Clone, Debug)]
pub struct Query {
    /// The query name, in the exact case to send.
    name: String,
    qtype: RecordType,
    qclass: DNSClass,
    id: u16,
    recursion_desired: bool,
    checking_disabled: bool,
    authentic_data: bool,
    /// The OPT record, if the query uses EDNS.
    edns: Option<Edns>,
}

impl Query {
    /// Creates a query in class IN with RD set, no EDNS, and the next sequential ID.
    pub fn new(name: &str, qtype: RecordType) -> Self {
        Self {
            name: name.to_owned(),
            qtype,
            qclass: DNSClass::IN,
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            recursion_desired: true,
            checking_disabled: false,
            authentic_data: false,
            edns: None,
        }
    }

    /// Sets the message ID.
    pub fn id(self, id: u16) -> Self {
        Self { id, ..self }
    }

    /// Sets the query class.
    pub fn class(self, qclass: DNSClass) -> Self {
        Self { qclass, ..self }
    }

    /// Sets or clears RD.
    pub fn recursion_desired(self, recursion_desired: bool) -> Self {
        Self {
            recursion_desired,
            ..self
        }
    }

    /// Sets or clears CD.
    pub fn checking_disabled(self, checking_disabled: bool) -> Self {
        Self {
            checking_disabled,
            ..self
        }
    }

    /// Sets or clears AD.
    pub fn authentic_data(self, authentic_data: bool) -> Self {
        Self {
            authentic_data,
            ..self
        }
    }

    /// Adds an OPT record that advertises a UDP payload size of `payload` bytes, but at least 512.
    pub fn edns(self, payload: u16) -> Self {
        self.with_edns(|edns| {
            edns.set_max_payload(payload);
        })
    }

    /// Sets or clears the DO bit, adding an OPT record if necessary.
    pub fn dnssec_ok(self, dnssec_ok: bool) -> Self {
        self.with_edns(|edns| {
            edns.set_dnssec_ok(dnssec_ok);
        })
    }

    /// Sets the EDNS version, adding an OPT record if necessary.
    pub fn edns_version(self, version: u8) -> Self {
        self.with_edns(|edns| {
            edns.set_version(version);
        })
    }

    /// Adds an EDNS option, adding an OPT record if necessary.
    pub fn option(self, code: u16, data: &[u8]) -> Self {
        self.with_edns(|edns| {
            let option = EdnsOption::Unknown(code, data.to_vec());
            edns.options_mut().insert(option);
        })
    }

    fn with_edns(mut self, change: impl FnOnce(&mut Edns)) -> Self {
        let edns = self.edns.get_or_insert_with(|| {
            let mut edns = Edns::new();
            edns.set_max_payload(1232);
            edns
        });
        change(edns);
        self
    }

    /// Encodes the query in wire format.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid.
    pub fn encode(&self) -> anyhow::Result<Vec<u8>> {
        let mut message = Message::new(self.id, MessageType::Query, OpCode::Query);
        message.metadata.recursion_desired = self.recursion_desired;
        message.metadata.checking_disabled = self.checking_disabled;
        message.metadata.authentic_data = self.authentic_data;
        let mut question = op::Query::query(self.owner()?, self.qtype);
        question.set_query_class(self.qclass);
        message.add_query(question);
        message.edns.clone_from(&self.edns);
        message.to_vec().context("encoding a query")
    }

    /// Returns the message ID.
    pub fn message_id(&self) -> u16 {
        self.id
    }

    /// Checks that a response echoes this question, including its case (RFC 4343 and
    /// draft-vixie-dnsext-dns0x20). The response to a malformed query may have no question.
    pub(super) fn check_question(&self, response: &Message) -> anyhow::Result<()> {
        let [question] = response.queries.as_slice() else {
            ensure!(
                response.queries.is_empty() && response.answers.is_empty(),
                "not one question: {response:?}"
            );
            return Ok(());
        };
        ensure!(
            question.name.eq_case(&self.owner()?)
                && question.query_type == self.qtype
                && question.query_class == self.qclass,
            "the question is not {self}: {response:?}"
        );
        Ok(())
    }

    /// Returns the query name as an absolute name.
    fn owner(&self) -> anyhow::Result<Name> {
        let mut name =
            Name::from_ascii(&self.name).with_context(|| format!("not a name: {:?}", self.name))?;
        name.set_fqdn(true);
        Ok(name)
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.name, self.qclass, self.qtype)
    }
}

static NEXT_ID: AtomicU16 = AtomicU16::new(1);
