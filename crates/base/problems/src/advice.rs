//! Advice for a user who is told to edit a Corefile, and has none.

use std::fmt;

use parking_lot::Mutex;

static COMMAND: Mutex<Option<String>> = Mutex::new(None);

/// The end of a remedy that needs a change to the configuration, before its full stop.
///
/// While the built-in configuration runs, it displays how to get the file. Otherwise it is empty.
#[derive(Clone, Copy, Debug)]
pub struct CorefileAdvice;

impl CorefileAdvice {
    /// Sets the command that writes the Corefile, or `None` if this process has one.
    pub fn set_command(command: Option<String>) {
        *COMMAND.lock() = command;
    }
}

impl fmt::Display for CorefileAdvice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*COMMAND.lock() {
            Some(command) => write!(
                f,
                ". This server has no Corefile yet: create it with '{command}' in the server's working \
                 directory, and apply changes with 'portolan reload'"
            ),
            None => Ok(()),
        }
    }
}
