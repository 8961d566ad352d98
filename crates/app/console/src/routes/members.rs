//! The page that lists the members of the cluster.

use std::future::ready;

use askama::Template;
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_cluster::MemberStatus;
use portolan_inspection::ServerProblemItem;
use portolan_inspection::text::count;
use portolan_state::{
    MEMBER_REPLY_TIMEOUT, MemberFailure, MemberFailureReason, MemberReplies, MemberRequests,
};
use tokio::sync::Mutex;

use crate::Console;
use crate::page::layout::PageLayout;
use crate::page::render;

#[derive(Template)]
#[template(path = "members.html")]
struct MembersPage {
    frame: PageLayout,
    version: &'static str,
    rows: Vec<MemberLine>,
    problems: Vec<ServerProblemItem>,
    not_reporting: Vec<String>,
}

struct MemberLine {
    name: String,
    /// The state of the member, or `None` if it has left.
    member: Option<MemberStatus>,
    /// The way in which the member is not in sync with this one.
    fault: Option<&'static str>,
    is_reporting: bool,
    /// The number of its problems, without infos.
    problems: usize,
    version: String,
}

/// The topic of a request whose reply is the version of the program as text.
const VERSION_TOPIC: &str = "version/1";

/// Held during a request for the versions, so that visitors cannot keep the members busy.
static TURN: Mutex<()> = Mutex::const_new(());

/// Tells `version` to each member that asks for it.
pub fn announce_version(requests: &MemberRequests, version: &'static str) {
    requests.register(VERSION_TOPIC, move |_| ready(Ok(version.into())));
}

pub(crate) async fn members_page(console: &Console, request: &AdminRequest) -> AdminResponse {
    let _turn = TURN.lock().await;
    let versions = console
        .members
        .requests
        .send(VERSION_TOPIC, &[], MEMBER_REPLY_TIMEOUT)
        .await;
    let (problems, _) = console
        .members
        .all_problems(request.identity.author().is_some());
    let all = console.view.clusters.members();
    // After a crash, the former process of a host stays in the list for a while.
    let is_replaced = |member: &MemberStatus| {
        !member.held
            && member.state == "failed"
            && all
                .iter()
                .any(|other| other.state == "alive" && other.address == member.address)
    };
    let mut rows = Vec::from_iter(
        all.iter()
            .filter(|member| !is_replaced(member))
            .cloned()
            .map(|member| MemberLine {
                fault: fault(&member, &problems),
                is_reporting: member.state == "self"
                    || console.members.reports.is_reporting(&member.id),
                problems: count_problems(&member, &problems),
                version: match &*member.state {
                    "self" => console.status.version.to_owned(),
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
                is_reporting: false,
                problems: 0,
                version: "unknown".to_owned(),
            });
        }
    }
    let troubled = rows.iter().filter(|row| row.problems > 0).count();
    let host = console.view.host();
    let title = match (
        rows.len(),
        rows.iter().filter(|row| row.fault.is_some()).count(),
    ) {
        (0 | 1, _) => "This host is on its own".to_owned(),
        (_, 0) if troubled == 1 => "1 member has problems".to_owned(),
        (_, 0) if troubled > 1 => format!("{troubled} members have problems"),
        (members, 0) => format!("{members} members are in sync"),
        (_, faulty) => format!("{} out of sync", count(faulty, "member")),
    };
    AdminResponse::Page(render(&MembersPage {
        frame: console.page_layout(request).with_title(&title),
        version: console.status.version,
        problems: match rows.is_empty() {
            true => Vec::new(),
            false => ServerProblemItem::abridged(
                problems
                    .into_iter()
                    // The text already names the other members that have it too.
                    .map(|problem| {
                        ServerProblemItem {
                            members: Vec::new(),
                            ..problem
                        }
                        .with_host(&host)
                    })
                    .collect(),
            ),
        },
        rows,
        not_reporting: console.members.reports.not_reporting(),
    }))
}

fn fault(member: &MemberStatus, problems: &[ServerProblemItem]) -> Option<&'static str> {
    let has = |code: &str| {
        problems.iter().any(|problem| {
            !problem.remote
                && problem.code == code
                && ["", &member.name, &member.id].contains(&&*problem.subject)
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

fn count_problems(member: &MemberStatus, problems: &[ServerProblemItem]) -> usize {
    let concerns_it =
        |problem: &&ServerProblemItem| match (problem.remote, problem.members.is_empty()) {
            // A difference has the member that lacks something as its subject.
            (true, true) => problem.subject == member.name,
            (false, _) if member.state == "self" => true,
            _ => problem.members.contains(&member.name),
        };
    problems
        .iter()
        .filter(concerns_it)
        .filter(|problem| problem.is_malfunction())
        .count()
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
