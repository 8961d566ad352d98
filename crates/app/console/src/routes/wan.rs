//! The response of `/api/v1/wan`, and the esddns-compatible endpoints `/` and `/raw`.

use std::future::ready;

use portolan_admin::handler::route;
use portolan_admin::{AdminResponse, AdminRoute, EndpointKind, RouteAccessLevel, RouteHandler};
use portolan_inspection::ActiveConfig;
use portolan_inspection::text::format_timestamp;
use portolan_runtime::clock::wall_time;
use portolan_wan::WanMonitor;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};

/// The state of the discovery of the public addresses.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Wan")]
pub(crate) struct WanReport {
    wan4: WanFamily,
    wan6: WanFamily,
}

/// The public address of one family.
#[derive(Serialize, JsonSchema)]
struct WanFamily {
    address: Option<String>,
    /// A new address that a later lookup has to confirm.
    pending: Option<String>,
    /// The time at which the address was first seen.
    since: Option<String>,
    /// The time of the last lookup.
    last_round: Option<String>,
    /// Whether enough servers agreed in the last lookup.
    quorum: bool,
    answers: Vec<WanAnswer>,
}

/// The result of one server in the last lookup.
#[derive(Serialize, JsonSchema)]
struct WanAnswer {
    server: String,
    address: Option<String>,
    error: Option<String>,
    seconds: f64,
}

pub(crate) fn document(wan: &WanMonitor) -> WanReport {
    let [wan4, wan6] = wan.families().map(|family| {
        let answers = family.answers.iter().map(|answer| WanAnswer {
            server: answer.server.to_string(),
            address: answer.address.as_ref().ok().map(ToString::to_string),
            error: answer.address.as_ref().err().map(ToString::to_string),
            seconds: answer.took.as_secs_f64(),
        });
        WanFamily {
            address: family.address.map(|it| it.to_string()),
            pending: family.pending().map(|it| it.to_string()),
            since: family.since.map(format_timestamp),
            last_round: family.last_round.map(format_timestamp),
            quorum: family.has_quorum,
            answers: answers.collect(),
        }
    });
    WanReport { wan4, wan6 }
}

/// Returns the `/raw` route, which reports the public IP address in the format of the dynamic DNS
/// tool esddns.
pub fn wan_raw_route(wan: WanMonitor, config: ActiveConfig) -> AdminRoute {
    let handler =
        RouteHandler::new(move |_| ready(AdminResponse::Json(raw(&wan, &config).to_string())));
    AdminRoute {
        serves: EndpointKind::PublicAddress,
        access: RouteAccessLevel::Anyone,
        ..route("/raw", handler)
    }
}

/// Returns the route for `/`, which liveness probes written for the dynamic DNS tool esddns
/// request.
pub fn wan_page_route(wan: WanMonitor, config: ActiveConfig) -> AdminRoute {
    let handler = RouteHandler::new(move |_| ready(AdminResponse::Text(page(&wan, &config))));
    AdminRoute {
        serves: EndpointKind::PublicAddressPage,
        access: RouteAccessLevel::Anyone,
        ..route("/", handler)
    }
}

/// Returns the public IP address details of the `/raw` endpoint as plain text.
fn page(wan: &WanMonitor, config: &ActiveConfig) -> String {
    let [family, _] = wan.families();
    let address = family
        .address
        .map_or_else(|| "unknown".to_owned(), |it| it.to_string());
    let checked = family
        .last_round
        .map_or_else(|| "never".to_owned(), format_timestamp);
    let config = config.load();
    let record = wan
        .first_record(|name| config.is_private_name(name))
        .map_or_else(
            || "none".to_owned(),
            |(record, is_in_sync)| {
                let state = if is_in_sync { "in sync" } else { "out of sync" };
                format!(
                    "{} {} A {} ({state})",
                    record.name, record.ttl, record.address
                )
            },
        );
    format!("Public IPv4 address: {address}\nLast check: {checked}\nRecord: {record}\n")
}

/// Returns the JSON of `/raw`: the IPv4 address and the first record that points to it. Anyone may
/// request it, so it never has a private name.
fn raw(wan: &WanMonitor, config: &ActiveConfig) -> Value {
    let [family, _] = wan.families();
    let config = config.load();
    let (record, is_in_sync) = wan
        .first_record(|name| config.is_private_name(name))
        .unzip();
    let data = record.map_or_else(
        || json!({}),
        |record| {
            let name = record.name.to_string();
            let relative = name
                .strip_suffix(&record.zone.to_string())
                .unwrap_or(&name)
                .trim_end_matches('.');
            json!({
                "rrset_name": if relative.is_empty() { "@" } else { relative },
                "rrset_type": "A",
                "rrset_ttl": record.ttl,
                "rrset_values": [record.address.to_string()],
                "rrset_href": "",
            })
        },
    );
    let address = family
        .address
        .map_or_else(|| json!({}), |it| it.to_string().into());
    let polled = format_timestamp(family.last_round.unwrap_or_else(wall_time)).replace('T', " ");
    json!({
        "wan_ip_state": { "usable": family.address.is_some(), "IP": address },
        "record_state": { "in_sync": is_in_sync == Some(true), "record_data": data },
        "poll_date": polled.trim_end_matches('Z'),
    })
}
