//! Carries the result of a form across the redirect to the next page.
//!
//! The result is kept on the server, so that a link cannot make a page confirm anything.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use portolan_admin::url::local_page;
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_runtime::clock::now;

use super::Console;
use crate::page::notice::Notice;

/// The notices that have not been shown yet, newest first.
#[derive(Debug, Default)]
pub struct PendingNotices(Mutex<VecDeque<PendingNotice>>);

#[derive(Debug)]
struct PendingNotice {
    /// The sender's address and login.
    viewer: (String, Option<String>),
    path: String,
    expires: Instant,
    notice: Notice,
}

const MAX_PENDING: usize = 32;

const LIFETIME: Duration = Duration::from_mins(1);

impl Console {
    /// Sends the browser to the page `next`, which then shows `notice`.
    pub fn redirect_with(
        &self,
        request: &AdminRequest,
        next: &str,
        notice: Notice,
    ) -> AdminResponse {
        self.leave_notice(request, next, notice);
        AdminResponse::Redirect {
            location: local_page(next),
            cookie: None,
        }
    }

    /// Makes the page `next` show `notice` once to the sender of a form. Returns a request for that
    /// page which still has the form, so that the page can keep what was typed.
    pub fn leave_notice(&self, request: &AdminRequest, next: &str, notice: Notice) -> AdminRequest {
        let url = local_page(next);
        let (path, query) = url.split_once('?').unwrap_or((&url, ""));
        let path = path.trim_start_matches('.').to_owned();
        let viewer = viewer(request);
        let mut pending = self.notices.0.lock();
        pending.retain(|earlier| earlier.viewer != viewer || earlier.path != path);
        pending.truncate(MAX_PENDING - 1);
        pending.push_front(PendingNotice {
            viewer,
            path: path.clone(),
            expires: now() + LIFETIME,
            notice,
        });
        AdminRequest {
            path,
            query: query.to_owned(),
            ..request.clone()
        }
    }
}

impl PendingNotices {
    pub(super) fn take(&self, request: &AdminRequest) -> Option<Notice> {
        request.identity.author()?;
        let viewer = viewer(request);
        let mut pending = self.0.lock();
        pending.retain(|entry| now() < entry.expires);
        let index = pending
            .iter()
            .position(|entry| entry.viewer == viewer && entry.path == request.path)?;
        Some(pending.remove(index)?.notice)
    }
}

fn viewer(request: &AdminRequest) -> (String, Option<String>) {
    (
        request.identity.client(),
        request.identity.password_logins().first().cloned(),
    )
}
