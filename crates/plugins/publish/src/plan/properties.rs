//! Property tests of the planner on random zones and desired records.

use portolan_table::{PublishPrecedence, RecordPriority};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::tests::{default_ownership_names, settings};
use super::*;
use crate::model::ModelZone;

/// The number of random zones to test. Each is derived from a fixed seed.
const ZONES: u64 = 1_000;

/// The party that created a record in a randomly generated test zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecordCreator {
    Us,
    /// A publisher with a different owner id.
    OtherOwner,
    /// The program whose records we adopt.
    Adopted,
    /// A person, with no ownership record.
    Manual,
}

/// A randomly generated zone, with the creator of each RRset.
struct RandomZone {
    model: ModelZone,
    creators: BTreeMap<(Name, Rtype), RecordCreator>,
}

/// The names that a random zone may contain.
const NAMES: [&str; 7] = [
    "example.org",
    "a.example.org",
    "b.example.org",
    "*.example.org",
    "x.a.example.org",
    "*.b.example.org",
    "sub.example.org",
];

impl RandomZone {
    fn new(random: &mut StdRng) -> Self {
        let mut generated = Self {
            model: ModelZone::new(),
            creators: BTreeMap::new(),
        };
        for name in NAMES.map(|name| name.parse::<Name>().unwrap()) {
            let is_alias = random.random_ratio(1, 4) && name != ModelZone::apex();
            let types = if is_alias {
                &[Rtype::CNAME][..]
            } else {
                &[Rtype::A, Rtype::AAAA, Rtype::TXT, Rtype::MX]
            };
            for rtype in types {
                if random.random_ratio(1, 2) {
                    generated.put(&name, *rtype, random);
                }
            }
            // Orphaned ownership records.
            for rtype in [Rtype::A, Rtype::AAAA, Rtype::CNAME] {
                if random.random_ratio(1, 12) {
                    let owner = ["home", "away"][random.random_range(0..2)];
                    generated.add_ownership(&name, rtype, owner);
                }
            }
        }
        if random.random_ratio(1, 4) {
            let cut: Name = "sub.example.org".parse().unwrap();
            let is_alias = generated.model.0.contains_key(&(cut.clone(), Rtype::CNAME));
            if !is_alias {
                generated
                    .model
                    .add(&cut, Rtype::NS, 300, b"\x02ns\0".to_vec());
            }
        }
        generated
    }

    /// Adds an RRset with a random creator.
    fn put(&mut self, name: &Name, rtype: Rtype, random: &mut StdRng) {
        let creator = match rtype {
            Rtype::TXT | Rtype::MX => RecordCreator::Manual,
            _ => [
                RecordCreator::Us,
                RecordCreator::OtherOwner,
                RecordCreator::Adopted,
                RecordCreator::Manual,
            ][random.random_range(0..4)],
        };
        let ttl = [60, 300][random.random_range(0..2)];
        for value in values(rtype, random) {
            let mut rdata = Vec::new();
            match value {
                Some(value) => value.write_to(&mut rdata),
                None if rtype == Rtype::TXT => rdata = ownership::txt_rdata("v=spf1 -all"),
                None => rdata.extend(b"\0\x0a\x04mail\0"),
            }
            self.model.add(name, rtype, ttl, rdata);
        }
        match creator {
            RecordCreator::Us => self.add_ownership(name, rtype, "home"),
            RecordCreator::OtherOwner => self.add_ownership(name, rtype, "away"),
            RecordCreator::Adopted => {
                let ownership_name = format!("external-dns-docker-owner.{name}").parse().unwrap();
                let text = "heritage=external-dns-docker,external-dns-docker/owner=dock";
                self.model.add_text(&ownership_name, text);
            }
            RecordCreator::Manual => {}
        }
        self.creators.insert((name.clone(), rtype), creator);
    }

    /// Adds an ownership record for `owner`, unless there already is one.
    fn add_ownership(&mut self, name: &Name, rtype: Rtype, owner: &str) {
        let ownership_name = default_ownership_names().name_for(name, rtype).unwrap();
        if !self
            .model
            .0
            .contains_key(&(ownership_name.clone(), Rtype::TXT))
        {
            self.model
                .add_text(&ownership_name, &ownership::text(owner));
        }
    }

    /// Returns whether the planner is entitled to change an RRset.
    fn may_change(&self, name: &Name, rtype: Rtype, desired: &[DesiredRecord]) -> bool {
        if let Some((owned, of)) = default_ownership_names().owned_name(name) {
            let set = self.model.0.get(&(
                default_ownership_names().name_for(&owned, of).unwrap(),
                Rtype::TXT,
            ));
            let is_own =
                |rdata: &Vec<u8>| ownership::txt_text(rdata) == Some(ownership::text("home"));
            return set.is_some_and(|(_, data)| data.iter().all(is_own));
        }
        if name.labels().next() == Some(b"external-dns-docker-owner") {
            return true;
        }
        // An ownership record of external-dns-docker covers all address and CNAME records of a
        // name.
        let ownership_name = format!("external-dns-docker-owner.{name}").parse().unwrap();
        let was_taken = self.model.0.contains_key(&(ownership_name, Rtype::TXT));
        let ownership_name = default_ownership_names().name_for(name, rtype);
        let ownership = ownership_name
            .and_then(|ownership_name| self.model.0.get(&(ownership_name, Rtype::TXT)));
        let is_owned_by = |owner: &str| {
            let has_owner =
                |rdata: &Vec<u8>| ownership::txt_text(rdata) == Some(ownership::text(owner));
            ownership.is_some_and(|(_, data)| data.iter().any(has_owner))
        };
        let is_wanted = desired.iter().any(|record| record.name == *name);
        match self.creators.get(&(name.clone(), rtype)) {
            None => false,
            Some(_) if matches!(rtype, Rtype::TXT | Rtype::MX) => false,
            Some(_) if is_owned_by("away") => false,
            Some(_) if is_owned_by("home") => true,
            Some(_) => was_taken && is_wanted,
        }
    }
}

/// Generates random values of a type, or `None` for a type that is not published.
fn values(rtype: Rtype, random: &mut StdRng) -> Vec<Option<Rdata>> {
    let count = random.random_range(1..3);
    let value = |number: u8| match rtype {
        Rtype::A => Some(Rdata::A([192, 0, 2, number].into())),
        Rtype::AAAA => Some(Rdata::Aaaa(
            [0x2001, 0xdb8, 0, 0, 0, 0, 0, number.into()].into(),
        )),
        Rtype::CNAME => Some(Rdata::Cname(
            format!("t{number}.example.net").parse().unwrap(),
        )),
        _ => None,
    };
    match rtype {
        Rtype::A | Rtype::AAAA => (0..count)
            .map(|_| value(random.random_range(1..4)))
            .collect(),
        _ => vec![value(random.random_range(1..4))],
    }
}

fn random_desired(random: &mut StdRng) -> Vec<DesiredRecord> {
    let count = random.random_range(0..8);
    let record = |random: &mut StdRng| {
        let name = NAMES[random.random_range(0..NAMES.len())];
        let rtype = [Rtype::A, Rtype::AAAA, Rtype::CNAME][random.random_range(0..3)];
        let data = values(rtype, random).into_iter().flatten().collect();
        let ttl = [None, Some(5), Some(60)][random.random_range(0..3)];
        DesiredRecord {
            name: name.parse().unwrap(),
            data: if random.random_ratio(1, 12) {
                Vec::new()
            } else {
                data
            },
            ttl,
            proxied: None,
            provider_specific: None,
            publishers: Vec::new(),
            priority: RecordPriority::Active,
            precedence: PublishPrecedence::Labelled,
        }
    };
    (0..count).map(|_| record(random)).collect()
}

#[test]
fn a_plan_converges_changes_only_our_records_and_ignores_input_order() {
    let settings = PublishPlanSettings {
        min_ttl: 10,
        ..settings()
    };
    let zones = std::env::var("PORTOLAN_RANDOM_ZONES").map_or(ZONES, |it| it.parse().unwrap());
    let mut changed = 0;
    for seed in 0..zones {
        let random = &mut StdRng::seed_from_u64(seed);
        let generated = RandomZone::new(random);
        let mut desired = random_desired(random);
        let planned = plan(&desired, &generated.model.zone(), &settings);
        let mut model = generated.model.clone();
        model.apply(&planned, "home");
        changed += planned.changes.len();

        let again = plan(&desired, &model.zone(), &settings);
        assert_eq!(again.changes, [], "seed {seed}: {desired:#?}");

        for ((name, rtype), set) in &generated.model.0 {
            let is_same = model.0.get(&(name.clone(), *rtype)) == Some(set);
            let may_change = generated.may_change(name, *rtype, &desired);
            assert!(
                is_same || may_change,
                "seed {seed}: {name} {rtype}: {planned:#?}"
            );
        }

        desired.shuffle(random);
        let shuffled = plan(&desired, &generated.model.zone(), &settings);
        assert_eq!(shuffled, planned, "seed {seed}");
    }
    assert!(changed > 0);
}
