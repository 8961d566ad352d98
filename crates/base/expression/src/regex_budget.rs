//! A limit on the memory of all regular expressions of a configuration.
//!
//! A pattern of a few bytes can compile to megabytes, so a limit for each pattern is not enough.

use std::cell::Cell;

use portolan_memory::ensure_room;
use regex::{Error, Regex, RegexBuilder};

const MAX_TOTAL: usize = 256 << 20;

/// The memory that compiling takes, as a multiple of the size limit under which it succeeds.
const COMPILATION_FACTOR: usize = 4;

/// The size limits in bytes under which compiling a regular expression is tried. The `regex` crate
/// does not report the compiled size, so the smallest limit that succeeds counts as that size.
const SIZES: [usize; 7] = [
    4 << 10,
    16 << 10,
    64 << 10,
    256 << 10,
    1 << 20,
    4 << 20,
    10 << 20,
];

thread_local! {
    static REMAINING: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Runs `read`, and limits the total size of the regular expressions that it compiles with
/// [`compile_regex`](crate::compile_regex) or as part of an [`Expression`](crate::Expression).
pub fn with_regex_budget<T>(read: impl FnOnce() -> T) -> T {
    let outer = REMAINING.replace(Some(MAX_TOTAL));
    let result = read();
    REMAINING.set(outer);
    result
}

/// Compiles a regular expression, and charges it to the size budget of `with_regex_budget` if one
/// is active. A pattern that is too large is charged as well, because finding that out takes as
/// long as compiling it.
pub(crate) fn compile(pattern: &str) -> Result<Regex, Error> {
    let Some(remaining) = REMAINING.get() else {
        return Regex::new(pattern);
    };
    let mut too_big = 0;
    for size in SIZES {
        if size > remaining {
            REMAINING.set(Some(0));
            return Err(Error::Syntax(format!(
                "the regular expressions of the configuration compile to more than {} MiB; use \
                 fewer of them, or smaller repetition counts",
                MAX_TOTAL >> 20
            )));
        }
        // Small expressions add up, so the memory is also checked after each mebibyte of them.
        let is_checked = remaining >> 20 != (remaining - size) >> 20 && remaining < MAX_TOTAL;
        let needed = if is_checked { size.max(1 << 20) } else { size };
        if let Err(error) = ensure_room(COMPILATION_FACTOR * needed) {
            return Err(Error::Syntax(error.to_string()));
        }
        match RegexBuilder::new(pattern).size_limit(size).build() {
            Err(Error::CompiledTooBig(limit)) => too_big = limit,
            Err(error) => return Err(error),
            Ok(regex) => {
                REMAINING.set(Some(remaining - size));
                return Ok(regex);
            }
        }
    }
    REMAINING.set(Some(remaining.saturating_sub(too_big)));
    Err(Error::CompiledTooBig(too_big))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HUGE: &str = "((a{1000}){1000}){1000}";

    #[test]
    fn a_pattern_that_is_too_large_is_charged() {
        with_regex_budget(|| {
            assert!(matches!(compile(HUGE), Err(Error::CompiledTooBig(_))));
            assert_eq!(REMAINING.get(), Some(MAX_TOTAL - (10 << 20)));
        });
    }

    #[test]
    fn nothing_is_compiled_once_the_budget_is_exceeded() {
        with_regex_budget(|| {
            REMAINING.set(Some(1 << 20));
            for pattern in [HUGE, "a"] {
                let error = compile(pattern).unwrap_err().to_string();
                assert!(error.contains("more than 256 MiB"), "{error}");
            }
        });
    }
}
