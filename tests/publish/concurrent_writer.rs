//! Tests with another client that updates the zone while names are published.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::clock;

use super::fixture::{PublisherFixture, container, soak_time};
use super::peer::UpdateServerKind;

/// The number of names that both writers compete for.
const NAMES: u32 = 7;

/// The lifetime of a container, in rounds.
const CONTAINER_LIFETIME: u32 = 4;

#[test]
#[ignore = "needs bind, dig, knot, powerdns"]
fn records_of_a_concurrent_writer_are_left_unchanged() -> anyhow::Result<()> {
    for kind in UpdateServerKind::all() {
        let peer = kind.start()?;
        let publisher = PublisherFixture::start(peer.addr(), "debounce 0s")?;
        let engine = publisher.engine.control();
        let begin = clock();
        let mut theirs: BTreeMap<String, (&str, &str)> = BTreeMap::new();
        let mut rounds = 0_u32;
        while rounds <= NAMES || begin.elapsed() < soak_time(10) {
            // Containers claim some of the names for a while, and the other writer claims others.
            let name = |number: u32| format!("n{}.example.org", number % NAMES);
            let id = |number: u32| format!("c{number}");
            engine.run(container(&id(rounds), &name(rounds * 5), "198.51.100.7"));
            if rounds >= CONTAINER_LIFETIME {
                engine.destroy(&id(rounds - CONTAINER_LIFETIME));
            }
            let name = name(rounds);
            if let Some((rtype, _)) = theirs.remove(&name) {
                peer.update(&format!("update delete {name} {rtype}"))?;
            } else {
                let record = match rounds % 3 {
                    0 => ("CNAME", "hand.example.org."),
                    _ => ("A", "198.51.100.200"),
                };
                let (rtype, value) = record;
                let add = format!("prereq nxdomain {name}\nupdate add {name} 300 {rtype} {value}");
                // The first writer wins the name.
                if peer.update(&add).is_ok() {
                    theirs.insert(name, record);
                }
            }
            for (name, (rtype, value)) in &theirs {
                let found = peer.look_up(name, rtype)?;
                ensure!(found == *value, "{kind:?}: {name} {rtype} is {found:?}");
            }
            rounds += 1;
        }
        for round in rounds.saturating_sub(CONTAINER_LIFETIME)..rounds {
            engine.destroy(&format!("c{round}"));
        }

        // In the end none of the publisher's records remains.
        for number in 0..NAMES {
            let ownership_name = format!("_portolan-a.n{number}.example.org");
            peer.await_values(&ownership_name, "TXT", "")
                .with_context(|| format!("{kind:?}:\n{}", publisher.site.output()))?;
        }
    }
    Ok(())
}
