//! Detects forwarding loops, in which an upstream sends this server's queries back to it.
//!
//! A looping query waits for itself: it comes back while still in flight, and
//! [`crate::resolver::in_flight`] makes it wait for its own answer. Many clients with the same
//! query look just like that. To distinguish the two, the server queries a marker: an unguessable
//! name just below the query name. If the marker comes back too, there is a loop.
//!
//! A marker costs an extra query to each upstream, so the server sends one only after a delay that
//! depends on the source of the duplicate: only the server itself sends from its own sockets,
//! upstreams rarely send the very query that they are processing, and most other sources are
//! clients.
//!
//! Each resolver recognizes only its own markers, so a block that forwards to another block of the
//! same server is not a loop.
//!
//! Upstreams retry failed queries, as dnsmasq does after SERVFAIL, and such a retry must not enter
//! the loop again. A marker is therefore recognized by its label even after the check has ended,
//! and a query that has looped fails immediately for [`HOLD_TIME`].

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use portolan_proto::{MAX_NAME, Name, Qname, Rtype};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::Question;
use crate::upstream::Upstream;

/// The age at which an in-flight query is checked for a forwarding loop if an identical query
/// arrives from an upstream.
pub(crate) const UPSTREAM_CHECK_DELAY: Duration = Duration::from_millis(250);

/// The age at which an in-flight query is checked for a forwarding loop if an identical query
/// arrives from a host that is not an upstream, as happens in a loop through a server with many
/// addresses. Few answers take this long, and it leaves time for a loop detection query to return.
pub(crate) const CLIENT_CHECK_DELAY: Duration = Duration::from_millis(1500);

/// The time to wait for a loop detection query (marker) to come back to this server, which is about
/// the time that the client's query has left.
const MARKER_TIMEOUT: Duration = Duration::from_millis(2500);

/// The time to wait for the other upstreams once a loop detection query (marker) has come back to
/// this server.
const OTHER_UPSTREAMS_TIMEOUT: Duration = Duration::from_millis(1000);

/// The time for which a query that has looped is not forwarded. It outlasts the attempts in flight.
const HOLD_TIME: Duration = Duration::from_secs(5);

/// Maximum number of queries that are blocked because they have looped. Further queries are checked
/// for a loop each time.
const MAX_HELD: usize = 1024;

/// The length of the label that marks a loop detection query: a random number and its keyed hash,
/// both in hexadecimal.
const LABEL_LENGTH: usize = 32;

/// Detects forwarding loops by sending marker queries, and blocks queries that have looped. Clones
/// share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoopDetector {
    inner: Arc<LoopDetectorState>,
}

#[derive(Debug, Default)]
struct LoopDetectorState {
    /// The key of the hash in the labels that mark loop detection queries.
    key: RandomState,
    /// Whether `held` has entries. It is usually empty, and then its lock is not taken.
    is_holding: AtomicBool,
    /// The queries that have looped, and when each may be forwarded again.
    held: Mutex<LoopedQueryBlocklist>,
    /// The loop detection queries (markers) that are outstanding.
    sent: Mutex<PendingLoopMarkers>,
}

/// The source and destination addresses of a query, which help to detect forwarding loops.
#[derive(Clone, Copy, Debug)]
pub struct QueryOrigin {
    /// The address that the query came from.
    pub client: SocketAddr,
    /// The local address that the query was sent to.
    pub local: IpAddr,
}

/// The outstanding loop detection queries by wire-form name, each with the notifier that wakes its
/// loop check.
type PendingLoopMarkers = HashMap<Box<[u8]>, Arc<Notify>>;

type LoopedQueryBlocklist = HashMap<(Box<[u8]>, Rtype), Instant>;

/// An unguessable query name that returns to this server if there is a forwarding loop. It is
/// unregistered on drop.
struct LoopMarker {
    loops: LoopDetector,
    name: Name,
    /// Notified when a query for the marker name comes back to this server.
    returned: Arc<Notify>,
}

/// What became of the query for a marker.
enum LoopMarkerOutcome {
    /// It came back to this server.
    Returned,
    /// The upstream responded to it.
    Answered,
    /// It failed, or could not be sent.
    Inconclusive,
}

impl LoopDetector {
    /// Creates a unique name for loop detection directly below `qname`, or below an ancestor if the
    /// name would be too long.
    fn new_marker(&self, qname: &Qname, nonce: u64) -> Option<LoopMarker> {
        let name = prepend_label(qname.as_wire(), &self.marker_label(nonce))?;
        let returned = Arc::new(Notify::new());
        self.inner
            .sent
            .lock()
            .insert(name.as_wire().into(), Arc::clone(&returned));
        Some(LoopMarker {
            loops: self.clone(),
            name,
            returned,
        })
    }

    /// Checks for a forwarding loop by querying each upstream for a unique marker name. Returns
    /// `true` if such a query comes back to this server and no upstream answers the one sent to it.
    pub(super) async fn detect(&self, upstreams: &[Arc<Upstream>], question: &Question) -> bool {
        let started = Instant::now();
        let deadline = started + MARKER_TIMEOUT;
        let mut checks: FuturesUnordered<_> = upstreams
            .iter()
            .map(|upstream| self.send_marker(upstream, question, deadline))
            .collect();

        let mut has_loop = false;
        let mut until = deadline;
        while let Ok(Some(outcome)) = timeout_at(until, checks.next()).await {
            match outcome {
                LoopMarkerOutcome::Returned => {
                    has_loop = true;
                    // From now on, wait for silent upstreams only as long as answers usually take.
                    until = deadline.min(started + OTHER_UPSTREAMS_TIMEOUT);
                }
                LoopMarkerOutcome::Answered => return false,
                LoopMarkerOutcome::Inconclusive => {}
            }
        }

        if has_loop {
            self.hold(question, Instant::now());
        }
        has_loop
    }

    /// Queries one upstream for a new marker, and waits until that comes back or the query ends.
    async fn send_marker(
        &self,
        upstream: &Arc<Upstream>,
        question: &Question,
        deadline: Instant,
    ) -> LoopMarkerOutcome {
        let Some(marker) = self.new_marker(&question.qname, rand::random()) else {
            return LoopMarkerOutcome::Inconclusive;
        };
        let marked = question.with_name(&marker.name);
        tokio::select! {
            biased;
            () = marker.returned.notified() => {
                upstream.record_loop();
                LoopMarkerOutcome::Returned
            }
            response = upstream.query(&marked, deadline) => match response {
                Ok(_) => LoopMarkerOutcome::Answered,
                Err(_) => LoopMarkerOutcome::Inconclusive,
            },
        }
    }

    /// Returns whether a query must not be forwarded, because it is one of this server's loop
    /// detection queries or has just looped. Notifies the loop check that waits for it.
    pub(crate) fn intercepts(&self, question: &Question, now: Instant) -> bool {
        if !self.is_marker(&question.qname) {
            return self.is_held(question, now);
        }
        if let Some(returned) = self.inner.sent.lock().get(question.qname.as_wire()) {
            returned.notify_one();
        }
        true
    }

    fn marker_label(&self, nonce: u64) -> String {
        format!("{nonce:016x}{:016x}", self.inner.key.hash_one(nonce))
    }

    fn is_marker(&self, qname: &Qname) -> bool {
        let label = match qname.as_wire().split_first() {
            Some((&length, rest)) if usize::from(length) == LABEL_LENGTH => {
                rest.get(..LABEL_LENGTH)
            }
            _ => None,
        };
        let nonce = label.and_then(|label| {
            let digits = std::str::from_utf8(label.get(..LABEL_LENGTH / 2)?).ok()?;
            u64::from_str_radix(digits, 16).ok()
        });
        nonce.is_some_and(|nonce| label == Some(self.marker_label(nonce).as_bytes()))
    }

    fn hold(&self, question: &Question, now: Instant) {
        self.with_held(|held| {
            held.retain(|_, until| now < *until);
            if held.len() < MAX_HELD {
                held.insert(blocklist_key_for(question), now + HOLD_TIME);
            }
        });
    }

    fn is_held(&self, question: &Question, now: Instant) -> bool {
        self.inner.is_holding.load(Ordering::Acquire)
            && self.with_held(|held| {
                if held.values().all(|until| now >= *until) {
                    held.clear();
                }
                held.get(&blocklist_key_for(question))
                    .is_some_and(|until| now < *until)
            })
    }

    fn with_held<R>(&self, change: impl FnOnce(&mut LoopedQueryBlocklist) -> R) -> R {
        let mut held = self.inner.held.lock();
        let result = change(&mut held);
        self.inner
            .is_holding
            .store(!held.is_empty(), Ordering::Release);
        result
    }
}

impl QueryOrigin {
    /// Returns the client's address, unless it equals the local address. In that case the sender
    /// runs on this host and is usually a client.
    pub(crate) fn remote_address(&self) -> Option<IpAddr> {
        let client = self.client.ip().to_canonical();
        (client != self.local.to_canonical()).then_some(client)
    }
}

impl Drop for LoopMarker {
    fn drop(&mut self) {
        self.loops.inner.sent.lock().remove(self.name.as_wire());
    }
}

/// Returns the key under which a looped query is blocked: its name and type. The type is included
/// because an upstream may send only some query types back to this server.
fn blocklist_key_for(question: &Question) -> (Box<[u8]>, Rtype) {
    (question.qname.as_wire().into(), question.qtype)
}

/// Prepends `label` to a name, dropping leading labels until the result fits.
fn prepend_label(mut wire: &[u8], label: &str) -> Option<Name> {
    while wire.len() + label.len() + 1 > MAX_NAME {
        let (length, rest) = wire.split_first()?;
        wire = rest.get(usize::from(*length)..)?;
    }
    let mut octets = vec![u8::try_from(label.len()).ok()?];
    octets.extend_from_slice(label.as_bytes());
    octets.extend_from_slice(wire);
    Name::from_wire(&octets).ok()
}

#[cfg(test)]
mod tests {
    use portolan_proto::Class;

    use super::*;

    #[test]
    fn a_marker_is_recognized_after_its_check_and_only_by_its_resolver() {
        let loops = LoopDetector::default();
        let now = Instant::now();
        let marker = loops.new_marker(&qname("app.example.org"), 7).unwrap();
        let marked = Question::new(&marker.name, Rtype::A, Class::IN);
        assert!(marker.name.to_string().ends_with(".app.example.org."));
        assert!(loops.intercepts(&marked, now));
        drop(marker);
        assert!(loops.intercepts(&marked, now));
        assert!(!LoopDetector::default().intercepts(&marked, now));
        assert!(!loops.is_marker(&qname("app.example.org")));
        assert!(!loops.is_marker(&qname(&"7".repeat(LABEL_LENGTH))));
    }

    #[test]
    fn a_query_that_has_looped_is_held_for_a_while() {
        let loops = LoopDetector::default();
        let now = Instant::now();
        let name = "x.lan".parse().unwrap();
        let [looped, other] = [Rtype::AAAA, Rtype::A].map(|it| Question::new(&name, it, Class::IN));
        loops.hold(&looped, now);
        assert!(loops.intercepts(&looped, now));
        assert!(!loops.intercepts(&other, now));
        assert!(!loops.intercepts(&looped, now + HOLD_TIME));
    }

    #[test]
    fn a_long_name_is_shortened_to_fit_the_marker() {
        let long = format!("{}.example", vec!["a".repeat(60); 4].join("."));
        let name = prepend_label(qname(&long).as_wire(), &"f".repeat(LABEL_LENGTH)).unwrap();
        assert!(name.as_wire().len() <= MAX_NAME);
        assert!(name.to_string().ends_with(".example."));
    }

    fn qname(name: &str) -> Qname {
        Qname::from(&name.parse::<Name>().unwrap())
    }
}
