//! Limits on how far a configuration may expand.
//!
//! Imports, variables, address ranges and inherited zones can all turn little text into a lot of
//! data. Each expansion is counted before it is performed.

use ipnet::IpNet;

use crate::diagnostic::{ConfigError, Diagnostics};
use crate::position::SourcePosition;
use crate::token::{RawServerBlock, Token};
use crate::zone::reverse_zone_count;

const MAX_WORDS: usize = 4_000_000;
const MAX_BYTES: usize = 128 << 20;
const MAX_ZONES: usize = 1_000_000;

/// The memory that loading takes for a word without its text, and for a zone.
const WORD_BYTES: usize = 400;
const ZONE_BYTES: usize = 550;

/// The directives and properties in which a CIDR range means client addresses rather than reverse
/// zones.
const ADDRESS_LISTS: [&str; 8] = [
    "allow",
    "allow_from",
    "block",
    "drop",
    "expr",
    "filter",
    "prefer",
    "to",
];

impl Diagnostics {
    /// Counts words and their bytes against the limit on the expanded configuration's size. Returns
    /// `false` if a limit is exceeded and loading must stop.
    pub fn count_words(&mut self, words: usize, bytes: usize, at: &SourcePosition) -> bool {
        self.budget.words += words;
        self.budget.bytes += bytes;
        let excess = if self.budget.words > MAX_WORDS {
            format!("{MAX_WORDS} words")
        } else if self.budget.bytes > MAX_BYTES {
            format!("{} MiB of words", MAX_BYTES >> 20)
        } else {
            return self.spend_memory(words * WORD_BYTES + 2 * bytes, at);
        };
        let message = format!(
            "the configuration expands to more than {excess}, counting imports and variables: \
             import fewer or smaller files"
        );
        self.stop(ConfigError::parsing(at, message));
        false
    }

    /// Counts zones against the limit on zones in a configuration. Returns `false` if a limit is
    /// exceeded and loading must stop.
    pub(crate) fn count_zones(&mut self, zones: usize, at: &SourcePosition) -> bool {
        self.budget.zones = self.budget.zones.saturating_add(zones);
        if self.budget.zones > MAX_ZONES {
            let message = format!(
                "more than {MAX_ZONES} zones: a block's zones are counted once for each 'bind' \
                 address and once for each directive that lists no zones; split the block"
            );
            self.stop(ConfigError::parsing(at, message));
        }
        !self.has_stopped() && self.spend_memory(zones * ZONE_BYTES, at)
    }

    /// Returns `false` if loading must stop, which it must if `bytes` more do not fit.
    fn spend_memory(&mut self, bytes: usize, at: &SourcePosition) -> bool {
        if let Err(error) = self.budget.memory.spend(bytes) {
            self.stop(ConfigError::parsing(at, error.to_string()));
        }
        !self.has_stopped()
    }
}

/// Counts the zones of all server block keys, and the reverse zones that address ranges in
/// directives expand to, against the limit on zones.
pub fn count_written_zones(blocks: &[RawServerBlock], sink: &mut Diagnostics) {
    for block in blocks {
        let addresses = block
            .directives
            .iter()
            .filter(|directive| directive.name.text == "bind")
            .map(|bind| bind.arguments.len())
            .sum::<usize>()
            .max(1);
        for key in &block.keys {
            let zones = zones_of_range(key).unwrap_or(1);
            if !sink.count_zones(zones.saturating_mul(addresses), &key.position) {
                return;
            }
        }
        for directive in &block.directives {
            let words = directive
                .block
                .iter()
                .flatten()
                .filter(|property| !is_address_list(&property.name.text))
                .flat_map(|property| &property.arguments);
            for word in directive.arguments.iter().chain(words) {
                if zones_of_range(word).is_some_and(|it| !sink.count_zones(it, &word.position)) {
                    return;
                }
            }
        }
    }
}

fn is_address_list(property: &str) -> bool {
    ADDRESS_LISTS
        .iter()
        .any(|name| property.eq_ignore_ascii_case(name))
}

fn zones_of_range(word: &Token) -> Option<usize> {
    let zone = crate::zone::ZoneSpec::split(&word.text).ok()?.zone;
    zone.parse::<IpNet>().ok().map(reverse_zone_count)
}
