//! The command line. Each command is a module of `command`, with its arguments.
//!
//! [`main`] is the entry point of the program. The other public items are for the commands of
//! plugins, and for the man pages and completion scripts of packages.

#![forbid(unsafe_code)]

pub mod admin_client;
pub mod api;
mod command;
pub mod exit;
mod foreign_flags;
mod go_flags;
mod help;
mod plugin;
pub mod show;
mod spellings;
pub mod terminal;

use std::process::ExitCode;

use self::command::Cli;
pub use self::command::completions::{Shell, script as completion_script};
pub use self::command::definition;
pub use self::plugin::{
    CommandDefinition, CommandGroup, PluginCommand, PluginDefinition, register,
};
use self::terminal::print_error;

/// Runs the program with the process's arguments.
pub fn main(plugins: &'static [PluginDefinition]) -> ExitCode {
    register(plugins);
    if let Some(advice) = foreign_flags::advice(std::env::args_os(), &definition(plugins)) {
        print_error(&advice);
        return ExitCode::from(exit::EXIT_USAGE);
    }
    let cli = match Cli::parse_args(std::env::args_os(), plugins) {
        Ok(cli) => cli,
        Err(error) => {
            // If printing fails, there is no other way to report the error.
            drop(error.print());
            print_error(spellings::unknown_flag(&error));
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(exit::EXIT_USAGE));
        }
    };
    cli.run(plugins)
}
