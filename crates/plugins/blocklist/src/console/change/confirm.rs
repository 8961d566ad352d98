//! Finds out whether a change has the effect that was asked for, by trying it for real clients.
//!
//! Clients of one group get the same decision unless a rule or a pause selects them, so a few stand
//! for each audience. That keeps the cost far below the product of the rules and the clients.

mod rules;
mod settings;

use std::net::Ipv4Addr;
use std::sync::Arc;

use portolan_clients::{ClientId, ClientIdentity, ClientName, ClientPattern};
use portolan_console::clients::devices::RECENT_HOURS;
use portolan_console::text::join_abridged;
use portolan_console::{Console, scan};
use portolan_household::group::default_name;
use portolan_household::{Audience, Remedy};
use portolan_proto::{Name, Rtype};
use portolan_server::{QueryTrace, QueryTraceRequest};

use super::{ChangeRequest, ChangeResult, interrupted};
use crate::BlocklistService;
use crate::console::report::Warning;
use crate::index::HouseholdIndex;

/// The settings before and after a change, and the clients for which it can be tried.
pub(super) struct Trial {
    console: Console,
    service: BlocklistService,
    before: Arc<HouseholdIndex>,
    after: Arc<HouseholdIndex>,
    clients: Vec<TrialClient>,
    /// The clients that any member has seen recently, if the change names a MAC address.
    recent: Vec<ClientIdentity>,
}

struct TrialClient {
    identity: ClientIdentity,
    group: ClientName,
}

/// What a change does, beyond what was asked for.
#[derive(Default)]
pub(super) struct Effect {
    /// Whether it has its effect for none of its clients.
    pub(super) is_void: bool,
    /// A sentence with a leading space about the clients that had the result before; or nothing.
    pub(super) note: String,
    pub(super) warning: Option<Warning>,
}

/// The number of clients of one audience for which a change is tried.
const MAX_TRIED_CLIENTS: usize = 4;

/// The number of audiences that a sentence names.
const MAX_NAMED_AUDIENCES: usize = 6;

impl ChangeRequest {
    /// Runs `examine` on a thread of its own, so that other requests do not wait. `pattern` is the
    /// selection of clients that the change names, if any.
    pub(super) async fn confirm<T: Send + 'static>(
        &self,
        pattern: Option<&ClientPattern>,
        examine: impl FnOnce(&Trial) -> T + Send + 'static,
    ) -> ChangeResult<T> {
        let mut trial = Trial {
            console: self.console.clone(),
            service: self.service.clone(),
            before: Arc::clone(&self.before),
            after: self.service.index(),
            clients: Vec::new(),
            recent: Vec::new(),
        };
        let mut addresses = vec![Ipv4Addr::LOCALHOST.into()];
        match pattern {
            Some(ClientPattern::Id(ClientId::Network(network))) => addresses.push(network.addr()),
            Some(ClientPattern::Id(ClientId::Mac(_))) => {
                let activity = self
                    .console
                    .client_activity(RECENT_HOURS)
                    .await
                    .unwrap_or_default();
                trial
                    .recent
                    .extend(activity.clients.iter().map(|counted| counted.client));
            }
            _ => {}
        }
        let examined = scan::run(move || {
            let directory = &trial.console.handles().clients;
            let assumed = addresses
                .into_iter()
                .map(|address| directory.by_address(address));
            let clients = directory
                .identities()
                .into_iter()
                .chain(assumed)
                .map(|identity| TrialClient {
                    group: trial.after.group_of(Some(&identity)).settings.name,
                    identity,
                });
            trial.clients = clients.collect();
            examine(&trial)
        });
        examined.await.map_err(interrupted)
    }
}

impl Trial {
    /// Iterates over the known clients of an audience. If the change `lifts` a restriction, names from
    /// the router do not count.
    fn clients_of<'a>(
        &'a self,
        audience: &'a Audience,
        lifts: bool,
    ) -> impl Iterator<Item = &'a TrialClient> {
        self.clients
            .iter()
            .filter(move |client| client.is_in(audience, lifts))
    }

    /// Returns why an audience has no client.
    fn missing_clients(&self, audience: &Audience, lifts: bool) -> Option<Warning> {
        let household = &self.after.household;
        match audience {
            _ if self.clients_of(audience, lifts).next().is_some() => None,
            Audience::Group(name)
                if *name != default_name() && household.clients_of(*name).next().is_none() =>
            {
                Some(Warning::with_remedy(
                    format!("The group {name} has no clients."),
                    Remedy::AddClient(*name),
                ))
            }
            Audience::All | Audience::Group(_) => None,
            // Only another member can trace a query of this client.
            Audience::Clients(pattern) if self.is_recent(pattern) => None,
            Audience::Clients(pattern) if self.clients_of(audience, false).next().is_some() => {
                Some(Warning::new(format!(
                    "{pattern} matches only names that devices can choose themselves, which cannot lift a block. Select one device instead."
                )))
            }
            Audience::Clients(pattern) => Some(
                match household
                    .groups()
                    .find(|group| Audience::client(group.name) == *audience)
                {
                    Some(group) => Warning::with_remedy(
                        format!("{pattern} is a group, not a client."),
                        Remedy::ChooseGroup(group.name),
                    ),
                    None => Warning::with_remedy(
                        format!(
                            "No client that is configured or that this server has seen matches {pattern}. Check the spelling."
                        ),
                        Remedy::ShowDevices,
                    ),
                },
            ),
        }
    }

    /// Returns the parts of an audience that can get different decisions because of their groups.
    fn parts_of(&self, audience: &Audience) -> Vec<Audience> {
        match audience {
            Audience::All => self
                .after
                .groups()
                .map(|group| Audience::Group(group.settings.name))
                .collect(),
            _ => vec![audience.clone()],
        }
    }

    fn is_recent(&self, pattern: &ClientPattern) -> bool {
        self.recent
            .iter()
            .any(|client| pattern.matches_trusted(client))
    }

    /// Traces a client's query at each listener, and returns each trace with its server block.
    fn trace(&self, client: &TrialClient, name: &Name) -> Vec<(Option<usize>, QueryTrace)> {
        self.console.probe(&QueryTraceRequest {
            qname: name.clone(),
            qtype: Rtype::A,
            client: client.identity.address,
        })
    }
}

impl TrialClient {
    fn is_in(&self, audience: &Audience, lifts: bool) -> bool {
        audience.includes(Some(&self.identity), &self.group, lifts)
    }
}

impl Effect {
    fn void(warning: Warning) -> Self {
        Self {
            is_void: true,
            note: String::new(),
            warning: Some(warning),
        }
    }
}

/// Joins audiences for a sentence.
fn named<'a>(audiences: impl IntoIterator<Item = &'a Audience>) -> String {
    join_abridged(
        &Vec::from_iter(audiences.into_iter().map(ToString::to_string)),
        MAX_NAMED_AUDIENCES,
    )
}
