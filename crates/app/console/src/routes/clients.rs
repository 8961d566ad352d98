//! The list of clients, and the page of one client.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use askama::Template;
use portolan_admin::error::UrlParameterError;
use portolan_admin::fields::Fields;
use portolan_admin::url::link;
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_clients::{ClientRole, MacAddress};
use portolan_forward::Question;
use portolan_inspection::ListPage;
use portolan_inspection::clients::devices::{Device, RECENT_HOURS};
use portolan_inspection::clients::selection::durable_client;
use portolan_inspection::text::{count, grouped};
use portolan_proto::{Class, Name, Rtype};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::page::layout::PageLayout;
use crate::page::notice::Notice;
use crate::page::render;
use crate::parameters::{ClientListParams, stale_cursor};
use crate::{ClientSections, Console};

#[derive(Template)]
#[template(path = "clients.html")]
struct ClientsPage<'a> {
    frame: PageLayout,
    /// The search text.
    question: &'a str,
    /// Whether a directive makes the server record its clients.
    is_recorded: bool,
    has_counts: bool,
    has_groups: bool,
    offers_router: bool,
    notes: Vec<String>,
    sections: Vec<String>,
    order: DeviceOrder,
    rows: Vec<DeviceRow>,
    next: Option<String>,
}

struct DeviceRow {
    device: Device,
    group: Option<String>,
    is_new: bool,
    /// Whether the page was requested from this device.
    is_viewer: bool,
}

#[derive(Deserialize, JsonSchema)]
struct OrderParameter {
    #[serde(default)]
    sort: DeviceOrder,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum DeviceOrder {
    #[default]
    Name,
    Recent,
    Queries,
    Blocked,
}

/// The number of hours in which a new device has sent no query, apart from the recent ones.
const KNOWN_HOURS: usize = 14 * 24;

#[derive(Template)]
#[template(path = "client.html")]
struct ClientPage<'a> {
    frame: PageLayout,
    device: &'a Device,
    has_counts: bool,
    /// The sentences about its DNS name.
    dns_name: Option<String>,
    notes: Vec<String>,
    sections: ClientSections,
}

/// Renders the list of clients for an authorized viewer.
pub async fn clients_page(console: &Console, request: &AdminRequest) -> AdminResponse {
    let (order, params) = match read_parameters(&request.query) {
        Ok(both) => both,
        Err(error) => return console.error_page(request, error.into()),
    };
    // The longer period is counted first, so that a query in between does not look like an old one.
    let (known, report) = tokio::join!(
        biased;
        console.devices.client_activity(KNOWN_HOURS),
        console.devices.client_activity(RECENT_HOURS),
    );
    let has_counts = report.is_some();
    let report = report.unwrap_or_default();
    let directory = &console.view.clients;
    let mut devices = console
        .devices
        .with_labels(Device::all(directory, &report.clients));
    let known = Device::all(directory, &known.unwrap_or_default().clients);
    let new = new_devices(&devices, &known);
    let viewer = match request.client {
        Some(address) if !request.is_proxied => {
            Some(durable_client(&directory.by_address(address)))
        }
        _ => None,
    };
    let offers_router = router_could_name_any(console, &devices);
    devices.retain(|device| device.contains(&params.text));
    order.sort(&mut devices, &new);
    let Some(list) = ListPage::paginate(devices, &params.page, |device| device.key.clone()) else {
        return console.error_page(request, stale_cursor().into());
    };
    let noun = if params.text.is_empty() {
        "client"
    } else {
        "matching client"
    };
    let frame = console
        .page_layout(request)
        .with_title(&count(list.total, noun));
    let plugins = || console.plugins.clients.iter();
    let rows: Vec<_> = list
        .items
        .into_iter()
        .map(|device| DeviceRow {
            group: plugins().find_map(|plugin| plugin.client_group(&device.identity)),
            is_new: new.contains(&device.key),
            is_viewer: viewer.as_ref() == Some(&device.key),
            device,
        })
        .collect();
    AdminResponse::Page(render(&ClientsPage {
        question: &params.text,
        is_recorded: console.view.clients.is_maintained(),
        has_counts,
        has_groups: rows.iter().any(|row| row.group.is_some()),
        offers_router,
        notes: report.notes,
        sections: plugins()
            .filter_map(|plugin| plugin.clients_section(&frame))
            .collect(),
        order,
        rows,
        next: list.next.map(|next| order.link(&params.text, &next)),
        frame,
    }))
}

/// Returns whether a device has no name, and no upstream is asked for it.
fn router_could_name_any(console: &Console, devices: &[Device]) -> bool {
    if !console.view.upstreams.can_offer_router() {
        return false;
    }
    let config = console.view.active_config.load();
    devices
        .iter()
        .map(|device| &device.identity)
        .filter(|client| client.name.is_none() && client.role == ClientRole::Device)
        .filter(|client| matches!(client.address, IpAddr::V4(address) if address.is_private()))
        .any(|client| {
            let question = Question::new(&Name::reverse(client.address), Rtype::PTR, Class::IN);
            config
                .resolvers()
                .any(|resolver| resolver.is_special_use(&question))
        })
}

/// Renders the page of the client in the parameter `client` for an authorized viewer.
pub async fn client_page(console: &Console, request: &AdminRequest) -> AdminResponse {
    let frame = console.page_layout(request).below("clients");
    let word = frame.parameter("client");
    let report = console.devices.client_activity(RECENT_HOURS).await;
    let has_counts = report.is_some();
    let report = report.unwrap_or_default();
    let mut devices = Device::all(&console.view.clients, &report.clients);
    let is_recent = Device::find(&devices, &word).is_some();
    if !is_recent {
        let earlier = console
            .devices
            .client_activity(usize::MAX)
            .await
            .unwrap_or_default();
        devices = Device::active(&console.view.clients, &earlier.clients);
    }
    let devices = console.devices.with_labels(devices);
    let Some(device) = Device::find(&devices, &word) else {
        let notice = (!report.notes.is_empty()).then(|| Notice {
            text: report.notes.join(" "),
            is_problem: true,
            form: None,
        });
        return PageLayout {
            notice: frame.notice.or(notice),
            ..frame
        }
        .not_found("client");
    };
    let mut sections = ClientSections::default();
    for plugin in &console.plugins.clients {
        plugin
            .client_sections(console, &frame, device, &mut sections)
            .await;
    }
    let dns_name = match device.identity.name {
        Some(name) if device.identity.is_name_trusted => console.view.describe_dns_name(name).await,
        _ => None,
    };
    AdminResponse::Page(render(&ClientPage {
        frame: frame.with_title(&device.label()),
        device,
        has_counts: has_counts && is_recent,
        dns_name,
        notes: report.notes,
        sections,
    }))
}

impl ClientsPage<'_> {
    /// Returns the label and the link of each order, and whether it is the current one.
    fn orders(&self) -> Vec<(&'static str, String, bool)> {
        let all = [
            (DeviceOrder::Name, "Name", true),
            (DeviceOrder::Recent, "Last query", true),
            (DeviceOrder::Queries, "Queries", self.has_counts),
            (DeviceOrder::Blocked, "Blocked", self.has_counts),
        ];
        all.into_iter()
            .filter(|(.., is_offered)| *is_offered)
            .map(|(order, label, _)| (label, order.link(self.question, ""), order == self.order))
            .collect()
    }
}

impl DeviceOrder {
    /// Sorts devices that are in the order of their names. Sorting by name puts the `new` ones first.
    fn sort(self, devices: &mut [Device], new: &BTreeSet<String>) {
        match self {
            Self::Name => devices.sort_by_key(|device| !new.contains(&device.key)),
            Self::Recent => devices.sort_by_key(|device| device.idle.unwrap_or(Duration::MAX)),
            Self::Queries => devices.sort_by_key(|device| Reverse(device.queries)),
            Self::Blocked => devices.sort_by_key(|device| Reverse(device.blocked)),
        }
    }

    fn link(self, text: &str, after: &str) -> String {
        let sort = match self {
            Self::Name => "",
            Self::Recent => "recent",
            Self::Queries => "queries",
            Self::Blocked => "blocked",
        };
        link("clients", &[("q", text), ("sort", sort), ("after", after)])
    }
}

/// Returns the words that set a client apart from an ordinary device with a lasting address.
fn mark(device: &Device) -> Option<&'static str> {
    let is_private = device.identity.mac.is_some_and(MacAddress::is_private);
    match device.identity.role {
        ClientRole::Router => Some("router"),
        ClientRole::Server => Some("server"),
        ClientRole::Device => is_private.then_some("private MAC address"),
    }
}

fn read_parameters(query: &str) -> Result<(DeviceOrder, ClientListParams), UrlParameterError> {
    let mut fields = Fields::parse(query)?;
    let order = fields.take::<OrderParameter>()?.sort;
    Ok((order, ClientListParams::read(fields)?))
}

/// Returns the keys of the devices that nobody has named, and that have no queries in a `longer`
/// period besides their `recent` ones. No device is new while there are only recent queries.
fn new_devices(recent: &[Device], longer: &[Device]) -> BTreeSet<String> {
    let counts: BTreeMap<_, _> = recent
        .iter()
        .map(|device| (&device.key, device.queries))
        .collect();
    let has_older = |device: &&Device| device.queries > counts.get(&device.key).map_or(0, |n| *n);
    let old: BTreeSet<_> = longer
        .iter()
        .filter(has_older)
        .map(|device| &device.key)
        .collect();
    recent
        .iter()
        .filter(|device| {
            let is_unknown = !device.identity.is_name_trusted && !old.contains(&device.key);
            is_unknown && device.queries > 0 && !old.is_empty()
        })
        .map(|device| device.key.clone())
        .collect()
}

#[cfg(test)]
mod tests {
    use portolan_clients::{ClientDirectory, ClientIdentity};
    use portolan_inspection::clients::devices::ClientActivity;

    use super::*;

    /// Returns a device for each last byte of an address, with its number of queries.
    fn devices(counts: &[(u8, u64)]) -> Vec<Device> {
        let activity: Vec<_> = counts
            .iter()
            .map(|&(host, queries)| ClientActivity {
                client: ClientIdentity::unnamed([192, 0, 2, host].into()),
                queries,
                blocked: 0,
                idle: Duration::ZERO,
            })
            .collect();
        Device::active(&ClientDirectory::default(), &activity)
    }

    #[test]
    fn a_device_is_new_if_only_others_have_older_queries() {
        let recent = devices(&[(1, 5), (2, 7)]);
        let new = new_devices(&recent, &devices(&[(1, 6), (2, 7)]));
        assert_eq!(Vec::from_iter(new), ["192.0.2.2"]);
        assert!(new_devices(&recent, &recent).is_empty());
    }

    #[test]
    fn new_devices_come_first() {
        let mut all = devices(&[(1, 5), (2, 7)]);
        DeviceOrder::Name.sort(&mut all, &["192.0.2.2".to_owned()].into());
        assert_eq!(all[0].key, "192.0.2.2");
    }

    #[test]
    fn a_device_is_shown_with_its_latest_lease() {
        let activity = [(1, 900), (3, 5), (2, 60)].map(|(host, idle)| ClientActivity {
            client: ClientIdentity {
                mac: MacAddress::parse("02:00:00:00:00:07"),
                ..ClientIdentity::unnamed([192, 0, 2, host].into())
            },
            queries: 1,
            blocked: 0,
            idle: Duration::from_secs(idle),
        });
        let all = Device::active(&ClientDirectory::default(), &activity);
        assert_eq!(Vec::from_iter(all.iter().map(Device::label)), ["192.0.2.3"]);
    }
}
