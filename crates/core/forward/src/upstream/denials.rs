//! Finds an upstream that answers NXDOMAIN for every name, as a filter with a wrong rule does.
//!
//! Such an upstream passes all health checks. Many denials in a row are common too, so they only
//! prompt a query for names that certainly exist.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use portolan_proto::Rcode;
use tokio::time::Instant;

use super::{CONTROL_TIMEOUT, Upstream};

/// An upstream's NXDOMAIN responses since its last NOERROR.
#[derive(Debug, Default)]
pub(super) struct DenialStreak {
    count: AtomicU32,
    is_confirmed: AtomicBool,
}

/// The number of denials in a row after which the upstream is tested.
const MIN_DENIALS: u32 = 10;

/// Some forwarders treat the root specially, so a top-level domain is tried as well.
const EXISTING_NAMES: [&str; 2] = [".", "com."];

impl Upstream {
    /// Returns whether the upstream denies names that certainly exist.
    pub(crate) fn denies_everything(&self) -> bool {
        self.denials.is_confirmed.load(Ordering::Relaxed)
    }

    /// Counts the code of a usable response.
    #[inline]
    pub(super) fn count_denial(&self, rcode: Rcode) {
        let DenialStreak {
            count,
            is_confirmed,
        } = &self.denials;
        if rcode == Rcode::NXDOMAIN {
            if self.settings.is_for_all_names
                && count.fetch_add(1, Ordering::Relaxed) == MIN_DENIALS - 1
            {
                self.settings.monitor_wakeup.notify_one();
            }
        } else if count.load(Ordering::Relaxed) > 0 {
            count.store(0, Ordering::Relaxed);
            is_confirmed.store(false, Ordering::Relaxed);
        }
    }

    /// Tests the upstream if it has denied many names in a row. `max_fails 0` turns that off.
    pub(crate) async fn test_denials(&self) {
        if self.settings.max_fails == 0 || self.denials.count.load(Ordering::Relaxed) < MIN_DENIALS
        {
            return;
        }
        for name in EXISTING_NAMES.iter().filter_map(|name| name.parse().ok()) {
            let question = self.settings.control.with_name(&name);
            match self
                .query(&question, Instant::now() + CONTROL_TIMEOUT)
                .await
            {
                Ok(message) if message.rcode() == Rcode::NXDOMAIN => {
                    let has_streak = self.denials.count.load(Ordering::Relaxed) > 0;
                    return self
                        .denials
                        .is_confirmed
                        .store(has_streak, Ordering::Relaxed);
                }
                Ok(_) => {}
                // A lost packet proves nothing.
                Err(_) => return,
            }
        }
        self.count_denial(Rcode::NOERROR);
    }
}
