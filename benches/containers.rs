//! The cost of containers that start, and of those that have exited.

mod exited;
mod starts;

use crate::options::Options;

type Part = fn(&Options) -> anyhow::Result<()>;

const PARTS: [(&str, Part); 2] = [("starts", starts::run), ("exited", exited::run)];

pub(crate) fn parts() -> Vec<&'static str> {
    PARTS.iter().map(|(name, _)| *name).collect()
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    options.run_parts(PARTS, |_, run| run(options))
}
