//! A BIND fixture, used as a second real resolver in front of Knot DNS.

use std::net::SocketAddr;

use anyhow::Context as _;
use portolan_testkit::servers::{self, OutsideServer};

/// Starts a resolver that forwards to `behind` and validates with `keys`, which are DNSKEY records.
pub(super) fn validating_bind(
    behind: SocketAddr,
    keys: &[String],
) -> anyhow::Result<OutsideServer> {
    let ip = behind.ip();
    let port = behind.port();
    let mut launch = servers::bind()
        .options(&format!(
            "forwarders {{ {ip} port {port}; }}; forward only;"
        ))
        .options("recursion yes; dnssec-validation yes;")
        // Additional records and synthesized denials would depend on earlier queries.
        .options("minimal-responses yes; synth-from-dnssec no;");
    for key in keys {
        launch = launch.config(&format!("trust-anchors {{ {}; }};", anchor(key)?));
    }
    launch.start()
}

/// Converts a DNSKEY record to BIND's trust anchor syntax.
fn anchor(key: &str) -> anyhow::Result<String> {
    let (owner, data) = key.split_once(" DNSKEY ").context("no DNSKEY record")?;
    let owner = owner.split_whitespace().next().unwrap_or_default();
    let fields: Vec<&str> = data.split_whitespace().collect();
    let (numbers, text) = fields.split_at_checked(3).context("a short DNSKEY")?;
    Ok(format!(
        "{owner} static-key {} \"{}\"",
        numbers.join(" "),
        text.concat()
    ))
}
