//! Tests of the query log with encrypted transports.

use anyhow::ensure;
use portolan_testkit::program::require;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use super::fixture::{ADDRESS, EncryptedFixture, ensure_contains};
use crate::querylog::fixture::{column, command, is_stored};

#[test]
#[ignore = "needs knot"]
fn an_excluded_client_is_not_recorded_over_any_transport() -> anyhow::Result<()> {
    require(&["kdig"])?;
    let mut fixture = EncryptedFixture::start(&format!(
        "querylog example.net {{
            except_clients 127.0.0.77
            store log
        }}
        hosts {{
            {ADDRESS} private.example.net public.example.net
            fallthrough
        }}"
    ))?;
    let transports = [
        ("+notcp", "A"),
        ("+tls", "AAAA"),
        ("+https", "TXT"),
        ("+quic", "MX"),
    ];
    for (transport, rtype) in transports {
        for (client, name) in [("127.0.0.77", "private"), ("127.0.0.78", "public")] {
            let arguments = format!("{transport} -b {client} {name}.example.net {rtype}");
            ensure_contains(&fixture.kdig(&arguments)?, "NOERROR")?;
        }
    }
    eventually(|| {
        let output = command(&fixture.site, "queries", &["--json"])?;
        let list: Value = serde_json::from_str(&output.stdout)?;
        let items = list["items"].as_array().map_or(&[][..], Vec::as_slice);
        ensure!(
            column(items, "transport") == ["quic", "https", "tls", "udp"],
            "{list}"
        );
        ensure!(column(items, "client") == ["127.0.0.78"; 4], "{list}");
        Ok(())
    })?;
    fixture.site.end()?;
    let directory = fixture.path("log");
    ensure!(is_stored(&directory, "public")? && !is_stored(&directory, "private")?);
    Ok(())
}
