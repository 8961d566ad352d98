//! The requests about lists that the members of a cluster send each other.

use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use portolan_admin::handler::json;
use portolan_members::MEMBER_TRAVEL_TIME;
use portolan_proto::Name;
use portolan_state::{MemberFailure, MemberRequests};

use super::{BlocklistService, BlocklistServiceState};
use crate::update::impact::MAX_NAMES;

/// Makes a member refresh its lists. The reply is their number.
const REFRESH_TOPIC: &str = "refresh/1";

/// Asks for the names in a member's cache. The reply is a list of them in JSON.
const NAMES_TOPIC: &str = "cached-names/1";

impl BlocklistService {
    pub(super) fn answer_members(&self, requests: &MemberRequests) {
        // The service owns the handlers.
        let for_refresh = Arc::downgrade(&self.0);
        let for_names = Arc::downgrade(&self.0);
        requests.register(REFRESH_TOPIC, move |_| {
            ready(upgrade(&for_refresh).map(|service| json(&service.refresh()).into_bytes()))
        });
        requests.register(NAMES_TOPIC, move |_| {
            let service = upgrade(&for_names);
            async {
                let names =
                    tokio::task::spawn_blocking(|| service.map(|service| service.cached_names()));
                Ok(json(&names.await.map_err(|error| error.to_string())??).into_bytes())
            }
        });
    }

    fn cached_names(&self) -> Vec<String> {
        let active = self.0.active.load();
        active
            .policies
            .values()
            .flat_map(|policy| policy.upstreams.resolver.cached_names(MAX_NAMES))
            .take(MAX_NAMES)
            .map(|name| name.to_string())
            .collect()
    }
}

/// Makes the other members refresh their lists. Returns the names of those that have any, and the members
/// that have not replied.
pub(crate) async fn refresh_members(
    requests: &MemberRequests,
    timeout: Duration,
) -> (Vec<String>, Vec<MemberFailure>) {
    let timeout = timeout.min(MEMBER_TRAVEL_TIME);
    let mut outcome = requests.send(REFRESH_TOPIC, &[], timeout).await;
    outcome
        .replies
        .retain(|reply| serde_json::from_slice(&reply.body).is_ok_and(|lists: usize| lists > 0));
    (
        outcome
            .replies
            .into_iter()
            .map(|reply| reply.member.name)
            .collect(),
        outcome.failures,
    )
}

/// Returns the cached names of the other member that has the most.
pub(crate) async fn names_of_members(requests: &MemberRequests) -> Vec<Name> {
    let replies = requests
        .send(NAMES_TOPIC, &[], MEMBER_TRAVEL_TIME)
        .await
        .replies;
    let longest = replies.into_iter().max_by_key(|reply| reply.body.len());
    let names: Option<Vec<String>> =
        longest.and_then(|reply| serde_json::from_slice(&reply.body).ok());
    names
        .into_iter()
        .flatten()
        .take(MAX_NAMES)
        .filter_map(|name| name.parse().ok())
        .collect()
}

fn upgrade(state: &Weak<BlocklistServiceState>) -> Result<BlocklistService, String> {
    state
        .upgrade()
        .map(BlocklistService)
        .ok_or_else(|| "it is stopping".to_owned())
}
