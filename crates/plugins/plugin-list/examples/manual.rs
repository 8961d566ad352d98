//! Writes the man pages and shell completions for packages:
//! `cargo run --example manual -- DIRECTORY`.

use std::fs;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::ValueEnum as _;
use portolan_cli::{Shell, completion_script, definition};
use portolan_plugin_list::PLUGINS;

fn main() -> anyhow::Result<()> {
    let directory = std::env::args_os().nth(1);
    let directory = PathBuf::from(directory.context("usage: manual DIRECTORY")?);
    fs::create_dir_all(&directory)?;
    clap_mangen::generate_to(definition(PLUGINS), &directory)?;
    for shell in Shell::value_variants() {
        // These are the file names that each shell looks for.
        let name = match shell {
            Shell::Bash => "portolan",
            Shell::Zsh => "_portolan",
            Shell::Fish => "portolan.fish",
        };
        fs::write(directory.join(name), completion_script(*shell, PLUGINS))?;
    }
    Ok(())
}
