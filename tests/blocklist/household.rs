//! Tests of the settings that a household changes while the server runs.

mod confirmations;
mod devices;
mod first_password;
mod groups;
mod lists;
mod offline;
mod password;
mod protection;
mod records;
mod round_trip;
mod rules;
mod services;
mod stored;

use anyhow::{Context as _, ensure};
use portolan_testkit::http::{self, HttpResponse};
use tempfile::TempDir;

use super::fixture::FilteringServer;
use crate::cli::fixture::{CommandOutput, run_with_input};
use crate::support::portolan;

/// The last byte of the address of `tablet`, which [`FilteringServer::add_kids`] puts into `kids`.
const TABLET: u8 = 7;

impl FilteringServer {
    fn with_state(state: &TempDir, directives: &str) -> anyhow::Result<Self> {
        let command = portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy());
        Self::launch(command, directives)
    }

    /// Runs a command over the server's socket. In `line`, a tilde is a space inside an argument.
    fn command(&self, line: &str, input: &str) -> anyhow::Result<CommandOutput> {
        let line = format!("{line} --at portolan/{}", self.server.ports.dns);
        let words: Vec<_> = line.split(' ').map(|word| word.replace('~', " ")).collect();
        let arguments: Vec<_> = words.iter().map(String::as_str).collect();
        run_with_input(&arguments, &[], input)
    }

    /// Checks that a command exits with `code` and prints `expected`, apart from line breaks.
    fn ensure_output(&self, line: &str, code: i32, expected: &str) -> anyhow::Result<()> {
        let ended = self.command(line, "")?;
        let text = format!("{} {}", ended.stdout, ended.stderr)
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        ensure!(
            ended.code == Some(code) && text.contains(expected),
            "{line}: {ended:?}"
        );
        Ok(())
    }

    /// Runs commands that must succeed.
    fn change(&self, lines: &[&str]) -> anyhow::Result<()> {
        lines
            .iter()
            .try_for_each(|line| self.ensure_output(line, 0, ""))
    }

    /// Sets a password, and returns the cookie of a login with it.
    fn log_in(&self) -> anyhow::Result<String> {
        self.command("password", "correct-horse\n")?
            .ensure_code(0)?;
        let login = password::submit(self, "correct-horse")?;
        let cookie = login
            .field("set-cookie")
            .and_then(|cookie| cookie.split(';').next());
        Ok(cookie.context("no cookie")?.to_owned())
    }

    /// Submits a form of the pages about blocking, as someone who has logged in.
    fn submit_form(&self, fields: &str) -> anyhow::Result<HttpResponse> {
        let headers = [password::ORIGIN, &format!("Cookie: {}", self.log_in()?)];
        http::post_form(self.server.ports.health, "/block", &headers, fields)
    }

    fn add_kids(&self) -> anyhow::Result<()> {
        self.change(&["group set kids", "client set tablet 127.0.0.7 --group kids"])
    }
}
