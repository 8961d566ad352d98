//! Detects forwarding loops: upstreams that ask this server what it asks them.
//!
//! A question in a loop waits for itself: it comes back while it is being asked,
//! and [`crate::resolver::in_flight`] has it wait for the answer that it is to
//! bring. Many clients with one question look the same. To tell a loop from
//! these, the server asks for a marker: a name that nobody can guess, just below
//! the one in question. If the marker comes back too, there is a loop.
//!
//! A marker costs another query to each upstream. So the server waits before it
//! sends one, for a time that depends on who asks: nobody else sends from the
//! server's own sockets, few upstreams ask what they are just being asked, and
//! most of all others are clients.
//!
//! Each resolver knows its own markers alone: a block that forwards to another
//! block of the same server is no loop.
//!
//! Upstreams repeat queries that fail, as dnsmasq does after SERVFAIL. Such a repetition must not
//! enter the loop again. A marker is therefore recognized by its label, even after the check has
//! ended, and a question that has looped fails at once for [`HOLD`].

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use portolan_proto::MAX_NAME;
use portolan_proto::Name;
use portolan_proto::Qname;
use portolan_proto::Rtype;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio::time::timeout_at;

use crate::Question;
use crate::upstream::Upstream;

/// How long after its beginning a question is suspicious that an upstream asks
/// too.
pub(crate) const UPSTREAM_CHECK_DELAY: Duration = Duration::from_millis(250);

/// How long after its beginning a question is suspicious that anybody else asks
/// too, as it happens in a loop through a server with many addresses. Few answers
/// take as long, and there is enough time left for a marker to come back.
pub(crate) const CLIENT_CHECK_DELAY: Duration = Duration::from_millis(1500);

/// How long a marker is waited for: about as long as the question itself still
/// has.
const MARKER_TIMEOUT: Duration = Duration::from_millis(2500);

/// How long the other upstreams are waited for once a marker has come back.
const OTHER_UPSTREAMS_TIMEOUT: Duration = Duration::from_millis(1000);

/// How long a question that has looped is not forwarded. This outlasts the attempts in flight.
const HOLD_TIME: Duration = Duration::from_secs(5);

/// The most questions that are held. Beyond it, a question is checked again each time.
const MAX_HELD: usize = 1024;

/// The length of a marker's label: a random number and its keyed hash, both in hexadecimal.
const LABEL_LENGTH: usize = 32;

/// The markers that are out. Cloning shares them.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoopDetector {
    /// The markers.
    inner: Arc<LoopDetectorState>,
}

/// What clones share.
#[derive(Debug, Default)]
struct LoopDetectorState {
    /// The key of the hash in the labels of markers.
    key: RandomState,
    /// Whether `held` has entries. As a rule it has none, and then its lock is not taken.
    is_holding: AtomicBool,
    /// The questions that have looped, and when each may be forwarded again.
    held: Mutex<HeldQueries>,
    /// The markers.
    sent: Mutex<PendingMarkers>,
}

/// Who asks a question, as far as that hints at a forwarding loop.
#[derive(Clone, Copy, Debug)]
pub struct QueryOrigin {
    /// Where the query came from.
    pub client: SocketAddr,
    /// The address it was sent to.
    pub local: IpAddr,
}

/// Who waits for a marker, by its name in wire form.
type PendingMarkers = HashMap<Box<[u8]>, Arc<Notify>>;

type HeldQueries = HashMap<(Box<[u8]>, Rtype), Instant>;

/// A name that comes back if there is a loop.
struct LoopMarker {
    /// All markers that are out.
    loops: LoopDetector,
    /// The name.
    name: Name,
    /// Notified when the marker comes back.
    returned: Arc<Notify>,
}

// === impl Loops ===

impl LoopDetector {
    /// Makes a marker just below a name, or beside it where that would be too
    /// long.
    fn new_marker(&self, qname: &Qname, nonce: u64) -> Option<LoopMarker> {
        let name = prepend_label(qname.as_wire(), &self.label(nonce))?;
        let returned = Arc::new(Notify::new());
        self.lock()
            .insert(name.as_wire().into(), Arc::clone(&returned));
        Some(LoopMarker {
            loops: self.clone(),
            name,
            returned,
        })
    }

    /// Asks some upstreams for markers. There is a loop if one comes back, and no
    /// upstream answers for its own.
    pub(super) async fn detect(&self, upstreams: &[Arc<Upstream>], question: &Question) -> bool {
        let started = Instant::now();
        let deadline = started + MARKER_TIMEOUT;
        let check = async |upstream: &Arc<Upstream>| {
            let marker = self.new_marker(&question.qname, rand::random())?;
            let marked = question.with_name(&marker.name);
            tokio::select! {
                biased;
                () = marker.returned.notified() => {
                    upstream.looped();
                    Some(true)
                }
                responds = upstream.responds(&marked, deadline) => responds.then_some(false),
            }
        };
        let mut checks: FuturesUnordered<_> = upstreams.iter().map(check).collect();
        let mut found = false;
        // Once a marker has come back, silent upstreams are waited for no longer
        // than answers usually take.
        let mut until = deadline;
        while let Ok(Some(seen)) = timeout_at(until, checks.next()).await {
            match seen {
                Some(true) => {
                    found = true;
                    until = deadline.min(started + OTHER_UPSTREAMS_TIMEOUT);
                }
                Some(false) => return false,
                None => {}
            }
        }
        if found {
            self.hold(question, Instant::now());
        }
        found
    }

    /// Returns whether a question must not be forwarded, because it is for a marker or has just
    /// looped. The check that waits for the marker is notified.
    pub(crate) fn intercepts(&self, question: &Question, now: Instant) -> bool {
        if !self.is_marker(&question.qname) {
            return self.is_held(question, now);
        }
        if let Some(returned) = self.lock().get(question.qname.as_wire()) {
            returned.notify_one();
        }
        true
    }

    fn label(&self, nonce: u64) -> String {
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
        nonce.is_some_and(|nonce| label == Some(self.label(nonce).as_bytes()))
    }

    fn hold(&self, question: &Question, now: Instant) {
        self.with_held(|held| {
            held.retain(|_, until| now < *until);
            if held.len() < MAX_HELD {
                held.insert(held_key(question), now + HOLD_TIME);
            }
        });
    }

    fn is_held(&self, question: &Question, now: Instant) -> bool {
        self.inner.is_holding.load(Ordering::Acquire)
            && self.with_held(|held| {
                if held.values().all(|until| now >= *until) {
                    held.clear();
                }
                held.get(&held_key(question))
                    .is_some_and(|until| now < *until)
            })
    }

    fn with_held<R>(&self, change: impl FnOnce(&mut HeldQueries) -> R) -> R {
        let mut held = self
            .inner
            .held
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let result = change(&mut held);
        self.inner
            .is_holding
            .store(!held.is_empty(), Ordering::Release);
        result
    }

    /// The names.
    fn lock(&self) -> MutexGuard<'_, PendingMarkers> {
        self.inner
            .sent
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Asker ===

impl QueryOrigin {
    /// Where it asks from, if that is not where it asks: what runs on this
    /// host has one address with this server, and is mostly a client.
    pub(crate) fn remote_address(&self) -> Option<IpAddr> {
        let client = self.client.ip().to_canonical();
        (client != self.local.to_canonical()).then_some(client)
    }
}

// === impl Marker ===

impl Drop for LoopMarker {
    fn drop(&mut self) {
        self.loops.lock().remove(self.name.as_wire());
    }
}

/// The type is part of the key, because an upstream may send only some types of a name back.
fn held_key(question: &Question) -> (Box<[u8]>, Rtype) {
    (question.qname.as_wire().into(), question.qtype)
}

/// Returns the label, followed by as much of a name as there is room for.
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
        let (loops, now) = (LoopDetector::default(), Instant::now());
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
        let (loops, now) = (LoopDetector::default(), Instant::now());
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

    /// A name that is asked for.
    fn qname(name: &str) -> Qname {
        Qname::from(&name.parse::<Name>().unwrap())
    }
}
