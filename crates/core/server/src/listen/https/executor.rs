//! The executor for HTTP/2 requests.

use std::task::{Context, Waker};

use hyper::rt::Executor;
use hyper_util::rt::TokioExecutor;

/// An executor that polls a request once inline and spawns a task only if it has to wait. Most
/// requests do not, because their answer is local or cached.
#[derive(Clone, Copy)]
pub(super) struct EagerExecutor;

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for EagerExecutor {
    fn execute(&self, request: F) {
        let mut request = Box::pin(request);
        // No wake-up is lost: a new task polls again, with a waker of its own.
        let mut context = Context::from_waker(Waker::noop());
        if request.as_mut().poll(&mut context).is_pending() {
            TokioExecutor::new().execute(request);
        }
    }
}
