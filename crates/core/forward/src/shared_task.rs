//! Tasks that the thread which wakes them may poll itself.
//!
//! A UDP worker that queues a query on a connection wakes the connection's task. Waking the runtime's
//! thread for that costs more than the write. The worker therefore collects the tasks that it wakes, and
//! polls them once it has queued a whole batch. Everything else wakes them on the runtime, as usual.

use std::cell::RefCell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::{fmt, mem};

use futures_util::future::BoxFuture;
use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::runtime::Handle;

/// A future to spawn on the runtime, whose work a [`WokenTasks`] may also poll.
pub(crate) struct SharedTask(Arc<SharedWork>);

/// The shared tasks that this thread has woken and not yet polled.
#[derive(Default)]
pub(crate) struct WokenTasks(Vec<Arc<SharedWork>>);

struct SharedWork {
    /// The work, or `None` once it has ended.
    future: Mutex<Option<BoxFuture<'static, ()>>>,
    /// The waker of the task on the runtime.
    on_runtime: AtomicWaker,
    /// Whether the runtime has found the work locked, and waits to be woken again.
    is_awaited: AtomicBool,
}

/// Ends the collection of woken tasks when dropped, also after a panic.
struct CollectionGuard<'a>(&'a mut WokenTasks);

thread_local! {
    /// The tasks woken so far, while this thread collects them.
    static COLLECTED: RefCell<Option<WokenTasks>> = const { RefCell::new(None) };
}

/// The number of times that tasks may wake themselves or each other before the runtime takes over.
const MAX_ROUNDS: usize = 4;

impl SharedTask {
    /// Wraps `work`, which must be brief in each poll because a UDP worker may have to wait for it.
    pub(crate) fn new(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Arc::new(SharedWork {
            future: Mutex::new(Some(Box::pin(work))),
            on_runtime: AtomicWaker::new(),
            is_awaited: AtomicBool::new(false),
        }))
    }
}

impl Future for SharedTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let work = &self.0;
        work.on_runtime.register(context.waker());
        // The flag is set first, so that a thread that unlocks the work right now cannot miss it.
        work.is_awaited.swap(true, Ordering::AcqRel);
        let Some(mut slot) = work.future.try_lock() else {
            return Poll::Pending;
        };
        work.is_awaited.store(false, Ordering::Release);
        work.poll(&mut slot)
    }
}

impl Drop for SharedTask {
    fn drop(&mut self) {
        // The work holds its own wakers, and would never be freed.
        let future = self.0.future.lock().take();
        drop(future);
    }
}

impl WokenTasks {
    /// Calls `work`, and keeps the shared tasks that it wakes for [`Self::poll_here`].
    pub(crate) fn collect<T>(&mut self, work: impl FnOnce() -> T) -> T {
        COLLECTED.set(Some(mem::take(self)));
        let _guard = CollectionGuard(self);
        work()
    }

    /// Polls the collected tasks. The thread must have entered the runtime, and must not be one of its own.
    pub(crate) fn poll_here(&mut self) {
        if self.0.is_empty() {
            return;
        }
        // This gives the tasks the runtime's budget of operations, so that an upstream that never stops
        // sending cannot hold the thread.
        Handle::current().block_on(poll_fn(|_| {
            for _ in 0..MAX_ROUNDS {
                self.poll_round();
            }
            Poll::Ready(())
        }));
        self.leave_to_runtime();
    }

    fn poll_round(&mut self) {
        for _ in 0..self.0.len() {
            let work = self.0.remove(0);
            self.collect(|| work.poll_unless_busy());
        }
    }

    fn leave_to_runtime(&mut self) {
        for work in self.0.drain(..) {
            work.on_runtime.wake();
        }
    }

    fn add(&mut self, work: &Arc<SharedWork>) {
        if !self.0.iter().any(|known| Arc::ptr_eq(known, work)) {
            self.0.push(Arc::clone(work));
        }
    }
}

impl Drop for WokenTasks {
    fn drop(&mut self) {
        self.leave_to_runtime();
    }
}

impl fmt::Debug for WokenTasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("WokenTasks").field(&self.0.len()).finish()
    }
}

impl Drop for CollectionGuard<'_> {
    fn drop(&mut self) {
        *self.0 = COLLECTED.take().unwrap_or_default();
    }
}

impl SharedWork {
    /// Polls the work in `slot`, which is empty after its end or a panic.
    fn poll(self: &Arc<Self>, slot: &mut Option<BoxFuture<'static, ()>>) -> Poll<()> {
        let Some(mut future) = slot.take() else {
            return Poll::Ready(());
        };
        let waker = Waker::from(Arc::clone(self));
        let progress = future.as_mut().poll(&mut Context::from_waker(&waker));
        if progress.is_pending() {
            *slot = Some(future);
        }
        progress
    }

    /// Polls the work on a thread that must not wait. The runtime is woken if it is polling the work right
    /// now, has tried to, or has to end the task.
    fn poll_unless_busy(self: &Arc<Self>) {
        let progress = self
            .future
            .try_lock()
            .map(|mut slot| catch_unwind(AssertUnwindSafe(|| self.poll(&mut slot))));
        let is_awaited = self.is_awaited.swap(false, Ordering::AcqRel);
        if is_awaited || !matches!(progress, Some(Ok(Poll::Pending))) {
            self.on_runtime.wake();
        }
    }
}

impl Wake for SharedWork {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let is_collected = COLLECTED.try_with(|woken| {
            let Some(woken) = &mut *woken.borrow_mut() else {
                return false;
            };
            woken.add(self);
            true
        });
        // A thread that is ending has no collection any more.
        if !is_collected.unwrap_or(false) {
            self.on_runtime.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread::{self, ThreadId};

    use tokio::sync::mpsc;
    use tokio_util::task::TaskTracker;

    use super::*;

    /// Runs `work` on a thread that is not the runtime's, and returns the ID of that thread.
    fn on_other_thread(work: impl FnOnce() + Send) -> ThreadId {
        let runtime = Handle::current();
        thread::scope(|scope| {
            let other = scope.spawn(|| {
                let _entered = runtime.enter();
                work();
            });
            other.thread().id()
        })
    }

    /// Starts a task that reports the thread on which it receives each of up to 1,000 messages.
    async fn start_reporter() -> (mpsc::Sender<()>, mpsc::Receiver<ThreadId>) {
        let (messages, mut inbox) = mpsc::channel(1_000);
        let (outbox, threads) = mpsc::channel(1_000);
        TaskTracker::new().spawn(SharedTask::new(async move {
            while inbox.recv().await.is_some() {
                outbox.try_send(thread::current().id()).unwrap();
            }
        }));
        tokio::task::yield_now().await;
        (messages, threads)
    }

    #[tokio::test]
    async fn only_a_collected_task_runs_on_the_thread_that_woke_it() {
        let (messages, mut threads) = start_reporter().await;
        let collector = on_other_thread(|| {
            let mut woken = WokenTasks::default();
            woken.collect(|| messages.try_send(())).unwrap();
            woken.poll_here();
        });
        assert_eq!(threads.recv().await, Some(collector));

        on_other_thread(|| messages.try_send(()).unwrap());
        assert_eq!(threads.recv().await, Some(thread::current().id()));

        on_other_thread(|| {
            WokenTasks::default()
                .collect(|| messages.try_send(()))
                .unwrap();
        });
        assert_eq!(threads.recv().await, Some(thread::current().id()));
    }

    #[tokio::test]
    async fn the_runtime_finishes_long_work() {
        let (messages, mut threads) = start_reporter().await;
        let collector = on_other_thread(|| {
            let mut woken = WokenTasks::default();
            woken.collect(|| (0..1_000).for_each(|_| messages.try_send(()).unwrap()));
            woken.poll_here();
        });
        drop(messages);
        let mut all = Vec::new();
        while let Some(thread) = threads.recv().await {
            all.push(thread);
        }
        assert_eq!(all.len(), 1_000);
        assert_eq!(all[0], collector);
        assert_eq!(all[999], thread::current().id());
    }

    #[tokio::test]
    async fn a_panic_on_the_other_thread_ends_only_the_task() {
        let (messages, mut inbox) = mpsc::channel(1);
        let task = TaskTracker::new().spawn(SharedTask::new(async move {
            assert_eq!(inbox.recv().await, None);
        }));
        tokio::task::yield_now().await;
        on_other_thread(|| {
            let mut woken = WokenTasks::default();
            woken.collect(|| messages.try_send(())).unwrap();
            woken.poll_here();
        });
        task.await.unwrap();
    }
}
