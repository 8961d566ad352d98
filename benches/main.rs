//! The benchmarks of the whole server, as the scenarios of one program.
//!
//! The program measures binaries that are already built, and all its traffic stays on the machine.
//! `internals/benchmarks.md` describes the scenarios and the options.

#![expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]

mod account;
mod cluster;
mod console;
mod containers;
mod dnssec;
mod instructions;
mod kubernetes;
mod load;
mod loading;
mod machine;
mod memory;
mod names;
mod options;
mod pools;
mod proxies;
mod proxmox;
mod publish;
mod queries;
mod servers;
mod statistics;
#[path = "../tests/support.rs"]
#[expect(dead_code, reason = "it has items that only the tests use")]
mod support;
mod table;

use portolan_testkit::process::allow_open_files;
use tokio::runtime::Runtime;

use crate::options::{Options, PortolanBuild};
use crate::servers::echo;

/// A benchmark that the first argument selects.
struct Scenario {
    name: &'static str,
    /// Returns the names of the parts that can run alone.
    parts: fn() -> Vec<&'static str>,
    runner: ScenarioRunner,
}

/// The function that runs a scenario, by how it treats several binaries.
enum ScenarioRunner {
    /// Compares all binaries in one run.
    Together(fn(&Options) -> anyhow::Result<()>),
    /// Runs once for each binary.
    InTurn(fn(&PortolanBuild, &Options) -> anyhow::Result<()>),
}

const SCENARIOS: [Scenario; 13] = {
    use ScenarioRunner::{InTurn, Together};
    [
        Scenario::new("queries", queries::parts, Together(queries::run)),
        Scenario::new(
            "instructions",
            instructions::parts,
            Together(instructions::run),
        ),
        Scenario::new("loading", loading::parts, InTurn(loading::run)),
        Scenario::new("memory", memory::parts, InTurn(memory::run)),
        Scenario::new("cluster", cluster::parts, InTurn(cluster::run)),
        Scenario::new("console", console::parts, InTurn(console::run)),
        Scenario::new("containers", containers::parts, Together(containers::run)),
        Scenario::new("dnssec", Vec::new, InTurn(dnssec::run)),
        Scenario::new("kubernetes", Vec::new, InTurn(kubernetes::run)),
        Scenario::new("pools", Vec::new, InTurn(pools::run)),
        Scenario::new("proxies", Vec::new, InTurn(proxies::run)),
        Scenario::new("proxmox", proxmox::parts, InTurn(proxmox::run)),
        Scenario::new("publish", publish::parts, InTurn(publish::run)),
    ]
};

fn main() -> anyhow::Result<()> {
    // `cargo bench` appends `--bench` to the arguments.
    let arguments: Vec<_> = std::env::args()
        .skip(1)
        .filter(|word| word != "--bench")
        .collect();
    match &arguments[..] {
        [] => {
            println!("{}", usage());
            Ok(())
        }
        [flag, address, workers] if flag == echo::FLAG => {
            echo::run(address.parse()?, workers.parse()?)
        }
        [name, rest @ ..] => match SCENARIOS.iter().find(|scenario| scenario.name == name) {
            Some(scenario) => scenario.run(&Options::parse(rest, &(scenario.parts)())?),
            None => anyhow::bail!("there is no scenario '{name}'\n\n{}", usage()),
        },
    }
}

impl Scenario {
    const fn new(
        name: &'static str,
        parts: fn() -> Vec<&'static str>,
        runner: ScenarioRunner,
    ) -> Self {
        Self {
            name,
            parts,
            runner,
        }
    }

    fn run(&self, options: &Options) -> anyhow::Result<()> {
        allow_open_files(OPEN_FILES)?;
        // The fake engines and upstreams need a runtime.
        let runtime = Runtime::new()?;
        let _entered = runtime.enter();
        println!("{}\n{}", machine::describe(), machine::load("before"));
        match self.runner {
            ScenarioRunner::Together(run) => run(options),
            ScenarioRunner::InTurn(run) => options.run_builds(run),
        }
    }
}

fn usage() -> String {
    let scenarios = SCENARIOS.map(|scenario| {
        let parts = (scenario.parts)().join(" ");
        format!("  {:<14}{parts}", scenario.name)
    });
    format!(
        "usage: just bench SCENARIO [PART]... [OPTION]...\n\n\
         Scenarios and their parts:\n{}\n\n{}",
        scenarios.join("\n"),
        options::USAGE
    )
}

/// The open files that this process needs: both ends of a thousand connections, and some more.
const OPEN_FILES: u64 = 4_096;
