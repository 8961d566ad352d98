//! `portolan convert`: converts between Corefile and TOML.

use std::process::ExitCode;

use portolan_daemon::{ConfigOrigin, ServerOptions};

use crate::terminal::{print_error, print_verbatim};

/// The arguments of `portolan convert`.
#[derive(Debug, clap::Args)]
pub(super) struct ConvertConfigArgs {
    /// Corefile, or TOML if the name ends in `.toml` [default: the file that `serve` loads]
    file: Option<String>,
}

/// Prints the given configuration file, or the default one, in the other format.
pub(super) fn run(options: &ServerOptions, args: &ConvertConfigArgs) -> ExitCode {
    let origin = match &args.file {
        Some(file) => Ok(ConfigOrigin::from_path(file)),
        None => ConfigOrigin::find(options),
    };
    match origin.and_then(|origin| origin.convert(options.port)) {
        Ok(converted) => {
            print_verbatim(converted.text.trim_end());
            match converted.comments {
                0 => {}
                1 => print_error("1 comment was not converted"),
                count => print_error(&format!("{count} comments were not converted")),
            }
            ExitCode::SUCCESS
        }
        Err(error) => {
            print_error(&error.to_string());
            ExitCode::FAILURE
        }
    }
}
