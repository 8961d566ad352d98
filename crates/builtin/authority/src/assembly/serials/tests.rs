use std::time::Duration;

use portolan_zone::{InputFile, Zone};

use super::*;
use crate::assembly::draft::ZoneProvenance;

/// 2027-01-01.
const START: u32 = 1_798_761_600;

const YEAR: u32 = 365 * 86_400;

/// Simulates one process of a primary with `to *`.
struct SimulatedPrimary {
    serials: ZoneSerialAssigner,
    started: ClockReading,
    serial_source: SerialSource,
    takes_local_names: bool,
    versions: Option<ZoneVersionExchange>,
}

impl SimulatedPrimary {
    fn start(seconds: u32) -> Self {
        let started = ClockReading {
            instant: Instant::now(),
            seconds,
        };
        let secondaries = AllowedSecondaries {
            servers: Vec::new(),
            unlisted: [&Name::root()].into_iter().collect(),
        };
        Self {
            serials: ZoneSerialRegistry::new(&StateDirectory::new(None)).for_block(
                ServerBlockId::default(),
                secondaries,
                started,
            ),
            started,
            serial_source: SerialSource::Origin,
            takes_local_names: true,
            versions: None,
        }
    }

    /// Calls `work` at an uptime, with a zone that has a serial and a number of local names.
    fn with<T>(
        &self,
        (uptime, serial, names): (u32, u32, u32),
        work: impl FnOnce(&ZoneSerialAssigner, &ZoneDraft<'_>, ClockReading) -> T,
    ) -> T {
        let draft = ZoneDraft {
            base: &zone(serial, 0),
            merged: &zone(serial, names),
            signer: None,
            origin: ZoneProvenance {
                serial_source: self.serial_source,
                takes_local_names: self.takes_local_names,
                ..ZoneProvenance::default()
            },
        };
        let now = ClockReading {
            instant: self.started.instant + Duration::from_secs(uptime.into()),
            seconds: self.started.seconds + uptime,
        };
        work(&self.serials, &draft, now)
    }

    fn next(&self, uptime: u32, serial: u32, names: u32) -> u32 {
        self.with((uptime, serial, names), |serials, draft, now| {
            serials.next(draft, now, self.versions.as_ref())
        })
    }
}

fn apex() -> Name {
    "example.org".parse().unwrap()
}

fn zone(serial: u32, names: u32) -> Zone {
    let records: String = (0..names).map(|n| format!("n{n} A 192.0.2.1\n")).collect();
    let source = InputFile {
        name: "db".into(),
        octets: format!("$TTL 60\n@ SOA a b {serial} 2 3 4 5\n{records}").into_bytes(),
    };
    Zone::read(&apex(), source, &mut |_, _| Err(String::new()))
        .unwrap()
        .zone
}

#[test]
fn a_restart_raises_the_serial_even_if_the_local_names_are_gone() {
    for written in [1, 2_026_122_601, START, u32::MAX - YEAR - 9, u32::MAX] {
        let first = SimulatedPrimary::start(START);
        // Start from a serial that a change counter could have reached.
        let mut last = written.wrapping_add(100_000);
        for uptime in (2..=20).step_by(2) {
            let serial = first.next(uptime, written, uptime);
            assert!(is_newer(serial, last), "{written}: {last} to {serial}");
            last = serial;
        }
        let second = SimulatedPrimary::start(START + 20);
        let shown = second.with((0, written, 0), ZoneSerialAssigner::provisional);
        assert!(!is_newer(last, shown), "{written}: {last} to {shown}");
        assert!(is_newer(second.next(2, written, 0), last), "{written}");
    }
}

#[test]
fn hosts_that_share_a_store_serve_its_serial_whatever_their_clocks() {
    for started in [START, START + 1_000] {
        let host = SimulatedPrimary {
            serial_source: SerialSource::Stored,
            takes_local_names: false,
            ..SimulatedPrimary::start(started)
        };
        assert_eq!(host.next(0, 7, 1), 7);
        assert_eq!(host.next(1, 8, 2), 8);
        assert_eq!(host.next(2, START, 3), START);
    }
}

#[test]
fn no_two_contents_are_numbered_within_one_second_or_that_of_the_start() {
    let process = SimulatedPrimary::start(START);
    assert!(process.with((0, 1, 1), ZoneSerialAssigner::must_wait));
    assert!(!process.with((1, 1, 1), ZoneSerialAssigner::must_wait));
    process.next(1, 1, 1);
    assert!(!process.with((1, 1, 1), ZoneSerialAssigner::must_wait));
    assert!(process.with((1, 1, 2), ZoneSerialAssigner::must_wait));
    assert!(!process.with((2, 1, 2), ZoneSerialAssigner::must_wait));
}

#[test]
fn the_first_version_keeps_the_serial_that_queries_saw_unless_its_content_has_changed() {
    for (uptime, written, names, increase) in
        [(1, 1, 1, 0), (5, 1, 1, 0), (2, 1, 2, 1), (1, 501, 1, 500)]
    {
        let process = SimulatedPrimary::start(START);
        let seen = process.with((0, 1, 1), |serials, draft, now| {
            let merged = &draft.merged.with_serial(serials.provisional(draft, now));
            serials.reserve_first(&ZoneDraft { merged, ..*draft }, now);
            merged.soa().serial
        });
        assert_eq!(
            seen,
            1 + YEAR + 1,
            "the previous process may have used this second"
        );
        let waits = |uptime| process.with((uptime, 1, names), ZoneSerialAssigner::must_wait);
        assert_eq!([0, 1, 2].map(waits), [true, names > 1, false]);
        assert_eq!(process.next(uptime, written, names), seen + increase);
    }
}

#[test]
fn a_file_without_sources_of_local_names_keeps_its_serial() {
    let process = SimulatedPrimary {
        takes_local_names: false,
        ..SimulatedPrimary::start(START)
    };
    assert!(!process.with((0, 7, 0), ZoneSerialAssigner::must_wait));
    assert_eq!([process.next(0, 7, 0), process.next(9, 8, 0)], [7, 8]);
    assert!(!process.serials.catch_up(&apex()));
}

#[test]
fn an_unmodified_secondary_zone_follows_a_decreasing_primary_serial() {
    let process = SimulatedPrimary {
        serial_source: SerialSource::Primary,
        ..SimulatedPrimary::start(START)
    };
    assert_eq!([process.next(1, 900, 0), process.next(2, 5, 0)], [900, 5]);
    // Once it is numbered here, its serial only rises.
    let merged = process.next(3, 5, 1);
    assert_eq!([merged, process.next(4, 5, 0)], [5 + YEAR + 3, merged + 1]);
}

#[test]
fn a_burst_of_changes_in_a_cluster_stays_below_the_clock() {
    let member = |seconds| SimulatedPrimary {
        versions: Some(ZoneVersionExchange::default()),
        ..SimulatedPrimary::start(seconds)
    };
    let first = member(START);
    first.next(1, 1, 0);
    let highest = (1..=100)
        .map(|change| first.next(86_400 + change, 1, change))
        .fold(0, u32::max);
    assert!(is_newer(member(START + 86_500).next(1, 1, 0), highest));
}

#[test]
fn an_unchanged_zone_catches_up_with_a_clock_that_was_set_back() {
    let before = SimulatedPrimary::start(START).next(1, 1, 1);
    let process = SimulatedPrimary::start(START - 100);
    let lower = process.next(1, 1, 1);
    assert_eq!(process.next(128, 1, 1), lower);
    assert!(process.serials.catch_up(&apex()));
    assert!(is_newer(process.next(128, 1, 1), before));
}

#[test]
fn a_late_answer_from_a_secondary_matters_only_if_its_serial_is_ahead() {
    let process = SimulatedPrimary::start(START);
    let serial = process.next(1, 1, 1);
    let answer = |serial| {
        let server = ([127, 0, 0, 1], 53).into();
        process.serials.secondary_answered(server, &apex(), serial)
    };
    assert!(!answer(None) && !answer(Some(serial)) && answer(Some(serial + 50)));
    assert_eq!(process.next(2, 1, 1), serial + 51);
}

#[test]
fn a_serial_far_ahead_of_the_clock_is_reported() {
    let process = SimulatedPrimary::start(START);
    process.next(1, 2_026_122_601, 1);
    assert!(process.serials.reporter.active().is_empty());
    let serial = process.next(2, 1, 2);
    assert_eq!(process.serials.reporter.active().len(), 1);
    process.next(3, serial + 1, 2);
    assert!(process.serials.reporter.active().is_empty());
}
