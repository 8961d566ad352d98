//! Full-screen terminal output for `portolan top`.

use std::io::{IsTerminal as _, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::time::Duration;

use anyhow::ensure;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::termios::{LocalFlags, SetArg, Termios, tcgetattr, tcsetattr};
use portolan_telemetry::log;
use rustix::termios::tcgetwinsize;

use crate::terminal::is_plain;

/// The terminal in full-screen mode. Its previous contents and settings are restored on drop.
pub(super) struct TerminalScreen {
    /// The terminal settings to restore.
    before: Termios,
}

impl TerminalScreen {
    /// Switches the terminal to the alternate screen and unbuffered input.
    pub(super) fn open() -> anyhow::Result<Self> {
        let stdin = std::io::stdin();
        let stdout = std::io::stdout();
        ensure!(
            stdin.is_terminal() && stdout.is_terminal(),
            "`top` needs a terminal; `portolan status` prints the same information once"
        );
        let before = tcgetattr(&stdin)?;
        let mut keys = before.clone();
        // Read each key immediately, without echo. That includes Ctrl-C, whose signal would exit
        // without restoring the terminal.
        keys.local_flags &= !(LocalFlags::ICANON | LocalFlags::ECHO | LocalFlags::ISIG);
        tcsetattr(&stdin, SetArg::TCSANOW, &keys)?;
        let screen = Self { before };
        write(ENTER)?;
        Ok(screen)
    }

    /// Draws the lines, cropped to the terminal's size. Control characters are escaped, because the
    /// lines may come from untrusted sources.
    pub(super) fn draw(&self, lines: &[String]) -> anyhow::Result<()> {
        let size = tcgetwinsize(std::io::stdout())?;
        let rows = usize::from(size.ws_row);
        let columns = usize::from(size.ws_col);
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

    /// Waits up to `time` for input, and returns whether the user wants to quit.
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
        // End of input means that the terminal is gone.
        Ok(keys.is_empty()
            || keys
                .iter()
                .any(|key| matches!(*key, b'q' | b'Q' | CONTROL_C)))
    }
}

impl Drop for TerminalScreen {
    fn drop(&mut self) {
        drop(write(LEAVE));
        // If the terminal is gone, there is nothing to restore.
        let _ = tcsetattr(std::io::stdin(), SetArg::TCSANOW, &self.before);
    }
}

fn write(text: &str) -> anyhow::Result<()> {
    let mut stdout = std::io::stdout();
    stdout.write_all(text.as_bytes())?;
    Ok(stdout.flush()?)
}

const CONTROL_C: u8 = 3;

/// Switches to the alternate screen and hides the cursor.
const ENTER: &str = "\u{1b}[?1049h\u{1b}[?25l";

/// Shows the cursor and returns to the main screen.
const LEAVE: &str = "\u{1b}[?25h\u{1b}[?1049l";

/// Moves the cursor to the top left corner.
const HOME: &str = "\u{1b}[H";

/// Bold on and off.
const BOLD: (&str, &str) = ("\u{1b}[1m", "\u{1b}[0m");

/// Clears the rest of the line.
const REST_OF_LINE: &str = "\u{1b}[K";

/// Clears the lines below.
const REST_OF_SCREEN: &str = "\u{1b}[J";
