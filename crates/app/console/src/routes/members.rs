//! The page that lists the members of the cluster, and the route that forgets one.

use std::future::ready;
use std::time::{Duration, SystemTime};

use askama::Template;
use portolan_admin::fields::Fields;
use portolan_admin::handler::{get, json};
use portolan_admin::{
    AdminRequest, AdminResponse, AdminRoute, EndpointKind, RouteAccessLevel, RouteMethod,
};
use portolan_cluster::{
    MemberState, MemberStatus, OUT_OF_SYNC, SETTINGS_DIFFER, SETTINGS_NOT_SHARED,
};
use portolan_inspection::status::StatusCollector;
use portolan_inspection::text::age::age;
use portolan_inspection::text::{count, elapsed_since, grouped};
use portolan_inspection::{ActiveConfigSnapshot, ServerProblemItem, TrafficHistory};
use portolan_problems::ProblemKind;
use portolan_state::{MEMBER_REPLY_TIMEOUT, MemberFailure, MemberReplies, MemberRequests};
use portolan_table::{NameCounts, RecordSourceGroup};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::often_off::markable_hosts;
use crate::Console;
use crate::page::layout::PageLayout;
use crate::page::render;

#[derive(Template)]
#[template(path = "members.html")]
struct MembersPage {
    frame: PageLayout,
    version: &'static str,
    own: MemberActivity,
    rows: Vec<MemberLine>,
    problems: Vec<ServerProblemItem>,
    markable_hosts: Vec<String>,
    not_reporting: Vec<String>,
}

struct MemberLine {
    name: String,
    /// The state of the member, or `None` for a seed that cannot be joined.
    member: Option<MemberStatus>,
    /// The way in which the member is not in sync with this one.
    fault: Option<&'static str>,
    is_reporting: bool,
    /// The number of its problems, without infos.
    problems: usize,
    version: String,
    activity: Option<MemberActivity>,
    /// The number of its names, as the overview counts them.
    names: usize,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct MemberActivity {
    uptime_s: u64,
    /// The number of queries in the last minute.
    queries: u64,
}

#[derive(Deserialize, JsonSchema)]
struct ForgetParameters {
    name: String,
}

/// The topic of a request whose reply is a [`MemberActivity`] as JSON.
const ACTIVITY_TOPIC: &str = "activity/1";

/// The topic of a request whose reply is the version of the program as text.
const VERSION_TOPIC: &str = "version/1";

/// Held during a request for the versions, so that visitors cannot keep the members busy.
static TURN: Mutex<()> = Mutex::const_new(());

/// Tells the version and the activity to each member that asks for them.
pub fn answer_members(requests: &MemberRequests, status: &StatusCollector) {
    let version = status.version;
    let traffic = status.traffic.clone();
    let started = status.started;
    requests.register(VERSION_TOPIC, move |_| ready(Ok(version.into())));
    requests.register(ACTIVITY_TOPIC, move |_| {
        ready(Ok(json(&MemberActivity::new(&traffic, started)).into()))
    });
}

pub(super) fn forget_route(console: &Console) -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Health,
        method: RouteMethod::Post,
        access: RouteAccessLevel::Authorized,
        ..get("/members/forget", console, async |console, request| {
            let result = match Fields::parse_verbatim(&request.query).and_then(Fields::finish) {
                Ok(ForgetParameters { name }) => console.members.forget_host(&name).await,
                Err(error) => Err(error.detail),
            };
            result.map_or_else(AdminResponse::BadRequest, AdminResponse::Text)
        })
    }
}

pub(crate) async fn members_page(console: &Console, request: &AdminRequest) -> AdminResponse {
    let _turn = TURN.lock().await;
    let ask = |topic| {
        console
            .members
            .requests
            .send(topic, &[], MEMBER_REPLY_TIMEOUT)
    };
    let (versions, activities, (name_counts, _)) = tokio::join!(
        ask(VERSION_TOPIC),
        ask(ACTIVITY_TOPIC),
        console.view.builder.counts()
    );
    let (problems, _) = console
        .members
        .all_problems(request.identity.author().is_some());
    let mut rows: Vec<_> = console
        .view
        .clusters
        .hosts()
        .into_iter()
        .map(|member| MemberLine {
            fault: fault(&member, &problems),
            is_reporting: member.state == MemberState::Local
                || console.members.reports.is_reporting(&member.id),
            problems: count_problems(&member, &problems),
            version: match member.state {
                MemberState::Absent => "unknown".to_owned(),
                MemberState::Local => console.status.version.to_owned(),
                _ => version_of(&member, &versions),
            },
            activity: MemberActivity::of(&member, &console.status, &activities),
            names: count_names(&member, &name_counts, &console.view.active_config.load()),
            name: member.name.clone(),
            member: Some(member),
        })
        .collect();
    for MemberFailure { member, .. } in versions.failures {
        if rows.iter().all(|row| row.name != member.name) {
            rows.push(MemberLine {
                name: member.name,
                member: None,
                fault: Some("stopped or unreachable"),
                is_reporting: false,
                problems: 0,
                version: "unknown".to_owned(),
                activity: None,
                names: 0,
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
        own: MemberActivity::new(&console.status.traffic, console.status.started),
        problems: if rows.is_empty() {
            Vec::new()
        } else {
            ServerProblemItem::abridged(
                problems
                    .into_iter()
                    .filter(|problem| !problem.duplicate)
                    // The text already names the other members that have it too.
                    .map(|problem| {
                        ServerProblemItem {
                            members: Vec::new(),
                            ..problem
                        }
                        .with_host(&host)
                    })
                    .collect(),
            )
        },
        rows,
        markable_hosts: markable_hosts(console),
        not_reporting: console.members.reports.not_reporting(),
    }))
}

impl MemberActivity {
    fn new(traffic: &TrafficHistory, started: SystemTime) -> Self {
        Self {
            uptime_s: elapsed_since(started).as_secs(),
            queries: traffic.recent_queries(),
        }
    }

    fn of(member: &MemberStatus, own: &StatusCollector, others: &MemberReplies) -> Option<Self> {
        if member.state == MemberState::Local {
            return Some(Self::new(&own.traffic, own.started));
        }
        let reply = others
            .replies
            .iter()
            .find(|reply| reply.member.id == member.id)?;
        serde_json::from_slice(&reply.body).ok()
    }

    fn uptime(&self) -> String {
        age(Duration::from_secs(self.uptime_s))
    }
}

fn count_names(member: &MemberStatus, counts: &NameCounts, config: &ActiveConfigSnapshot) -> usize {
    counts
        .origins
        .iter()
        .filter(|(origin, _)| match origin {
            RecordSourceGroup::Local(kind, _) => {
                member.state == MemberState::Local && config.shares(kind)
            }
            RecordSourceGroup::Member(id) => **id == member.id,
        })
        .map(|(_, names)| names)
        .sum()
}

fn fault(member: &MemberStatus, problems: &[ServerProblemItem]) -> Option<&'static str> {
    let has = |kind: ProblemKind| {
        problems.iter().any(|problem| {
            !problem.remote
                && problem.is_kind(kind)
                && ["", &member.name, &member.id].contains(&&*problem.subject)
        })
    };
    match member.state {
        MemberState::Local => None,
        _ if member.held => Some("down, names held"),
        MemberState::Failed | MemberState::Silent => Some("unreachable"),
        MemberState::Absent => Some("stopped or unreachable"),
        MemberState::Leaving => Some("leaving"),
        _ if member.behind || has(OUT_OF_SYNC) => Some("names differ"),
        _ if has(SETTINGS_DIFFER) => Some("settings differ"),
        _ if has(SETTINGS_NOT_SHARED) => Some("lacks settings"),
        MemberState::Alive => None,
    }
}

fn count_problems(member: &MemberStatus, problems: &[ServerProblemItem]) -> usize {
    let concerns_it =
        |problem: &&ServerProblemItem| match (problem.remote, problem.members.is_empty()) {
            // A difference has the member that lacks something as its subject.
            (true, true) => problem.subject == member.name,
            (false, _) if member.state == MemberState::Local => true,
            _ => problem.members.contains(&member.name),
        };
    problems
        .iter()
        .filter(concerns_it)
        .filter(|problem| problem.is_malfunction() && !problem.duplicate)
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
        Some(reason) => format!("unknown: {reason}"),
        None => "unknown".to_owned(),
    }
}
