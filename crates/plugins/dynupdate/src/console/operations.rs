//! The description of the API routes for `openapi.json`.

use portolan_console::Operation;
use serde_json::json;

use super::recover::{ZoneRecovery, ZoneRecoveryReport};

pub(super) fn all() -> Vec<Operation> {
    let text = json!({"type": "string"});
    vec![
        Operation::text(
            "/zones/{zone}/export",
            "text/plain",
            "The SOA, NS and dynamic records of a zone as a zone file",
        )
        .parameter("path", "zone", "The name of a dynamic zone", &text),
        Operation::new::<ZoneRecoveryReport>(
            "post",
            "/zones/{zone}/recover",
            "Puts back the records that etcd has lost, or accepts their loss",
        )
        .parameter("path", "zone", "The name of a dynamic zone", &text)
        .with_body::<ZoneRecovery>()
        .authorized(),
    ]
}
