//! Makes all members forget an absent host.

use std::net::SocketAddr;

use portolan_cluster::MemberStatus;
use portolan_inspection::MAX_NAMED_MEMBERS;
use portolan_inspection::text::join_abridged;
use portolan_state::MemberReply;

use crate::reporter::MemberReporter;
use crate::requests::{MEMBER_TRAVEL_TIME, unreached_members};

/// The topic of a request whose body is a host's name. Its reply says in JSON whether that was absent.
pub(crate) const TOPIC: &str = "forget/1";

impl MemberReporter {
    /// Forgets the absent host `name` here and on the other members, and describes the result.
    ///
    /// # Errors
    ///
    /// Fails if no member knows such a host.
    pub async fn forget_host(&self, name: &str) -> Result<String, String> {
        let clusters = &self.view.clusters;
        let seed_names = seed_names_of(name, &clusters.hosts());
        let was_absent = clusters.forget(name).await;
        if !was_absent && clusters.members().iter().any(|member| member.name == name) {
            return Err(format!(
                "{name} is still a member: stop Portolan there, and wait a few seconds"
            ));
        }
        let outcome = self
            .requests
            .send(TOPIC, name.as_bytes(), MEMBER_TRAVEL_TIME)
            .await;
        let was_known = |reply: &MemberReply| serde_json::from_slice(&reply.body).unwrap_or(false);
        if !was_absent && !outcome.replies.iter().any(was_known) {
            return Err(format!(
                "no absent host is called {name:?}, or it has been forgotten already: portolan members \
                 lists the names"
            ));
        }
        let mut members = vec![self.view.host()];
        members.extend(outcome.replies.into_iter().map(|reply| reply.member.name));
        let members = join_abridged(&members, MAX_NAMED_MEMBERS);
        let mut sentences = vec![format!("{name} is forgotten on {members}.")];
        // A seed that cannot be joined counts as a member that has not replied.
        let (seeds, others): (Vec<_>, Vec<_>) = outcome
            .failures
            .into_iter()
            .partition(|failure| seed_names.contains(&failure.member.name));
        if !seeds.is_empty() {
            sentences.push("Now take it out of cluster_seeds on each host.".to_owned());
        }
        if let Some(warning) = unreached_members(&others) {
            sentences.push(warning);
            sentences.push("Repeat the command on a member that still lists it.".to_owned());
        }
        Ok(sentences.join(" "))
    }
}

/// Returns the ways in which a seed may be written for the host `name`: as that name, or as its address.
fn seed_names_of(name: &str, hosts: &[MemberStatus]) -> Vec<String> {
    hosts
        .iter()
        .filter(|host| host.name == name)
        .filter_map(|host| host.address.as_ref()?.parse::<SocketAddr>().ok())
        .map(|address| address.ip().to_string())
        .chain([name.to_owned()])
        .collect()
}
