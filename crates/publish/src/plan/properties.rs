//! What holds for every zone and all wishes.

use portolan_feed::Ground;
use rand::RngExt as _;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::tests::places;
use super::tests::settings;
use super::*;
use crate::model::Model;

/// Zones that are tried. Each seed gives the same ones.
const ZONES: u64 = 1_000;

/// Who has made a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Maker {
    /// We have.
    Us,
    /// Another owner has.
    You,
    /// The program that we take the place of has.
    Before,
    /// Somebody has by hand.
    Hand,
}

/// A zone, and who has made what.
struct World {
    /// The zone.
    model: Model,
    /// Whose the RRsets are.
    makers: BTreeMap<(Name, Rtype), Maker>,
}

/// The names that there may be.
const NAMES: [&str; 7] = [
    "example.org",
    "a.example.org",
    "b.example.org",
    "*.example.org",
    "x.a.example.org",
    "*.b.example.org",
    "sub.example.org",
];

// === impl World ===

impl World {
    /// A zone that chance makes.
    fn new(random: &mut StdRng) -> Self {
        let mut world = Self {
            model: Model::new(),
            makers: BTreeMap::new(),
        };
        for name in NAMES.map(|name| name.parse::<Name>().unwrap()) {
            let is_alias = random.random_ratio(1, 4) && name != Model::apex();
            let types = match is_alias {
                true => &[Rtype::CNAME][..],
                false => &[Rtype::A, Rtype::AAAA, Rtype::TXT, Rtype::MX],
            };
            for rtype in types {
                if random.random_ratio(1, 2) {
                    world.put(&name, *rtype, random);
                }
            }
            // Marks without their records.
            for rtype in [Rtype::A, Rtype::AAAA, Rtype::CNAME] {
                if random.random_ratio(1, 12) {
                    let owner = ["home", "away"][random.random_range(0..2)];
                    world.mark(&name, rtype, owner);
                }
            }
        }
        if random.random_ratio(1, 4) {
            let cut: Name = "sub.example.org".parse().unwrap();
            let is_alias = world.model.0.contains_key(&(cut.clone(), Rtype::CNAME));
            if !is_alias {
                world.model.add(&cut, Rtype::NS, 300, b"\x02ns\0".to_vec());
            }
        }
        world
    }

    /// Adds an RRset of somebody.
    fn put(&mut self, name: &Name, rtype: Rtype, random: &mut StdRng) {
        let maker = match rtype {
            Rtype::TXT | Rtype::MX => Maker::Hand,
            _ => [Maker::Us, Maker::You, Maker::Before, Maker::Hand][random.random_range(0..4)],
        };
        let ttl = [60, 300][random.random_range(0..2)];
        for value in values(rtype, random) {
            let mut rdata = Vec::new();
            match value {
                Some(value) => value.write_to(&mut rdata),
                None if rtype == Rtype::TXT => rdata = mark::rdata("v=spf1 -all"),
                None => rdata.extend(b"\0\x0a\x04mail\0"),
            }
            self.model.add(name, rtype, ttl, rdata);
        }
        match maker {
            Maker::Us => self.mark(name, rtype, "home"),
            Maker::You => self.mark(name, rtype, "away"),
            Maker::Before => {
                let place = format!("external-dns-docker-owner.{name}").parse().unwrap();
                let text = "heritage=external-dns-docker,external-dns-docker/owner=dock";
                self.model.add_text(&place, text);
            }
            Maker::Hand => {}
        }
        self.makers.insert((name.clone(), rtype), maker);
    }

    /// Adds a mark of ours, or of another owner.
    fn mark(&mut self, name: &Name, rtype: Rtype, owner: &str) {
        let place = places().of(name, rtype).unwrap();
        if !self.model.0.contains_key(&(place.clone(), Rtype::TXT)) {
            self.model.add_text(&place, &mark::text(owner));
        }
    }

    /// Whether an RRset may be changed, as those who made it see it.
    fn may_change(&self, name: &Name, rtype: Rtype, wishes: &[Wish]) -> bool {
        if let Some((marked, of)) = places().marked(name) {
            let set = self
                .model
                .0
                .get(&(places().of(&marked, of).unwrap(), Rtype::TXT));
            let is_own = |rdata: &Vec<u8>| mark::joined(rdata) == Some(mark::text("home"));
            return set.is_some_and(|(_, data)| data.iter().all(is_own));
        }
        if name.labels().next() == Some(b"external-dns-docker-owner") {
            return true;
        }
        // The mark of that program stands for all addresses and aliases of a name.
        let place = format!("external-dns-docker-owner.{name}").parse().unwrap();
        let was_taken = self.model.0.contains_key(&(place, Rtype::TXT));
        let place = places().of(name, rtype);
        let mark = place.and_then(|place| self.model.0.get(&(place, Rtype::TXT)));
        let is_marked = |owner: &str| {
            let is_it = |rdata: &Vec<u8>| mark::joined(rdata) == Some(mark::text(owner));
            mark.is_some_and(|(_, data)| data.iter().any(is_it))
        };
        let is_wanted = wishes.iter().any(|wish| wish.name == *name);
        match self.makers.get(&(name.clone(), rtype)) {
            None => false,
            Some(_) if matches!(rtype, Rtype::TXT | Rtype::MX) => false,
            Some(_) if is_marked("away") => false,
            Some(_) if is_marked("home") => true,
            Some(_) => was_taken && is_wanted,
        }
    }
}

/// Some values of a type; `None` for one that is not published.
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

/// What sources want by chance.
fn wishes(random: &mut StdRng) -> Vec<Wish> {
    let count = random.random_range(0..8);
    let wish = |random: &mut StdRng| {
        let name = NAMES[random.random_range(0..NAMES.len())];
        let rtype = [Rtype::A, Rtype::AAAA, Rtype::CNAME][random.random_range(0..3)];
        let data = values(rtype, random).into_iter().flatten().collect();
        let ttl = [None, Some(5), Some(60)][random.random_range(0..3)];
        Wish {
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
            ground: Ground::Labelled,
        }
    };
    (0..count).map(|_| wish(random)).collect()
}

#[test]
fn a_plan_is_complete_touches_only_ours_and_knows_no_order() {
    let settings = Settings {
        min_ttl: 10,
        ..settings()
    };
    let zones = std::env::var("PORTOLAN_RANDOM_ZONES").map_or(ZONES, |it| it.parse().unwrap());
    let mut changed = 0;
    for seed in 0..zones {
        let random = &mut StdRng::seed_from_u64(seed);
        let (world, mut wishes) = (World::new(random), wishes(random));
        let planned = plan(&wishes, &world.model.zone(), &settings);
        let mut model = world.model.clone();
        model.apply(&planned, "home");
        changed += planned.changes.len();

        let again = plan(&wishes, &model.zone(), &settings);
        assert_eq!(again.changes, [], "seed {seed}: {wishes:#?}");

        for ((name, rtype), set) in &world.model.0 {
            let is_same = model.0.get(&(name.clone(), *rtype)) == Some(set);
            let may_change = world.may_change(name, *rtype, &wishes);
            assert!(
                is_same || may_change,
                "seed {seed}: {name} {rtype}: {planned:#?}"
            );
        }

        wishes.shuffle(random);
        let shuffled = plan(&wishes, &world.model.zone(), &settings);
        assert_eq!(shuffled, planned, "seed {seed}");
    }
    assert!(changed > 0);
}
