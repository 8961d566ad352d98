//! Somebody else writes to the zone while names are published.

use std::collections::BTreeMap;

use anyhow::Context as _;
use anyhow::ensure;
use portolan_testkit::process::clock;

use super::peer::Kind;
use super::site::Publisher;
use super::site::container;
use super::site::soak_time;

/// The names that both want.
const NAMES: u32 = 7;

/// So many rounds a container lives.
const LIFE: u32 = 4;

#[test]
fn records_of_somebody_who_writes_beside_us_stay_as_they_are() -> anyhow::Result<()> {
    for kind in Kind::all() {
        let peer = kind.start()?;
        let publisher = Publisher::start(peer.addr(), "debounce 0s")?;
        let engine = publisher.engine.control();
        let begin = clock();
        let mut theirs: BTreeMap<String, (&str, &str)> = BTreeMap::new();
        let mut rounds = 0_u32;
        while begin.elapsed() < soak_time(10) {
            // Containers want some of the names for a while, and somebody else others.
            let name = |number: u32| format!("n{}.example.org", number % NAMES);
            let id = |number: u32| format!("c{number}");
            engine.run(container(&id(rounds), &name(rounds * 5), "198.51.100.7"));
            if rounds >= LIFE {
                engine.destroy(&id(rounds - LIFE));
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
                // Whoever comes first has the name.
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
        for round in rounds.saturating_sub(LIFE)..rounds {
            engine.destroy(&format!("c{round}"));
        }
        ensure!(rounds > NAMES, "{rounds} rounds");
        // In the end nothing of ours is left.
        for number in 0..NAMES {
            let mark = format!("_portolan-a.n{number}.example.org");
            peer.await_values(&mark, "TXT", "")
                .with_context(|| format!("{kind:?}:\n{}", publisher.site.output()))?;
        }
    }
    Ok(())
}
