//! Removes entries from the history and from the files of all members.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use portolan_clients::{ClientId, ClientPattern};
use portolan_state::MemberFailureReason;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::QueryHistoryService;
use crate::entry::RecordedClient;
use crate::identity::AddressedDevice;
use crate::search::filter::pattern_text;
use crate::search::request::MissingMember;

/// The result of clearing the query log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ClearedQueries")]
pub struct HistoryClearReport {
    /// The number of entries that were removed.
    pub removed: u64,
    /// The members that may still have entries.
    pub missing_members: Vec<MissingMember>,
}

/// The request to another member, as JSON. The reply is the number of removed entries.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct ClearRequest {
    #[serde(with = "pattern_text")]
    client: Option<ClientPattern>,
    /// The addresses that the sender has seen for `client`, whose name the recipient may not know.
    addresses: BTreeSet<IpAddr>,
}

/// The maximum number of addresses in a request.
const MAX_ADDRESSES: usize = 1_000;

const CLEAR_TOPIC: &str = "querylog.clear";

/// The time that the other members have to clear their histories, which includes writing to disk.
const CLEAR_TIMEOUT: Duration = Duration::from_secs(5);

impl QueryHistoryService {
    /// Removes the entries of `client`, or all entries, on every member.
    ///
    /// # Errors
    ///
    /// Fails if this member cannot change its files. Its memory has been cleared all the same.
    pub async fn clear(&self, client: Option<ClientPattern>) -> io::Result<HistoryClearReport> {
        let mut request = ClearRequest {
            client,
            addresses: BTreeSet::new(),
        };
        let (removed, addresses) = self.clear_locally(request.clone()).await;
        request.addresses = addresses;

        let body = serde_json::to_vec(&request)?;
        let members = &self.0.handles.members;
        let mut others = members.send(CLEAR_TOPIC, &body, CLEAR_TIMEOUT).await;
        // A supplier that does not reply may have a log all the same.
        others.failures.retain(|failure| {
            failure.reason != MemberFailureReason::NoHandler
                || !members.is_supplier(&failure.member.name)
        });
        let counts = others
            .replies
            .iter()
            .filter_map(|reply| serde_json::from_slice(&reply.body).ok());
        Ok(HistoryClearReport {
            removed: counts.fold(removed?, u64::saturating_add),
            missing_members: others.failures.into_iter().map(Into::into).collect(),
        })
    }

    pub(super) fn answer_member_clears(&self, is_enabled: bool) {
        let members = &self.0.handles.members;
        if !is_enabled {
            return members.unregister(CLEAR_TOPIC);
        }
        let service = self.clone();
        members.register(CLEAR_TOPIC, move |request| {
            let service = service.clone();
            async move {
                let parsed = serde_json::from_slice(&request.body)
                    .map_err(|_| "it cannot read the request")?;
                let (removed, _) = service.clear_locally(parsed).await;
                let removed = removed.map_err(|it| format!("it cannot change its files: {it}"))?;
                let member = request.from.name;
                tracing::info!(plugin = "querylog", member, removed, "query log cleared");
                Ok(removed.to_string().into_bytes())
            }
        });
    }

    /// Clears this member's history in a task, which finishes even if the requester goes away.
    /// Returns the number of removed entries, and the addresses of the client.
    async fn clear_locally(&self, request: ClearRequest) -> (io::Result<u64>, BTreeSet<IpAddr>) {
        let service = self.clone();
        let clearing = async move {
            let mut state = service.0.storage.lock().await;
            service.follow_configuration(&mut state).await;
            let (removed, addresses) = service.remove_entries(request).await.unwrap_or_default();
            let saved = service.save(&mut state).await;
            // Files that are not loaded cannot be filtered by client, so they are always deleted.
            let deleted = service.remove_other_files(&mut state).await;
            (saved.and(deleted).map(|()| removed), addresses)
        };
        let tracker = self.0.handles.tasks.tracker();
        tracker
            .spawn_on(clearing, &self.0.runtime)
            .await
            .unwrap_or_else(|error| (Err(error.into()), BTreeSet::new()))
    }

    async fn remove_entries(&self, request: ClearRequest) -> Option<(u64, BTreeSet<IpAddr>)> {
        let directory = self.0.handles.clients.clone();
        let pattern = request.client.as_ref();
        let device =
            pattern.and_then(|pattern| AddressedDevice::of(pattern, &directory.device_addresses()));
        directory.forget_sightings(pattern);
        if let Some(device) = device {
            directory.forget_sightings(Some(&ClientPattern::Id(ClientId::Mac(device.mac))));
        }
        let removing = self.collector()?.run(move |collector| {
            collector.release_held();
            let history = &mut collector.history;
            let addresses = RefCell::new(BTreeSet::new());
            let before = history.entry_count();
            let is_removed = |pattern: &ClientPattern, client: RecordedClient<'_>| {
                let matches = client.matches(pattern, &directory)
                    || device.is_some_and(|device| device.has_other_address(&client));
                if matches && addresses.borrow().len() < MAX_ADDRESSES {
                    addresses.borrow_mut().insert(client.address);
                }
                matches || (client.name.is_none() && request.addresses.contains(&client.address))
            };
            match &request.client {
                Some(pattern) => history.remove_clients(|client| {
                    RecordedClient::read(client).is_some_and(|it| is_removed(pattern, it))
                }),
                None => history.clear(),
            }
            (
                before.saturating_sub(history.entry_count()),
                addresses.take(),
            )
        });
        removing.await
    }
}
