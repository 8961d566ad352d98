//! The names of the devices that rules select by their MAC addresses.

use std::collections::HashMap;

use portolan_clients::{ClientId, ClientIdentity, MacAddress};
use portolan_household::Household;
use portolan_inspection::clients::selection::typed_label;

/// The names by which people know devices. A device can change the name that the router reports, so a
/// rule stores its MAC address instead.
pub(super) struct DeviceNames(HashMap<MacAddress, String>);

impl DeviceNames {
    /// Collects the names of the clients that were `seen`, and of those in the settings.
    pub(super) fn new(household: &Household, seen: &[ClientIdentity]) -> Self {
        let mut names = HashMap::new();
        for client in seen.iter().filter(|client| !client.is_mac_shared) {
            if let (Some(mac), Some(name)) = (client.mac, client.name) {
                let label = typed_label(household, client).unwrap_or(name.as_str());
                names.insert(mac, label.to_owned());
            }
        }
        for client in household.clients() {
            for id in &client.ids {
                if let ClientId::Mac(mac) = id {
                    names.insert(*mac, client.shown_name().to_owned());
                }
            }
        }
        Self(names)
    }

    /// Returns the name of a device, if `client` is its MAC address.
    pub(super) fn get(&self, client: &str) -> Option<&str> {
        self.0.get(&MacAddress::parse(client)?).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use portolan_clients::{ClientName, ClientNameSource};
    use portolan_runtime::clock::now;
    use portolan_state::SettingsSnapshot;

    use super::*;

    #[test]
    fn a_device_has_its_name_from_the_router_unless_it_shares_its_mac_address() {
        let device = |number: u8, is_mac_shared| {
            let client = ClientIdentity {
                mac: Some(MacAddress([2, 0, 0, 0, 0, number])),
                is_mac_shared,
                ..ClientIdentity::unnamed([192, 0, 2, number].into())
            };
            client.with_name(
                ClientName::parse("tablet").unwrap(),
                ClientNameSource::Upstream,
            )
        };
        let household = Household::of(&SettingsSnapshot::default(), now());
        let names = DeviceNames::new(&household, &[device(7, false), device(8, true)]);
        assert_eq!(names.get("02:00:00:00:00:07"), Some("tablet"));
        assert_eq!(names.get("02:00:00:00:00:08"), None);
    }
}
