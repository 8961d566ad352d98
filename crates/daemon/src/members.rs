//! `portolan members` and `/members`: who is in the cluster.

use std::future::ready;

use anyhow::Context as _;
use portolan_cluster::Member;
use portolan_console::table;
use portolan_telemetry::admin::{Access, Handler, Method, Response, Route, Serves};

use crate::clusters::Shown;

/// Where a server tells it.
pub(crate) const PATH: &str = "/members";

/// The admin endpoint that tells who is in `clusters`.
pub(crate) fn route(clusters: Shown) -> Route {
    Route {
        serves: Serves::Health,
        path: PATH,
        method: Method::Get,
        access: Access::Anyone,
        refusal: None,
        handler: Handler::new(move |_| ready(Response::Json(document(&clusters.members())))),
    }
}

/// Members as JSON.
fn document(members: &[Member]) -> String {
    serde_json::to_string(members).unwrap_or_else(|_| "[]".to_owned())
}

/// What the operator is shown of it: the JSON itself, or a table.
pub(crate) fn show(document: String, json: bool) -> anyhow::Result<String> {
    let members: Vec<Member> = serde_json::from_str(&document)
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

/// One line of the table.
fn row(member: &Member) -> [String; 6] {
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

    /// A member with a name and so many records.
    fn member(name: &str, records: usize) -> Member {
        Member {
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
    fn a_member_is_told_with_these_fields() {
        assert_eq!(
            document(&[member("a", 3)]),
            concat!(
                r#"[{"id":"a#0000000000000001","name":"a","address":"192.0.2.1:7946","#,
                r#""state":"alive","epoch":1,"version":12,"records":3,"served":true,"#,
                r#""complete":true}]"#
            )
        );
    }

    #[test]
    fn members_are_shown_in_columns() {
        let document = document(&[member("a", 3), member("longer", 1000)]);
        assert_eq!(
            show(document.clone(), false).unwrap(),
            "NAME    ADDRESS         STATE  RECORDS  SERVED  VERSION\n\
             a       192.0.2.1:7946  alive  3        yes     1.12\n\
             longer  192.0.2.1:7946  alive  1000     yes     1.12"
        );
        assert_eq!(show(document.clone(), true).unwrap(), document);
        assert_eq!(show("[]".to_owned(), false).unwrap(), "no cluster");
        assert!(show("404".to_owned(), false).is_err());
    }
}
