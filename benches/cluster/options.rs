//! Command-line arguments of the cluster benchmark.

use anyhow::{Context as _, bail, ensure};

use crate::experiment::ClusterExperiment;

/// The command-line options of the cluster benchmark.
pub(crate) struct QueryBenchOptions {
    /// The number of repetitions of each experiment.
    pub(crate) rounds: usize,
    /// The experiments to run; empty means all.
    only: Vec<ClusterExperiment>,
}

impl QueryBenchOptions {
    pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let mut options = Self {
            rounds: 20,
            only: Vec::new(),
        };
        // `cargo bench` appends `--bench` to the arguments.
        let mut arguments = arguments.filter(|argument| argument != "--bench");
        while let Some(argument) = arguments.next() {
            let value = arguments.next().with_context(usage)?;
            match argument.as_str() {
                "--rounds" => options.rounds = value.parse().with_context(usage)?,
                "--only" => options.only.push(experiment(&value)?),
                _ => bail!(usage()),
            }
        }
        ensure!((1..=200).contains(&options.rounds), usage());
        Ok(options)
    }

    /// Returns whether `experiment` is selected.
    pub(crate) fn wants(&self, experiment: ClusterExperiment) -> bool {
        self.only.is_empty() || self.only.contains(&experiment)
    }
}

/// Looks up an experiment by its command-line name.
fn experiment(word: &str) -> anyhow::Result<ClusterExperiment> {
    let named = |experiment: &ClusterExperiment| experiment.word() == word;
    ClusterExperiment::ALL
        .into_iter()
        .find(named)
        .with_context(usage)
}

/// Returns the usage text.
fn usage() -> String {
    let words = ClusterExperiment::ALL.map(ClusterExperiment::word);
    format!(
        "usage: cluster [--rounds 1..200] [--only EXPERIMENT]...\nexperiments: {}",
        words.join(", ")
    )
}
