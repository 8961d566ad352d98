//! Generates random updates, valid and invalid.
//!
//! There are few names and values, so that updates often affect the records of earlier ones. Updates
//! avoid the differences from BIND that the module `update` of the crate `dynupdate` lists: they
//! contain no DNSSEC types and no name servers within the zone, and an invalid update has only one
//! fault.

use std::collections::BTreeSet;

use portolan_testkit::random::SeededRng;

use crate::dynupdate::client::{CLASS_ANY, CLASS_IN, CLASS_NONE, Update, UpdateRecord};
use crate::dynupdate::fixture::{ZONE, absolute};

const CLASS_CH: u16 = 3;

/// The owner names: the apex, wildcards, empty non-terminals, and names at and below a delegation.
const NAMES: [&str; 12] = [
    "@", "@", "a", "A", "b", "c", "*", "*.c", "empty", "x.empty", "sub", "ns.sub",
];

/// The types with their values. The values of SOA records are computed.
const VALUES: [(&str, &[&str]); 13] = [
    ("A", &["192.0.2.1", "192.0.2.2", "192.0.2.3"]),
    ("A", &["192.0.2.1", "192.0.2.2"]),
    ("AAAA", &["2001:db8::1", "2001:db8::2"]),
    ("TXT", &["one", "ONE", "two"]),
    ("CNAME", &["a.example.org.", "www.example.net."]),
    ("CNAME", &["A.EXAMPLE.org.", "missing.example.org."]),
    (
        "NS",
        &["ns1.example.net.", "NS1.example.net.", "ns2.example.net."],
    ),
    (
        "MX",
        &[
            "10 a.example.org.",
            "10 A.example.org.",
            "20 a.example.org.",
        ],
    ),
    ("SRV", &["0 5 80 a.example.org.", "0 5 443 a.example.org."]),
    // `a.` and `b.`
    ("DNAME", &["\\# 3 016100", "\\# 3 016200"]),
    ("DHCID", &["\\# 4 00010901", "\\# 4 00010902"]),
    ("TYPE65280", &["\\# 2 c00c", "\\# 1 00"]),
    ("SOA", &[]),
];

const TTLS: [u32; 4] = [0, 60, 300, 300];

/// The types that cannot be stored: IXFR, AXFR, MAILB and MAILA.
const META_TYPES: [&str; 4] = ["TYPE251", "TYPE252", "TYPE253", "TYPE254"];

const OUTSIDE_NAMES: [&str; 3] = ["a.example.net.", "org.", "aexample.org."];

/// Names that are not the apex of the zone.
const WRONG_ZONES: [&str; 4] = ["a.example.org", "org", "example.net", "."];

/// A source of updates whose sequence depends only on its seed.
pub(super) struct UpdateGenerator {
    random: SeededRng,
    /// The last serial that was higher than any other.
    serial: u32,
}

/// An update with the details that a comparison needs.
pub(super) struct RandomUpdate {
    pub(super) message: Update,
    /// The records of the update, as text.
    pub(super) description: Vec<String>,
    /// The names and types of the RRsets that the valid changes refer to.
    pub(super) rrsets: BTreeSet<(&'static str, &'static str)>,
}

/// The fields of a record in an update.
#[derive(Clone)]
struct RandomRecord {
    name: &'static str,
    class: u16,
    ttl: u32,
    rtype: &'static str,
    data: String,
}

impl UpdateGenerator {
    pub(super) fn new(seed: u32) -> Self {
        Self {
            random: SeededRng::new(seed.into()),
            serial: 0,
        }
    }

    pub(super) fn next_update(&mut self) -> RandomUpdate {
        let mut zone = ZONE;
        let mut prerequisites = Vec::new();
        let mut changes: Vec<_> = (0..=self.random.below(4)).map(|_| self.change()).collect();
        let rrsets = changes
            .iter()
            .map(|record| match record.rtype {
                "ANY" => (record.name, "A"),
                rtype => (record.name, rtype),
            })
            .collect();
        match self.random.below(40) {
            0 => zone = self.random.pick(&WRONG_ZONES),
            1..=2 => prerequisites.push(self.invalid_prerequisite()),
            3..=6 => changes.insert(self.random.below(changes.len() + 1), self.invalid_change()),
            7..=20 => prerequisites.extend(self.prerequisite()),
            21..=24 => prerequisites.extend((0..3).flat_map(|_| self.prerequisite())),
            _ => {}
        }
        // BIND fails a prerequisite that lists a value twice, although RFC 2181 §5 makes that the
        // same RRset.
        let mut seen = BTreeSet::new();
        prerequisites.retain(|record| seen.insert(record.text().to_lowercase()));
        let mut message = Update::new(zone);
        let mut description = vec![format!("zone {zone}")];
        for record in prerequisites {
            description.push(format!("if {}", record.text()));
            message = message.prerequisite(record.into());
        }
        for record in changes {
            description.push(record.text());
            message = message.change(record.into());
        }
        RandomUpdate {
            message,
            description,
            rrsets,
        }
    }

    /// Returns a change of one of the four kinds in RFC 2136 §2.5.
    fn change(&mut self) -> RandomRecord {
        let record = self.record();
        match self.random.below(12) {
            0 => record.whole_name(CLASS_ANY),
            1..=2 => record.whole_rrset(CLASS_ANY),
            3..=5 => record.with_class(CLASS_NONE),
            _ => record.with_ttl(self.random.pick(&TTLS)),
        }
    }

    /// Returns the records of a prerequisite of one of the five kinds in RFC 2136 §2.4.
    fn prerequisite(&mut self) -> Vec<RandomRecord> {
        let record = self.record();
        match self.random.below(7) {
            0 => vec![record.whole_name(CLASS_ANY)],
            1 => vec![record.whole_name(CLASS_NONE)],
            2 => vec![record.whole_rrset(CLASS_ANY)],
            3 => vec![record.whole_rrset(CLASS_NONE)],
            4..=5 => vec![record],
            _ => {
                let other = RandomRecord {
                    data: self.value(record.rtype),
                    ..record
                };
                vec![record, other]
            }
        }
    }

    /// Returns a prerequisite that violates RFC 2136 §3.2.
    fn invalid_prerequisite(&mut self) -> RandomRecord {
        let record = self.address();
        let class = self.random.pick(&[CLASS_ANY, CLASS_NONE]);
        match self.random.below(6) {
            0 => record.with_ttl(60),
            1 => record.whole_rrset(class).with_ttl(60),
            2 => record.with_class(class),
            3 => record.with_class(CLASS_CH),
            4 => record.with_name(self.random.pick(&OUTSIDE_NAMES)),
            _ => record
                .whole_name(class)
                .with_name(self.random.pick(&OUTSIDE_NAMES)),
        }
    }

    /// Returns a change that violates RFC 2136 §3.4.1.
    fn invalid_change(&mut self) -> RandomRecord {
        let record = self.address();
        let class = self.random.pick(&[CLASS_IN, CLASS_NONE]);
        match self.random.below(10) {
            0 => record.with_class(CLASS_CH),
            1 => record.with_class(CLASS_ANY),
            2 => record.with_class(CLASS_NONE).with_ttl(60),
            3 => record.whole_rrset(CLASS_ANY).with_ttl(60),
            4 => record.whole_name(class),
            5 => RandomRecord {
                rtype: self.random.pick(&META_TYPES),
                ..record.whole_rrset(self.random.pick(&[CLASS_IN, CLASS_NONE, CLASS_ANY]))
            },
            6 => RandomRecord {
                data: self
                    .random
                    .pick(&["", "\\# 3 c00002", "\\# 5 c000020101"])
                    .to_owned(),
                ..record.with_class(class)
            },
            7 => record
                .whole_name(CLASS_ANY)
                .with_name(self.random.pick(&OUTSIDE_NAMES)),
            _ => record
                .with_class(class)
                .with_name(self.random.pick(&OUTSIDE_NAMES)),
        }
    }

    /// Returns a record of class IN with a TTL of 0.
    fn record(&mut self) -> RandomRecord {
        let (rtype, _) = self.random.pick(&VALUES);
        self.record_of(rtype)
    }

    fn address(&mut self) -> RandomRecord {
        self.record_of("A")
    }

    fn record_of(&mut self, rtype: &'static str) -> RandomRecord {
        RandomRecord {
            name: self.random.pick(&NAMES),
            class: CLASS_IN,
            ttl: 0,
            rtype,
            data: self.value(rtype),
        }
    }

    fn value(&mut self, rtype: &str) -> String {
        if rtype == "SOA" {
            // The servers need not agree on the serial, so a new one is far from both of theirs.
            self.serial += 1000;
            let serial = self.random.pick(&[0, self.serial]);
            let refresh = self.random.pick(&[3600, 7200]);
            return format!("ns1.example.net. admin.example.net. {serial} {refresh} 600 86400 60");
        }
        let values: Vec<_> = VALUES
            .iter()
            .filter(|(listed, _)| *listed == rtype)
            .flat_map(|(_, values)| *values)
            .copied()
            .collect();
        self.random.pick(&values).to_owned()
    }
}

impl RandomRecord {
    fn with_name(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    fn with_class(self, class: u16) -> Self {
        Self { class, ..self }
    }

    fn with_ttl(self, ttl: u32) -> Self {
        Self { ttl, ..self }
    }

    /// Returns a record that stands for the RRset of this one.
    fn whole_rrset(self, class: u16) -> Self {
        Self {
            class,
            data: String::new(),
            ..self
        }
    }

    /// Returns a record that stands for all RRsets at the name of this one.
    fn whole_name(self, class: u16) -> Self {
        Self {
            rtype: "ANY",
            ..self.whole_rrset(class)
        }
    }

    fn text(&self) -> String {
        let Self {
            name,
            class,
            ttl,
            rtype,
            data,
        } = self;
        format!("{name} {ttl} CLASS{class} {rtype} {data}")
    }
}

impl From<RandomRecord> for UpdateRecord {
    fn from(it: RandomRecord) -> Self {
        Self::new(&absolute(it.name), it.class, it.ttl, it.rtype, &it.data)
    }
}
