//! `portolan reload`: makes the server apply its configuration file, and reports the result.

use portolan_daemon::{RELOAD_PATH, ReloadReport, ServerOptions};
use portolan_telemetry::admin::RouteMethod;

use crate::admin_client::AdminApiAddress;
use crate::api::{ServerConnectionArgs, parse_response, show};
use crate::terminal::print_error;

/// Runs `portolan reload`.
pub(super) fn run(options: &ServerOptions, args: &ServerConnectionArgs) -> anyhow::Result<()> {
    let server = AdminApiAddress::find(options, args.at.as_deref())?;
    let body = server.long_request(RouteMethod::Post, RELOAD_PATH, b"")?;
    let report: ReloadReport = parse_response(&body)?;
    print_error(&report.warnings.join("\n"));
    show(args, &body, vec![report.text]);
    Ok(())
}
