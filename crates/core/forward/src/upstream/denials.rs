//! Finds an upstream that denies every name with NXDOMAIN or 0.0.0.0, as a filter with a wrong rule does.
//!
//! Such an upstream passes all health checks. Many denials in a row are common too, so they only
//! prompt queries for names that certainly exist.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use portolan_proto::{Class, Message, Rcode, Rtype, Section};
use tokio::time::Instant;

use super::{CONTROL_TIMEOUT, Upstream};
use crate::Question;

/// An upstream's denials since its last other usable response.
#[derive(Debug, Default)]
pub(super) struct DenialStreak {
    count: AtomicU32,
    is_confirmed: AtomicBool,
}

/// The number of denials in a row after which the upstream is tested.
const MIN_DENIALS: u32 = 10;

/// Some forwarders treat the root specially, so a top-level domain is tried as well.
const EXISTING_NAMES: [(&str, Rtype); 2] = [(".", Rtype::NS), ("com.", Rtype::A)];

impl Upstream {
    /// Returns whether the upstream denies names that certainly exist.
    pub(crate) fn denies_everything(&self) -> bool {
        self.denials.is_confirmed.load(Ordering::Relaxed)
    }

    /// Counts a usable response.
    #[inline]
    pub(super) fn count_denial(&self, response: &Message) {
        let count = &self.denials.count;
        if self.settings.is_for_all_names && is_denial(response) {
            if count.fetch_add(1, Ordering::Relaxed) == MIN_DENIALS - 1 {
                self.settings.monitor_wakeup.notify_one();
            }
        // A filter may give empty responses for the types other than A and AAAA.
        } else if count.load(Ordering::Relaxed) > 0 && first_answer(response).is_some() {
            self.denials.reset();
        }
    }

    /// Tests the upstream if it has denied many names in a row. `max_fails 0` turns that off.
    pub(crate) async fn test_denials(&self) {
        let count = || self.denials.count.load(Ordering::Relaxed);
        if self.settings.max_fails == 0 || count() < MIN_DENIALS {
            return;
        }
        for (name, qtype) in EXISTING_NAMES {
            let Ok(name) = name.parse() else { continue };
            let mut question = Question::new(&name, qtype, Class::IN);
            question.recursion_desired = true;
            match self
                .query(&question, Instant::now() + CONTROL_TIMEOUT)
                .await
            {
                Ok(response) if is_denial(&response) => {
                    return self
                        .denials
                        .is_confirmed
                        .store(count() > 0, Ordering::Relaxed);
                }
                Ok(_) => {}
                // A lost packet proves nothing.
                Err(_) => return,
            }
        }
        self.denials.reset();
    }
}

impl DenialStreak {
    fn reset(&self) {
        self.count.store(0, Ordering::Relaxed);
        self.is_confirmed.store(false, Ordering::Relaxed);
    }
}

#[inline]
fn is_denial(response: &Message) -> bool {
    response.rcode() == Rcode::NXDOMAIN
        || first_answer(response).is_some_and(|rdata| rdata == [0; 4] || rdata == [0; 16])
}

#[inline]
fn first_answer(response: &Message) -> Option<&[u8]> {
    let first = response
        .records()
        .next()
        .filter(|record| record.section == Section::Answer);
    first.map(|record| record.rdata())
}
