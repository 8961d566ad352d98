//! `portolan members` and `/members`: list the members of the cluster.

use std::future::ready;

use anyhow::Context as _;
use portolan_cluster::MemberStatus;
use portolan_console::table;
use portolan_telemetry::admin::AdminResponse;
use portolan_telemetry::admin::AdminRoute;
use portolan_telemetry::admin::EndpointKind;
use portolan_telemetry::admin::RouteAccess;
use portolan_telemetry::admin::RouteHandler;
use portolan_telemetry::admin::RouteMethod;

use crate::clusters::ActiveClusters;

/// The path of the members endpoint.
pub(crate) const PATH: &str = "/members";

/// Returns the admin route that lists the members of `clusters`.
pub(crate) fn route(clusters: ActiveClusters) -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Health,
        path: PATH,
        method: RouteMethod::Get,
        access: RouteAccess::Anyone,
        method_hint: None,
        handler: RouteHandler::new(move |_| {
            ready(AdminResponse::Json(to_json(&clusters.members())))
        }),
    }
}

fn to_json(members: &[MemberStatus]) -> String {
    serde_json::to_string(members).unwrap_or_else(|_| "[]".to_owned())
}

/// Formats the server's response for the user: the JSON itself, or a table.
pub(crate) fn format_members(document: String, json: bool) -> anyhow::Result<String> {
    let members: Vec<MemberStatus> = serde_json::from_str(&document)
        .context("the server did not return a valid list of members")?;
    if json {
        return Ok(document);
    }
    if members.is_empty() {
        return Ok("no cluster".to_owned());
    }
    let head = ["NAME", "ADDRESS", "STATE", "RECORDS", "SERVED", "VERSION"].map(str::to_owned);
    let mut rows = vec![head];
    rows.extend(members.iter().map(row));
    Ok(table(&rows).join("\n"))
}

fn row(member: &MemberStatus) -> [String; 6] {
    [
        member.name.clone(),
        member.address.clone().unwrap_or_default(),
        member.state.clone(),
        member.records.to_string(),
        if member.served { "yes" } else { "no" }.to_owned(),
        format!("{}.{}", member.epoch, member.version),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, records: usize) -> MemberStatus {
        MemberStatus {
            id: format!("{name}#0000000000000001"),
            name: name.to_owned(),
            address: Some("192.0.2.1:7946".to_owned()),
            state: "alive".to_owned(),
            epoch: 1,
            version: 12,
            records,
            served: true,
            complete: true,
        }
    }

    #[test]
    fn a_member_serializes_with_these_fields() {
        assert_eq!(
            to_json(&[member("a", 3)]),
            concat!(
                r#"[{"id":"a#0000000000000001","name":"a","address":"192.0.2.1:7946","#,
                r#""state":"alive","epoch":1,"version":12,"records":3,"served":true,"#,
                r#""complete":true}]"#
            )
        );
    }

    #[test]
    fn members_are_shown_in_columns() {
        let document = to_json(&[member("a", 3), member("longer", 1000)]);
        assert_eq!(
            format_members(document.clone(), false).unwrap(),
            "NAME    ADDRESS         STATE  RECORDS  SERVED  VERSION\n\
             a       192.0.2.1:7946  alive  3        yes     1.12\n\
             longer  192.0.2.1:7946  alive  1000     yes     1.12"
        );
        assert_eq!(format_members(document.clone(), true).unwrap(), document);
        assert_eq!(
            format_members("[]".to_owned(), false).unwrap(),
            "no cluster"
        );
        assert!(format_members("404".to_owned(), false).is_err());
    }
}
