//! The handles with which a member reports its state.

use std::sync::Arc;

use portolan_inspection::ServerView;
use portolan_runtime::readiness::Readiness;
use portolan_state::MemberRequests;

use crate::report::BlockingPlugin;
use crate::services::ContainerReplies;
use crate::store::MemberReports;

/// The reporter that tells the other members about this one, and keeps what they tell.
pub struct MemberReporter {
    /// The running server.
    pub view: Arc<ServerView>,
    /// The requests between members.
    pub requests: MemberRequests,
    /// The reports of the other members.
    pub reports: Arc<MemberReports>,
    /// The latest replies of the other members about their containers.
    pub container_replies: ContainerReplies,
    /// The readiness of this member.
    pub readiness: Readiness,
    /// The plugins that block names.
    pub plugins: Vec<Arc<dyn BlockingPlugin>>,
    /// Puts changed passwords and tokens into effect, before a change is confirmed.
    pub apply_credentials: Box<dyn Fn() + Send + Sync>,
}
