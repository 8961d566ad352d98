//! A reverse proxy in front of the console.

use portolan_testkit::servers::{self, OutsideServer};

/// The rules with which HAProxy serves the console under `/a/b/`, and a page that embeds it in a
/// frame.
const PROXY_RULES: &str = r"mode http
    http-request return status 200 content-type text/html string '<!doctype html><link rel=icon href=data:><iframe src=/a/b/>' if { path / }
    http-request replace-path /a/b/(.*) /\1";

/// Starts a proxy for the console on the port `console`.
pub(super) fn start_proxy(console: u16) -> anyhow::Result<OutsideServer> {
    let backend = format!("server pages 127.0.0.1:{console}");
    servers::haproxy()
        .config(PROXY_RULES)
        .config(&backend)
        .start()
}
