//! Command-line arguments of the memory benchmark.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};

use crate::phase::LoadPhase;

/// The command-line options of the memory benchmark.
pub(crate) struct QueryBenchOptions {
    /// The number of unique names to query.
    pub(crate) names: u32,
    /// The server binary to measure.
    pub(crate) binary: PathBuf,
    /// The phases to run; empty means all.
    only: Vec<LoadPhase>,
}

impl QueryBenchOptions {
    pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let mut options = Self {
            names: 1_000_000,
            binary: env!("CARGO_BIN_EXE_portolan").into(),
            only: Vec::new(),
        };
        // `cargo bench` appends `--bench` to the arguments.
        let mut arguments = arguments.filter(|argument| argument != "--bench");
        while let Some(argument) = arguments.next() {
            let value = arguments.next().with_context(usage)?;
            match argument.as_str() {
                "--names" => options.names = value.parse().with_context(usage)?,
                "--binary" => options.binary = fs::canonicalize(&value).context(value)?,
                "--only" => options.only.push(phase(&value)?),
                _ => bail!(usage()),
            }
        }
        ensure!((1_000..=10_000_000).contains(&options.names), usage());
        Ok(options)
    }

    /// Returns whether `phase` is selected.
    pub(crate) fn wants(&self, phase: LoadPhase) -> bool {
        self.only.is_empty() || self.only.contains(&phase)
    }
}

/// Looks up a phase by its command-line name.
fn phase(word: &str) -> anyhow::Result<LoadPhase> {
    let named = |phase: &LoadPhase| phase.word() == word;
    LoadPhase::ALL.into_iter().find(named).with_context(usage)
}

/// Returns the usage text.
fn usage() -> String {
    let words = LoadPhase::ALL.map(LoadPhase::word);
    format!(
        "usage: memory [--names 1000..10000000] [--binary PROGRAM] [--only PHASE]...\nphases: {}",
        words.join(", ")
    )
}
