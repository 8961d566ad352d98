//! The exit codes of commands.

use std::process::ExitCode;

use crate::admin_client::ServerUnreachableError;
use crate::terminal::print_error;

/// The exit code for a wrong command line.
pub(crate) const EXIT_USAGE: u8 = 2;

/// The exit code when no server is reachable.
const EXIT_NO_SERVER: u8 = 3;

/// The exit code when the server reports a problem.
pub const EXIT_DEGRADED: u8 = 4;

/// The exit code when there are no records.
pub const EXIT_NO_RECORDS: u8 = 5;

/// Returns the exit code that a command chose, or prints its error. An unreachable server has an
/// exit code of its own.
pub(crate) fn finish(result: anyhow::Result<u8>) -> ExitCode {
    match result {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            print_error(&format!("{error:#}"));
            if error.is::<ServerUnreachableError>() {
                ExitCode::from(EXIT_NO_SERVER)
            } else {
                ExitCode::FAILURE
            }
        }
    }
}

/// Returns success, or prints the error and returns the exit code 1, whatever the error is.
pub(crate) fn report(result: anyhow::Result<()>) -> ExitCode {
    result.map_or_else(|error| fail(&error), |()| ExitCode::SUCCESS)
}

/// Prints an error with its causes, and returns the exit code 1.
pub(crate) fn fail(error: &anyhow::Error) -> ExitCode {
    print_error(&format!("{error:#}"));
    ExitCode::FAILURE
}
