//! `portolan wan`: shows the public address.

use portolan_daemon::ServerOptions;
use serde_json::Value;

use crate::admin_client::AdminApiAddress;
use crate::api::{ServerConnectionArgs, parse_response, show};
use crate::exit::EXIT_DEGRADED;

/// Prints the public addresses and the answer of each lookup server.
pub(super) fn run(options: &ServerOptions, args: &ServerConnectionArgs) -> anyhow::Result<u8> {
    let server = AdminApiAddress::find(options, args.at.as_deref())?;
    let body = server.get("/api/v1/wan")?;
    let document: Value = parse_response(&body)?;
    let families = ["wan4", "wan6"].map(|name| (name, &document[name]));
    let lines = if document["wan4"]["last_round"].is_null() {
        vec![
            "the public address is not known: 'wan-address' is not configured, or its \
                     first lookup has not finished"
                .to_owned(),
        ]
    } else {
        families.into_iter().flat_map(lines).collect()
    };
    show(args, &body, lines);
    let mut known = families
        .iter()
        .filter(|(_, it)| it["address"].is_string())
        .peekable();
    let is_healthy = known.peek().is_some() && known.all(|(_, it)| it["quorum"] == true);
    Ok(if is_healthy { 0 } else { EXIT_DEGRADED })
}

/// Formats the state of one address family as lines of text.
fn lines((name, family): (&str, &Value)) -> Vec<String> {
    let since = family["since"].as_str().unwrap_or_default();
    let mut lines = vec![match family["address"].as_str() {
        Some(address) if family["quorum"] == true => format!("{name} is {address} since {since}"),
        Some(address) => {
            format!("{name} stays {address}: too few servers agreed in the last lookup (no quorum)")
        }
        None => format!("{name} is not known"),
    }];
    if let Some(pending) = family["pending"].as_str() {
        lines.push(format!(
            "  a change to {pending} is pending: a later lookup has to confirm it"
        ));
    }
    for answer in family["answers"].as_array().into_iter().flatten() {
        let [server, address, error] =
            ["server", "address", "error"].map(|key| answer[key].as_str().unwrap_or_default());
        let time = answer["seconds"].as_f64().unwrap_or_default() * 1e3;
        lines.push(format!("  {server}: {address}{error} ({time:.0} ms)"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_change_that_awaits_confirmation_is_shown() {
        let family = json!({"address": "192.0.2.1", "quorum": true, "pending": "192.0.2.2"});
        let text = lines(("wan4", &family)).concat();
        assert!(text.contains("a change to 192.0.2.2 is pending"), "{text}");
    }
}
