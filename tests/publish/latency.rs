//! Tests of the delay between a container's start and its published record.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::wait::{clock, time_limit};

use super::fixture::{PublisherFixture, container};
use super::peer::UpdateServerKind;

/// The number of containers that start in turn.
const CONTAINERS: u32 = 8;

/// The longest acceptable delay.
const MAX_DELAY: Duration = Duration::from_secs(2);

#[test]
#[ignore = "needs bind, dig, knot, powerdns"]
fn timing_a_record_is_there_within_two_seconds() -> anyhow::Result<()> {
    for kind in UpdateServerKind::all() {
        let peer = kind.start()?;
        let publisher = PublisherFixture::start(peer.addr(), "")?;
        let mut longest = Duration::ZERO;
        for number in 0..CONTAINERS {
            let name = format!("n{number}.example.org");
            let begin = clock();
            let target = format!("198.51.100.{number}");
            let container = container(&name, &name, &target);
            publisher.engine.control().run(container);
            peer.await_values(&name, "A", &target)
                .with_context(|| publisher.site.output())?;
            longest = longest.max(begin.elapsed());
        }
        ensure!(longest < time_limit(MAX_DELAY), "{kind:?}: {longest:?}");
    }
    Ok(())
}
