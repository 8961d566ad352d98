//! Helpers that configure a server for `example.org` and check its answers.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::http::get;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use crate::console::schema::OpenApiDocument;
use crate::server::TestServer;

/// Pool properties that detect a state change within a second or two.
pub(super) const QUICK: &str = "interval 500ms; timeout 450ms; fall 2";

/// Returns a Corefile with `directives`, in which a semicolon ends a line.
pub(super) fn corefile(directives: &str) -> String {
    format!("example.org:@dns {{; bind 127.0.0.1; health 127.0.0.1:@health; prometheus 127.0.0.1:@metrics; {directives}; }}").replace(';', "\n")
}

/// Returns the sorted addresses of `label.example.org`. Panics on any rcode other than NOERROR.
pub(super) fn addresses(site: &TestServer, label: &str) -> anyhow::Result<String> {
    let mut found = Vec::new();
    for rtype in [RecordType::A, RecordType::AAAA] {
        let response = site
            .ports
            .client()
            .query(&format!("{label}.example.org"), rtype)?;
        assert_eq!(
            response.metadata.response_code,
            ResponseCode::NoError,
            "{label}\n{}",
            site.output()
        );
        found.extend(response.answers.iter().map(|it| it.data.to_string()));
    }
    found.sort();
    Ok(found.join(" "))
}

/// Waits until `label.example.org` resolves to `wanted`.
pub(super) fn await_addresses(site: &TestServer, label: &str, wanted: &str) -> anyhow::Result<()> {
    eventually(|| {
        let found = addresses(site, label)?;
        ensure!(
            found == wanted,
            "{label} is {found:?}, not {wanted:?}\n{}",
            site.output()
        );
        Ok(())
    })
}

/// Fetches `path` from the health port and parses it as JSON.
pub(super) fn json(site: &TestServer, path: &str) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(&get(site.ports.health, path)?.1)?)
}

/// Checks that the API response for `path` matches the OpenAPI schema.
pub(super) fn ensure_described(site: &TestServer, path: &str) -> anyhow::Result<()> {
    OpenApiDocument(json(site, "/api/v1/openapi.json")?).check(
        "get",
        path,
        &json(site, &format!("/api/v1{path}"))?,
    )
}
