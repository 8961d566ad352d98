//! The one-time code with which the console sets the first password.

use std::time::Duration;

use subtle::ConstantTimeEq as _;
use tokio::time::Instant;
use tracing::info;

/// The letters of a code, without those that look like another letter or a digit. A phone's keyboard
/// has all of them on its first page.
const LETTERS: &[u8] = b"abcdefghjkmnpqrstuvwxyz";

/// The number of letters in a code, which makes 54 bits.
const LENGTH: usize = 12;

/// The shortest time between two log lines, because any visitor can ask for one.
const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// A random code that is kept only in memory, and appears only in the log.
pub(crate) struct SetupCode {
    letters: [u8; LENGTH],
    logged: Option<Instant>,
}

impl SetupCode {
    pub(crate) fn new() -> Self {
        Self {
            letters: std::array::from_fn(|_| LETTERS[rand::random_range(..LETTERS.len())]),
            logged: None,
        }
    }

    /// Logs the code, unless that was done recently. Returns whether it did.
    pub(crate) fn log(&mut self, now: Instant) -> bool {
        let is_due = self.logged.is_none_or(|then| now >= then + LOG_INTERVAL);
        if is_due {
            self.logged = Some(now);
            let groups: Vec<_> = self
                .letters
                .chunks(4)
                .map(String::from_utf8_lossy)
                .collect();
            info!(
                target: "plugin",
                plugin = "console",
                code = %groups.join("-"),
                "no password is set: enter this code in the console to set one"
            );
        }
        is_due
    }

    /// Returns whether `typed` is the code, apart from letter case, spaces and punctuation.
    pub(crate) fn matches(&self, typed: &str) -> bool {
        let letters: Vec<_> = typed
            .bytes()
            .filter(u8::is_ascii_alphanumeric)
            .map(|letter| letter.to_ascii_lowercase())
            .collect();
        letters.ct_eq(&self.letters).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_may_be_typed_in_any_case_and_without_hyphens() {
        let code = SetupCode {
            letters: *b"abcdefghjkmn",
            logged: None,
        };
        for typed in ["abcd-efgh-jkmn", "Abcd efgh JKMN ", "\"abcdefghjkmn\""] {
            assert!(code.matches(typed), "{typed}");
        }
        for typed in ["", "abcd-efgh-jkm", "abcd-efgh-jkmna", "abcd-efgh-jkmp"] {
            assert!(!code.matches(typed), "{typed}");
        }
        assert_ne!(SetupCode::new().letters, SetupCode::new().letters);
    }

    #[test]
    fn a_code_is_logged_at_most_once_a_minute() {
        let mut code = SetupCode::new();
        let now = Instant::now();
        let times = [now, now + LOG_INTERVAL / 2, now + LOG_INTERVAL];
        assert_eq!(times.map(|time| code.log(time)), [true, false, true]);
    }
}
