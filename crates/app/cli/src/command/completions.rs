//! `portolan completions`: generates shell completion scripts.

use std::process::ExitCode;

use clap::ValueEnum;
use clap_complete::generate;

use super::all_commands;
use crate::plugin::PluginDefinition;
use crate::terminal::print;

/// The arguments of `portolan completions`.
#[derive(Debug, clap::Args)]
pub(super) struct CompletionsArgs {
    /// Shell to generate the script for
    shell: Shell,
}

/// A shell for which a completion script can be generated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Shell {
    /// Bash: source it, or put it into /usr/share/bash-completion/completions/portolan.
    Bash,
    /// Zsh: put it into a directory of `$fpath`, as `_portolan`.
    Zsh,
    /// Fish: put it into ~/.config/fish/completions/portolan.fish.
    Fish,
}

/// Runs `portolan completions`.
pub(super) fn run(args: &CompletionsArgs, plugins: &[PluginDefinition]) -> ExitCode {
    print(script(args.shell, plugins).trim_end());
    ExitCode::SUCCESS
}

/// Returns the completion script for `shell`.
pub fn script(shell: Shell, plugins: &[PluginDefinition]) -> String {
    let shell = match shell {
        Shell::Bash => clap_complete::Shell::Bash,
        Shell::Zsh => clap_complete::Shell::Zsh,
        Shell::Fish => clap_complete::Shell::Fish,
    };
    let mut script = Vec::new();
    generate(shell, &mut all_commands(plugins), "portolan", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}
