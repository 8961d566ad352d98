//! `portolan health`: checks that a server is alive.

use portolan_daemon::ServerOptions;

use crate::admin_client::{HealthAddressArgs, check_health};

/// The arguments of `portolan health`.
#[derive(Debug, clap::Args)]
pub(super) struct HealthArgs {
    #[command(flatten)]
    address: HealthAddressArgs,
    /// Check instead that this host should get the queries, for failover
    #[arg(long)]
    serving: bool,
}

/// Runs `portolan health`.
pub(super) fn run(options: &ServerOptions, args: &HealthArgs) -> anyhow::Result<()> {
    let path = if args.serving { "/serving" } else { "/health" };
    check_health(options, args.address.explicit(), path)
}
