//! Names clients, and puts them into groups.

use portolan_clients::{ClientId, ClientName, ClientPattern};

use super::{Draft, GroupChange};
use crate::client::{Client, check_new_name};
use crate::group::default_name;
use crate::{Audience, ChangeError, Setting, SettingKind, Stored};

/// New settings of a client. Without IDs or a group, it keeps what it has.
#[derive(Clone, Debug, Default)]
pub struct ClientChange {
    /// The name as it was typed, if that is not its simplified form.
    pub label: Option<String>,
    /// The IDs.
    pub ids: Vec<ClientId>,
    /// Whether they are added to those that the client has.
    pub keeps_ids: bool,
    /// The group.
    pub group: Option<ClientName>,
    /// Whether the group is created if it is missing.
    pub creates_group: bool,
    /// The present name of a client that is renamed.
    pub from: Option<ClientName>,
    /// Whether a name that is taken is refused.
    pub is_new: bool,
    /// Whether the configuration or a container gives a client the name already.
    pub is_named_elsewhere: bool,
}

impl Draft {
    /// Creates, changes or renames a client, and returns it.
    ///
    /// # Errors
    ///
    /// Fails if the name is taken or invalid, the group is missing, or the client would have no ID or
    /// too many.
    pub fn set_client(
        &mut self,
        name: ClientName,
        change: ClientChange,
    ) -> Result<Client, ChangeError> {
        let from = change.from.filter(|from| *from != name);
        let old = self.household.client(from.unwrap_or(name)).cloned();
        let is_taken = change.is_named_elsewhere || self.household.client(name).is_some();
        if !is_taken {
            check_new_name(name).map_err(|cause| ChangeError::invalid("name", cause))?;
        } else if change.is_new || from.is_some() {
            let cause = format!("another client is called {name}: choose a different name");
            return Err(ChangeError::invalid("name", cause));
        }
        if let Some((old, new)) = self.household.label(name).zip(change.label.as_ref())
            && change.from.is_none()
            && old.to_lowercase() != new.to_lowercase()
            && new.to_lowercase() != name.as_str()
        {
            let cause =
                format!("{old} has the same simplified name, {name}: choose a different name");
            return Err(ChangeError::invalid("name", cause));
        }
        if old.is_none()
            && let Some(from) = from
        {
            let cause = format!("no client is called {from}: it may have been renamed");
            return Err(ChangeError::invalid("from", cause));
        }
        if change.keeps_ids {
            if !is_taken {
                return Err(ChangeError::invalid(
                    "name",
                    format!("no client is called {name}"),
                ));
            }
            // The device may have got rules or an offline time while it had no name.
            for id in change.ids.iter().filter(|id| id.is_single()) {
                self.move_settings(
                    &Audience::Clients(ClientPattern::Id(*id)),
                    Some(&Audience::client(name)),
                );
            }
        }
        if let Some(group) = change.group {
            if change.creates_group && self.household.group(group).is_none() {
                self.set_group(group, GroupChange::default())?;
            }
            self.existing_group(group, "group")?;
        }
        // A client that is addressed by its simplified name keeps its label, unless it is renamed.
        let old_label = match &old {
            Some(old) if change.from.is_none() => old.label.clone(),
            _ => None,
        };
        let (old_ids, old_group) =
            old.map_or_else(|| (Vec::new(), default_name()), |old| (old.ids, old.group));
        let mut client = Client {
            name,
            label: change.label.or(old_label),
            ids: if change.ids.is_empty() || change.keeps_ids {
                [old_ids, change.ids].concat()
            } else {
                change.ids
            },
            group: change.group.unwrap_or(old_group),
        };
        let mut seen = foldhash::HashSet::default();
        client.ids.retain(|id| seen.insert(*id));
        client
            .check()
            .map_err(|cause| ChangeError::invalid("ids", cause))?;
        if client.ids.is_empty() && !change.is_named_elsewhere {
            let cause = format!("no client is called {name}: add its MAC address or its address");
            return Err(ChangeError::invalid("ids", cause));
        }
        if let Some(from) = from {
            self.remove_client(from, true);
            self.move_settings(&Audience::client(from), Some(&Audience::client(name)));
        }
        self.store(&Setting::Client(client.clone()), None);
        self.household.clients.retain(|other| other.name != name);
        self.household
            .clients
            .push(Stored::latest(client.clone(), None));
        Ok(client)
    }

    /// Removes a client, and returns whether there was one. Its rules go too, unless it `keeps_rules`.
    pub fn remove_client(&mut self, name: ClientName, keeps_rules: bool) -> bool {
        let existed = self.household.client(name).is_some();
        self.household.clients.retain(|client| client.name != name);
        self.delete(SettingKind::Client.key(name));
        if existed && !keeps_rules {
            self.move_settings(&Audience::client(name), None);
        }
        existed
    }
}
