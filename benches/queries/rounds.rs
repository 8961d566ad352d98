//! Runs the rounds of a part. The servers are loaded in turn in every round, so that noise
//! affects all of them.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::time::Duration;

use portolan_testkit::wait::clock;

use super::part::QueryPart;
use super::{MILLISECONDS, NAMES, ROUNDS};
use crate::load::RoundSample;
use crate::load::spec::{LoadShape, LoadSpec, NameSelection};
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::Options;
use crate::servers::features::{ForwarderFeature, LOG_FILE};
use crate::servers::{ECHO, MeasuredServer};
use crate::{load, names, statistics};

/// The measurements of all servers in one part.
pub(crate) struct PartResults {
    pub(crate) part: QueryPart,
    /// One row per server, with Portolan first.
    pub(crate) rows: Vec<ServerResults>,
    /// Sentences that show whether the servers did the work that the part is about.
    pub(crate) notes: Vec<String>,
}

/// The measurements of one server in one part.
pub(crate) struct ServerResults {
    pub(crate) name: String,
    /// One sample per round.
    pub(crate) samples: Vec<RoundSample>,
    /// Resident memory at the end, in KiB.
    pub(crate) resident_kib: u64,
}

/// A server and load setting that is measured once per round, with its samples so far.
struct MeasurementSeries<'a> {
    server: &'a MeasuredServer,
    load: SeriesLoad,
    /// The interval between queries of an open-loop load.
    pause: Duration,
    samples: Vec<RoundSample>,
    /// The total duration of its turns.
    elapsed: Duration,
    /// The amount of the work that `note` reports on which was done before the first round.
    work_before: f64,
}

/// The load of one row in the report of a part.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SeriesLoad {
    /// The part's own load.
    Usual,
    /// The same, while containers start and stop.
    Churning,
    /// Queries for the names of a block list of this length.
    Blocked(u32),
}

impl PartResults {
    /// Returns the results of the server `name`, if it was measured.
    pub(crate) fn row(&self, name: &str) -> Option<&ServerResults> {
        self.rows.iter().find(|row| row.name == name)
    }
}

impl ServerResults {
    /// Returns the median of a quantity over all rounds.
    pub(crate) fn median(&self, quantity: fn(&RoundSample) -> f64) -> f64 {
        statistics::median(self.samples.iter().map(quantity))
    }
}

impl MeasurementSeries<'_> {
    /// Returns the name of the row.
    fn name(&self) -> String {
        let server = &self.server.name;
        match self.load {
            SeriesLoad::Usual => server.clone(),
            SeriesLoad::Churning => format!("{server}, 100 changes/s"),
            SeriesLoad::Blocked(_) => format!("{server}, blocked names"),
        }
    }

    /// Returns the number of table changes, log lines or unrecorded queries so far, for the rows
    /// that are about those.
    fn work(&self) -> anyhow::Result<Option<f64>> {
        if self.load == SeriesLoad::Churning {
            return self.server.metric("portolan_table_changes_total").map(Some);
        }
        if self.server.feature == Some(ForwarderFeature::QueryHistory) {
            return self
                .server
                .metric("portolan_querylog_dropped_total")
                .map(Some);
        }
        if self.server.feature != Some(ForwarderFeature::Log) {
            return Ok(None);
        }
        let file = File::open(self.server.process.directory().join(LOG_FILE))?;
        let lines = BufReader::new(file).split(b'\n').count();
        Ok(Some(lines as f64))
    }

    /// Describes what `work` counted in all rounds. A server that skipped this work
    /// would otherwise just look fast.
    fn note(&self) -> anyhow::Result<Option<String>> {
        let Some(work) = self.work()?.map(|work| work - self.work_before) else {
            return Ok(None);
        };
        let name = &self.server.name;
        Ok(Some(if self.load == SeriesLoad::Churning {
            let rate = work / self.elapsed.as_secs_f64();
            format!("`{name}` applied {rate:.0} changes per second.")
        } else if self.server.feature == Some(ForwarderFeature::QueryHistory) {
            format!("`{name}` failed to record {work:.0} queries.")
        } else {
            let responses: f64 = self.samples.iter().map(|sample| sample.responses).sum();
            format!("`{name}` wrote {:.2} lines per response.", work / responses)
        }))
    }
}

/// Measures a part.
pub(crate) fn run(part: QueryPart, options: &Options) -> anyhow::Result<PartResults> {
    let names = part.names(options.names.unwrap_or(NAMES));
    let stage = part.start_servers(&names, options)?;
    let (name, address) = part.sample(&names);
    for server in stage.servers.iter().filter(|server| server.name != ECHO) {
        server.await_answer(&name, address)?;
        if let Some(ForwarderFeature::Blocklist(_)) = server.feature {
            // The upstream refuses listed names, so only the list can deny them.
            server.await_denial(&names::listed(0))?;
        }
    }
    let mut turns = Vec::new();
    for server in &stage.servers {
        let cost = warm_up(part, server, &names, stage.client)?;
        let pause = pause(part, server, &names, stage.client, cost)?;
        let second = match server.feature {
            Some(ForwarderFeature::Blocklist(count)) => Some(SeriesLoad::Blocked(count)),
            _ => server.churn.is_some().then_some(SeriesLoad::Churning),
        };
        for load in [SeriesLoad::Usual].into_iter().chain(second) {
            let mut series = MeasurementSeries {
                server,
                load,
                pause,
                samples: Vec::new(),
                elapsed: Duration::ZERO,
                work_before: 0.0,
            };
            series.work_before = series.work()?.unwrap_or_default();
            turns.push(series);
        }
    }
    let milliseconds = options.milliseconds.unwrap_or(MILLISECONDS);
    for round in 1..=part.rounds(options.rounds.unwrap_or(ROUNDS)) {
        for turn in load::in_turn(&mut turns, round) {
            let run = LoadSpec {
                server: turn.server.address,
                shape: part.shape(turn.pause),
                selection: match turn.load {
                    SeriesLoad::Blocked(count) => NameSelection::Listed(count),
                    _ => part.selection(&names, round),
                },
                edns: part.uses_edns(),
                milliseconds,
            };
            let start = clock();
            let churn = match turn.load {
                SeriesLoad::Churning => turn.server.churn.as_ref(),
                _ => None,
            };
            if let Some(churn) = churn {
                churn.set(true);
            }
            let sample = load::measure(turn.server, &run, stage.client);
            if let Some(churn) = churn {
                churn.set(false);
            }
            turn.elapsed += start.elapsed();
            turn.samples.push(sample?);
        }
    }
    let notes = turns
        .iter()
        .filter_map(|turn| turn.note().transpose())
        .collect::<anyhow::Result<_>>()?;
    let rows = turns
        .into_iter()
        .map(|turn| {
            Ok(ServerResults {
                name: turn.name(),
                samples: turn.samples,
                resident_kib: turn.server.resident_kib()?,
            })
        })
        .collect::<anyhow::Result<_>>()?;
    Ok(PartResults { part, rows, notes })
}

/// Returns the interval between open-loop queries. `cost` is the server's CPU time per response
/// under a closed-loop load, in microseconds.
fn pause(
    part: QueryPart,
    server: &MeasuredServer,
    names: &NameSet,
    client: CpuAffinity,
    cost: f64,
) -> anyhow::Result<Duration> {
    if part != QueryPart::Latency {
        return Ok(PAUSE);
    }
    // Measure again, because a lighter load means smaller batches and a higher cost.
    let mut pause = half_load_interval(cost);
    for _ in 0..2 {
        let run = LoadSpec {
            server: server.address,
            shape: part.shape(pause),
            selection: part.selection(names, 0),
            edns: false,
            milliseconds: 300,
        };
        pause = half_load_interval(load::measure(server, &run, client)?.cost);
    }
    Ok(pause)
}

/// Returns the query interval that uses half a core at `cost` microseconds per response.
fn half_load_interval(cost: f64) -> Duration {
    Duration::from_secs_f64(cost * 2.0 / 1e6)
}

/// Warms up a server's caches and returns its CPU time per response, in microseconds.
fn warm_up(
    part: QueryPart,
    server: &MeasuredServer,
    names: &NameSet,
    client: CpuAffinity,
) -> anyhow::Result<f64> {
    let is_short = part.is_timed() || part.has_new_names() || part == QueryPart::Tcp;
    let run = LoadSpec {
        server: server.address,
        shape: match part {
            QueryPart::Tcp | QueryPart::StreamMiss(..) | QueryPart::HomeMiss => part.shape(PAUSE),
            _ => LoadShape::Many,
        },
        selection: part.selection(names, 0),
        edns: part.uses_edns(),
        milliseconds: if is_short { WARM_UP_MILLISECONDS } else { 0 },
    };
    let cost = load::measure(server, &run, client)?.cost;
    // dnsdist caches answers separately for each transport.
    if let shape @ LoadShape::Encrypted(_) = part.shape(PAUSE) {
        let run = LoadSpec {
            shape,
            milliseconds: 3000,
            ..run
        };
        load::measure(server, &run, client)?;
    }
    Ok(cost)
}

/// The duration of a warm-up that does not ask for every name once.
pub(super) const WARM_UP_MILLISECONDS: u32 = 300;

/// The open-loop query interval of parts that use a fixed rate.
const PAUSE: Duration = Duration::from_micros(50);
