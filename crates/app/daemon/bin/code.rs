//! Releases the pages of code that only startup needed.
//!
//! The kernel maps code in groups of 16 pages, so startup leaves most of the program resident,
//! although serving needs half as much. Released pages stay in the page cache, where they are the
//! first to be reclaimed. One that is needed again costs a minor fault. Debugger breakpoints that
//! were set before the release are lost.

use std::ops::Range;

/// Drops this program's code pages from memory until they are next executed. Does nothing without
/// `/proc`.
pub(crate) fn release() {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap_or_default();
    let here = (release as fn()) as usize;
    let Some(code) = maps
        .lines()
        .filter_map(file_backed_code_range)
        .find(|it| it.contains(&here))
    else {
        return;
    };
    let start = std::ptr::without_provenance_mut(code.start);
    #[expect(
        unsafe_code,
        reason = "for other memory the advice discards what was written"
    )]
    // SAFETY: the range is a read-only mapping of a file, so each page is reloaded unchanged
    // (madvise(2)). If the call fails, the pages stay.
    let _ = unsafe { libc::madvise(start, code.len(), libc::MADV_DONTNEED) };
}

/// Returns the address range in a line of `/proc/PID/maps` if it is read-only code mapped from a
/// file.
fn file_backed_code_range(line: &str) -> Option<Range<usize>> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [addresses, "r-xp", _offset, _device, inode, ..] = fields[..] else {
        return None;
    };
    let (start, end) = addresses.split_once('-').filter(|_| inode != "0")?;
    let number = |digits| usize::from_str_radix(digits, 16).ok();
    Some(number(start)?..number(end)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_file_backed_code_is_released() {
        for (line, expected) in [
            (
                "1000-3000 r-xp 00003000 fe:00 77 /bin/portolan",
                Some(0x1000..0x3000),
            ),
            ("1000-3000 r--p 00003000 fe:00 77 /bin/portolan", None),
            ("1000-3000 rwxp 00003000 fe:00 77 /bin/portolan", None),
            ("1000-3000 r-xp 00000000 00:00 0", None),
        ] {
            assert_eq!(file_backed_code_range(line), expected, "{line}");
        }
    }
}
