//! The request for `/api/v1/zones/ZONE/recover`.

use portolan_admin::error::RequestError;
use portolan_admin::handler::json;
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_console::Console;
use portolan_console::editor::parse_body;
use portolan_inspection::text::display_name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::zones::{ListedDynamicZone, requested_apex};
use crate::writer::RecoveryChoice;

/// The decision about the records that etcd has lost.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ZoneRecovery {
    /// Whether to go on with what etcd has, instead of writing this host's records to it.
    #[serde(default)]
    accept_loss: bool,
}

/// The result of a recovery.
#[derive(Serialize, Deserialize, JsonSchema)]
pub(crate) struct ZoneRecoveryReport {
    /// The number of dynamic records that the zone now has.
    records: usize,
    /// The result in a sentence.
    pub(crate) text: String,
}

pub(super) async fn recover_zone(
    console: &Console,
    request: &AdminRequest,
) -> Result<AdminResponse, RequestError> {
    let config = console.view.active_config.load().clone();
    let apex = requested_apex(request)?;
    // Of several views with separate records, this means one whose store has failed.
    let failed = ListedDynamicZone::all(&config)
        .into_iter()
        .find(|zone| *zone.handle.apex() == apex && zone.handle.status().error.is_some());
    let zone = match failed {
        Some(zone) => zone,
        None => ListedDynamicZone::requested(&config, request)?,
    };

    let body: ZoneRecovery = parse_body(&request.body, r#"{"accept_loss":false}"#)?;
    let choice = if body.accept_loss {
        RecoveryChoice::AcceptLoss
    } else {
        RecoveryChoice::PutBack
    };
    let records = zone
        .handle
        .recover(choice)
        .await
        .map_err(|refusal| zone.failure(refusal))?;
    let apex = display_name(zone.handle.apex());
    let text = format!("{apex} accepts updates again. Dynamic records: {records}.");
    Ok(AdminResponse::Json(json(&ZoneRecoveryReport {
        records,
        text,
    })))
}
