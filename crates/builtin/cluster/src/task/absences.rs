//! Remembers the members that have failed or left. Replication forgets them within a minute, but
//! their names and their query logs are still missing.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;

use portolan_replication::{
    MAX_MEMBERS, MISSING_GRACE, MemberId, MemberReplicationStatus, MemberState,
};

/// The other members, until they have been away for an hour or another process has replaced them.
#[derive(Debug, Default)]
pub(super) struct MemberAbsences(BTreeMap<MemberId, KnownMember>);

#[derive(Clone, Copy, Debug)]
pub(super) struct KnownMember {
    pub(super) address: SocketAddr,
    /// The time since which the member has been away, or `None` while it is alive.
    pub(super) since: Option<Instant>,
    /// Whether it went away without announcing that.
    has_failed: bool,
    heard_at: Option<Instant>,
}

/// The maximum number of live and absent members that are remembered.
const MAX_KNOWN_MEMBERS: usize = 2 * MAX_MEMBERS;

impl MemberAbsences {
    /// Returns the members that have failed and have not returned.
    pub(super) fn failed(&self) -> impl Iterator<Item = (&MemberId, &KnownMember)> + Clone {
        self.0.iter().filter(|(_, member)| member.has_failed)
    }

    /// Returns the members that have failed or left, and have not returned.
    pub(super) fn all(&self) -> impl Iterator<Item = (&MemberId, &KnownMember)> {
        self.0.iter().filter(|(_, member)| member.since.is_some())
    }

    /// Records that a member which seemed to have failed has left. Returns its address.
    pub(super) fn on_leave(&mut self, id: &MemberId) -> Option<SocketAddr> {
        let member = self.0.get_mut(id)?;
        member.has_failed = false;
        Some(member.address)
    }

    /// Follows the current states of all members.
    pub(super) fn update(&mut self, views: &[MemberReplicationStatus], now: Instant) {
        for view in views.iter().filter(|view| view.state != MemberState::Local) {
            let known = self.0.get(&view.id);
            let has_room = known.is_some() || self.0.len() < MAX_KNOWN_MEMBERS;
            if let Some(address) = view.address.filter(|_| has_room) {
                let since = known.and_then(|member| member.since).unwrap_or(now);
                let member = KnownMember {
                    address,
                    since: (!is_live(view)).then_some(since),
                    has_failed: matches!(view.state, MemberState::Failed | MemberState::Silent),
                    heard_at: view.heard_at,
                };
                self.0.insert(view.id.clone(), member);
            }
        }
        self.0.retain(|id, member| {
            let own = views.iter().find(|view| view.id == *id);
            if own.is_some_and(is_live) {
                return true;
            }
            let since = *member.since.get_or_insert(now);
            let mut live = views.iter().filter(|view| is_live(view));
            !live.any(|view| replaces(view, id, member))
                && (own.is_some() || now < since + MISSING_GRACE)
        });
    }
}

/// Returns whether a live process is the successor of an absent one. One that has the same name is
/// another host if both were running at the same time.
fn replaces(live: &MemberReplicationStatus, id: &MemberId, absent: &KnownMember) -> bool {
    let has_overlapped = absent.has_failed && absent.heard_at > live.joined_at;
    live.address == Some(absent.address) || live.id.name() == id.name() && !has_overlapped
}

pub(super) fn is_live(view: &MemberReplicationStatus) -> bool {
    matches!(view.state, MemberState::Local | MemberState::Alive)
}
