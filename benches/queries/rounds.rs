//! Runs the rounds of a scenario. The servers are loaded in turn in every round, so that noise
//! affects all of them.

use std::time::Duration;

use crate::generator::{LoadShape, LoadSpec};
use crate::load::RoundSample;
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::QueryBenchOptions;
use crate::scenario::QueryScenario;
use crate::servers::BenchServer;
use crate::{load, servers};

/// The measurements of all servers in one scenario.
pub(crate) struct ScenarioResults {
    pub(crate) scenario: QueryScenario,
    /// One row per server, with Portolan first.
    pub(crate) rows: Vec<ServerResults>,
}

/// The measurements of one server in one scenario.
pub(crate) struct ServerResults {
    pub(crate) name: String,
    /// One sample per round.
    pub(crate) samples: Vec<RoundSample>,
    /// Resident memory at the end, in KiB.
    pub(crate) resident_kib: u64,
}

/// A server and load setting that is measured once per round, with its samples so far.
struct MeasurementSeries<'a> {
    server: &'a BenchServer,
    /// Whether container churn is enabled during the load.
    is_churning: bool,
    /// The interval between queries of an open-loop load.
    pause: Duration,
    samples: Vec<RoundSample>,
}

impl ScenarioResults {
    /// Returns the results of the server `name`, if it was measured.
    pub(crate) fn row(&self, name: &str) -> Option<&ServerResults> {
        self.rows.iter().find(|row| row.name == name)
    }
}

/// Measures a scenario. Returns `None` if a required program is not installed.
pub(crate) fn run(
    scenario: QueryScenario,
    options: &QueryBenchOptions,
) -> anyhow::Result<Option<ScenarioResults>> {
    let names = scenario.names(options.names);
    let Some(stage) = scenario.start_servers(&names, options)? else {
        return Ok(None);
    };
    let (name, address) = scenario.sample(&names);
    for server in stage.servers.iter().filter(|server| !server.is_echo()) {
        server.await_answer(&name, address)?;
    }
    let mut turns = Vec::new();
    for server in &stage.servers {
        let cost = warm_up(scenario, server, &names, stage.client)?;
        let pause = pause(scenario, server, &names, stage.client, cost)?;
        // Measure without churn, and also with it if the server supports that.
        let ways = if server.has_churn() { 2 } else { 1 };
        turns.extend(
            [false, true]
                .into_iter()
                .take(ways)
                .map(|is_churning| MeasurementSeries {
                    server,
                    is_churning,
                    pause,
                    samples: Vec::new(),
                }),
        );
    }
    let milliseconds = u64::from(options.milliseconds);
    for round in 1..=scenario.rounds(options.rounds) {
        // Rotate which server goes first.
        let start = usize::try_from(round)? % turns.len();
        let (last, first) = turns.split_at_mut(start);
        for turn in first.iter_mut().chain(last) {
            let run = LoadSpec {
                server: turn.server.address(),
                shape: scenario.shape(turn.pause),
                selection: scenario.selection(&names, round),
                edns: scenario == QueryScenario::Edns,
                milliseconds,
            };
            turn.server.set_churn(turn.is_churning);
            let sample = load::measure(turn.server, &run, stage.client);
            turn.server.set_churn(false);
            turn.samples.push(sample?);
        }
    }
    let rows = turns.into_iter().map(|turn| {
        Ok(ServerResults {
            name: match turn.is_churning {
                true => servers::churning(turn.server.name()),
                false => turn.server.name().to_owned(),
            },
            samples: turn.samples,
            resident_kib: turn.server.resident_kib()?,
        })
    });
    Ok(Some(ScenarioResults {
        scenario,
        rows: rows.collect::<anyhow::Result<_>>()?,
    }))
}

/// Returns the interval between open-loop queries. `cost` is the server's CPU time per response
/// under a closed-loop load, in microseconds.
fn pause(
    scenario: QueryScenario,
    server: &BenchServer,
    names: &NameSet,
    client: CpuAffinity,
    cost: f64,
) -> anyhow::Result<Duration> {
    if scenario != QueryScenario::Latency {
        return Ok(PAUSE);
    }
    // Measure again, because a lighter load means smaller batches and a higher cost.
    let mut pause = half_load_interval(cost);
    for _ in 0..2 {
        let run = LoadSpec {
            server: server.address(),
            shape: scenario.shape(pause),
            selection: scenario.selection(names, 0),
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
    scenario: QueryScenario,
    server: &BenchServer,
    names: &NameSet,
    client: CpuAffinity,
) -> anyhow::Result<f64> {
    let is_short = scenario.is_timed() || scenario == QueryScenario::Tcp || scenario.is_miss();
    let run = LoadSpec {
        server: server.address(),
        shape: match scenario {
            QueryScenario::Tcp => LoadShape::Tcp,
            _ => LoadShape::Many,
        },
        selection: scenario.selection(names, 0),
        edns: scenario == QueryScenario::Edns,
        milliseconds: if is_short { 300 } else { 0 },
    };
    let cost = load::measure(server, &run, client)?.cost;
    // dnsdist caches answers separately for each transport.
    if let shape @ LoadShape::Encrypted(_) = scenario.shape(PAUSE) {
        load::measure(
            server,
            &LoadSpec {
                shape,
                milliseconds: 3000,
                ..run
            },
            client,
        )?;
    }
    Ok(cost)
}

/// The open-loop query interval of scenarios that use a fixed rate.
const PAUSE: Duration = Duration::from_micros(50);
