//! `portolan import`: generates a Corefile from another server's configuration.

mod a_healthy_dns;
mod external_dns;

use clap::Subcommand;

use self::a_healthy_dns::ImportAHealthyDnsArgs;
use self::external_dns::ImportExternalDnsArgs;
use crate::terminal::print_verbatim;

/// The subcommands of `portolan import`.
#[derive(Debug, Subcommand)]
pub(super) enum ImportCommand {
    /// Import the flags of a-healthy-dns
    #[command(name = "a-healthy-dns")]
    AHealthyDns(ImportAHealthyDnsArgs),
    /// Import the flags, the Helm values or the Deployment of external-dns
    #[command(name = "external-dns")]
    ExternalDns(ImportExternalDnsArgs),
}

/// Runs `portolan import`.
pub(super) fn run(command: &ImportCommand) -> anyhow::Result<()> {
    print_verbatim(&match command {
        ImportCommand::AHealthyDns(flags) => a_healthy_dns::corefile(flags)?,
        ImportCommand::ExternalDns(args) => external_dns::corefile(args)?,
    });
    Ok(())
}
