//! The part of the other members in the test of new upstreams.
//!
//! A server may send queries on to any member, which makes a loop once that member has the change too. So
//! all members first watch for the markers of the host that tests. Afterwards each reports whether they
//! have arrived, and tests the servers itself.

use std::sync::Arc;
use std::time::Duration;

use portolan_forward::{ServerList, UpstreamChoice, UpstreamZone};
use portolan_household::upstreams::MAX_UPSTREAM_ZONES;
use portolan_inspection::upstreams::ChosenUpstreams;
use portolan_members::MEMBER_TRAVEL_TIME;
use portolan_proto::Name;
use portolan_state::{MemberFailureReason, MemberIdentity, MemberRequests};
use serde::{Deserialize, Serialize};

use super::candidate::{Candidate, MarkedCandidate, mark};
use super::findings::{HostFindings, finish_watching, test_here};

/// The topics of the two requests. Both have a list of [`SentCandidate`], and the second is answered with
/// [`HostFindings`].
const WATCH_TOPIC: &str = "upstreams-watch/1";
const TEST_TOPIC: &str = "upstreams-test/1";

/// The time for a member's test, which may look up a host name before it waits for the server.
const TEST_TIMEOUT: Duration = Duration::from_secs(12);

#[derive(Serialize, Deserialize)]
struct SentCandidate {
    zone: String,
    /// The servers as they are stored, or `None` if the zone is reset.
    servers: Option<Vec<String>>,
    router: bool,
    markers: Vec<String>,
}

/// Sets the handlers for the requests of other members.
pub(crate) fn answer_members(requests: &MemberRequests, upstreams: &Arc<ChosenUpstreams>) {
    let watching = Arc::clone(upstreams);
    requests.register(WATCH_TOPIC, move |request| {
        std::future::ready(watch(&watching, &request.body))
    });
    let testing = Arc::clone(upstreams);
    requests.register(TEST_TOPIC, move |request| {
        let upstreams = Arc::clone(&testing);
        async move { test(&upstreams, &request.body).await }
    });
}

/// Makes the other members watch for the markers. Returns those that do, and those that
/// have not replied in time.
pub(super) async fn ask_to_watch(
    requests: &MemberRequests,
    candidates: &[MarkedCandidate],
) -> (Vec<MemberIdentity>, Vec<MemberIdentity>) {
    let outcome = requests
        .send(WATCH_TOPIC, &encode(candidates), MEMBER_TRAVEL_TIME)
        .await;
    let watchers = outcome.replies.into_iter().map(|reply| reply.member);
    // The confirmation names the other members: they are away, or take no settings.
    let silent = outcome
        .failures
        .into_iter()
        .filter(|failure| {
            matches!(
                failure.reason,
                MemberFailureReason::Timeout | MemberFailureReason::Busy
            )
        })
        .map(|failure| failure.member);
    (watchers.collect(), silent.collect())
}

/// Returns the name of each of the `members`, with its findings if they arrive in time.
pub(super) async fn ask_to_test(
    requests: &MemberRequests,
    members: &[MemberIdentity],
    candidates: &[MarkedCandidate],
) -> Vec<(String, Option<HostFindings>)> {
    let ids: Vec<_> = members.iter().map(|member| member.id.clone()).collect();
    let outcome = requests
        .send_to(Some(&ids), TEST_TOPIC, &encode(candidates), TEST_TIMEOUT)
        .await;
    members
        .iter()
        .map(|member| {
            let findings = outcome
                .replies
                .iter()
                .find(|reply| reply.member.id == member.id)
                .and_then(|reply| serde_json::from_slice(&reply.body).ok());
            (member.name.clone(), findings)
        })
        .collect()
}

fn watch(upstreams: &ChosenUpstreams, body: &[u8]) -> Result<Vec<u8>, String> {
    if !upstreams.are_enabled() {
        return Err("it takes no upstreams from the settings".to_owned());
    }
    for marked in decode(body)? {
        upstreams.loop_watch.watch(&marked.markers);
    }
    Ok(Vec::new())
}

async fn test(upstreams: &ChosenUpstreams, body: &[u8]) -> Result<Vec<u8>, String> {
    let candidates = decode(body)?;
    let mut looping = finish_watching(upstreams, &candidates);
    // The sender's Corefile may well name this member, which has other servers in its own.
    if candidates
        .iter()
        .any(|marked| matches!(marked.candidate, Candidate::Reset(UpstreamZone::Public)))
    {
        looping.clear();
    }

    // A server has cached its answers for the sender's markers.
    let candidates = mark(candidates.into_iter().map(|marked| marked.candidate));
    let mut findings = test_here(upstreams, &candidates).await;
    findings.looping.extend(looping);
    serde_json::to_vec(&findings).map_err(|error| error.to_string())
}

fn encode(candidates: &[MarkedCandidate]) -> Vec<u8> {
    let sent: Vec<_> = candidates
        .iter()
        .map(|MarkedCandidate { candidate, markers }| SentCandidate {
            zone: candidate.zone().to_string(),
            servers: match candidate {
                Candidate::Chosen(choice) => Some(choice.servers.to_stored()),
                Candidate::Reset(_) => None,
            },
            router: candidate.is_router(),
            markers: markers.iter().map(Name::to_string).collect(),
        })
        .collect();
    // Strings and lists cannot fail to be serialized.
    serde_json::to_vec(&sent).unwrap_or_default()
}

fn decode(body: &[u8]) -> Result<Vec<MarkedCandidate>, String> {
    let sent: Vec<SentCandidate> =
        serde_json::from_slice(body).map_err(|error| error.to_string())?;
    sent.into_iter()
        .take(MAX_UPSTREAM_ZONES)
        .map(|sent| {
            let zone = sent.zone.parse()?;
            let candidate = match &sent.servers {
                Some(servers) => Candidate::Chosen(UpstreamChoice {
                    zone,
                    servers: ServerList::from_stored(servers)?,
                    is_router: sent.router,
                }),
                None => Candidate::Reset(zone),
            };
            let markers = sent.markers.iter().flat_map(|name| name.parse()).collect();
            Ok(MarkedCandidate { candidate, markers })
        })
        .collect()
}
