//! The reports that cluster members exchange, so that any member can show the state of all.
//!
//! `report` is the content, `own` collects this member's, `exchange` keeps the copies in `store`
//! current on a `schedule`, and `problems` merges their problems. `differences` compares two reports,
//! `reachability` probes the DNS port of the others, `confirm` asks for the effect of a change, and
//! `serving` decides whether this host should get the queries. `sightings` shares what is known of devices,
//! `services` asks for the details of services, and `forget` removes an absent host.

#![forbid(unsafe_code)]

mod confirm;
mod differences;
mod exchange;
mod forget;
mod own;
mod problems;
mod reachability;
mod report;
mod reporter;
mod requests;
mod schedule;
mod services;
mod serving;
mod sightings;
mod store;

use std::sync::Arc;

use portolan_inspection::containers::EngineContainers;
use portolan_runtime::Tasks;
use portolan_state::MemberRequest;

pub use self::confirm::{ChangedSetting, unreachable_member};
pub use self::report::{BlockingPlugin, BlockingReport, ListReport};
pub use self::reporter::MemberReporter;
pub use self::requests::{MEMBER_TRAVEL_TIME, unreached_members};
pub use self::schedule::{MemberRevisions, RequestSchedule};
pub use self::services::ContainerReplies;
pub use self::store::MemberReports;

impl MemberReporter {
    /// Starts to exchange reports, and to answer the requests of other members.
    pub fn start(self: &Arc<Self>, tasks: &Tasks) {
        self.answer_members(exchange::TOPIC, async |reporter, request| {
            reporter.answer_report(&request)
        });
        self.answer_members(confirm::TOPIC, async |reporter, request| {
            reporter.answer_confirmation(&request).await
        });
        self.answer_members(sightings::TOPIC, async |reporter, _| {
            Ok(reporter.answer_sightings())
        });
        self.answer_members(services::TOPIC, async |reporter, _| {
            let engines = match reporter.view.ensure_room_for_services().await {
                Ok(()) => reporter.view.describe_for_member().await,
                Err(_) => vec![EngineContainers::default()],
            };
            Ok(report::json(&engines).into_bytes())
        });
        self.answer_members(forget::TOPIC, async |reporter, request| {
            let name = String::from_utf8_lossy(&request.body);
            Ok(report::json(&reporter.view.clusters.forget(&name).await).into_bytes())
        });
        tasks.spawn(sightings::announce(Arc::clone(self)));
        tasks.spawn(sightings::compare(Arc::clone(self)));
        tasks.spawn_to_end(sightings::store(Arc::clone(self), tasks.clone()));
        tasks.spawn(exchange::run(Arc::clone(self)));
        tasks.spawn(reachability::run(Arc::clone(self)));
    }

    /// Sets the handler of a request from other members. It runs on the cluster's thread.
    fn answer_members<F>(
        self: &Arc<Self>,
        topic: &'static str,
        answer: impl Fn(Arc<Self>, MemberRequest) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<Vec<u8>, String>> + Send + 'static,
    {
        // The reporter owns its handlers.
        let reporter = Arc::downgrade(self);
        self.requests.register(topic, move |request| {
            let reply = reporter.upgrade().map(|reporter| answer(reporter, request));
            async { reply.ok_or("it is stopping")?.await }
        });
    }
}
