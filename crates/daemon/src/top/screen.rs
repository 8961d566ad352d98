//! The whole terminal, for as long as something is shown on it.

use std::io::{IsTerminal as _, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::time::Duration;

use anyhow::ensure;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::termios::{LocalFlags, SetArg, Termios, tcgetattr, tcsetattr};
use portolan_telemetry::log;
use rustix::termios::tcgetwinsize;

use crate::terminal::is_plain;

/// The terminal. What was on it comes back at the end.
pub(super) struct TerminalScreen {
    /// How it was set before.
    before: Termios,
}

// === impl Screen ===

impl TerminalScreen {
    /// Takes the terminal.
    pub(super) fn open() -> anyhow::Result<Self> {
        let (stdin, stdout) = (std::io::stdin(), std::io::stdout());
        ensure!(
            stdin.is_terminal() && stdout.is_terminal(),
            "`top` needs a terminal; `portolan status` prints the same information once"
        );
        let before = tcgetattr(&stdin)?;
        let mut keys = before.clone();
        // Each key counts at once, and is not shown; so does the one that would end the
        // program, and leave the terminal as it is now.
        keys.local_flags &= !(LocalFlags::ICANON | LocalFlags::ECHO | LocalFlags::ISIG);
        tcsetattr(&stdin, SetArg::TCSANOW, &keys)?;
        let screen = Self { before };
        write(ENTER)?;
        Ok(screen)
    }

    /// Shows lines, as many and as much of each as there is room for. What others have written
    /// is text, whatever a terminal would make of it.
    pub(super) fn draw(&self, lines: &[String]) -> anyhow::Result<()> {
        let size = tcgetwinsize(std::io::stdout())?;
        let (rows, columns) = (usize::from(size.ws_row), usize::from(size.ws_col));
        let mut drawn = String::from(HOME);
        for (index, line) in lines.iter().take(rows.saturating_sub(1)).enumerate() {
            let mut text = String::with_capacity(line.len());
            log::escape(line, &mut text);
            let text: String = text.chars().take(columns).collect();
            let is_bold = index == 0 && !is_plain();
            let (on, off) = if is_bold { BOLD } else { ("", "") };
            drawn.push_str(&format!("{on}{text}{off}{REST_OF_LINE}\r\n"));
        }
        drawn.push_str(REST_OF_SCREEN);
        write(&drawn)
    }

    /// Waits for so long: whether somebody has seen enough.
    pub(super) fn wait_for_quit(&self, time: Duration) -> anyhow::Result<bool> {
        let mut stdin = std::io::stdin();
        let timeout = PollTimeout::try_from(time)?;
        let mut ready = [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)];
        if poll(&mut ready, timeout)? == 0 {
            return Ok(false);
        }
        let mut keys = [0; 16];
        let count = stdin.read(&mut keys)?;
        let keys = keys.get(..count).unwrap_or_default();
        // A terminal that is gone has nothing more to say.
        Ok(keys.is_empty()
            || keys
                .iter()
                .any(|key| matches!(*key, b'q' | b'Q' | CONTROL_C)))
    }
}

impl Drop for TerminalScreen {
    fn drop(&mut self) {
        drop(write(LEAVE));
        // A terminal that is gone needs nothing.
        let _ = tcsetattr(std::io::stdin(), SetArg::TCSANOW, &self.before);
    }
}

/// Writes to the terminal.
fn write(text: &str) -> anyhow::Result<()> {
    let mut stdout = std::io::stdout();
    stdout.write_all(text.as_bytes())?;
    Ok(stdout.flush()?)
}

/// The key that ends programs.
const CONTROL_C: u8 = 3;

/// Takes another screen than the one with what was printed, and hides the cursor.
const ENTER: &str = "\u{1b}[?1049h\u{1b}[?25l";

/// Goes back to it.
const LEAVE: &str = "\u{1b}[?25h\u{1b}[?1049l";

/// To the first line.
const HOME: &str = "\u{1b}[H";

/// Bold on and off.
const BOLD: (&str, &str) = ("\u{1b}[1m", "\u{1b}[0m");

/// Clears what is left of a line.
const REST_OF_LINE: &str = "\u{1b}[K";

/// Clears the lines below.
const REST_OF_SCREEN: &str = "\u{1b}[J";
