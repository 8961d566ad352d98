//! The properties of `cache`.

use std::time::Duration;

use super::writer::{CorefileWriter, duration_text};
use crate::notes::{ImportNotes, Importance};

/// The settings of the old server's cache that differ from Portolan's.
#[derive(Default)]
pub(crate) struct CacheDraft {
    is_off: bool,
    capacity: Option<u32>,
    max_bytes: Option<u32>,
    pub(crate) min_ttl: Option<u32>,
    pub(crate) max_ttl: Option<u32>,
    /// The time for which an expired answer is still served. Zero turns that off.
    pub(crate) stale_for: Option<Duration>,
    /// The TTL of such an answer.
    pub(crate) stale_ttl: Option<Duration>,
}

/// The defaults of the directive.
const DEFAULT_CAPACITY: u32 = 9_984;
const DEFAULT_MAX_TTL: u32 = 3_600;
const DEFAULT_MAX_DENIAL_TTL: u32 = 1_800;

/// The stale answers of the ready set-up.
const STALE_ANSWERS: [&str; 2] = [
    "# Expired answers are used if the upstreams fail or are very slow, for up to a day.",
    "serve_stale 24h verify",
];

/// The limits that leave room for lists within the 256 MiB of the ready set-up.
const MAX_CAPACITY: u32 = 50_000;
const MAX_BYTES: u32 = 48 << 20;

/// The lowest `max_size`.
const MIN_BYTES: u32 = 64 << 10;

/// The longest TTL that is imported, in seconds (RFC 8767 §4).
const MAX_TTL: u32 = 604_800;

impl CacheDraft {
    /// Sets the number of answers, which `key` has. Zero turns the cache off.
    pub(crate) fn set_capacity(&mut self, capacity: u32, key: &str, notes: &mut ImportNotes) {
        self.is_off |= capacity == 0;
        self.capacity = Some(capacity.min(MAX_CAPACITY));
        if capacity > MAX_CAPACITY {
            let advice = format_args!(
                "the cache holds {MAX_CAPACITY} answers; more need a higher memory limit"
            );
            notes.differs(Importance::Minor, key, advice);
        }
    }

    /// Sets the size in bytes, which `key` has. Zero turns the cache off.
    pub(crate) fn set_size(&mut self, bytes: u64, key: &str, notes: &mut ImportNotes) {
        self.is_off |= bytes == 0;
        self.max_bytes = Some(
            u32::try_from(bytes)
                .unwrap_or(MAX_BYTES)
                .clamp(MIN_BYTES, MAX_BYTES),
        );
        if bytes > MAX_BYTES.into() {
            let advice = format_args!(
                "the cache holds {} MiB; more need a higher memory limit",
                MAX_BYTES >> 20
            );
            notes.differs(Importance::Minor, key, advice);
        }
    }

    pub(crate) fn turn_off(&mut self) {
        self.is_off = true;
    }

    pub(super) fn write(&self, file: &mut CorefileWriter) {
        if self.is_off {
            return;
        }
        let mut properties = Vec::new();
        let capacity = self.capacity.unwrap_or(DEFAULT_CAPACITY);
        if self.min_ttl.or(self.max_ttl).is_some() {
            let min_ttl = self.min_ttl.unwrap_or(0);
            let max_ttl = self
                .max_ttl
                .unwrap_or_else(|| DEFAULT_MAX_TTL.max(min_ttl))
                .min(MAX_TTL);
            let min_ttl = min_ttl.min(max_ttl);
            properties.push(format!("success {capacity} {max_ttl} {min_ttl}"));
            if max_ttl < DEFAULT_MAX_DENIAL_TTL {
                properties.push(format!("denial {DEFAULT_CAPACITY} {max_ttl} 0"));
            }
        } else if self.capacity.is_some() {
            properties.push(format!("success {capacity}"));
        }
        properties.extend(
            self.max_bytes
                .map(|bytes| format!("max_size {}KiB", bytes >> 10)),
        );
        if let Some(duration) = self.stale_for.filter(|duration| duration.as_secs() > 0) {
            let ttl = self
                .stale_ttl
                .map(|ttl| format!(" immediate {}s", ttl.as_secs().clamp(1, MAX_TTL.into())));
            properties.push(format!(
                "serve_stale {}{}",
                duration_text(duration),
                ttl.unwrap_or_default()
            ));
            properties.push("immediate_addresses 1h".to_owned());
        } else if self.stale_for.is_none() {
            properties.extend(STALE_ANSWERS.map(str::to_owned));
        }
        file.directive("cache", properties);
    }
}
