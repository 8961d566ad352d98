//! Runs the handlers of the console apart from the connections, and limits the memory that many
//! requests at once can take.

use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _, to_bytes};
use axum::http::StatusCode;
use axum::http::header::RETRY_AFTER;
use axum::response::{IntoResponse as _, Response};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::route::{is_api, problem};
use crate::{AdminRoute, EndpointKind, RouteMethod};

/// The body of a large response, which counts toward [`MAX_UNSENT_BYTES`] until it is sent.
struct UnsentBody {
    bytes: Bytes,
    _permit: SemaphorePermit<'static>,
}

/// The time for which a request waits for its turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(15);

/// The size above which a response counts as large.
const LARGE_RESPONSE_BYTES: u64 = 128 << 10;

/// The size of all large responses that clients have not read yet. One response counts for at most
/// half of it, so that a slow download does not stop the pages.
const MAX_UNSENT_BYTES: u32 = 16 << 20;

static UNSENT: Semaphore = Semaphore::const_new(MAX_UNSENT_BYTES as usize);

/// Returns the response that `work` makes for a request to `route`, or status 503 if there are too
/// many expensive requests. The work for a route of the console is done on `console`.
pub(crate) async fn run(
    route: &AdminRoute,
    console: &Handle,
    work: impl Future<Output = Response> + Send + 'static,
) -> Response {
    if route.serves != EndpointKind::Console {
        return work.await;
    }
    let result = match route.turn.clone() {
        None => AbortOnDropHandle::new(console.spawn(work)).await,
        Some(turn) => {
            let Ok(turn) = timeout(TURN_TIMEOUT, turn.acquire_owned()).await else {
                return busy(route);
            };
            // The task goes on if the client disconnects, as its work on other threads does.
            let task = console.spawn(async move {
                let _turn = turn;
                work.await
            });
            task.await
        }
    };
    let Ok(response) = result else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    // The result of a change must reach its sender.
    if route.method != RouteMethod::Get {
        return response;
    }
    count_as_unsent(response, &UNSENT)
        .await
        .unwrap_or_else(|| busy(route))
}

/// Makes a large response hold its share of `unsent`. Returns `None` if there is no room for it.
async fn count_as_unsent(response: Response, unsent: &'static Semaphore) -> Option<Response> {
    let size = response.body().size_hint().lower();
    if size <= LARGE_RESPONSE_BYTES {
        return Some(response);
    }
    let share = u32::try_from(size)
        .unwrap_or(u32::MAX)
        .min(MAX_UNSENT_BYTES / 2);
    let permit = unsent.try_acquire_many(share).ok()?;
    let (parts, body) = response.into_parts();
    let body = Bytes::from_owner(UnsentBody {
        bytes: to_bytes(body, usize::MAX).await.ok()?,
        _permit: permit,
    });
    Some(Response::from_parts(parts, Body::from(body)))
}

fn busy(route: &AdminRoute) -> Response {
    let status = StatusCode::SERVICE_UNAVAILABLE;
    let detail = "the server is busy with other large requests: try again in a few seconds";
    let response = if is_api(route.path) {
        problem(status, detail, None)
    } else {
        (status, format!("{detail}\n")).into_response()
    };
    ([(RETRY_AFTER, "5")], response).into_response()
}

impl AsRef<[u8]> for UnsentBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::sync::oneshot;

    use super::*;
    use crate::AdminResponse;
    use crate::handler::get;

    #[tokio::test(start_paused = true)]
    async fn a_turn_lasts_until_the_work_is_done_even_if_the_client_has_left() {
        let route = get("/page", &(), async |(), _| {
            AdminResponse::Text(String::new())
        })
        .in_turn();
        let runtime = Handle::current();
        let status = async || {
            run(&route, &runtime, async { ().into_response() })
                .await
                .status()
        };
        let (finish, finished) = oneshot::channel::<()>();
        let slow = run(&route, &runtime, async {
            finished.await.is_ok().to_string().into_response()
        });
        assert!(timeout(Duration::from_secs(1), slow).await.is_err());

        assert_eq!(status().await, StatusCode::SERVICE_UNAVAILABLE);
        finish.send(()).unwrap();
        assert_eq!(status().await, StatusCode::OK);
    }

    #[tokio::test(start_paused = true)]
    async fn other_work_ends_when_its_client_leaves() {
        let route = get("/page", &(), async |(), _| {
            AdminResponse::Text(String::new())
        });
        let (held, released) = oneshot::channel::<()>();
        let work = async {
            let _held = held;
            pending().await
        };
        let runtime = Handle::current();
        assert!(
            timeout(Duration::from_secs(1), run(&route, &runtime, work))
                .await
                .is_err()
        );
        assert!(timeout(Duration::from_secs(1), released).await.is_ok());
    }

    #[tokio::test]
    async fn large_responses_are_refused_while_too_many_are_unread() {
        static UNSENT: Semaphore = Semaphore::const_new(MAX_UNSENT_BYTES as usize);
        let respond =
            async |size: usize| count_as_unsent(vec![0; size].into_response(), &UNSENT).await;
        let download = respond(20 << 20).await.unwrap();
        let _page = respond(8 << 20).await.unwrap();

        assert!(respond(1 << 20).await.is_none());
        assert!(respond(1 << 10).await.is_some());
        drop(download);
        assert!(respond(1 << 20).await.is_some());
    }
}
