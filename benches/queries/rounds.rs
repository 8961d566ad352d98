//! The rounds: each server of a scenario is asked in turn, again and again, so
//! that a noisy moment meets all of them.

use std::time::Duration;

use crate::generator::LoadShape;
use crate::generator::LoadSpec;
use crate::load;
use crate::load::RoundSample;
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::QueryBenchOptions;
use crate::scenario::QueryScenario;
use crate::servers;
use crate::servers::BenchServer;

/// What came of a scenario.
pub(crate) struct ScenarioResults {
    /// What it was.
    pub(crate) scenario: QueryScenario,
    /// The servers, this one first.
    pub(crate) rows: Vec<ServerResults>,
}

/// What came of one server.
pub(crate) struct ServerResults {
    /// The server.
    pub(crate) name: String,
    /// Its rounds.
    pub(crate) samples: Vec<RoundSample>,
    /// Memory at the end, in KiB.
    pub(crate) resident_kib: u64,
}

/// A server that is asked in each round.
struct MeasurementSeries<'a> {
    /// The server.
    server: &'a BenchServer,
    /// Whether names come and go meanwhile.
    is_churning: bool,
    /// Time between two queries, where none waits for a response.
    pause: Duration,
    /// What came of it.
    samples: Vec<RoundSample>,
}

// === impl Results ===

impl ScenarioResults {
    /// What came of a server, if it took part.
    pub(crate) fn row(&self, name: &str) -> Option<&ServerResults> {
        self.rows.iter().find(|row| row.name == name)
    }
}

/// Measures a scenario. `None` if a server is missing that it cannot do
/// without.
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
        // Quiet and otherwise, if it can be otherwise.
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
        // Nobody is always the first.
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

/// The pause between queries that do not wait for responses, to a server of
/// which a response cost so many microseconds when it was asked without one.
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
    // The less there is to do, the less is done at a time.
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

/// The pause that leaves half of a core free.
fn half_load_interval(cost: f64) -> Duration {
    Duration::from_secs_f64(cost * 2.0 / 1e6)
}

/// Asks a server for everything once, so that nothing is new to it. Gives the
/// microseconds that a response costs it.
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
    // dnsdist keeps answers apart by how they were asked for.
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

/// The pause of an open loop that is the same for all.
const PAUSE: Duration = Duration::from_micros(50);
