//! Forwards a worker's queries over connections, without a task and timers for each.
//!
//! All threads share the connections to an upstream, so the worker only writes to them. One task for each
//! worker waits for the responses, and passes them to an [`InlineOutcomeSink`]. As over UDP, a query whose
//! response is late or not final continues in the query runtime, on the connection that has it.

use std::future::poll_fn;
use std::mem;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, Sleep, sleep_until};

use super::{InlineForwardOutcome, InlineForwardRequest, MAX_PENDING};
use crate::resolver::{InlineResponseKind, InlineUpstreamQuery};
use crate::shared_task::{SharedTask, WokenTasks};
use crate::upstream::exchange::StartedExchange;
use crate::upstream::stream::started::StartedStreamExchange;
use crate::{Question, Transport};

/// The receiver of the outcomes of a worker's queries over connections. Any thread may call it.
pub trait InlineOutcomeSink<T>: Send + 'static {
    /// Takes the outcome of one query.
    fn accept(&mut self, item: T, outcome: InlineForwardOutcome);

    /// Takes the number of queries that still wait for a response.
    fn set_waiting(&mut self, count: usize);
}

/// The worker's side, which queues queries on connections.
#[derive(Debug)]
pub(super) struct StreamSender<T> {
    sent: mpsc::Sender<Box<SentQuery<T>>>,
    /// One permit for each further query that may wait.
    room: Arc<Semaphore>,
    /// The tasks that have queries to write or to wait for.
    woken: WokenTasks,
}

/// The task's side, which waits for the responses.
struct StreamReceiver<T, S> {
    sent: mpsc::Receiver<Box<SentQuery<T>>>,
    waiting: FuturesUnordered<Arrival<T>>,
    /// The time to which the timer is set, which is not after any query's. It stays set when its query is
    /// answered, because setting it costs a system call.
    next_check: Option<Instant>,
    sink: S,
}

/// A query that awaits its response.
#[derive(Debug)]
struct SentQuery<T> {
    item: T,
    inline_query: InlineUpstreamQuery,
    exchange: StartedStreamExchange,
    /// The time at which the response counts as late.
    due: Instant,
    _permit: OwnedSemaphorePermit,
}

/// A future that returns its query once the response or an error has arrived.
struct Arrival<T>(Option<Box<SentQuery<T>>>);

impl<T: InlineForwardRequest + Send + 'static> StreamSender<T> {
    /// Returns a sender, and the task that serves `sink`. That ends with the last query after the sender is
    /// dropped.
    pub(super) fn new(sink: impl InlineOutcomeSink<T>) -> (Self, SharedTask) {
        let (sent, received) = mpsc::channel(MAX_PENDING);
        let mut receiver = StreamReceiver {
            sent: received,
            waiting: FuturesUnordered::new(),
            next_check: None,
            sink,
        };
        let task = SharedTask::new(async move {
            let mut timer = pin!(sleep_until(Instant::now()));
            poll_fn(|context| receiver.poll(timer.as_mut(), context)).await;
        });
        let sender = Self {
            sent,
            room: Arc::new(Semaphore::new(MAX_PENDING)),
            woken: WokenTasks::default(),
        };
        (sender, task)
    }
}

impl<T> StreamSender<T> {
    /// Queues a query for [`Self::write_queued`], or returns `item` if there is no room for it.
    pub(super) fn queue(
        &mut self,
        question: &Question,
        item: T,
        inline_query: InlineUpstreamQuery,
        now: Instant,
    ) -> Result<(), T> {
        let Ok(permit) = Arc::clone(&self.room).try_acquire_owned() else {
            return Err(item);
        };
        let Ok(slot) = self.sent.try_reserve() else {
            return Err(item);
        };
        self.woken.collect(|| {
            let first = &inline_query.first;
            let transports = &first.upstream().transports;
            let Some(exchange) = transports.start_over_connection(question, first.edns, now) else {
                return Err(item);
            };
            inline_query.record_sent(question);
            let patience = exchange.patience(transports.round_trip(Transport::Tcp));
            slot.send(Box::new(SentQuery {
                due: first.due(now).min(now + patience),
                item,
                inline_query,
                exchange,
                _permit: permit,
            }));
            Ok(())
        })
    }

    /// Writes the queued queries to their connections.
    pub(super) fn write_queued(&mut self) {
        self.woken.poll_here();
    }
}

impl<T: InlineForwardRequest, S: InlineOutcomeSink<T>> StreamReceiver<T, S> {
    fn poll(&mut self, mut timer: Pin<&mut Sleep>, context: &mut Context<'_>) -> Poll<()> {
        let is_closed = self.take_sent(timer.as_mut(), context);
        while let Poll::Ready(Some(query)) = self.waiting.poll_next_unpin(context) {
            self.on_arrival(*query);
        }
        if self.next_check.is_some() && timer.as_mut().poll(context).is_ready() {
            self.hand_over_late(timer);
            // The timer and the remaining queries must be polled again to wake this task.
            context.waker().wake_by_ref();
        }
        self.sink.set_waiting(self.waiting.len());
        if is_closed && self.waiting.is_empty() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    /// Starts to wait for the new queries. Returns whether the sender is gone.
    fn take_sent(&mut self, mut timer: Pin<&mut Sleep>, context: &mut Context<'_>) -> bool {
        loop {
            match self.sent.poll_recv(context) {
                Poll::Ready(Some(query)) => self.wait_for(query, timer.as_mut()),
                Poll::Ready(None) => return true,
                Poll::Pending => return false,
            }
        }
    }

    fn wait_for(&mut self, query: Box<SentQuery<T>>, timer: Pin<&mut Sleep>) {
        if self.next_check.is_none_or(|check| query.due < check) {
            self.next_check = Some(query.due);
            timer.reset(query.due);
        }
        self.waiting.push(Arrival(Some(query)));
    }

    fn on_arrival(&mut self, mut query: SentQuery<T>) {
        let question = query.item.octets();
        let kind = query
            .exchange
            .response()
            .map(|(id, response)| query.inline_query.classify(question, response, id));
        let Some(InlineResponseKind::Answer(mut message)) = kind else {
            return self.hand_over(query);
        };

        let now = Instant::now();
        let elapsed = now.saturating_duration_since(query.exchange.started);
        let transports = &query.inline_query.first.upstream().transports;
        transports.complete_over_connection(query.exchange, &mut message, elapsed);
        let answer = query.inline_query.complete(message, now, elapsed);
        let at = now.into_std();
        self.sink
            .accept(query.item, InlineForwardOutcome::Answer { answer, at });
    }

    fn hand_over_late(&mut self, mut timer: Pin<&mut Sleep>) {
        let now = Instant::now();
        self.next_check = None;
        let queries = mem::take(&mut self.waiting)
            .into_iter()
            .filter_map(|arrival| arrival.0);
        for query in queries {
            if query.due <= now {
                self.hand_over(*query);
            } else {
                self.wait_for(query, timer.as_mut());
            }
        }
    }

    fn hand_over(&mut self, query: SentQuery<T>) {
        let Some(question) = query.item.question() else {
            return;
        };
        let exchange = StartedExchange::Stream(Box::new(query.exchange));
        let unfinished = Box::new(query.inline_query.hand_over(question, exchange));
        self.sink
            .accept(query.item, InlineForwardOutcome::Unfinished(unfinished));
    }
}

impl<T> Future for Arrival<T> {
    type Output = Box<SentQuery<T>>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(query) = &mut self.0 {
            ready!(query.exchange.poll_arrival(context));
        }
        self.0.take().map_or(Poll::Pending, Poll::Ready)
    }
}
