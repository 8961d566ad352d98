//! Requests about named clients.

use ipnet::IpNet;
use portolan_admin::fields::Parsed;
use portolan_clients::{ClientId, ClientName, ClientPattern};
use portolan_household::change::ClientChange;
use portolan_household::client::TypedName;
use portolan_household::group::default_name;
use portolan_household::{ChangeError, Remedy};
use portolan_inspection::clients::selection::{client_named, durable_id, known_clients};

use super::{ChangeRequest, ChangeResult};
use crate::console::protection::describe_move;
use crate::console::report::{ChangeReport, Warning};
use crate::console::requests::{ClientNameParameters, ClientParameters, GroupName, is_on};
use crate::effect::Intent;

impl ChangeRequest {
    pub(super) async fn set_client(
        &self,
        parameters: ClientParameters,
    ) -> ChangeResult<ChangeReport> {
        let named = |field: Option<Parsed<GroupName>>| field.map(|Parsed(name)| name.0);
        let Parsed(TypedName { name, label }) = parameters.name;
        let from = parameters.from.map(|Parsed(from)| from.name);
        if let Some(from) = from.filter(|from| *from != name && self.is_named_elsewhere(*from)) {
            let cause = format!("the Corefile or a container names {from}: change it there");
            return Err(ChangeError::invalid("from", cause).into());
        }
        let words = parameters.ids.unwrap_or_default();
        let words: Vec<_> = words
            .split([',', ' '])
            .filter(|word| !word.is_empty())
            .collect();
        let mut found = words
            .iter()
            .map(|word| self.find_id(word))
            .collect::<Result<Vec<_>, _>>()?;
        if found.is_empty() && from.is_none() {
            found.extend(self.router_named(name.as_str()));
        }
        let (ids, mut notes): (Vec<_>, String) = found.into_iter().unzip();
        let former = self.before.household.client(from.unwrap_or(name));
        let directory = &self.console.view.clients;
        let devices: Vec<_> = ids
            .iter()
            .flat_map(|id| known_clients(directory, &ClientPattern::Id(*id)))
            .collect();
        let change = ClientChange {
            label,
            ids,
            group: named(parameters.new_group.or(parameters.group)),
            creates_group: parameters.new_group.is_some(),
            from,
            keeps_ids: is_on(parameters.add),
            is_new: is_on(parameters.new),
            is_named_elsewhere: self.is_named_elsewhere(name),
        };
        let client = self
            .store(move |draft| draft.set_client(name, change))
            .await?;

        let ids: Vec<_> = client.ids.iter().map(ToString::to_string).collect();
        let shown_ids = if ids.is_empty() {
            String::new()
        } else {
            format!(" ({})", ids.join(", "))
        };
        if let [only] = &client.ids[..]
            && client.group != default_name()
        {
            notes += &self.lease_note(only);
        }
        let dropped = former
            .filter(|former| former.group != default_name())
            .into_iter()
            .flat_map(|former| &former.ids)
            .filter(|id| !client.ids.contains(id))
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(", ");
        if !dropped.is_empty() {
            notes += &format!(
                " It no longer has {dropped}. A device that was selected only by that leaves the group."
            );
        }

        if let Some(sentences) = self.console.view.describe_dns_name(name).await {
            notes += &format!(" {sentences}");
        }

        // A device that gets the name may have been a part of another client's range.
        let groups = devices
            .iter()
            .filter(|device| directory.by_address(device.address).name == Some(name))
            .map(|device| self.before.group_of(Some(device)).settings.name);
        let own_group = former
            .filter(|former| !is_on(parameters.add) || former.group != client.group)
            .map(|former| former.group);
        let former_group = own_group
            .into_iter()
            .chain(groups)
            .find(|group| *group != default_name())
            .unwrap_or_else(default_name);
        let shown = client.shown_name();
        let group = client.group;
        let text = format!(
            "The client {shown}{shown_ids} is in the group {group}.{}{notes}",
            self.describe_move(former_group, group)
        );
        let warning = words.into_iter().find_map(host_bits_warning);
        let intent = Intent::Client {
            name,
            from: former_group,
            to: group,
        };
        Ok(ChangeReport::changed(text, warning).with_intent(intent))
    }

    pub(super) async fn remove_client(
        &self,
        parameters: ClientNameParameters,
    ) -> ChangeResult<ChangeReport> {
        let Parsed(TypedName { name, .. }) = parameters.name;
        let keeps_name = self.is_named_elsewhere(name);
        let existed = self
            .store(move |draft| Ok(draft.remove_client(name, keeps_name)))
            .await?;
        if !existed && self.is_configured(name) {
            let cause = format!("the clients directive names {name}: change it there");
            return Err(ChangeError::invalid("name", cause).into());
        }
        let mut report = ChangeReport::removed(existed, &format!("client {name}"));
        if let Some(former) = self.before.household.client(name) {
            let from = former.group;
            let to = default_name();
            report.text += &self.describe_move(from, to);
            report.intent = Some(Intent::Client { name, from, to });
        }
        Ok(report)
    }

    fn describe_move(&self, from: ClientName, to: ClientName) -> String {
        let after = self.service.index();
        let has_lists = !self.service.configured_lists().is_empty();
        describe_move(
            (&self.before.household, from),
            (&after.household, to),
            has_lists,
        )
    }

    /// Returns the ID that a word stands for, and a note like that of [`Self::router_named`].
    fn find_id(&self, word: &str) -> Result<(ClientId, String), ChangeError> {
        let as_written = |id| (id, String::new());
        ClientId::parse(word)
            .map(as_written)
            .or_else(|| self.router_named(word))
            .or_else(|| ClientId::parse_typed(word).map(as_written))
            .ok_or_else(|| {
                let cause =
                    format!("{word:.60} is no address, range, MAC address or name from the router");
                ChangeError::invalid("ids", cause).with_remedy(Remedy::ShowDevices)
            })
    }

    /// Returns the ID of the device that has only the name `word` from the router, and a sentence
    /// about that with a leading space.
    pub(super) fn router_named(&self, word: &str) -> Option<(ClientId, String)> {
        let name = ClientName::parse(word)?;
        // A device must not take the place of a named client by choosing its name.
        if self.before.household.client(name).is_some() || self.is_configured(name) {
            return None;
        }
        let client = client_named(&self.console.view.clients, word);
        let id = durable_id(&client.filter(|client| !client.is_name_trusted)?);
        let kind = match id {
            ClientId::Mac(_) => "MAC address",
            ClientId::Network(_) => "address",
        };
        Some((
            id,
            format!(" A device can change the name {word} itself, so its {kind} is stored."),
        ))
    }

    /// Returns whether the configuration or a container gives a client this name.
    fn is_named_elsewhere(&self, name: ClientName) -> bool {
        if self.is_configured(name) {
            return true;
        }
        let has_ids = self
            .before
            .household
            .client(name)
            .is_some_and(|client| !client.ids.is_empty());
        if has_ids {
            return false;
        }
        self.console
            .view
            .clients
            .by_name(name)
            .is_some_and(|client| client.identity.is_name_trusted)
    }

    fn is_configured(&self, name: ClientName) -> bool {
        self.console
            .view
            .clients
            .configured_names()
            .iter()
            .any(|rule| rule.name == name)
    }
}

/// Warns about a word such as `192.0.2.7/24`, which is how `ip addr` prints the address of one device.
pub(super) fn host_bits_warning(word: &str) -> Option<Warning> {
    let typed = word
        .parse::<IpNet>()
        .ok()
        .filter(|typed| typed.addr() != typed.network())?;
    let network = typed.trunc();
    let address = typed.addr();
    Some(Warning::new(format!(
        "{word} selects the whole network {network}. For one device, write only {address}."
    )))
}
