//! Parses the TTL label, `portolan.ttl`.

use portolan_text::unquoted;

use super::problems::IgnoredLabelValues;

/// Label with the TTL of a container's records, in seconds.
pub const TTL_LABEL: &str = "portolan.ttl";

/// The largest TTL that a container may request, in seconds: one day.
pub const MAX_TTL: u32 = 86_400;

/// Parses a TTL label. Returns `None`, meaning the configured TTL, if it is invalid.
pub(super) fn read_ttl(text: &str, problems: &mut IgnoredLabelValues) -> Option<u32> {
    match unquoted(text).parse() {
        Ok(ttl) if ttl <= MAX_TTL => Some(ttl),
        _ => {
            problems.add(
                TTL_LABEL,
                text,
                format!("the TTL must be between 0 and {MAX_TTL} seconds"),
            );
            None
        }
    }
}
