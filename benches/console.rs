//! A benchmark of the console's cost. It compares page times with ten names and with 100,000 names
//! on ten members, and query performance with and without an open page and `top`.
//!
//! `--binary PATH` measures another binary, such as the one in the image. `sizes` or `watched` runs
//! only that part.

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

use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context as _, bail};

fn main() -> anyhow::Result<()> {
    let mut binary = PathBuf::from(env!("CARGO_BIN_EXE_portolan"));
    let (mut arguments, mut only) = (env::args().skip(1), None);
    while let Some(argument) = arguments.next() {
        match &*argument {
            // `cargo bench` appends `--bench` to the arguments.
            "--bench" => {}
            "--binary" => binary = fs::canonicalize(arguments.next().context("which binary?")?)?,
            "sizes" | "watched" => only = Some(argument),
            _ => bail!("usage: console [--binary PATH] [sizes|watched]"),
        }
    }
    // The fake engines need a runtime.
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

/// Returns the lower quartile, the median and the upper quartile.
fn quartiles(mut values: Vec<f64>) -> [f64; 3] {
    values.sort_by(f64::total_cmp);
    [1, 2, 3].map(|quarters| values[values.len() * quarters / 4])
}
