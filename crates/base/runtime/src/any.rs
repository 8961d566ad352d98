//! Waits for the first of any number of futures.

use std::future::poll_fn;
use std::task::Poll;

/// Completes when one of `futures` does, and never if there are none. Cancel safe if they all are.
pub async fn wait_for_any<F: Future>(futures: Vec<F>) {
    let mut futures: Vec<_> = futures.into_iter().map(Box::pin).collect();
    poll_fn(|context| {
        let is_any_ready = futures
            .iter_mut()
            .any(|future| future.as_mut().poll(context).is_ready());
        if is_any_ready {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}
