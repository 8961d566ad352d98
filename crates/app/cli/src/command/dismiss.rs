//! `portolan dismiss`: dismisses the changes of the settings that have lost to others.

use portolan_console::DismissalReport;
use portolan_daemon::ServerOptions;

use crate::api::{ServerConnectionArgs, parse_response, post, show};

/// Runs `portolan dismiss`.
pub(super) fn run(options: &ServerOptions, args: &ServerConnectionArgs) -> anyhow::Result<()> {
    let body = post(options, args, "/api/v1/dismiss")?;
    let report: DismissalReport = parse_response(&body)?;
    show(args, &body, [report.dismissed, vec![report.text]].concat());
    Ok(())
}
