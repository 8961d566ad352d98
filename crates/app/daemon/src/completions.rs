//! `portolan completions`: generates shell completion scripts.

use clap::CommandFactory as _;
use clap_complete::generate;

use crate::cli::Cli;
use crate::cli::Shell;

/// Returns the completion script for `shell`.
pub(crate) fn script(shell: Shell) -> String {
    let shell = match shell {
        Shell::Bash => clap_complete::Shell::Bash,
        Shell::Zsh => clap_complete::Shell::Zsh,
        Shell::Fish => clap_complete::Shell::Fish,
    };
    let mut script = Vec::new();
    generate(shell, &mut Cli::command(), "portolan", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}
