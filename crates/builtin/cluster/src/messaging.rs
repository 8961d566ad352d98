//! Direct messages between members: the shared settings, and requests with their replies.
//!
//! Both change or reveal more than container names do, so they travel only in a cluster that has a
//! secret.

use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use portolan_problems::ProblemReporter;
use portolan_replication::MemberId;
use portolan_runtime::clock::now;
use portolan_state::{MemberRequests, MemberTransport, SharedSettings};

use self::frame::{DirectMessage, DirectMessageContent};
use self::requests::MemberRequestRouter;
pub(crate) use self::roster::MemberRoster;
use self::settings::SettingsExchange;
use crate::problems;

mod frame;
mod requests;
mod roster;
mod settings;

#[cfg(test)]
mod tests;

/// The process-wide handles that a member connects to the other members.
#[derive(Clone, Debug)]
pub struct MemberServices {
    /// The settings, which are shared while they accept changes.
    pub settings: SharedSettings,
    /// The requests to and from other members.
    pub requests: MemberRequests,
}

/// The sender and receiver of a member's direct messages. None of its methods waits, and dropping
/// it ends the sharing of settings.
pub(crate) struct MemberMessaging {
    roster: Arc<ArcSwap<MemberRoster>>,
    settings: SharedSettings,
    /// The tasks that share the settings, or `None` while they are not shared.
    exchange: Option<SettingsExchange>,
    router: Arc<MemberRequestRouter>,
    reporter: ProblemReporter,
}

impl MemberMessaging {
    /// Connects `services` to a member. Must be called on the member's runtime.
    pub(crate) fn new(services: &MemberServices, roster: MemberRoster) -> Self {
        services.settings.set_member_name(roster.me.name());
        let roster = Arc::new(ArcSwap::from_pointee(roster));
        let router = MemberRequestRouter::new(services.requests.clone(), Arc::clone(&roster));
        let router = Arc::new(router);
        let transport = Arc::clone(&router) as Arc<dyn MemberTransport>;
        services.requests.connect(Arc::downgrade(&transport));
        Self {
            roster,
            settings: services.settings.clone(),
            exchange: None,
            router,
            reporter: ProblemReporter::new(),
        }
    }

    /// Follows a change of the members or of the settings.
    pub(crate) fn update(&mut self, roster: MemberRoster) {
        let accepts_changes = self.settings.accept_changes();
        let can_share = accepts_changes && roster.has_secret;
        let has_settings =
            accepts_changes && self.settings.snapshot().active(now()).next().is_some();
        let problem = (has_settings && !roster.has_secret).then(problems::settings_need_secret);
        self.reporter
            .replace(problems::SETTINGS_NOT_SHARED, problem);

        self.router.forget_departed(&roster);
        self.roster.store(Arc::new(roster));
        if can_share {
            self.exchange
                .get_or_insert_with(|| {
                    SettingsExchange::start(self.settings.clone(), Arc::clone(&self.roster))
                })
                .follow_roster();
        } else {
            self.exchange = None;
        }
    }

    /// Handles the fields of a direct message.
    pub(crate) fn receive(&self, fields: &Bytes) {
        let roster = self.roster.load();
        // Without a secret, anyone could have sent the message.
        let decoded = if roster.has_secret {
            DirectMessage::decode(fields)
        } else {
            None
        };
        let Some(message) = decoded else {
            tracing::debug!(plugin = problems::PLUGIN, "direct message ignored");
            return;
        };
        // The address may have belonged to an earlier process.
        if message.header.to != roster.me.as_str() {
            return;
        }
        let Some(from) = MemberId::parse(&message.header.from) else {
            return;
        };
        match (message.header.content, &self.exchange) {
            (DirectMessageContent::Checksums(checksums), Some(exchange)) => {
                exchange.on_checksums(&from, *checksums);
            }
            (DirectMessageContent::Settings, Some(exchange)) => {
                exchange.on_records(from, message.body);
            }
            (DirectMessageContent::Checksums(_) | DirectMessageContent::Settings, None) => {}
            (DirectMessageContent::Request { number, topic }, _) => {
                self.router.on_request(from, number, topic, &message.body);
            }
            (DirectMessageContent::Reply { number, failure }, _) => {
                let outcome = failure.map_or(Ok(message.body), Err);
                self.router.on_reply(from, number, outcome);
            }
        }
    }
}
