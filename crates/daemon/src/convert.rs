//! `portolan convert`: a configuration in its other form.

use std::process::ExitCode;

use crate::cli::Options;
use crate::load::Origin;
use crate::terminal::{complain, print_verbatim};

/// Prints the file named, or the one that would be served, in the other form.
pub(crate) fn convert(options: &Options, file: Option<&str>) -> ExitCode {
    let origin = match file {
        Some(file) => Ok(Origin::of_file(file)),
        None => Origin::find(options),
    };
    match origin.and_then(|origin| origin.convert(options.port)) {
        Ok(converted) => {
            print_verbatim(converted.text.trim_end());
            match converted.comments {
                0 => {}
                1 => complain("1 comment was not converted"),
                count => complain(&format!("{count} comments were not converted")),
            }
            ExitCode::SUCCESS
        }
        Err(error) => {
            complain(&error.to_string());
            ExitCode::FAILURE
        }
    }
}
