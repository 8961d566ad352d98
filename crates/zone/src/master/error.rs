//! What can be wrong with a master file, and how to mend it.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_proto::Rtype;

use super::mnemonic::type_name;

/// Where something stands in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TextPosition {
    /// Number of the line; the first is 1.
    pub(crate) line: u32,
    /// Octets before it in the text.
    pub(crate) at: usize,
}

/// A mistake for which a file is not taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    /// The file.
    pub file: Arc<str>,
    /// Line and column, from 1 on; nothing if the whole file is meant.
    pub position: Option<(u32, usize)>,
    /// What is wrong, and what to do about it.
    pub kind: ParseErrorKind,
}

/// What is wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseErrorKind {
    /// A parenthesis is open at the end.
    #[error("this parenthesis is not closed: write ')' after the last value")]
    UnclosedParenthesis,
    /// A parenthesis closes nothing.
    #[error("this closing parenthesis has no opening one: remove it")]
    UnmatchedParenthesis,
    /// A text in quotes goes on in the next line.
    #[error("this quote is not closed on its line: add '\"' after the text")]
    UnclosedQuote,
    /// The first record has no owner.
    #[error(
        "this record has no name, and there is no previous record to inherit one from: start the \
         line with a name"
    )]
    NoOwner,
    /// A name cannot be read.
    #[error("expected a domain name: {0}")]
    BadName(&'static str),
    /// A backslash stands before what is no octet.
    #[error(
        "a backslash must be followed by one character or by three digits up to 255: write '\\\\' \
         for a literal backslash"
    )]
    BadEscape,
    /// Another value was expected.
    #[error("expected {0}, found '{1}'")]
    Expected(&'static str, String),
    /// The record ends too early.
    #[error("expected {0}, but the record ends here")]
    Missing(&'static str),
    /// The record does not end.
    #[error("unexpected '{0}' after the end of the record: remove it, or put the text in quotes")]
    TrailingToken(String),
    /// No type stands where one has to be.
    #[error("expected a record type such as A or CNAME, found '{0}'")]
    UnknownType(String),
    /// Nothing but the name of a record is there.
    #[error("expected a record type such as A or CNAME after the name")]
    NoType,
    /// The type is known by its number only.
    #[error("{} records have no text form: write '\\# LENGTH HEXADECIMAL'", type_name(*.0))]
    UnknownForm(Rtype),
    /// Types that no zone holds.
    #[error("the type {0} is not allowed in a zone: remove the record")]
    MetaType(Rtype),
    /// Another class than that of the internet.
    #[error("only class IN is supported: remove the class")]
    UnsupportedClass,
    /// Data in octets has another length than it says.
    #[error("the data is declared as {0} bytes, but has {1}: correct the length")]
    LengthMismatch(usize, usize),
    /// Data in octets is none of its type.
    #[error("invalid RDATA for type {}", type_name(*.0))]
    InvalidRdata(Rtype),
    /// A character string has more than 255 octets.
    #[error("this text is limited to 255 bytes")]
    LongText,
    /// The data of one record has more than 65,535 octets.
    #[error("the data of a record is limited to 65535 bytes")]
    TooMuchData,
    /// The value of a service parameter cannot be read.
    #[error("the value of the service parameter '{0}' cannot be read")]
    BadParameter(String),
    /// A service parameter stands there twice.
    #[error("the service parameter '{0}' appears twice: remove one")]
    RepeatedParameter(String),
    /// The braces behind a dollar sign cannot be read.
    #[error("expected ${{OFFSET,WIDTH,BASE}} with a base of d, o, x, X, n or N, as in ${{0,3,d}}")]
    BadModifier,
    /// A directive that nobody knows.
    #[error("unknown directive '{0}': expected $ORIGIN, $TTL, $INCLUDE or $GENERATE")]
    UnknownDirective(String),
    /// Files include one another too deep.
    #[error(
        "$INCLUDE is nested more than {} levels deep: check whether a file includes itself",
        super::MAX_DEPTH
    )]
    TooDeep,
    /// A zone includes more files than it may.
    #[error("a zone is limited to {} files", super::MAX_FILES)]
    TooManyFiles,
    /// A file to be included cannot be had.
    #[error("cannot read the file to include: {0}")]
    NoFile(String),
    /// There are more records than a zone may have.
    #[error("a zone is limited to {0} records")]
    TooManyRecords(usize),
    /// The files together are larger than a zone may be.
    #[error("the files of a zone are limited to {} MiB, including $GENERATE output", .0 >> 20)]
    TooLarge(usize),
    /// There is no SOA.
    #[error("the zone {0} has no SOA record: write '@ SOA ns1 hostmaster 1 3600 600 604800 300'")]
    NoSoa(Name),
    /// The SOA record has another owner, given as text, than the apex.
    #[error(
        "the zone {0} has no SOA record, because this one is for {1}: write '@' as its name, or \
         correct the zone in the configuration"
    )]
    ForeignSoa(Name, String),
    /// A file of a key cannot be used.
    #[error("{0}")]
    BadKey(String),
}

/// Something that is left out or changed, though the file is taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneWarning {
    /// The file, and the line from 1 on; nothing if the whole zone is meant.
    pub position: Option<(Arc<str>, u32)>,
    /// What it is about.
    pub kind: WarningKind,
}

/// What looks like a mistake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WarningKind {
    /// A record is outside of the zone.
    #[error("{0} is outside the zone {1}: the record is ignored")]
    OutOfZone(Name, Name),
    /// A relative name ends in the name of the zone, which is appended once more.
    #[error(
        "this name expands to one that ends in {0}{0}: add a final dot, or remove the zone name \
         from it"
    )]
    DoubledOrigin(Name),
    /// There is no NS at the apex.
    #[error("the zone has no NS record: secondaries will reject it")]
    NoNs,
    /// Something stands beside an alias.
    #[error("{0} has a CNAME record, so its {1} record is ignored")]
    CnameAndOtherData(Name, Rtype),
    /// The SOA record is evidently meant for the apex, but is written with another owner.
    #[error(
        "the owner of the SOA record is not the zone's full name, and is read as {0}: write that \
         name, with its final dot"
    )]
    MovedSoa(Name),
    /// A text is enclosed in two pairs of quotes.
    #[error("a text has doubled quotes, which are read as single ones: remove one pair")]
    DoubledQuotes,
    /// A digest has the first length in bytes, but its algorithm requires the second.
    #[error(
        "the digest in the {rtype} record of {0} has {2} bytes, but its algorithm requires {3}: \
         the record is ignored; copy the whole digest again",
        rtype = type_name(*.1)
    )]
    DigestLength(Name, Rtype, usize, usize),
    /// Like [`DigestLength`](Self::DigestLength), but for a type whose record is still served.
    #[error(
        "the digest in the {rtype} record of {0} has {2} bytes, but its algorithm requires {3}: \
         it can never match; copy the whole digest again",
        rtype = type_name(*.1)
    )]
    UnusableDigest(Name, Rtype, usize, usize),
    /// The apex is an alias, beside its SOA.
    #[error(
        "the apex {0} has a CNAME record in addition to other records: secondaries will reject \
         the zone"
    )]
    AliasAtApex(Name),
    /// A SOA stands below the apex.
    #[error("{0} has an SOA record, which is allowed only at the zone apex: the record is ignored")]
    SoaBelowApex(Name),
    /// A second record of a type that has one.
    #[error("{0} has more than one {1} record: the first one is used")]
    MultipleSingletons(Name, Rtype),
    /// Records of one set have several TTLs.
    #[error("the {1} records of {0} have different TTLs: the first one is used")]
    TtlMismatch(Name, Rtype),
    /// A TTL with more than 31 bits.
    #[error("the TTL exceeds 2147483647 and is treated as 0")]
    LongTtl,
    /// An RRset that no message has room for.
    #[error("{0} has more {1} records than fit in a DNS message: the rest are ignored")]
    RrsetTooLarge(Name, Rtype),
}

// === impl Mistake ===

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.position {
            Some((line, column)) => write!(f, "{}:{line}:{column}: {}", self.file, self.kind),
            None => write!(f, "{}: {}", self.file, self.kind),
        }
    }
}

impl std::error::Error for ParseError {}

// === impl Warning ===

impl fmt::Display for ZoneWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.position {
            Some((file, line)) => write!(f, "{file}:{line}: {}", self.kind),
            None => self.kind.fmt(f),
        }
    }
}
