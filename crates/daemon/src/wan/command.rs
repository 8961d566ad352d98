//! `portolan wan`.

use std::process::ExitCode;

use serde_json::Value;

use crate::ask::Server;
use crate::cli::{Asker, Options};
use crate::tell::{DEGRADED, finish, read, show};

/// Shows the public addresses, and what each server said.
pub(crate) fn command(options: &Options, asker: &Asker) -> ExitCode {
    finish(
        Server::find(options, asker.at.as_deref()).and_then(|server| {
            let body = server.get("/api/v1/wan")?;
            let told: Value = read(&body)?;
            let families = ["wan4", "wan6"].map(|name| (name, &told[name]));
            let lines = match told["wan4"]["last_round"].is_null() {
                true => vec![
                    "the public address is not known: 'wan-address' is not configured, or its \
                     first lookup has not finished"
                        .to_owned(),
                ],
                false => families.into_iter().flat_map(lines).collect(),
            };
            show(asker, &body, lines);
            let mut known = families
                .iter()
                .filter(|(_, it)| it["address"].is_string())
                .peekable();
            let is_well = known.peek().is_some() && known.all(|(_, it)| it["quorum"] == true);
            Ok(if is_well { 0 } else { DEGRADED })
        }),
    )
}

/// The lines about one family.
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
    fn a_change_that_awaits_confirmation_is_told() {
        let family = json!({"address": "192.0.2.1", "quorum": true, "pending": "192.0.2.2"});
        let told = lines(("wan4", &family)).concat();
        assert!(told.contains("a change to 192.0.2.2 is pending"), "{told}");
    }
}
