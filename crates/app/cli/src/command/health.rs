//! `portolan health`: checks that a server is alive.

use portolan_daemon::ServerOptions;
use portolan_telemetry::admin::RouteMethod;

use crate::admin_client::{HealthAddressArgs, send_request};

/// The arguments of `portolan health`.
#[derive(Debug, clap::Args)]
pub(super) struct HealthArgs {
    #[command(flatten)]
    address: HealthAddressArgs,
}

/// Runs `portolan health`.
pub(super) fn run(options: &ServerOptions, args: &HealthArgs) -> anyhow::Result<()> {
    send_request(
        options,
        args.address.explicit(),
        RouteMethod::Get,
        "/health",
    )
    .map(drop)
}
