//! What members want other DNS servers to be told, and who tells them.
//!
//! Each member has one [`Statement`], which it alone writes and sends, always whole. A member
//! with a publisher asks the others for theirs; whoever was asked once sends each new version,
//! and asking goes on to repair what is lost. A cluster without publishers sends nothing, and
//! nothing is sent to members that do not understand it.
//!
//! Of the live members that offer a job, the one with the lowest id does it, unless it does
//! not reach the provider and another one does.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use bytes::Bytes;
use portolan_feed::Offers;
use portolan_feed::Others;
use portolan_feed::Turn;
use portolan_feed::Wanted;
use portolan_feed::Wish;

use super::Actions;
use super::Ledger;
use super::MAX_MEMBERS;
use super::Send;
use super::member::Credit;
use super::member::Member;
use crate::member::MemberId;
use crate::validate;
use crate::wire::Inquiry;
use crate::wire::MAX_VERSION;
use crate::wire::Message;
use crate::wire::Statement;

/// The statements of all members.
#[derive(Debug)]
pub(super) struct Statements {
    /// Ours.
    own: Statement,
    /// The cached encodings of `own`, by whether the receiver understands provider-specific
    /// properties.
    encoded: BTreeMap<bool, Bytes>,
    /// Those of the others.
    heard: BTreeMap<MemberId, Statement>,
    /// The members, including this one, whose latest statement exceeded the limits.
    oversized: BTreeSet<MemberId>,
    /// Who has asked for ours, and how much each may be sent.
    askers: BTreeMap<MemberId, Credit>,
    /// Members that failed or fell silent: where they were, and when.
    missing: BTreeMap<MemberId, (SocketAddr, Instant)>,
    /// Since when this member offers a job.
    offering: Option<Instant>,
    /// When the others were asked last.
    asked: Option<Instant>,
}

/// For so long a member that is missing keeps names from being deleted.
pub(crate) const MISSED: Duration = Duration::from_hours(1);

/// How often others are asked.
const ASK: Duration = Duration::from_millis(900);

/// So many of those whose statements are known are asked at a time.
const REPAIRS: usize = 10;

/// How long a first offer waits for the statements of all others.
const ELECTION: Duration = Duration::from_secs(5);

// === impl Statements ===

impl Statements {
    /// Nobody has said anything.
    pub(super) fn new(me: &MemberId) -> Self {
        Self {
            own: Statement {
                from: me.clone(),
                version: 1,
                is_complete: false,
                missing: None,
                offers: Offers::new(),
                wanted: Arc::default(),
            },
            encoded: BTreeMap::new(),
            heard: BTreeMap::new(),
            oversized: BTreeSet::new(),
            askers: BTreeMap::new(),
            missing: BTreeMap::new(),
            offering: None,
            asked: None,
        }
    }

    /// Has the statements of the others fetched anew.
    pub(super) fn forget(&mut self) {
        for statement in self.heard.values_mut() {
            statement.version = 0;
        }
    }

    /// Gives our statement a version after this one.
    fn renew(&mut self, version: u64) {
        self.own.version = (version + 1).min(MAX_VERSION);
        self.encoded.clear();
        self.oversized.remove(&self.own.from);
    }
}

// === impl Ledger ===

impl Ledger {
    /// Says what this member wants and offers; called once a second at least. Nothing is
    /// `wanted` while its sources are being read: what was said before stands meanwhile.
    pub(crate) fn state(
        &mut self,
        wanted: Option<Arc<Wanted>>,
        offers: Offers,
        now: Instant,
    ) -> Actions {
        let mut actions = self.begin(now);
        self.note_missing(now);
        let all = &mut self.statements;
        all.heard.retain(|id, _| self.members.contains_key(id));
        all.oversized
            .retain(|id| *id == self.me || all.heard.contains_key(id));
        all.askers.retain(|id, _| self.members.contains_key(id));
        all.offering = (!offers.is_empty()).then(|| all.offering.unwrap_or(now));
        let missing = all
            .missing
            .iter()
            .find(|(_, (_, since))| now < *since + MISSED);
        let own = Statement {
            from: self.me.clone(),
            version: all.own.version,
            is_complete: wanted.is_some(),
            missing: missing.map(|(id, _)| id.clone()),
            offers,
            wanted: wanted.unwrap_or_else(|| Arc::clone(&all.own.wanted)),
        };
        let is_new = own != all.own;
        all.own = own;
        if is_new {
            all.renew(all.own.version);
            for id in all.askers.keys().cloned().collect::<Vec<_>>() {
                self.send_statement(&id, now, &mut actions);
            }
        }
        self.inquire(now, &mut actions);
        actions
    }

    /// What the publishers of this member have to know.
    pub(crate) fn others(&self, now: Instant) -> Others {
        let Statements {
            own,
            heard,
            offering,
            ..
        } = &self.statements;
        let Some(offering) = offering else {
            return Others::default();
        };
        let live = self
            .members
            .iter()
            .filter(|(_, it)| it.features.wishes && is_alive(it, now));
        let said = || {
            live.clone()
                .filter_map(|(id, _)| heard.get(id))
                .chain([own])
        };
        let is_decided =
            now >= *offering + ELECTION || live.clone().all(|(id, _)| heard.contains_key(id));
        let turn = |job: &u64| {
            let (_, id) = said()
                .filter_map(|it| Some((!it.offers.get(job)?, &it.from)))
                .min()?;
            Some((
                *job,
                match *id == self.me {
                    true => Turn::Ours,
                    false => Turn::Of(id.name().to_owned()),
                },
            ))
        };
        let missing = said()
            .find_map(|it| it.missing.as_ref())
            .map(|id| format!("the member {} is missing (for up to an hour)", id.name()));
        let unheard = live
            .clone()
            .find(|(id, _)| heard.get(id).is_none_or(|it| !it.is_complete));
        let unheard =
            unheard.map(|(id, _)| format!("the member {} has not sent all its names", id.name()));
        let served = self.members.iter().filter(|(_, it)| it.should_serve(now));
        Others {
            wanted: served
                .filter_map(|(id, _)| Some(Arc::clone(&heard.get(id)?.wanted)))
                .collect(),
            turns: own
                .offers
                .keys()
                .filter(|_| is_decided)
                .filter_map(turn)
                .collect(),
            zones: self.rules.allowed_zones.clone(),
            doubt: missing.or(unheard),
        }
    }

    /// Returns the members that have more names to publish than a statement may contain.
    pub(crate) fn oversized_statements(&self) -> impl Iterator<Item = &MemberId> {
        self.statements.oversized.iter()
    }

    /// A member asks for our statement.
    pub(super) fn on_inquiry(&mut self, inquiry: &Inquiry, now: Instant, actions: &mut Actions) {
        if inquiry.have > self.statements.own.version {
            // This machine was restored to an earlier state.
            self.statements.renew(inquiry.have);
        }
        if inquiry.have < self.statements.own.version {
            self.send_statement(&inquiry.from, now, actions);
        }
    }

    /// Takes the statement of a member, without the names that it may not claim.
    pub(super) fn on_statement(&mut self, mut statement: Statement) {
        let known = self.statements.heard.get(&statement.from);
        let is_online = self
            .members
            .get(&statement.from)
            .is_some_and(Member::is_online);
        if !is_online
            || self.statements.offering.is_none()
            || known.is_some_and(|it| it.version >= statement.version)
        {
            return;
        }
        let zones = &self.rules.allowed_zones;
        let is_allowed = |wish: &&Wish| {
            validate::check_name(&wish.name).is_ok()
                && (zones.is_empty() || zones.iter().any(|zone| wish.name.is_within(zone)))
        };
        let wanted = Arc::make_mut(&mut statement.wanted);
        for wishes in wanted.values_mut() {
            *wishes = wishes.iter().filter(is_allowed).cloned().collect();
        }
        if wanted.values().map(|it| it.len().max(1)).sum::<usize>() > self.rules.max_records {
            wanted.clear();
            statement.is_complete = false;
            self.statements.oversized.insert(statement.from.clone());
        } else {
            self.statements.oversized.remove(&statement.from);
        }
        self.statements
            .heard
            .insert(statement.from.clone(), statement);
    }

    /// Sends our statement to a member. If there is no credit for that, it asks again.
    fn send_statement(&mut self, to: &MemberId, now: Instant, actions: &mut Actions) {
        let Some(member) = self
            .members
            .get(to)
            .filter(|it| it.is_online() && it.features.wishes)
        else {
            return;
        };
        let Statements {
            own,
            encoded,
            askers,
            oversized,
            ..
        } = &mut self.statements;
        let with_properties = member.features.properties;
        let octets = encoded.entry(with_properties).or_insert_with(|| {
            let whole = own.encode(with_properties);
            if whole.len() <= self.rules.max_octets && Message::decode(&whole).is_ok() {
                return whole;
            }
            oversized.insert(own.from.clone());
            Message::Statement(Statement {
                is_complete: false,
                wanted: Arc::default(),
                ..own.clone()
            })
            .encode()
        });
        let credit = askers
            .entry(to.clone())
            .or_insert_with(|| Credit::full(now));
        if credit.take(octets.len(), now) {
            actions.sends.push(Send {
                to: to.clone(),
                address: member.address,
                reliable: true,
                octets: octets.clone(),
            });
        }
    }

    /// Asks those whose statements are not known, and some of the others.
    fn inquire(&mut self, now: Instant, actions: &mut Actions) {
        let all = &mut self.statements;
        if all.offering.is_none() {
            all.heard.clear();
            return;
        }
        if all.asked.is_some_and(|asked| now < asked + ASK) {
            return;
        }
        all.asked = Some(now);
        let mut members = self.random_members(usize::MAX);
        members.retain(|(id, _)| self.members.get(id).is_some_and(|it| it.features.wishes));
        for (index, (to, address)) in members.into_iter().enumerate() {
            let have = self.statements.heard.get(&to).map_or(0, |it| it.version);
            if have == 0 || index < REPAIRS {
                let octets = Message::Inquiry(Inquiry {
                    from: self.me.clone(),
                    have,
                })
                .encode();
                actions.sends.push(Send {
                    to,
                    address,
                    reliable: false,
                    octets,
                });
            }
        }
    }

    /// Notes who is missing, until it says good-bye or is back, as the same process or another.
    fn note_missing(&mut self, now: Instant) {
        let missing = &mut self.statements.missing;
        for (id, member) in &self.members {
            if !member.features.wishes || is_alive(member, now) || missing.contains_key(id) {
                continue;
            }
            // By the time it is back, it may want names that another member has published for it.
            if let Some(stale) = self.statements.heard.get_mut(id) {
                stale.version = 0;
                stale.is_complete = false;
            }
            if missing.len() < MAX_MEMBERS {
                missing.insert(id.clone(), (member.address, now));
            }
        }
        missing.retain(|id, (address, since)| {
            let is_back = self.members.iter().any(|(other, member)| {
                is_alive(member, now)
                    && (other == id || other.name() == id.name() && member.address == *address)
            });
            // One that stays silent is not missed anew every hour.
            let is_past = now >= *since + MISSED && !self.members.contains_key(id);
            !is_back && !is_past && !self.gone.contains(id)
        });
    }
}

/// Whether a member is there and heard of.
fn is_alive(member: &Member, now: Instant) -> bool {
    member.is_online() && !member.is_silent(now)
}
