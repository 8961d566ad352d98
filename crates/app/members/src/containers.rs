//! Asks the other members for the details of their containers.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use portolan_inspection::containers::{ContainerList, EngineContainers};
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
    /// Returns the containers and the sites of all members that match `search`.
    pub async fn containers(&self, search: &str, is_authorized: bool) -> ContainerList {
        let mut notes = Vec::new();
        let mut items = self
            .view
            .containers(
                self.ask_all_engines(&mut notes, is_authorized),
                is_authorized,
            )
            .await;
        items.retain(|item| item.matches(search));
        let mut sites = self.view.sites(is_authorized).await;
        sites.retain(|site| site.matches(search));
        ContainerList {
            items,
            sites,
            notes,
            next: None,
        }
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
            // The records of a member do not say which of its engines they come from.
            engines.extend(of_member.into_iter().map(|engine| EngineContainers {
                host: reply.member.name.clone(),
                ..engine
            }));
        }
        let note_prefix = |hosts: &str| format!("Only the records of {hosts} are known");
        // After a restart, the former process of a member is among the failures.
        let failures = others
            .failures
            .iter()
            .map(|failure| (&*failure.member.name, &failure.reason))
            .filter(|(name, _)| engines.iter().all(|engine| engine.host != *name));
        notes.extend(describe_failures(failures, note_prefix));
        let silent: BTreeSet<_> = engines
            .iter()
            .filter(|engine| engine.containers.is_none())
            .map(|engine| format!("{} (no reply from its engine).", note_prefix(&engine.host)))
            .collect();
        notes.extend(silent);
        if is_authorized {
            let with_caddyfile = engines.iter().filter(|engine| engine.has_unread_caddyfile);
            notes.extend(with_caddyfile.map(|engine| caddyfile_note(&engine.host)));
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

fn caddyfile_note(host: &str) -> String {
    format!(
        "Caddy runs on {host}, but no container there has a label for it. To serve the sites in its \
         Caddyfile, set PROXY_FILES on that host to the directory of that file."
    )
}
