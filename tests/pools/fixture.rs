//! Helpers that configure a server for `example.org` and check its answers.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use serde_json::Value;

use crate::cli::fixture::ServerFixture;
use crate::cli::fixture::run;
use crate::console::schema::OpenApiDocument;
use crate::observe::http::get;
use crate::publish::fixture::eventually;

/// Pool properties that detect a state change within a second or two.
pub(super) const QUICK: &str = "interval 500ms; timeout 450ms; fall 2";

/// Returns a Corefile with `directives`, in which a semicolon ends a line.
pub(super) fn corefile(directives: &str) -> String {
    format!("example.org:@dns {{; bind 127.0.0.1; health 127.0.0.1:@health; prometheus 127.0.0.1:@metrics; {directives}; }}").replace(';', "\n")
}

/// Returns the sorted addresses of `label.example.org`. Panics on any rcode other than NOERROR.
pub(super) fn addresses(site: &ServerFixture, label: &str) -> anyhow::Result<String> {
    let mut found = Vec::new();
    for rtype in [RecordType::A, RecordType::AAAA] {
        let response = site
            .ports
            .client()
            .query(&format!("{label}.example.org"), rtype)?;
        assert_eq!(
            response.metadata.response_code,
            ResponseCode::NoError,
            "{label}"
        );
        found.extend(response.answers.iter().map(|it| it.data.to_string()));
    }
    found.sort();
    Ok(found.join(" "))
}

/// Waits until `label.example.org` resolves to `wanted`.
pub(super) fn await_addresses(
    site: &ServerFixture,
    label: &str,
    wanted: &str,
) -> anyhow::Result<()> {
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

/// Waits until the output of a `portolan` subcommand contains all `texts`, and returns its exit
/// code.
pub(super) fn await_output(
    site: &ServerFixture,
    command: &str,
    texts: &[&str],
) -> anyhow::Result<Option<i32>> {
    let line = format!("{command} --at 127.0.0.1:{}", site.ports.health);
    eventually(|| {
        let ended = run(&line.split(' ').collect::<Vec<_>>(), &[])?;
        let output = ended
            .stdout
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        ensure!(
            texts.iter().all(|text| output.contains(text)),
            "no {texts:?} in {ended:?}"
        );
        Ok(ended.code)
    })
}

/// Fetches `path` from the health port and parses it as JSON.
pub(super) fn json(site: &ServerFixture, path: &str) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(&get(site.ports.health, path)?.1)?)
}

/// Checks that the API response for `path` matches the OpenAPI schema.
pub(super) fn ensure_described(site: &ServerFixture, path: &str) -> anyhow::Result<()> {
    OpenApiDocument(json(site, "/api/v1/openapi.json")?).check(
        "get",
        path,
        &json(site, &format!("/api/v1{path}"))?,
    )
}
