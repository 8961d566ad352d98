//! The command-line options, which all scenarios share.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};

use crate::servers::{PEERS, PORTOLAN};

/// The description of the options.
pub(crate) const USAGE: &str = "\
Options:
  --binary PATH,...   The binaries to measure. The default is dist/portolan.
  --skip PART,...     The parts to leave out.
  --peers NAME,...    The other servers to measure, or `none`. The default is all.
  --names N           The number of names, containers, objects or targets.
  --list-names N      The length of a block list, or of a list of forwarded zones.
  --rounds N          The number of times that each measurement is repeated.
  --milliseconds N    The duration of a round.
  --write DIRECTORY   Where `queries` writes peers.md and peers.svg.";

/// The options of one run. Each scenario has its own defaults for the numbers.
#[derive(Default)]
pub(crate) struct Options {
    /// The Portolan binaries to measure. There is at least one.
    pub(crate) builds: Vec<PortolanBuild>,
    pub(crate) names: Option<u32>,
    pub(crate) list_names: Option<u32>,
    pub(crate) rounds: Option<u32>,
    pub(crate) milliseconds: Option<u32>,
    pub(crate) write: Option<PathBuf>,
    /// The other servers to measure. Empty means all.
    peers: Vec<String>,
    /// The parts to run. Empty means all.
    parts: Vec<String>,
    skipped: Vec<String>,
}

/// A Portolan binary to measure.
pub(crate) struct PortolanBuild {
    /// The name in tables: `portolan` for the first binary, and `origin` for the others.
    pub(crate) label: String,
    /// The absolute path, because a server starts in its own directory.
    pub(crate) path: PathBuf,
    /// The path as it was given.
    pub(crate) origin: String,
}

impl Options {
    /// Parses the arguments that follow the name of a scenario with the given `parts`.
    pub(crate) fn parse(arguments: &[String], parts: &[&str]) -> anyhow::Result<Self> {
        let mut options = Self::default();
        let mut binaries = "dist/portolan";
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            if !argument.starts_with('-') {
                options.parts.extend(list(argument, parts)?);
                continue;
            }
            let value = arguments
                .next()
                .with_context(|| format!("{argument} has no value\n\n{USAGE}"))?;
            let number = |range: RangeInclusive<u32>| {
                let number = value.parse().ok().filter(|number| range.contains(number));
                let (least, most) = range.into_inner();
                number.with_context(|| format!("{argument} takes a number from {least} to {most}"))
            };
            match argument.as_str() {
                "--binary" => binaries = value,
                "--skip" => options.skipped = list(value, parts)?,
                "--peers" => options.peers = list(value, &[&PEERS[..], &["none"]].concat())?,
                "--names" => options.names = Some(number(100..=1_000_000)?),
                "--list-names" => options.list_names = Some(number(1..=1_000_000)?),
                "--rounds" => options.rounds = Some(number(1..=1_000)?),
                "--milliseconds" => options.milliseconds = Some(number(50..=600_000)?),
                "--write" => options.write = Some(value.into()),
                _ => bail!("there is no option {argument}\n\n{USAGE}"),
            }
        }
        options.builds = PortolanBuild::parse(binaries)?;
        Ok(options)
    }

    /// Returns the binary to which targets apply.
    pub(crate) fn first_build(&self) -> &PortolanBuild {
        &self.builds[0]
    }

    /// Returns whether a peer is selected. `name` may be that of a variant, such as `dnsmasq, log`.
    pub(crate) fn has_peer(&self, name: &str) -> bool {
        let peer = name.split_once(',').map_or(name, |(peer, _)| peer);
        self.peers.is_empty() || self.peers.iter().any(|selected| selected == peer)
    }

    /// Returns whether a part is selected.
    pub(crate) fn has_part(&self, name: &str) -> bool {
        let is_in = |parts: &[String]| parts.iter().any(|part| part == name);
        (self.parts.is_empty() || is_in(&self.parts)) && !is_in(&self.skipped)
    }

    /// Calls `run` for each binary. One that fails does not stop the others, but the result is then an
    /// error.
    pub(crate) fn run_builds(
        &self,
        run: fn(&PortolanBuild, &Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut result = Ok(());
        for build in &self.builds {
            println!("\n# {}", build.origin);
            let next = run(build, self);
            result = result.and(next);
        }
        result
    }

    /// Calls `run` for each selected part. A part that fails is reported and does not stop the
    /// others, but the result is then an error.
    pub(crate) fn run_parts<P>(
        &self,
        parts: impl IntoIterator<Item = (&'static str, P)>,
        mut run: impl FnMut(&str, P) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut failed = Vec::new();
        for (name, part) in parts.into_iter().filter(|(name, _)| self.has_part(name)) {
            if let Err(error) = run(name, part) {
                println!("\n{name} failed: {error:#}");
                failed.push(name);
            }
        }
        ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
        Ok(())
    }
}

impl PortolanBuild {
    /// Parses a comma-separated list of paths.
    fn parse(paths: &str) -> anyhow::Result<Vec<Self>> {
        let mut labels = HashSet::from(PEERS);
        let builds = paths.split(',').enumerate().map(|(number, origin)| {
            let path = Path::new(origin).canonicalize().with_context(|| {
                format!("there is no program {origin}; `just dist` builds dist/portolan")
            })?;
            let label = if number == 0 { PORTOLAN } else { origin };
            ensure!(labels.insert(label), "two servers are called '{label}'");
            Ok(Self {
                label: label.to_owned(),
                path,
                origin: origin.to_owned(),
            })
        });
        builds.collect()
    }
}

/// Splits a comma-separated list, all of whose words must be `known`.
fn list(text: &str, known: &[&str]) -> anyhow::Result<Vec<String>> {
    let words = text.split(',').map(|word| {
        ensure!(known.contains(&word), "'{word}' is not one of {known:?}");
        Ok(word.to_owned())
    });
    words.collect()
}
