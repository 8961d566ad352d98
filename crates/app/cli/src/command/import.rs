//! `portolan import`: generates a Corefile from another server's configuration.

mod a_healthy_dns;

use clap::Subcommand;

use self::a_healthy_dns::ImportAHealthyDnsArgs;
use crate::terminal::print_verbatim;

/// The subcommands of `portolan import`.
#[derive(Debug, Subcommand)]
pub(super) enum ImportCommand {
    /// Import the flags of a-healthy-dns
    #[command(name = "a-healthy-dns")]
    AHealthyDns(ImportAHealthyDnsArgs),
}

/// Runs `portolan import`.
pub(super) fn run(command: &ImportCommand) -> anyhow::Result<()> {
    let ImportCommand::AHealthyDns(flags) = command;
    print_verbatim(&a_healthy_dns::corefile(flags)?);
    Ok(())
}
