//! The start of a server, when sources have not loaded all names yet.
//!
//! A server that starts is asked at once, by clients that have waited for it. If it
//! denied a name whose source has not reported, clients would keep that for as long
//! as the TTL says. So queries for unknown names wait for a moment, and responses
//! have short TTLs until all sources have loaded.

use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering;
use std::time::Duration;

use portolan_proto::HEADER_LEN;
use portolan_proto::Message;
use tokio::time::Instant;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// How far the sources of a block have come. Clones are the same.
#[derive(Clone, Debug)]
pub struct StartupProgress(Arc<StartupState>);

/// What the clones share.
#[derive(Debug)]
struct StartupState {
    /// One of the stages below.
    stage: AtomicU8,
    /// Until when unknown names wait, whoever is late to say that it is over.
    until: Instant,
    /// Cancelled once all sources have reported.
    reported: CancellationToken,
    /// When they had.
    reported_at: OnceLock<Instant>,
}

/// A source has not reported: unknown names wait.
const WAITING: u8 = 0;

/// All have reported, and some of them that they know nothing yet.
const PARTIAL: u8 = 1;

/// Everything is known.
const OVER: u8 = 2;

/// Longest TTL of a response before everything is known, in seconds.
const MAX_TTL: u32 = 5;

/// How often a query that waits looks whether its name is known by now.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

// === impl Startup ===

impl StartupProgress {
    /// Sources that have not reported yet, and are waited for `until` then.
    pub fn begin(until: Instant) -> Self {
        Self::with_stage(WAITING, until)
    }

    /// All sources have reported, or had their time.
    pub fn report(&self) {
        self.0.reported_at.get_or_init(Instant::now);
        self.0.stage.fetch_max(PARTIAL, Ordering::AcqRel);
        self.0.reported.cancel();
    }

    /// Everything is known, or will not be soon.
    pub fn finish(&self) {
        self.0.reported_at.get_or_init(Instant::now);
        self.0.stage.fetch_max(OVER, Ordering::AcqRel);
        self.0.reported.cancel();
    }

    /// Whether everything is known.
    #[inline]
    pub fn is_over(&self) -> bool {
        self.0.stage.load(Ordering::Acquire) == OVER
    }

    /// Whether a name that nobody has may turn up in a moment.
    pub fn is_waiting(&self) -> bool {
        self.0.stage.load(Ordering::Acquire) == WAITING && Instant::now() < self.0.until
    }

    /// Whether a name may turn up in a moment that was not in the table `at` some
    /// time. What sources report is in the table before they have reported.
    pub(crate) fn was_waiting(&self, at: std::time::Instant) -> bool {
        let reported_at = self.0.reported_at.get();
        self.is_waiting() || reported_at.is_some_and(|reported| at < reported.into_std())
    }

    /// Waits until it is worth to look for a name again.
    pub(crate) async fn progress(&self) {
        // Late or not, there is another look.
        drop(timeout(RETRY_INTERVAL, self.0.reported.cancelled()).await);
    }

    /// Shortens the TTLs of a response, unless everything is known.
    pub(crate) fn shorten_ttls(&self, response: &mut [u8]) {
        if self.is_over() {
            return;
        }
        // The response is one of ours: it can be read, and an OPT comes last. The copy
        // lacks the OPT, and does not count it in its header.
        let Ok(mut message) = Message::parse(response.to_vec()) else {
            return;
        };
        message.map_ttls(|ttl| ttl.min(MAX_TTL));
        let records = response.iter_mut().zip(message.wire()).skip(HEADER_LEN);
        for (octet, changed) in records {
            *octet = *changed;
        }
    }

    /// Sources that have come so far.
    fn with_stage(stage: u8, until: Instant) -> Self {
        Self(Arc::new(StartupState {
            stage: AtomicU8::new(stage),
            until,
            reported: CancellationToken::new(),
            reported_at: OnceLock::new(),
        }))
    }
}

impl Default for StartupProgress {
    /// Everything is known.
    fn default() -> Self {
        Self::with_stage(OVER, Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ttls_are_capped_until_startup_is_over() {
        let startup = StartupProgress::begin(Instant::now());
        for (stage, ttls) in [
            (WAITING, [5, 3, 300]),
            (PARTIAL, [5, 3, 300]),
            (OVER, [60, 3, 300]),
        ] {
            match stage {
                WAITING => {}
                PARTIAL => startup.report(),
                _ => startup.finish(),
            }
            let mut response = response();
            startup.shorten_ttls(&mut response);
            assert_eq!(read_ttls(&response), ttls, "{stage}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_ends_as_soon_as_all_sources_have_reported() {
        let start = Instant::now();
        let startup = StartupProgress::begin(start + RETRY_INTERVAL * 5);
        startup.progress().await;
        assert_eq!(
            (start.elapsed(), startup.is_waiting()),
            (RETRY_INTERVAL, true)
        );
        startup.report();
        startup.progress().await;
        assert_eq!(
            (start.elapsed(), startup.is_waiting()),
            (RETRY_INTERVAL, false)
        );
        let late = StartupProgress::begin(start + RETRY_INTERVAL * 5);
        tokio::time::sleep(RETRY_INTERVAL * 4).await;
        assert!(!late.is_waiting(), "nobody said that it is over");
        // No step is taken back.
        startup.finish();
        startup.report();
        assert!(startup.is_over());
    }

    /// A response with a question, two records and an OPT.
    fn response() -> Vec<u8> {
        let mut message = vec![0, 1, 0x81, 0x80, 0, 1, 0, 1, 0, 1, 0, 1];
        message.extend(b"\x01a\x04test\0\0\x01\0\x01");
        for (owner, rtype, ttl) in [
            (&b"\xc0\x0c"[..], 1, 60_u32),
            (b"\x04test\0", 1, 3),
            (b"\0", 41, 300),
        ] {
            message.extend(owner);
            message.extend([0, rtype, 0, 1]);
            message.extend(ttl.to_be_bytes());
            message.extend([0, 4, 192, 0, 2, 1]);
        }
        message
    }

    /// The TTLs of such a response.
    fn read_ttls(message: &[u8]) -> [u32; 3] {
        let at = |end: usize| {
            let ttl = &message[message.len() - end..][..4];
            u32::from_be_bytes(ttl.try_into().unwrap())
        };
        [at(15 + 20 + 10), at(15 + 10), at(10)]
    }
}
