//! A benchmark of query throughput and CPU cost per query, compared with other DNS servers on the
//! machine.
//!
//! Each scenario starts all servers with the same names and loads them in turn, round after round,
//! so that noise affects them equally. The report shows medians over the rounds. The cost of a
//! query is the CPU time of the server's processes divided by the number of responses. It excludes
//! other activity on the machine, and is the number to compare.
//!
//! All traffic stays on loopback. Servers that are not installed are skipped.

#![expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]

#[path = "queries/account.rs"]
mod account;
#[path = "queries/answers.rs"]
mod answers;
#[path = "queries/churn.rs"]
mod churn;
#[path = "queries/echo.rs"]
mod echo;
#[path = "queries/encrypted.rs"]
mod encrypted;
#[path = "queries/features.rs"]
mod features;
#[path = "queries/generator.rs"]
mod generator;
#[path = "queries/load.rs"]
mod load;
#[path = "queries/load_spec.rs"]
mod load_spec;
#[path = "queries/machine.rs"]
mod machine;
#[path = "queries/names.rs"]
mod names;
#[path = "queries/options.rs"]
mod options;
#[path = "queries/paced.rs"]
mod paced;
#[path = "queries/plot.rs"]
mod plot;
#[path = "queries/report.rs"]
mod report;
#[path = "queries/resources.rs"]
mod resources;
#[path = "queries/rounds.rs"]
mod rounds;
#[path = "queries/scenario.rs"]
mod scenario;
#[path = "queries/servers.rs"]
mod servers;
#[path = "queries/setup.rs"]
mod setup;
#[path = "queries/stamped.rs"]
mod stamped;
#[path = "queries/stream.rs"]
mod stream;
#[path = "queries/targets.rs"]
mod targets;

use std::fs;
use std::process::ExitCode;

use crate::options::{QueryBenchOptions, RunMode};
use crate::resources::ResourceScenario;
use crate::scenario::QueryScenario;

fn main() -> ExitCode {
    let result = match QueryBenchOptions::parse(std::env::args().skip(1)) {
        Ok(RunMode::Echo(address, workers)) => echo::run(address, workers),
        Ok(RunMode::Load(run)) => generator::run(&run),
        Ok(RunMode::Measure(options)) => measure(&options),
        Err(error) => Err(error),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            println!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the selected scenarios and prints the results.
fn measure(options: &QueryBenchOptions) -> anyhow::Result<()> {
    let mut machine = machine::describe();
    let builds = options.builds.iter();
    machine.extend(builds.map(|build| format!("{}: {}", build.label, build.origin)));
    machine.push(format!(
        "{} names, {} names in the block list, {} rounds of {} ms, interleaved",
        options.names, options.list_names, options.rounds, options.milliseconds,
    ));
    println!("{}", machine.join("\n"));
    let mut all = Vec::new();
    for scenario in QueryScenario::ALL {
        if !options.wants(scenario.word()) {
            continue;
        }
        match rounds::run(scenario, options)? {
            Some(results) => {
                println!("{}", report::table(&results));
                all.push(results);
            }
            None => println!(
                "\n{}: left out, knotd or openssl is not installed",
                scenario.word()
            ),
        }
    }
    let mut resources = Vec::new();
    for scenario in ResourceScenario::ALL {
        if !options.wants(scenario.word()) {
            continue;
        }
        match scenario.run(options)? {
            Some(results) => {
                println!("{}", results.table());
                resources.push(results);
            }
            None => println!(
                "\n{}: left out, it needs {}",
                scenario.word(),
                scenario.requirements()
            ),
        }
    }
    let answers = options.wants(answers::WORD).then(answers::measure);
    let answers = answers.transpose()?;
    if let Some(answers) = &answers {
        println!("{}", answers::table(answers));
    }
    let targets = targets::table(&all, &resources, answers.as_ref());
    machine.push(machine::load("after"));
    println!("{}\n{targets}\n{}", report::NOTES, machine::load("after"));
    if let Some(directory) = &options.write {
        let page = report::page(&machine, &targets, &all, &resources, answers.as_ref());
        fs::write(directory.join("peers.md"), page)?;
        fs::write(directory.join("peers.svg"), plot::svg(&all))?;
    }
    Ok(())
}
