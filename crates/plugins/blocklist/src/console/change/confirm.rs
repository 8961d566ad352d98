//! Finds out whether a change has the effect that was asked for, by trying it for real clients.
//!
//! `comparison` chooses the clients. `rules` tries a query for each, and `settings` looks at what applies
//! to each. `protection` finds what an allow rule lifts.

mod comparison;
mod protection;
mod rules;
mod settings;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use portolan_clients::{ClientId, ClientIdentity, ClientName, ClientPattern};
use portolan_console::Console;
use portolan_household::group::default_name;
use portolan_household::{Audience, Remedy};
use portolan_inspection::clients::devices::RECENT_HOURS;
use portolan_inspection::scan;
use portolan_inspection::text::join_abridged;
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
    /// Whether its address is only a guess, so that a view may treat it unlike the real clients.
    is_assumed: bool,
}

/// What a change does, beyond what was asked for.
#[derive(Default)]
pub(super) struct Effect {
    /// Whether it has its effect for none of its clients.
    pub(super) has_no_effect: bool,
    /// A sentence with a leading space about the clients that had the result before; or nothing.
    pub(super) note: String,
    pub(super) warning: Option<Warning>,
}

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
                    .devices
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
            let directory = &trial.console.view.clients;
            let known = directory
                .identities()
                .into_iter()
                .map(|identity| (identity, is_link_local(identity.address)));
            let assumed = addresses
                .into_iter()
                .map(|address| (directory.by_address(address), true));
            let clients = known
                .chain(assumed)
                .map(|(identity, is_assumed)| TrialClient {
                    group: trial.after.group_of(Some(&identity)).settings.name,
                    identity,
                    is_assumed,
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

    fn is_recent(&self, pattern: &ClientPattern) -> bool {
        self.recent
            .iter()
            .any(|client| pattern.matches_trusted(client))
    }

    /// Traces a client's query at each listener, and returns each trace with its server block.
    fn trace(&self, client: &TrialClient, name: &Name) -> Vec<(Option<usize>, QueryTrace)> {
        self.console.view.probe(&QueryTraceRequest {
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
    pub(super) fn none_because(warning: Warning) -> Self {
        Self {
            has_no_effect: true,
            note: String::new(),
            warning: Some(warning),
        }
    }
}

/// Joins audiences for a sentence, as in `tablet and the groups kids and guests`.
pub(super) fn join_audiences<'a>(audiences: impl IntoIterator<Item = &'a Audience>) -> String {
    let (groups, others): (Vec<&Audience>, Vec<_>) = audiences
        .into_iter()
        .partition(|audience| audience.group().is_some());
    let groups = Vec::from_iter(
        groups
            .iter()
            .filter_map(|audience| Some(audience.group()?.to_string())),
    );
    let groups = match &groups[..] {
        [] => None,
        [only] => Some(format!("the group {only}")),
        names => Some(format!(
            "the groups {}",
            join_abridged(names, MAX_NAMED_AUDIENCES)
        )),
    };
    let others = Vec::from_iter(others.iter().map(ToString::to_string));
    let others = (!others.is_empty()).then(|| join_abridged(&others, MAX_NAMED_AUDIENCES));
    Vec::from_iter(others.into_iter().chain(groups)).join(" and ")
}

/// A client that is known only by its MAC address has such an address.
fn is_link_local(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.is_unicast_link_local())
}
