//! Runs searches on this member and on the others.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use portolan_problems::CorefileAdvice;
use portolan_state::{MEMBER_REPLY_TIMEOUT, MemberReplies, MemberRequest};
use tokio::sync::{OwnedSemaphorePermit, watch};

use super::QueryHistoryService;
use super::statistics::Participation;
use crate::clock::{expiry_ms, now_ms};
use crate::limits::milliseconds;
use crate::search::cursor::LOCAL_MEMBER;
use crate::search::item::LoggedQuery;
use crate::search::merge::{MemberPage, merge};
use crate::search::request::{
    HistorySearch, HistorySearchResult, MemberSearchResult, MissingMember,
};
use crate::search::scan::{ScanBounds, scan};
use crate::statistics::HOUR_MS;

/// The reason why the history cannot be searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistorySearchError {
    /// The configuration has no `querylog`.
    #[error(
        "queries are not recorded; add the querylog directive to a server block{}",
        CorefileAdvice
    )]
    Disabled,
    /// The configuration has `history off`.
    #[error("queries are only counted; to see them, remove 'history off' from querylog")]
    HistoryOff,
    /// Too many searches are running.
    #[error("too many searches of the query log are running; try again")]
    Busy,
}

/// A subscription to the new entries of this member.
#[derive(Debug)]
pub struct HistoryFollower {
    service: QueryHistoryService,
    last_id: watch::Receiver<u64>,
    /// The ID of the last entry that was returned.
    returned_id: u64,
}

const SEARCH_TOPIC: &str = "querylog.search";

/// The maximum number of entries, names or clients that one member returns.
pub(crate) const MAX_RESULTS: usize = 1_000;

/// The number of names or clients that each member contributes to a list of the most frequent ones,
/// at least. A value may be frequent overall without leading on any member.
const MIN_TOP_CANDIDATES: usize = 200;

/// The time for which new entries are collected before a follower receives them.
const FOLLOW_DELAY: Duration = Duration::from_millis(250);

/// How far after the present an entry may be dated and still count as recent.
const MAX_FUTURE_MS: u64 = 3_600_000;

impl QueryHistoryService {
    /// Searches the histories of all members.
    ///
    /// # Errors
    ///
    /// Fails if this member cannot search. Other members that cannot are listed in the result.
    pub async fn search(
        &self,
        search: &HistorySearch,
    ) -> Result<HistorySearchResult, HistorySearchError> {
        let permit = self.permit()?;
        let candidates = |top: usize| {
            if top > 0 {
                top.max(MIN_TOP_CANDIDATES)
            } else {
                0
            }
        };
        let request = HistorySearch {
            top_names: candidates(search.top_names),
            top_clients: candidates(search.top_clients),
            ..search.clone()
        };
        let members = &self.0.handles.members;
        let body = serde_json::to_vec(&request).unwrap_or_default();
        let end = search.after.position(LOCAL_MEMBER).unwrap_or(u64::MAX);
        let earlier = if search.skips_silent_members {
            self.0.last_participation.lock().clone()
        } else {
            Participation::default()
        };
        let only = earlier.responsive_ids;
        let (local, others) = tokio::join!(
            self.search_locally(request, 0..end, Some(permit)),
            members.send_to(only.as_deref(), SEARCH_TOPIC, &body, MEMBER_REPLY_TIMEOUT),
        );
        let mut pages = vec![MemberPage {
            key: LOCAL_MEMBER.to_owned(),
            name: members.local_member().map(|member| member.name),
            result: local.ok_or(HistorySearchError::Disabled)?,
        }];
        let mut missing_members = add_replies(members.excuse_suppliers(others), &mut pages);
        missing_members.retain(|missing| !earlier.missing_names.contains(&missing.member));
        Ok(HistorySearchResult {
            missing_members,
            ..merge(search, pages)
        })
    }

    /// Subscribes to the entries that this member adds from now on.
    ///
    /// # Errors
    ///
    /// Fails if the configuration keeps no entries.
    pub async fn follow(&self) -> Result<HistoryFollower, HistorySearchError> {
        self.ensure_searchable()?;
        let collector = self.collector().ok_or(HistorySearchError::Disabled)?;
        self.wait_until_loaded().await;
        let returned_id = collector.run(|it| it.history.last_id()).await;
        Ok(HistoryFollower {
            service: self.clone(),
            last_id: self.0.last_id.subscribe(),
            returned_id: returned_id.ok_or(HistorySearchError::Disabled)?,
        })
    }

    pub(super) fn answer_member_searches(&self, is_enabled: bool) {
        let members = &self.0.handles.members;
        if is_enabled {
            let service = self.clone();
            members.register(SEARCH_TOPIC, move |request| {
                service.clone().answer_search(request)
            });
        } else {
            members.unregister(SEARCH_TOPIC);
        }
    }

    async fn answer_search(self, request: MemberRequest) -> Result<Vec<u8>, String> {
        let search = serde_json::from_slice::<HistorySearch>(&request.body)
            .map_err(|_| "it cannot read the request")?;
        let permit = self.permit().map_err(|error| match error {
            HistorySearchError::Busy => "it is busy",
            HistorySearchError::Disabled | HistorySearchError::HistoryOff => "it keeps no history",
        })?;
        let keys = [request.to.id, request.to.name];
        let end = keys.iter().find_map(|key| search.after.position(key));
        let ids = 0..end.unwrap_or(u64::MAX);
        let result = self.search_locally(search, ids, Some(permit)).await;
        serde_json::to_vec(&result.ok_or("it is shutting down")?).map_err(|it| it.to_string())
    }

    fn ensure_searchable(&self) -> Result<(), HistorySearchError> {
        match (self.is_enabled(), self.keeps_entries()) {
            (false, _) => Err(HistorySearchError::Disabled),
            (true, false) => Err(HistorySearchError::HistoryOff),
            (true, true) => Ok(()),
        }
    }

    fn permit(&self) -> Result<OwnedSemaphorePermit, HistorySearchError> {
        self.ensure_searchable()?;
        Arc::clone(&self.0.searches)
            .try_acquire_owned()
            .map_err(|_| HistorySearchError::Busy)
    }

    /// Scans this member's history on a blocking thread, which holds `permit` until it is done.
    async fn search_locally(
        &self,
        mut search: HistorySearch,
        ids: Range<u64>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Option<MemberSearchResult> {
        for count in [
            &mut search.limit,
            &mut search.top_names,
            &mut search.top_clients,
        ] {
            *count = MAX_RESULTS.min(*count);
        }
        self.wait_until_loaded().await;
        let running = self.0.running.get()?;
        let segments = running.collector.run(|it| it.history.snapshot()).await?;
        let age_ms = search.filter.since.map_or(u64::MAX, milliseconds);
        let oldest_ms = expiry_ms().saturating_sub(self.0.limits.borrow().max_age_ms);
        let bounds = ScanBounds {
            ids,
            since_ms: now_ms().saturating_sub(age_ms).max(oldest_ms),
            from_ms: if search.filter.has_whole_hours {
                (now_ms() / HOUR_MS + 1).saturating_sub(age_ms.div_ceil(HOUR_MS)) * HOUR_MS
            } else {
                0
            },
            // Entries from a clock that was ahead are not recent.
            until_ms: match search.filter.until {
                Some(age) => Some(now_ms().saturating_sub(milliseconds(age))),
                None => search.filter.since.map(|_| now_ms() + MAX_FUTURE_MS),
            },
            clients: self.0.handles.clients.clone(),
        };
        let scanning = self.0.runtime.spawn_blocking(move || {
            let _permit = permit;
            scan(&segments, &search, &bounds)
        });
        let result = scanning.await.ok()?;
        Some(MemberSearchResult {
            dropped: running.buffers.dropped.get(),
            skipped_files: self.0.skipped_files.load(Ordering::Relaxed),
            ..result
        })
    }
}

impl HistoryFollower {
    /// Waits for new entries and returns them, oldest first. If more than 1,000 have arrived, only
    /// the newest are returned. Cancelling the call loses no entry.
    pub async fn next_entries(&mut self) -> Vec<LoggedQuery> {
        let returned_id = self.returned_id;
        // The service owns a sender, so the channel cannot close.
        drop(self.last_id.wait_for(|id| *id > returned_id).await);
        tokio::time::sleep(FOLLOW_DELAY).await;
        let known_id = *self.last_id.borrow();
        let search = HistorySearch {
            limit: MAX_RESULTS,
            ..HistorySearch::default()
        };
        // This reads only the newest chunks, so it does not count as a search.
        let ids = returned_id + 1..known_id + 1;
        let result = self.service.search_locally(search, ids, None).await;
        self.returned_id = known_id;
        let member = self.service.0.handles.members.local_member();
        result
            .unwrap_or_default()
            .items
            .into_iter()
            .rev()
            .map(|item| LoggedQuery {
                member: member.as_ref().map(|member| member.name.clone()),
                ..item
            })
            .collect()
    }
}

/// Adds the replies of the other members to `pages`, and returns the members that have none.
fn add_replies(others: MemberReplies, pages: &mut Vec<MemberPage>) -> Vec<MissingMember> {
    let replied = others.replies.iter().map(|reply| &reply.member.name);
    let failed = others.failures.iter().map(|failure| &failure.member.name);
    let names: Vec<String> = replied.chain(failed).cloned().collect();
    let mut missing: Vec<MissingMember> = others
        .failures
        .into_iter()
        .map(MissingMember::from)
        .collect();
    for reply in others.replies {
        let member = reply.member;
        // A name stays valid when its member restarts, but only the ID is sure to be unique.
        let is_unique = names.iter().filter(|name| **name == member.name).count() == 1;
        match serde_json::from_slice(&reply.body) {
            Ok(result) => pages.push(MemberPage {
                key: if is_unique {
                    member.name.clone()
                } else {
                    member.id
                },
                name: Some(member.name),
                result,
            }),
            Err(_) => missing.push(MissingMember::unreadable(member.name)),
        }
    }
    missing
}
