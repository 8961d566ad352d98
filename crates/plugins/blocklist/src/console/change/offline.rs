//! Requests that take groups and clients offline, or bring them online.

use portolan_admin::fields::Parsed;
use portolan_clients::{ClientId, ClientIdentity, ClientPattern};
use portolan_household::change::ChosenClient;
use portolan_household::{Audience, ChangeError, Remedy};
use portolan_inspection::clients::selection::{durable_selection, known_clients};
use portolan_runtime::clock::now;

use super::{ChangeRequest, ChangeResult};
use crate::console::items::GroupItem;
use crate::console::outlook::{Outlook, describe_client, stand_in};
use crate::console::report::ChangeReport;
use crate::console::requests::{
    ClientStateParameters, GroupName, OfflineParameters, OnlineParameters, TypedClient,
};
use crate::effect::Intent;

/// The device whose state a request changes.
struct RequestedDevice {
    chosen: ChosenClient,
    identity: ClientIdentity,
}

impl ChangeRequest {
    pub(super) async fn take_offline(
        &self,
        parameters: OfflineParameters,
    ) -> ChangeResult<ChangeReport> {
        let Parsed(GroupName(name)) = parameters.name;
        let duration = parameters.duration.map(|Parsed(duration)| duration.0);
        self.store(move |draft| draft.take_offline(name, duration))
            .await?;
        Ok(self
            .report_group(name, GroupItem::state_sentence)
            .with_intent(Intent::Offline(Audience::Group(name))))
    }

    pub(super) async fn bring_online(
        &self,
        parameters: OnlineParameters,
    ) -> ChangeResult<ChangeReport> {
        let Parsed(GroupName(name)) = parameters.name;
        self.store(move |draft| match parameters.duration {
            Some(Parsed(duration)) => draft.give_group_time(name, duration.0).map(drop),
            None => draft.bring_online(name),
        })
        .await?;
        Ok(self
            .report_group(name, GroupItem::state_sentence)
            .with_intent(Intent::Online(Audience::Group(name))))
    }

    pub(super) async fn take_client_offline(
        &self,
        parameters: ClientStateParameters,
    ) -> ChangeResult<ChangeReport> {
        let device = self.requested_device(&parameters.name.0)?;
        let chosen = device.chosen.clone();
        let duration = parameters.duration.map(|Parsed(duration)| duration.0);
        self.store(move |draft| draft.take_client_offline(&chosen, duration))
            .await?;
        let audience = Audience::Clients(device.chosen.pattern.clone());
        let text = self.describe_device(&device) + &self.lease_note_for(&audience);
        Ok(ChangeReport::changed(text, None).with_intent(Intent::Offline(audience)))
    }

    pub(super) async fn bring_client_online(
        &self,
        parameters: ClientStateParameters,
    ) -> ChangeResult<ChangeReport> {
        let device = self.requested_device(&parameters.name.0)?;
        let chosen = device.chosen.clone();
        self.store(move |draft| match parameters.duration {
            Some(Parsed(duration)) => draft.give_client_time(&chosen, duration.0),
            None => draft.bring_client_online(&chosen),
        })
        .await?;
        let report = ChangeReport::changed(self.describe_device(&device), None);
        Ok(report.with_intent(Intent::Online(Audience::Clients(device.chosen.pattern))))
    }

    /// Finds the one device that a word stands for.
    fn requested_device(&self, typed: &TypedClient) -> Result<RequestedDevice, ChangeError> {
        let directory = &self.console.view.clients;
        let household = &self.before.household;
        if !typed.pattern.is_single() {
            return Err(ChangeError::invalid(
                "name",
                "this may be several devices: name one, or put them into a group",
            ));
        }
        let pattern = durable_selection(directory, &typed.word)
            .parse()
            .unwrap_or_else(|_| typed.pattern.clone());
        let known = match &pattern {
            ClientPattern::Id(ClientId::Network(network)) => {
                Some(directory.by_address(network.addr()))
            }
            _ => known_clients(directory, &pattern).into_iter().next(),
        };
        let identity = known
            .or_else(|| stand_in(household, &pattern))
            .ok_or_else(|| {
                let group = household
                    .groups()
                    .find(|group| group.name.as_str() == typed.word);
                let remedy = group.map_or(Remedy::ShowDevices, |group| {
                    Remedy::UseGroupCommand(group.name)
                });
                ChangeError::invalid("name", format!("no client is called {}", typed.word))
                    .with_remedy(remedy)
            })?;
        let aliases = household
            .exceptions()
            .iter()
            .filter_map(|exception| exception.pattern())
            .filter(|other| other.matches(&identity))
            .cloned()
            .collect();
        let chosen = ChosenClient {
            aliases,
            group: self.before.group_of(Some(&identity)).settings.name,
            pattern,
        };
        Ok(RequestedDevice { chosen, identity })
    }

    /// Describes a device as queries see it now.
    fn describe_device(&self, device: &RequestedDevice) -> String {
        let index = self.service.index();
        let outlook = Outlook::new(
            index.state_of(&device.identity, now()),
            index.group_of(Some(&device.identity)),
        );
        describe_client(&index.household, &device.chosen.pattern, &outlook)
    }
}
