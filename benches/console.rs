//! What the console costs: its pages with 100,000 names and ten members beside those with ten
//! names, and queries while a page and `top` are open beside queries without them.
//!
//! `--binary PATH` measures another program, such as that of the image. `sizes` or `watched`
//! runs one of the two parts.

#![expect(
    clippy::print_stdout,
    reason = "a benchmark reports on standard output"
)]

#[path = "console/server.rs"]
mod server;
#[path = "console/sizes.rs"]
mod sizes;
#[path = "console/watched.rs"]
mod watched;

use std::env;
use std::fs;
use std::path::PathBuf;

use anyhow::Context as _;
use anyhow::bail;

/// Prints the measurements.
fn main() -> anyhow::Result<()> {
    let mut binary = PathBuf::from(env!("CARGO_BIN_EXE_portolan"));
    let (mut arguments, mut only) = (env::args().skip(1), None);
    while let Some(argument) = arguments.next() {
        match &*argument {
            // `cargo bench` adds this one to what it is given.
            "--bench" => {}
            "--binary" => binary = fs::canonicalize(arguments.next().context("which binary?")?)?,
            "sizes" | "watched" => only = Some(argument),
            _ => bail!("usage: console [--binary PATH] [sizes|watched]"),
        }
    }
    // For the fake engines.
    let runtime = tokio::runtime::Runtime::new()?;
    let _entered = runtime.enter();
    println!("{}", binary.display());
    if only.as_ref().is_none_or(|only| only == "sizes") {
        sizes::measure(&binary)?;
    }
    if only.is_none_or(|only| only == "watched") {
        watched::measure(&binary)?;
    }
    Ok(())
}

/// The lower quartile, the median and the upper quartile.
fn quartiles(mut values: Vec<f64>) -> [f64; 3] {
    values.sort_by(f64::total_cmp);
    [1, 2, 3].map(|quarters| values[values.len() * quarters / 4])
}
