//! A BIND fixture, used as a second real resolver in front of Knot DNS.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::Context as _;
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};

/// A running BIND `named` that serves UDP and TCP.
#[derive(Debug)]
pub(super) struct BindResolver {
    _process: TestProcess,
    addr: SocketAddr,
}

/// The part of `named.conf` that precedes the trust anchors; `PORT` and `BEHIND` are port
/// placeholders. Additional records and synthesized denials are disabled because they would depend
/// on earlier queries.
const CONFIGURATION: &str = "\
options {
    directory \".\";
    managed-keys-directory \".\";
    pid-file none;
    session-keyfile \"session.key\";
    listen-on port PORT { 127.0.0.1; };
    listen-on-v6 { none; };
    forwarders { 127.0.0.1 port BEHIND; };
    forward only;
    recursion yes;
    minimal-responses yes;
    synth-from-dnssec no;
    dnssec-validation yes;
};
controls { };
";

impl BindResolver {
    /// Starts a resolver that forwards to `behind` and validates with `keys`, which are DNSKEY
    /// records.
    pub(super) fn validating(behind: SocketAddr, keys: &[String]) -> anyhow::Result<Self> {
        let addr = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
        let mut configuration = CONFIGURATION
            .replace("PORT", &addr.port().to_string())
            .replace("BEHIND", &behind.port().to_string());
        configuration.push_str("trust-anchors {\n");
        for key in keys {
            writeln!(configuration, "    {};", anchor(key)?)?;
        }
        configuration.push_str("};\n");
        // In the foreground, on one core.
        let process = ProcessBuilder::program("named")?
            .unconfined()
            .args(["-g", "-n", "1", "-c", "named.conf"])
            .file("named.conf", &configuration)
            .start()?;
        process.wait_for_line(" running")?;
        Ok(Self {
            _process: process,
            addr,
        })
    }

    pub(super) fn addr(&self) -> SocketAddr {
        self.addr
    }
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
