//! Writes the man pages and shell completions for packages:
//! `cargo run --example manual -- DIRECTORY`.

use std::fs;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::ValueEnum as _;

#[path = "../src/cli.rs"]
#[expect(dead_code, reason = "only its description is of interest here")]
mod cli;
#[path = "../src/completions.rs"]
mod completions;

use cli::Cli;
use cli::Shell;

fn main() -> anyhow::Result<()> {
    let directory = std::env::args_os().nth(1);
    let directory = PathBuf::from(directory.context("which DIRECTORY?")?);
    fs::create_dir_all(&directory)?;
    clap_mangen::generate_to(Cli::definition(), &directory)?;
    for shell in Shell::value_variants() {
        // These are the file names that each shell looks for.
        let name = match shell {
            Shell::Bash => "portolan",
            Shell::Zsh => "_portolan",
            Shell::Fish => "portolan.fish",
        };
        fs::write(directory.join(name), completions::script(*shell))?;
    }
    Ok(())
}
