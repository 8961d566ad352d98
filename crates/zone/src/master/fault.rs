//! What can be wrong with a master file, and how to mend it.

use std::fmt;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_proto::Rtype;

use super::mnemonic::type_name;

/// Where something stands in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// Number of the line; the first is 1.
    pub(crate) line: u32,
    /// Octets before it in the text.
    pub(crate) at: usize,
}

/// A mistake for which a file is not taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// The file.
    pub file: Arc<str>,
    /// Line and column, from 1 on; nothing if the whole file is meant.
    pub place: Option<(u32, usize)>,
    /// What is wrong, and what to do about it.
    pub fault: Fault,
}

/// What is wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// A parenthesis is open at the end.
    #[error("this parenthesis is not closed: write ')' behind the last value")]
    OpenParenthesis,
    /// A parenthesis closes nothing.
    #[error("this parenthesis closes nothing: leave it out")]
    NothingToClose,
    /// A text in quotes goes on in the next line.
    #[error("this quote is not closed in its line: write '\"' behind the text")]
    OpenQuote,
    /// The first record has no owner.
    #[error("there is no record before this one whose name it could have: write the name first")]
    NoOwner,
    /// A name cannot be read.
    #[error("expected a domain name: {0}")]
    BadName(&'static str),
    /// A backslash stands before what is no octet.
    #[error("a backslash takes one character or three digits up to 255: write '\\\\' for itself")]
    BadEscape,
    /// Another value was expected.
    #[error("expected {0}, found '{1}'")]
    Expected(&'static str, String),
    /// The record ends too early.
    #[error("the record ends before {0}")]
    Missing(&'static str),
    /// The record does not end.
    #[error("'{0}' is more than this type of record has: leave it out, or put a text in quotes")]
    TooManyWords(String),
    /// No type stands where one has to be.
    #[error("expected a type of record such as A or CNAME, found '{0}'")]
    UnknownType(String),
    /// Nothing but the name of a record is there.
    #[error("expected a type of record such as A or CNAME behind the name")]
    NoType,
    /// The type is known by its number only.
    #[error("{} records have no text form: write '\\# LENGTH HEXADECIMAL'", type_name(*.0))]
    UnknownForm(Rtype),
    /// Types that no zone holds.
    #[error("{0} is for messages, not for zones: leave the record out")]
    NoData(Rtype),
    /// Another class than that of the internet.
    #[error("only class IN is served: leave the class out")]
    OtherClass,
    /// Data in octets has another length than it says.
    #[error("the data should have {0} octets and has {1}: correct the number")]
    OtherLength(usize, usize),
    /// Data in octets is none of its type.
    #[error("these octets are no data of type {}", type_name(*.0))]
    Unsound(Rtype),
    /// A character string has more than 255 octets.
    #[error("a text here has 255 octets at most")]
    LongText,
    /// The data of one record has more than 65,535 octets.
    #[error("the data of a record has 65535 octets at most")]
    TooMuchData,
    /// The value of a service parameter cannot be read.
    #[error("the value of the service parameter '{0}' cannot be read")]
    BadParameter(String),
    /// A service parameter stands there twice.
    #[error("the service parameter '{0}' is there twice: leave one out")]
    RepeatedParameter(String),
    /// The braces behind a dollar sign cannot be read.
    #[error("expected ${{OFFSET,WIDTH,BASE}} with a base of d, o, x, X, n or N, as in ${{0,3,d}}")]
    BadModifier,
    /// A directive that nobody knows.
    #[error("unknown directive '{0}': there are $ORIGIN, $TTL, $INCLUDE and $GENERATE")]
    UnknownDirective(String),
    /// Files include one another too deep.
    #[error(
        "files include others {} deep at most: does one include itself?",
        super::MAX_DEPTH
    )]
    TooDeep,
    /// A zone includes more files than it may.
    #[error("a zone has {} files at most", super::MAX_FILES)]
    TooManyFiles,
    /// A file to be included cannot be had.
    #[error("cannot read the file to include: {0}")]
    NoFile(String),
    /// There are more records than a zone may have.
    #[error("a zone has {0} records at most")]
    TooManyRecords(usize),
    /// The files together are larger than a zone may be.
    #[error("the files of a zone have {} MiB at most, including what $GENERATE makes", .0 >> 20)]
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
pub struct Warning {
    /// The file, and the line from 1 on; nothing if the whole zone is meant.
    pub place: Option<(Arc<str>, u32)>,
    /// What it is about.
    pub doubt: Doubt,
}

/// What looks like a mistake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Doubt {
    /// A record is outside of the zone.
    #[error("{0} is not within {1}: the record is left out")]
    OutOfZone(Name, Name),
    /// A relative name ends in the name of the zone, which is appended once more.
    #[error("a name ends in {0}{0} here: give it a final dot, or leave out the zone")]
    DoubledOrigin(Name),
    /// There is no NS at the apex.
    #[error("the zone has no NS record: other servers will not take it")]
    NoNs,
    /// Something stands beside an alias.
    #[error("{0} is an alias: its {1} record is left out")]
    BesideAlias(Name, Rtype),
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
         the record is left out; copy the whole digest again",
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
    #[error("the apex {0} is an alias beside its other records: other servers will not take it")]
    AliasAtApex(Name),
    /// A SOA stands below the apex.
    #[error("{0} has a SOA record, which only the apex has: it is left out")]
    LostSoa(Name),
    /// A second record of a type that has one.
    #[error("{0} has more than one {1} record: the first one holds")]
    Second(Name, Rtype),
    /// Records of one set have several TTLs.
    #[error("the {1} records of {0} have several TTLs: the first one holds")]
    OtherTtl(Name, Rtype),
    /// A TTL with more than 31 bits.
    #[error("a TTL is 2147483647 at most: it is taken as 0")]
    LongTtl,
    /// An RRset that no message has room for.
    #[error("{0} has more {1} records than a message has room for: the rest is left out")]
    TooMany(Name, Rtype),
}

// === impl Mistake ===

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.place {
            Some((line, column)) => write!(f, "{}:{line}:{column}: {}", self.file, self.fault),
            None => write!(f, "{}: {}", self.file, self.fault),
        }
    }
}

impl std::error::Error for Mistake {}

// === impl Warning ===

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some((file, line)) => write!(f, "{file}:{line}: {}", self.doubt),
            None => self.doubt.fmt(f),
        }
    }
}
