//! DNS names, queries and responses in wire form.
//!
//! The crate parses queries from clients ([`Query`]) and responses from other servers
//! ([`Message`]), and writes responses ([`ResponseWriter`]). It does no I/O, reads no clock and
//! does not know where answers come from.
//!
//! All input is untrusted: no function panics on it, the work is bounded by the input length, and
//! malformed input yields an error. The tests compare the results with an independent
//! implementation.

#![forbid(unsafe_code)]

mod address;
mod code;
mod edns;
mod flags;
mod host_name;
mod message;
mod name;
mod octets;
mod padding;
mod qname;
mod query;
mod rdata;
mod reply;
mod response;
mod rrset;
mod signature;
mod simple_query;

pub use address::address_from_rdata;
pub use address::is_documentation;
pub use address::is_global;
pub use address::is_global_or_documentation;
pub use address::is_private;
pub use address::is_shared;
pub use code::Class;
pub use code::Ede;
pub use code::Opcode;
pub use code::Rcode;
pub use code::Rtype;
pub use code::UnknownMnemonic;
pub use edns::Edns;
pub use edns::EdnsOptions;
pub use edns::EdnsReply;
pub use edns::OPTION_EDE;
pub use edns::OPTION_NSID;
pub use edns::OPTION_SUBNET;
pub use edns::OPTION_TCP_KEEPALIVE;
pub use edns::append_options;
pub use edns::write_option;
pub use flags::Flags;
pub use host_name::HostNameError;
pub use message::Message;
pub use message::MessageError;
pub use message::Record;
pub use message::Section;
pub use name::MAX_LABEL;
pub use name::MAX_NAME;
pub use name::Name;
pub use name::NameError;
pub use octets::are_equal;
pub use padding::OPTION_PADDING;
pub use padding::pad;
pub use qname::Qname;
pub use query::HEADER_LEN;
pub use query::Query;
pub use query::QueryReadError;
pub use rdata::Rdata;
pub use reply::DecodedReply;
pub use reply::ReplyRecord;
pub use response::NegativeSoa;
pub use response::ResponseHeader;
pub use response::ResponseWriter;
pub use rrset::Rrset;
pub use rrset::RrsetRef;
pub use rrset::rotated;
pub use signature::TsigFormatError;
pub use signature::TsigRecord;
pub use simple_query::SimpleOpt;
pub use simple_query::SimpleQuery;
