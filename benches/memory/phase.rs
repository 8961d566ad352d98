//! The load phases of the memory benchmark.

use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::wait::pause;

use super::client::{LocalNameMonitor, MonitorResults};
use super::connections::ClientGroup;
use super::tally::OutcomeCounts;
use super::{connections, datagrams};
use crate::servers::MeasuredServer;

/// The number of queries to silent upstreams. It exceeds the server's limit on waiting queries.
const SILENT: u32 = 8_000;

/// The number of queries to silent upstreams in the combined phase, low enough to leave permits for
/// other queries.
const SILENT_IN_COMBINED: u32 = 500;

/// One kind of load under which memory use is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoadPhase {
    /// Queries for unique names.
    Names,
    /// Connections that request different large answers at once.
    Large,
    /// Connections that request the same large answer at once.
    Same,
    /// Connections that request large answers, half of which never read them.
    NonReading,
    /// Queries that wait for silent upstreams.
    Waiting,
    /// Connections that send half a message.
    Half,
    /// Idle connections.
    Idle,
    /// All loads at once.
    All,
}

/// The query outcomes and memory measurements of one phase.
pub(crate) struct PhaseResults {
    /// The outcomes of the phase's queries.
    pub(crate) tally: OutcomeCounts,
    /// The outcomes of the concurrent queries for a local name.
    pub(crate) watched: MonitorResults,
    /// Peak resident memory, in KiB.
    pub(crate) peak: u64,
    /// Resident memory four seconds after the phase, in KiB.
    pub(crate) resident: u64,
}

/// The phases in the order in which they run, by their names on the command line.
pub(crate) const PHASES: [(&str, LoadPhase); 8] = [
    ("names", LoadPhase::Names),
    ("large", LoadPhase::Large),
    ("same", LoadPhase::Same),
    ("deaf", LoadPhase::NonReading),
    ("waiting", LoadPhase::Waiting),
    ("half", LoadPhase::Half),
    ("idle", LoadPhase::Idle),
    ("all", LoadPhase::All),
];

impl LoadPhase {
    /// Returns the phase's description for the report.
    pub(crate) fn description(self, names: u32) -> String {
        match self {
            Self::Names => format!("{names} names, each asked for once"),
            Self::Large => "1,000 connections, as many answers of 60 kB".to_owned(),
            Self::Same => "1,000 connections, one answer of 60 kB, cached".to_owned(),
            Self::NonReading => "500 of these, and 500 that read nothing".to_owned(),
            Self::Waiting => "8,000 queries at once, upstreams frozen".to_owned(),
            Self::Half => "1,000 connections, 32 KiB of a message each".to_owned(),
            Self::Idle => "600 connections, idle".to_owned(),
            Self::All => "all but the 8,000 at once, 500 of these".to_owned(),
        }
    }

    /// Returns the expected number of SERVFAIL responses, which is the number of queries to silent
    /// upstreams.
    pub(crate) fn refused(self) -> usize {
        match self {
            Self::Waiting => SILENT as usize,
            Self::All => SILENT_IN_COMBINED as usize,
            _ => 0,
        }
    }

    /// Runs the phase and measures memory use.
    pub(crate) fn run(self, site: &MeasuredServer, names: u32) -> anyhow::Result<PhaseResults> {
        site.reset_peak()?;
        let watch = LocalNameMonitor::start(site.address)?;
        let tally = self.load(site, names)?;
        let peak = site.process.peak_kib()?;
        // Let connections close and waiting queries time out.
        pause(Duration::from_secs(4));
        Ok(PhaseResults {
            tally,
            watched: watch.stop()?,
            peak: peak.max(site.process.peak_kib()?),
            resident: site.process.resident_kib()?,
        })
    }

    /// Generates the phase's load.
    fn load(self, site: &MeasuredServer, names: u32) -> anyhow::Result<OutcomeCounts> {
        let server = site.address;
        let open = |base, count| connections::open(server, base, count);
        match self {
            Self::Names => datagrams::once(server, 0..names),
            Self::Large => connections::query_large(&mut open(ClientGroup::Reading, 1_000)?, 0, 1),
            Self::Same => {
                let mut streams = open(ClientGroup::Reading, 1_000)?;
                connections::query_large(&mut streams[..1], 0, 0)?;
                connections::query_large(&mut streams, 0, 0)
            }
            Self::NonReading => reading_and_non_reading(site, 500, 500, 2_000),
            Self::Waiting => datagrams::silent(server, 0..SILENT),
            Self::Half => connections::send_half(open(ClientGroup::Half, 1_000)?),
            Self::Idle => {
                let streams = open(ClientGroup::Idle, 600)?;
                pause(Duration::from_secs(3));
                drop(streams);
                Ok(OutcomeCounts::default())
            }
            Self::All => all(site, names),
        }
    }
}

/// Runs connections that repeatedly read large answers alongside connections that never read
/// theirs.
fn reading_and_non_reading(
    site: &MeasuredServer,
    reading: usize,
    non_reading: usize,
    first: u32,
) -> anyhow::Result<OutcomeCounts> {
    let server = site.address;
    let mut reading = connections::open(server, ClientGroup::Reading, reading)?;
    let non_reading = connections::open(server, ClientGroup::NonReading, non_reading)?;
    // Cache the answers that will not be read, so that their queries take no permits from those
    // that wait for upstreams.
    for number in first..first + connections::UNREAD {
        connections::query_large(&mut reading[..1], number, 0)?;
    }
    thread::scope(|scope| {
        let ignoring = scope.spawn(|| connections::query_without_reading(non_reading, first));
        let mut tally = connections::query_large(&mut reading, first + 100, 1)?;
        tally += connections::query_large(&mut reading, first + 100, 0)?;
        tally += ignoring.join().ok().context("who do not read")??;
        Ok(tally)
    })
}

/// Runs all loads at once, with as many connections as the server allows.
fn all(site: &MeasuredServer, names: u32) -> anyhow::Result<OutcomeCounts> {
    let server = site.address;
    let idle = connections::open(server, ClientGroup::Idle, 200)?;
    let half = connections::open(server, ClientGroup::Half, 300)?;
    let tally = thread::scope(|scope| {
        let parts = [
            scope.spawn(|| datagrams::silent(server, 10_000..10_000 + SILENT_IN_COMBINED)),
            scope.spawn(|| datagrams::once(server, names..names + names / 20)),
            scope.spawn(|| connections::send_half(half)),
            scope.spawn(|| reading_and_non_reading(site, 250, 250, 4_000)),
        ];
        let mut tally = OutcomeCounts::default();
        for part in parts {
            tally += part.join().ok().context("a part")??;
        }
        anyhow::Ok(tally)
    });
    drop(idle);
    tally
}
