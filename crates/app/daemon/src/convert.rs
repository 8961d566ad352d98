//! `portolan convert`: converts between Corefile and TOML.

use std::process::ExitCode;

use crate::cli::ServerOptions;
use crate::load::ConfigOrigin;
use crate::terminal::print_error;
use crate::terminal::print_verbatim;

/// Prints the given configuration file, or the default one, in the other format.
pub(crate) fn convert(options: &ServerOptions, file: Option<&str>) -> ExitCode {
    let origin = match file {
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
