//! Generates the queries for the comparison: every type in every zone, and random names of every
//! kind.

use std::collections::BTreeSet;
use std::fmt;

use portolan_testkit::random::SeededRng;

use super::test_zones::ZONES;

/// One query of the comparison: its question, flags and EDNS settings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueryCase {
    /// The query name, in the exact case to send.
    pub(super) name: String,
    pub(super) qtype: u16,
    pub(super) qclass: u16,
    /// The EDNS UDP payload size, or `None` for a query without EDNS.
    pub(super) edns: Option<u16>,
    pub(super) dnssec_ok: bool,
    pub(super) checking_disabled: bool,
    pub(super) authentic_data: bool,
    pub(super) recursion_desired: bool,
}

pub(super) const QUERY_COUNT: usize = 1200;

/// All record types in the test zones, plus three that they do not contain.
pub(super) const TYPES: &[u16] = &[
    1, 2, 5, 6, 12, 13, 14, 15, 16, 17, 18, 21, 28, 29, 33, 35, 36, 37, 39, 42, 43, 44, 45, 47, 48,
    49, 50, 51, 52, 53, 59, 60, 61, 62, 63, 64, 65, 99, 104, 105, 106, 107, 108, 109, 256, 257,
    65280, 65281,
];

/// Relative names to query, some of which exist in `zone.txt` and some of which do not.
const NAMES: &[&str] = &[
    "",
    "www",
    "mail",
    "alias",
    "alias2",
    "away",
    "nowhere",
    "lost",
    "bare",
    "x.wild",
    "x.y.wild",
    "a.wild",
    "b.a.wild",
    "*.wild",
    "wild",
    "x.deep.wild",
    "x.calias",
    "x.y.calias",
    "tree",
    "x.tree",
    "y.x.tree",
    "z.tree",
    "www.outside",
    "gone.outside",
    "ent",
    "b.ent",
    "a.b.ent",
    "x.ent",
    "gone",
    "below.gone",
    "a.long.way.below.gone",
    "text",
    "some",
    "more",
    "several",
    "exchange",
    "_sip._tcp",
    "_tcp",
    "_443._tcp.www",
    "_dmarc",
    "upper",
    "with\\.dot",
    "with\\032space",
    "octet\\200",
    "label-of-sixty-three-octets-which-is-the-most-that-there-can-be",
    "1.0",
    "all",
    "all.all",
];

/// Names and types outside the test zones.
const OUTSIDE_QUERIES: &[(&str, u16)] = &[
    (".", 2),
    (".", 6),
    (".", 48),
    (".", 1),
    ("test", 1),
    ("test", 6),
    ("root.test", 1),
    ("a.root.test", 1),
    ("text.root.test", 16),
    ("gone.test", 1),
    ("gone", 1),
    ("a.b.c.d.e.gone", 28),
    ("com", 2),
    ("1.1.9.11.in-addr.arpa", 12),
    ("2.1.9.11.in-addr.arpa", 12),
    ("3.1.9.11.in-addr.arpa", 12),
    ("4.1.9.11.in-addr.arpa", 12),
    ("9.11.in-addr.arpa", 6),
    ("1.in-addr.arpa", 12),
];

/// Generates the queries for a seed.
pub(super) fn generate(seed: u64) -> Vec<QueryCase> {
    let mut rng = SeededRng::new(seed);
    let mut cases = BTreeSet::new();
    for (apex, _) in ZONES {
        for qtype in TYPES {
            cases.insert(QueryCase::new(&mut rng, &under("all", apex), *qtype));
        }
        for name in NAMES {
            let qtype = rng.pick(TYPES);
            for qtype in [1, 28, qtype] {
                cases.insert(QueryCase::new(&mut rng, &under(name, apex), qtype));
            }
        }
        // The answers to ANY and RRSIG depend on earlier queries for the name, so they get names of
        // their own.
        cases.insert(QueryCase::new(&mut rng, &under("any", apex), 255));
        cases.insert(QueryCase::new(&mut rng, &under("rrsig", apex), 46));
    }
    for (name, qtype) in OUTSIDE_QUERIES {
        cases.insert(QueryCase::new(&mut rng, name, *qtype));
    }
    while cases.len() < QUERY_COUNT {
        let (apex, _) = rng.pick(&ZONES);
        let qtype = match rng.below(3) {
            0 => rng.pick(&[1, 16, 65]),
            _ => rng.pick(TYPES),
        };
        let name = under(rng.pick(NAMES), apex);
        cases.insert(QueryCase::new(&mut rng, &name, qtype));
    }
    // Shuffle the queries.
    let mut cases: Vec<QueryCase> = cases.into_iter().collect();
    for index in (1..cases.len()).rev() {
        cases.swap(index, rng.below(index + 1));
    }
    cases
}

impl QueryCase {
    /// Creates a query with random flags, EDNS settings and case.
    fn new(rng: &mut SeededRng, name: &str, qtype: u16) -> Self {
        let edns = rng.chance(70).then(|| rng.pick(&[512, 1232, 4096]));
        let mut case = Self {
            name: name.to_owned(),
            qtype,
            qclass: 1,
            edns,
            dnssec_ok: edns.is_some() && rng.chance(60),
            checking_disabled: rng.chance(25),
            authentic_data: rng.chance(25),
            recursion_desired: true,
        };
        if rng.chance(50) {
            case.name = randomize_case(rng, name);
        }
        case
    }

    /// Returns the query in wire format and the offset at which its question ends.
    pub(super) fn encode(&self, id: u16) -> (Vec<u8>, usize) {
        let flag_bits = [
            (self.recursion_desired, 0x0100),
            (self.authentic_data, 0x0020),
            (self.checking_disabled, 0x0010),
        ];
        let flags: u16 = flag_bits
            .iter()
            .filter(|(is_set, _)| *is_set)
            .map(|(_, bit)| bit)
            .sum();
        let additionals = u16::from(self.edns.is_some());
        let mut query = Vec::new();
        for word in [id, flags, 1, 0, 0, additionals] {
            query.extend(word.to_be_bytes());
        }
        for label in labels(&self.name) {
            query.push(u8::try_from(label.len()).unwrap_or(u8::MAX));
            query.extend(label);
        }
        query.push(0);
        for word in [self.qtype, self.qclass] {
            query.extend(word.to_be_bytes());
        }
        let end = query.len();
        if let Some(payload) = self.edns {
            let dnssec_ok = u16::from(self.dnssec_ok) << 15;
            query.push(0);
            for word in [41, payload, 0, dnssec_ok, 0] {
                query.extend(word.to_be_bytes());
            }
        }
        (query, end)
    }
}

impl fmt::Display for QueryCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} TYPE{}", self.name, self.qtype)?;
        if self.qclass != 1 {
            write!(f, " CLASS{}", self.qclass)?;
        }
        for (flag, is_set) in [
            ("RD=0", !self.recursion_desired),
            ("AD", self.authentic_data),
            ("CD", self.checking_disabled),
            ("DO", self.dnssec_ok),
        ] {
            if is_set {
                write!(f, " {flag}")?;
            }
        }
        match self.edns {
            Some(payload) => write!(f, " EDNS={payload}"),
            None => Ok(()),
        }
    }
}

/// Splits a name into labels, where `\.` is a literal dot and `\DDD` a decimal byte value.
fn labels(name: &str) -> Vec<Vec<u8>> {
    let mut labels = vec![Vec::new()];
    let mut octets = name.bytes();
    while let Some(octet) = octets.next() {
        let octet = match octet {
            b'.' => {
                labels.push(Vec::new());
                continue;
            }
            b'\\' => match octets.next().unwrap_or_default() {
                digit if digit.is_ascii_digit() => {
                    let digits = [Some(digit), octets.next(), octets.next()];
                    let value = digits.iter().flatten().fold(0, |value: u16, digit| {
                        10 * value + u16::from(digit.wrapping_sub(b'0'))
                    });
                    u8::try_from(value).unwrap_or(u8::MAX)
                }
                other => other,
            },
            other => other,
        };
        if let Some(label) = labels.last_mut() {
            label.push(octet);
        }
    }
    labels.retain(|label| !label.is_empty());
    labels
}

/// Appends a zone apex to a relative name.
fn under(name: &str, apex: &str) -> String {
    if name.is_empty() {
        apex.to_owned()
    } else {
        format!("{name}.{apex}")
    }
}

/// Randomizes the case of a name.
fn randomize_case(rng: &mut SeededRng, name: &str) -> String {
    name.chars()
        .map(|letter| {
            if rng.chance(50) {
                letter.to_ascii_uppercase()
            } else {
                letter
            }
        })
        .collect()
}
