//! Command-line arguments of the query benchmark.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};

use crate::load_spec::LoadSpec;
use crate::resources::ResourceScenario;
use crate::scenario::QueryScenario;
use crate::{answers, servers};

/// The role in which the benchmark executable runs.
pub(crate) enum RunMode {
    /// Runs the echo server at this address with this many threads.
    Echo(SocketAddr, u32),
    /// Runs the load generator.
    Load(LoadSpec),
    /// Runs the benchmark itself.
    Measure(QueryBenchOptions),
}

/// The command-line options of the query benchmark.
pub(crate) struct QueryBenchOptions {
    /// The number of names that the servers hold.
    pub(crate) names: u32,
    /// The number of names in the block list.
    pub(crate) list_names: u32,
    /// The number of forwarded zones whose memory is measured.
    pub(crate) zones: u32,
    /// The number of keys in etcd.
    pub(crate) keys: u32,
    /// The number of rounds per scenario.
    pub(crate) rounds: u32,
    /// The load duration per server and round, in milliseconds.
    pub(crate) milliseconds: u32,
    /// The Portolan binaries to measure.
    pub(crate) builds: Vec<PortolanBuild>,
    /// The other servers to measure; empty means all.
    peers: Vec<String>,
    /// The directory for the tables and the plot, or `None` to only print them.
    pub(crate) write: Option<PathBuf>,
    /// The scenarios to run; empty means all.
    wanted: Vec<String>,
    /// The scenarios to leave out.
    skipped: Vec<String>,
}

/// A Portolan binary to measure, with its label in the reports.
pub(crate) struct PortolanBuild {
    pub(crate) label: String,
    pub(crate) path: PathBuf,
    /// A description of the binary's origin, for reports.
    pub(crate) origin: String,
}

impl PortolanBuild {
    /// Parses a comma-separated list of binaries. The first is labeled `portolan`, and the others
    /// by their file names.
    fn parse(paths: &str) -> anyhow::Result<Vec<Self>> {
        let own = Path::new(BINARY).canonicalize().ok();
        let builds = paths.split(',').enumerate().map(|(number, given)| {
            // The path must be absolute, because the server starts in its own directory.
            let path = Path::new(given).canonicalize();
            let path = path.with_context(|| given.to_owned())?;
            let label = match (number, path.file_name()) {
                (1.., Some(name)) => name.to_string_lossy().into_owned(),
                _ => servers::PORTOLAN.to_owned(),
            };
            let origin = match own.as_ref() == Some(&path) {
                true => "as `cargo bench` builds it".to_owned(),
                false => given.to_owned(),
            };
            Ok(Self {
                label,
                path,
                origin,
            })
        });
        builds.collect()
    }
}

impl QueryBenchOptions {
    pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> anyhow::Result<RunMode> {
        let mut options = Self {
            names: 10_000,
            list_names: 500_000,
            zones: 116_000,
            keys: 100_000,
            rounds: 40,
            milliseconds: 200,
            builds: Vec::new(),
            peers: Vec::new(),
            write: None,
            wanted: Vec::new(),
            skipped: Vec::new(),
        };
        // `cargo bench` appends `--bench` to the arguments.
        let mut arguments = arguments.filter(|argument| argument != "--bench");
        while let Some(argument) = arguments.next() {
            if argument == "--load" {
                let words: Vec<String> = arguments.collect();
                return LoadSpec::parse(&words).map(RunMode::Load);
            }
            let value = arguments.next().with_context(usage)?;
            let number = || value.parse::<u32>().with_context(usage);
            match argument.as_str() {
                "--echo" => {
                    let workers = arguments.next().with_context(usage)?;
                    return Ok(RunMode::Echo(value.parse()?, workers.parse()?));
                }
                "--names" => options.names = number()?,
                "--list-names" => options.list_names = number()?,
                "--zones" => options.zones = number()?,
                "--keys" => options.keys = number()?,
                "--skip" => options.skipped = value.split(',').map(str::to_owned).collect(),
                "--rounds" => options.rounds = number()?,
                "--milliseconds" => options.milliseconds = number()?,
                "--binary" => options.builds = PortolanBuild::parse(&value)?,
                "--peers" => options.peers = value.split(',').map(str::to_owned).collect(),
                "--write" => options.write = Some(value.into()),
                "--scenario" => options.wanted = value.split(',').map(str::to_owned).collect(),
                _ => bail!(usage()),
            }
        }
        for count in [
            options.names,
            options.list_names,
            options.zones,
            options.keys,
        ] {
            ensure!((1..=1_000_000).contains(&count), usage());
        }
        ensure!((1..=1000).contains(&options.rounds), usage());
        ensure!((50..=20_000).contains(&options.milliseconds), usage());
        let is_known = |word: &String| words().any(|known| known == word);
        ensure!(
            options.wanted.iter().chain(&options.skipped).all(is_known),
            usage()
        );
        let is_peer = |name: &String| servers::PEERS.contains(&name.as_str());
        ensure!(options.peers.iter().all(is_peer), usage());
        if options.builds.is_empty() {
            options.builds = PortolanBuild::parse(BINARY)?;
        }
        let mut labels = HashSet::from(servers::PEERS);
        for PortolanBuild { label, .. } in &options.builds {
            ensure!(
                labels.insert(label.as_str()),
                "two servers are called '{label}'"
            );
        }
        Ok(RunMode::Measure(options))
    }

    /// Returns whether the scenario named `word` is selected.
    pub(crate) fn wants(&self, word: &str) -> bool {
        let is_in = |words: &[String]| words.iter().any(|it| it == word);
        (self.wanted.is_empty() || is_in(&self.wanted)) && !is_in(&self.skipped)
    }

    /// Returns whether the peer `name` is selected.
    pub(crate) fn has_peer(&self, name: &str) -> bool {
        self.peers.is_empty() || self.peers.iter().any(|peer| peer == name)
    }
}

/// Returns the command-line names of all measurements.
fn words() -> impl Iterator<Item = &'static str> {
    let scenarios = QueryScenario::ALL.into_iter().map(QueryScenario::word);
    let resources = ResourceScenario::ALL.map(ResourceScenario::word);
    scenarios.chain(resources).chain([answers::WORD])
}

/// Returns the usage text.
fn usage() -> String {
    let words: Vec<_> = words().collect();
    format!(
        "usage: queries [--names N] [--list-names N] [--zones N] [--keys N] [--rounds 1..1000] \
         [--milliseconds 50..20000] [--binary PATH,...] [--peers NAME,...] \
         [--scenario WORD,...] [--skip WORD,...] [--write DIRECTORY]\n\
         words: {}\nnames of peers: {}",
        words.join(" "),
        servers::PEERS.join(" "),
    )
}

/// The Portolan binary that was built with this benchmark.
const BINARY: &str = env!("CARGO_BIN_EXE_portolan");
