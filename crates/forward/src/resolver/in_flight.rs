//! The questions that are in flight: equal ones are asked once (singleflight).
//!
//! Whoever asks what is being asked already waits for the same answer. That
//! spares upstreams a flood when a popular name expires, and takes from a
//! forger the many equal queries that one of many guesses would match
//! (RFC 5452 §5, birthday attacks).
//!
//! A question belongs to no client: it is asked for as long as anybody waits for
//! the answer, and given up with the last one. Where a [`crate::Lane`] asks, the
//! lane tells those who have asked the same, or hands the question over to them.

use std::fmt;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::Duration;

use foldhash::quality::RandomState;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::future::Shared;
use futures_util::future::WeakShared;
use hashbrown::HashTable;
use slab::Slab;
use smallvec::SmallVec;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::ForwardAnswer;
use crate::ForwardError;
use crate::Question;
use crate::Transport;
use crate::resolver::loop_timer::LoopCheckTimer;

/// What comes of a question.
pub(crate) type FetchResult = Result<ForwardAnswer, ForwardError>;

/// All that shapes the query to an upstream, as octets.
type InFlightKey = SmallVec<[u8; 64]>;

/// Asks one question, polled by those who wait for the answer.
type FetchFuture = BoxFuture<'static, FetchResult>;

/// The questions in flight: no more than there are callers.
#[derive(Default)]
pub(crate) struct InFlightQueries {
    /// The questions, by key.
    table: Mutex<InFlightTable>,
}

/// The part of [`InFlight`] under the lock. Nobody drops an [`Asking`] while
/// holding the lock: with the last clone, the question is removed.
#[derive(Default)]
struct InFlightTable {
    /// Number of the latest entry.
    latest: u64,
    /// Seeded by chance: names come from the network, and nobody is to provoke
    /// collisions.
    hasher: RandomState,
    /// The questions. The index of one that has ended is used for the next one,
    /// so that few cache lines are written to, again and again.
    entries: Slab<InFlightEntry>,
    /// Indexes of the entries, by the hash of their key.
    indexes: HashTable<usize>,
}

/// A question in flight.
struct InFlightEntry {
    /// The question.
    key: InFlightKey,
    /// Hash of the key.
    hash: u64,
    /// Tells the entry from a later one for the same question.
    number: u64,
    /// Who asks.
    driver: QueryDriver,
}

/// Who asks a question.
enum QueryDriver {
    /// All who wait for the answer, together.
    Shared {
        /// The future that they poll.
        future: WeakShared<FetchFuture>,
        /// Tells when the question is suspicious.
        timer: Arc<LoopCheckTimer>,
    },
    /// A lane.
    Inline {
        /// When the lane asked.
        since: Instant,
        /// Those who have asked the same since, if there are any.
        followers: Option<Box<InlineFollowers>>,
    },
}

/// Those who wait for the answer to a question that a lane asks.
struct InlineFollowers {
    /// Where they receive it.
    senders: Vec<oneshot::Sender<FetchResult>>,
    /// Tells when the question is suspicious.
    timer: LoopCheckTimer,
}

/// What a client waits for whose question is in flight already.
enum JoinedQuery {
    /// What all who ask the same poll together.
    Shared(Shared<FetchFuture>),
    /// What a lane sends.
    Inline(oneshot::Receiver<FetchResult>),
}

/// Removes a question when it has its answer, or is given up.
#[derive(Debug)]
pub(crate) struct InFlightGuard {
    /// Where the question is.
    in_flight: Arc<InFlightQueries>,
    /// Hash of the question.
    hash: u64,
    /// Number of the entry; 0 once it is removed.
    number: u64,
}

// === impl InFlight ===

impl InFlightQueries {
    /// Waits for the answer to a question that is in flight, or asks it. `ask`
    /// gets the timer that tells when the question is suspicious; `suspicion` is
    /// how long after the beginning that is for this client.
    pub(crate) async fn join<A>(
        self: &Arc<Self>,
        question: &Question,
        loop_check_delay: impl Fn() -> Duration,
        start: impl FnOnce(Arc<LoopCheckTimer>) -> A,
    ) -> FetchResult
    where
        A: Future<Output = FetchResult> + Send + 'static,
    {
        let key = key(question);
        let mut has_followed = false;
        let future = loop {
            let receiver = {
                let mut table = self.lock();
                let hash = table.hash(&key);
                match table
                    .find(hash, &key)
                    .and_then(|it| it.join(&loop_check_delay))
                {
                    Some(JoinedQuery::Shared(future)) => break future,
                    Some(JoinedQuery::Inline(receiver)) if !has_followed => receiver,
                    _ => break table.begin(self, hash, key, LoopCheckTimer::default(), start),
                }
            };
            if let Ok(outcome) = receiver.await {
                return outcome;
            }
            // The lane has handed the question over, or given it up. Whoever was
            // let down once does not rely on a lane again.
            has_followed = true;
        };
        future.await
    }

    /// Adds a question that a lane asks, unless it is in flight already.
    pub(crate) fn begin_inline(
        self: &Arc<Self>,
        question: &Question,
        now: Instant,
    ) -> Option<InFlightGuard> {
        let key = key(question);
        let mut table = self.lock();
        let (hash, number) = (table.hash(&key), table.next_number());
        let driver = QueryDriver::Inline {
            since: now,
            followers: None,
        };
        let future = match table.find(hash, &key) {
            None => {
                table.insert(InFlightEntry {
                    key,
                    hash,
                    number,
                    driver,
                });
                None
            }
            Some(entry) => {
                let future = match &entry.driver {
                    QueryDriver::Inline { .. } => return None,
                    QueryDriver::Shared { future, .. } => future.upgrade(),
                };
                if future.is_none() {
                    (entry.number, entry.driver) = (number, driver);
                }
                future
            }
        };
        drop(table);
        // This may be the last clone, which is dropped without the lock.
        if future.is_some() {
            return None;
        }
        Some(InFlightGuard {
            in_flight: Arc::clone(self),
            hash,
            number,
        })
    }

    /// The table.
    fn lock(&self) -> MutexGuard<'_, InFlightTable> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for InFlightQueries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InFlight")
            .field("entries", &self.lock().entries.len())
            .finish_non_exhaustive()
    }
}

// === impl Table ===

impl InFlightTable {
    /// Adds a question that is asked by those who wait for the answer.
    fn begin<A>(
        &mut self,
        in_flight: &Arc<InFlightQueries>,
        hash: u64,
        key: InFlightKey,
        timer: LoopCheckTimer,
        start: impl FnOnce(Arc<LoopCheckTimer>) -> A,
    ) -> Shared<FetchFuture>
    where
        A: Future<Output = FetchResult> + Send + 'static,
    {
        let number = self.next_number();
        let guard = InFlightGuard {
            in_flight: Arc::clone(in_flight),
            hash,
            number,
        };
        let timer = Arc::new(timer);
        // Not in a block that awaits it: that would have room for it twice.
        let future = start(Arc::clone(&timer)).inspect(move |_| drop(guard));
        let shared = future.boxed().shared();
        if let Some(future) = shared.downgrade() {
            let entry = InFlightEntry {
                key,
                hash,
                number,
                driver: QueryDriver::Shared { future, timer },
            };
            match self.find(hash, &entry.key) {
                None => self.insert(entry),
                Some(before) => *before = entry,
            }
        }
        shared
    }

    /// The hash of a question.
    fn hash(&self, key: &[u8]) -> u64 {
        self.hasher.hash_one(key)
    }

    /// The entry with a key, if there is one.
    fn find(&mut self, hash: u64, key: &InFlightKey) -> Option<&mut InFlightEntry> {
        let is_it = |&index: &usize| self.entries.get(index).is_some_and(|it| it.key == *key);
        let index = self.indexes.find(hash, is_it).copied()?;
        self.entries.get_mut(index)
    }

    /// Adds an entry whose key is new.
    fn insert(&mut self, entry: InFlightEntry) {
        let hash = entry.hash;
        let index = self.entries.insert(entry);
        let hash_of = |&index: &usize| self.entries.get(index).map_or(0, |it| it.hash);
        self.indexes.insert_unique(hash, index, hash_of);
    }

    /// A number that no other entry has.
    fn next_number(&mut self) -> u64 {
        self.latest += 1;
        self.latest
    }

    /// Removes the entry with a number, if it is there.
    fn remove(&mut self, hash: u64, number: u64) -> Option<InFlightEntry> {
        let is_it = |&index: &usize| {
            let entry = self.entries.get(index);
            entry.is_some_and(|it| it.number == number)
        };
        let (index, _) = self.indexes.find_entry(hash, is_it).ok()?.remove();
        self.entries.try_remove(index)
    }
}

// === impl Entry ===

impl InFlightEntry {
    /// What a client who asks the same waits for, if anybody is still asking.
    /// `suspicion` is how long after the beginning the question is suspicious.
    fn join(&mut self, loop_check_delay: impl Fn() -> Duration) -> Option<JoinedQuery> {
        let (wait, timer) = match &mut self.driver {
            QueryDriver::Shared { future, timer } => {
                (JoinedQuery::Shared(future.upgrade()?), &**timer)
            }
            QueryDriver::Inline { since, followers } => {
                let followers = followers.get_or_insert_with(|| InlineFollowers::since(*since));
                let (sender, receiver) = oneshot::channel();
                followers.senders.push(sender);
                (JoinedQuery::Inline(receiver), &followers.timer)
            }
        };
        timer.shorten(loop_check_delay());
        Some(wait)
    }
}

// === impl Followers ===

impl InlineFollowers {
    /// No followers yet, of a question that is asked since then.
    fn since(since: Instant) -> Box<Self> {
        Box::new(Self {
            senders: Vec::new(),
            timer: LoopCheckTimer::since(since),
        })
    }
}

// === impl InFlightGuard ===

impl InFlightGuard {
    /// Sends what came of the question to those who asked the same.
    pub(crate) fn complete(mut self, outcome: impl Fn() -> FetchResult) {
        if let Some(InFlightEntry { driver, .. }) = self.remove()
            && let QueryDriver::Inline { followers, .. } = driver
            && let Some(followers) = followers
        {
            for sender in followers.senders {
                // A follower that has left needs no answer.
                let _: Result<(), _> = sender.send(outcome());
            }
        }
    }

    /// Hands the question over to those who wait for the answer: from now on `ask`
    /// asks it. Where somebody else has begun to ask the same, `ask` goes on by
    /// itself.
    pub(crate) async fn hand_over<A>(
        mut self,
        start: impl FnOnce(Arc<LoopCheckTimer>) -> A,
    ) -> FetchResult
    where
        A: Future<Output = FetchResult> + Send + 'static,
    {
        let in_flight = Arc::clone(&self.in_flight);
        let future = {
            let mut table = in_flight.lock();
            match table.remove(self.hash, std::mem::take(&mut self.number)) {
                Some(InFlightEntry {
                    key,
                    driver: QueryDriver::Inline { since, followers },
                    ..
                }) => {
                    let followers = followers.unwrap_or_else(|| InlineFollowers::since(since));
                    let InlineFollowers { senders, timer } = *followers;
                    Ok((
                        table.begin(&in_flight, self.hash, key, timer, start),
                        senders,
                    ))
                }
                _ => Err(start),
            }
        };
        match future {
            Ok((future, senders)) => {
                // Without their senders, the followers come back and share it.
                drop(senders);
                future.await
            }
            // Boxed, as the other is: few come here, and the future of every query
            // has room for it.
            Err(start) => start(Arc::default()).boxed().await,
        }
    }

    /// Removes the question.
    fn remove(&mut self) -> Option<InFlightEntry> {
        let number = std::mem::take(&mut self.number);
        self.in_flight.lock().remove(self.hash, number)
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        if self.number != 0 {
            // The followers are woken without the lock.
            drop(self.remove());
        }
    }
}

/// All that shapes the query to an upstream.
fn key(question: &Question) -> InFlightKey {
    let flags = [
        question.dnssec_ok,
        question.checking_disabled,
        question.recursion_desired,
        question.transport == Transport::Tcp,
    ];
    let flags = flags
        .iter()
        .fold(0, |octet, &is_set| octet << 1 | u8::from(is_set));
    let [t0, t1] = question.qtype.0.to_be_bytes();
    let [c0, c1] = question.qclass.0.to_be_bytes();
    let mut key = InFlightKey::from_slice(question.qname.as_wire());
    key.extend_from_slice(&[t0, t1, c0, c1, flags]);
    key.extend_from_slice(question.options.as_deref().unwrap_or_default());
    key
}

#[cfg(test)]
mod tests {
    use portolan_proto::Class;
    use portolan_proto::Rtype;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn identical_queries_are_sent_once() {
        let in_flight = Arc::new(InFlightQueries::default());
        let (done, waiting) = oneshot::channel();
        let question = question("a.example");
        let first = in_flight.join(&question, unused, |_| async { waiting.await.unwrap() });
        let second = in_flight.join(&question, unused, |_| async { panic!("asked twice") });
        let answer = async { done.send(failure("heard")).unwrap() };
        let (first, second, ()) = tokio::join!(first, second, answer);
        assert_eq!(first.unwrap_err().message, "heard");
        assert_eq!(second.unwrap_err().message, "heard");
        assert_eq!(in_flight.lock().entries.len(), 0);
    }

    #[tokio::test]
    async fn the_shortest_loop_check_delay_wins() {
        let in_flight = Arc::new(InFlightQueries::default());
        let (done, waiting) = oneshot::channel();
        let question = question("a.example");
        let (timer_tx, mut shared_timer) = oneshot::channel();
        let first = in_flight.join(&question, unused, |timer| {
            timer_tx.send(timer).unwrap();
            async { waiting.await.unwrap() }
        });
        let mut first = Box::pin(first);
        assert!((&mut first).now_or_never().is_none());
        let shared_timer = shared_timer.try_recv().unwrap();
        assert_eq!(shared_timer.due(), None);
        for (seconds, least) in [(3, 3), (1, 1), (2, 1)] {
            let loop_check_delay = || Duration::from_secs(seconds);
            let timer = in_flight.join(&question, loop_check_delay, |_| std::future::pending());
            assert!(timer.now_or_never().is_none());
            assert_eq!(shared_timer.due(), Some(Duration::from_secs(least)));
        }
        done.send(failure("heard")).unwrap();
        first.await.unwrap_err();
    }

    #[tokio::test]
    async fn the_first_caller_may_cancel() {
        let in_flight = Arc::new(InFlightQueries::default());
        let (done, waiting) = oneshot::channel();
        let question = question("a.example");
        let mut first =
            Box::pin(in_flight.join(&question, unused, |_| async { waiting.await.unwrap() }));
        assert!((&mut first).now_or_never().is_none());
        let second = in_flight.join(&question, unused, |_| async { panic!("asked twice") });
        let leave = async {
            drop(first);
            done.send(failure("heard")).unwrap();
        };
        let (second, ()) = tokio::join!(second, leave);
        assert_eq!(second.unwrap_err().message, "heard");
    }

    #[tokio::test]
    async fn a_query_that_all_callers_cancelled_is_sent_again() {
        let in_flight = Arc::new(InFlightQueries::default());
        let question = question("a.example");
        let first = in_flight.join(&question, unused, |_| std::future::pending());
        assert!(first.now_or_never().is_none());
        assert_eq!(in_flight.lock().entries.len(), 0);
        let second = in_flight
            .join(&question, unused, |_| async { failure("heard") })
            .await;
        assert_eq!(second.unwrap_err().message, "heard");
    }

    #[test]
    fn everything_sent_upstream_is_in_the_key() {
        let base = question("a.example");
        let mut keys = vec![key(&base)];
        for change in [
            |q: &mut Question| q.qtype = Rtype::AAAA,
            |q: &mut Question| *q = question("b.example"),
            |q: &mut Question| q.dnssec_ok = true,
            |q: &mut Question| q.checking_disabled = true,
            |q: &mut Question| q.recursion_desired = false,
            |q: &mut Question| q.transport = Transport::Tcp,
        ] {
            let mut other = base.clone();
            change(&mut other);
            keys.push(key(&other));
        }
        let count = keys.len();
        keys.sort();
        keys.dedup();
        assert_eq!(keys.len(), count);
        assert_eq!(key(&question("A.Example")), key(&base));
    }

    /// For those that nobody listens to.
    fn unused() -> Duration {
        Duration::ZERO
    }

    /// A question for an address.
    fn question(name: &str) -> Question {
        Question::new(&name.parse().unwrap(), Rtype::A, Class::IN)
    }

    /// An outcome that is told by its text.
    fn failure(text: &str) -> FetchResult {
        Err(ForwardError::unreachable(text.to_owned()))
    }
}
