//! The page that lists the members of the cluster.

use std::future::ready;

use askama::Template;
use portolan_cluster::MemberStatus;
use portolan_state::{MEMBER_REPLY_TIMEOUT, MemberFailure, MemberFailureReason, MemberReplies};
use portolan_telemetry::admin::{AdminRequest, AdminResponse};
use tokio::sync::Mutex;

use super::render;
use super::view::PageLayout;
use crate::status::problems;
use crate::text::count;
use crate::{Console, ConsoleHandles, ServerProblemItem};

#[derive(Template)]
#[template(path = "members.html")]
struct MembersPage {
    frame: PageLayout,
    version: &'static str,
    rows: Vec<MemberLine>,
    problems: Vec<ServerProblemItem>,
}

struct MemberLine {
    name: String,
    /// The state of the member, or `None` if it has left.
    member: Option<MemberStatus>,
    /// The way in which the member is not in sync with this one.
    fault: Option<&'static str>,
    version: String,
}

/// The topic of a request whose reply is the version of the program as text.
const VERSION_TOPIC: &str = "version/1";

/// The starts of the codes of the problems that concern the cluster.
const CLUSTER_PROBLEMS: [&str; 6] = [
    "alone",
    "member_",
    "seed_",
    "discovery_",
    "settings_differ",
    "settings_not_shared",
];

/// Held during a request for the versions, so that visitors cannot keep the members busy.
static TURN: Mutex<()> = Mutex::const_new(());

pub(crate) fn announce_version(handles: &ConsoleHandles) {
    let version = handles.version;
    handles
        .member_requests
        .register(VERSION_TOPIC, move |_| ready(Ok(version.into())));
}

impl Console {
    pub(crate) async fn members_page(&self, request: &AdminRequest) -> AdminResponse {
        let _turn = TURN.lock().await;
        let versions = self
            .0
            .member_requests
            .send(VERSION_TOPIC, &[], MEMBER_REPLY_TIMEOUT)
            .await;
        let mut problems = problems::all(self.0.redact);
        problems.retain(|problem| {
            CLUSTER_PROBLEMS
                .iter()
                .any(|start| problem.code.starts_with(start))
        });
        let mut rows =
            Vec::from_iter(
                self.0
                    .clusters
                    .members()
                    .into_iter()
                    .map(|member| MemberLine {
                        fault: fault(&member, &problems),
                        version: match &*member.state {
                            "self" => self.0.version.to_owned(),
                            _ => version_of(&member, &versions),
                        },
                        name: member.name.clone(),
                        member: Some(member),
                    }),
            );
        for MemberFailure { member, .. } in versions.failures {
            if rows.iter().all(|row| row.name != member.name) {
                rows.push(MemberLine {
                    name: member.name,
                    member: None,
                    fault: Some("stopped or unreachable"),
                    version: "unknown".to_owned(),
                });
            }
        }
        let title = match (
            rows.len(),
            rows.iter().filter(|row| row.fault.is_some()).count(),
        ) {
            (0 | 1, _) => "This host is on its own".to_owned(),
            (members, 0) => format!("{members} members are in sync"),
            (_, faulty) => format!("{} out of sync", count(faulty, "member")),
        };
        AdminResponse::Page(render(&MembersPage {
            frame: self.page_layout(request).with_title(&title),
            version: self.0.version,
            rows,
            problems: ServerProblemItem::abridged(problems),
        }))
    }
}

fn fault(member: &MemberStatus, problems: &[ServerProblemItem]) -> Option<&'static str> {
    let has = |code: &str| {
        problems.iter().any(|problem| {
            problem.code == code && ["", &member.name, &member.id].contains(&&*problem.subject)
        })
    };
    match &*member.state {
        "self" => None,
        _ if member.held => Some("down, names held"),
        "failed" | "silent" => Some("unreachable"),
        "leaving" => Some("leaving"),
        _ if member.behind || has("member_out_of_sync") => Some("names differ"),
        _ if has("settings_differ") => Some("settings differ"),
        _ if has("settings_not_shared") || has("member_lacks_settings") => Some("lacks settings"),
        _ => None,
    }
}

fn version_of(member: &MemberStatus, versions: &MemberReplies) -> String {
    if let Some(reply) = versions
        .replies
        .iter()
        .find(|reply| reply.member.id == member.id)
    {
        return format!("{:.40}", String::from_utf8_lossy(&reply.body));
    }
    let failure = versions
        .failures
        .iter()
        .find(|failure| failure.member.id == member.id);
    match failure.map(|failure| &failure.reason) {
        Some(MemberFailureReason::Unsupported | MemberFailureReason::NoHandler) => {
            "an earlier release".to_owned()
        }
        Some(reason) => format!("unknown: {reason}"),
        None => "unknown".to_owned(),
    }
}
