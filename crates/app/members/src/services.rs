//! Asks the other members for what the record table does not tell about their services.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use portolan_inspection::containers::EngineContainers;
use portolan_inspection::services::ServiceList;
use portolan_runtime::clock::now;
use portolan_state::MemberReplies;
use tokio::sync::Mutex;

use crate::reporter::MemberReporter;
use crate::requests::describe_failures;

/// The topic of a request whose reply is a list of [`EngineContainers`] as JSON.
pub(crate) const TOPIC: &str = "containers/1";

/// The time to wait for the replies, which leaves a page the rest of a second.
const REPLY_TIMEOUT: Duration = Duration::from_millis(900);

/// The latest replies and their time of arrival. Readers who come during a request share its result, so
/// that only one request is under way.
#[derive(Debug, Default)]
pub struct ContainerReplies(Mutex<Option<(Instant, MemberReplies)>>);

impl MemberReporter {
    /// Returns the services of all members.
    pub async fn services(&self, is_authorized: bool) -> ServiceList {
        let mut notes = Vec::new();
        let engines = self.ask_all_engines(&mut notes, is_authorized);
        let list = self.view.services(engines, is_authorized).await;
        ServiceList { notes, ..list }
    }

    /// Asks the engines of all members, and adds `notes` about the names that may be missing.
    async fn ask_all_engines(
        &self,
        notes: &mut Vec<String>,
        is_authorized: bool,
    ) -> Vec<EngineContainers> {
        let (mut engines, others) =
            tokio::join!(self.view.ask_engines(), self.ask_for_containers());
        for reply in others.replies {
            let of_member = serde_json::from_slice(&reply.body)
                .unwrap_or_else(|_| vec![EngineContainers::default()]);
            let member = &reply.member.name;
            for mut engine in of_member {
                // The records of a member do not say which of its engines they come from.
                engine.host.clone_from(member);
                engines.push(engine);
            }
        }
        let note_prefix = |hosts: &str| format!("Only the records of {hosts} are known");
        // The rows of a host that is held or absent say so themselves.
        let members = self.view.clusters.members();
        let is_served = |name: &str| {
            members
                .iter()
                .any(|member| member.name == name && member.served && !member.held)
        };
        // After a restart, the former process of a member is among the failures.
        let failures = others
            .failures
            .iter()
            .map(|failure| (&*failure.member.name, &failure.reason))
            .filter(|(name, _)| {
                is_served(name) && engines.iter().all(|engine| engine.host != *name)
            });
        notes.extend(describe_failures(failures, note_prefix));
        let silent: BTreeSet<_> = engines
            .iter()
            .filter(|engine| engine.containers.is_none())
            .map(|engine| format!("{} (no reply from its engine).", note_prefix(&engine.host)))
            .collect();
        notes.extend(silent);
        if is_authorized {
            notes.extend(
                engines
                    .iter()
                    .flat_map(|engine| engine.unread_proxies.clone()),
            );
        }
        engines
    }

    async fn ask_for_containers(&self) -> MemberReplies {
        let asked = now();
        let mut latest = self.container_replies.0.lock().await;
        if let Some((_, replies)) = latest.as_ref().filter(|(arrived, _)| *arrived > asked) {
            return replies.clone();
        }
        let replies = self.requests.send(TOPIC, &[], REPLY_TIMEOUT).await;
        *latest = Some((now(), replies.clone()));
        replies
    }
}
