//! `portolan clients`: lists the clients of a running server.

use portolan_daemon::ServerOptions;

use crate::api::{ServerConnectionArgs, search_path, show_pages};
use crate::show::clients::show_clients;
use crate::terminal::print_error;

/// The arguments of `portolan clients`.
#[derive(Debug, clap::Args)]
pub(super) struct ClientsArgs {
    /// Text to search for in the name, the addresses or the MAC address of a client
    text: Option<String>,
    /// Start listing after this address, which `--json` prints as `next`
    #[arg(long, value_name = "ADDRESS")]
    after: Option<String>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// Runs `portolan clients`.
pub(super) fn run(options: &ServerOptions, args: &ClientsArgs) -> anyhow::Result<()> {
    let path = search_path(options, &args.server, "clients", args.text.as_ref(), &[])?;
    let count = show_pages(options, &args.server, &path, args.after.clone(), |page| {
        show_clients(&page.items)
    })?;
    if count == 0 && !args.server.json {
        print_error(
            "No clients found. A client appears with its first query, if the configuration contains \
             clients, blocklist or querylog.",
        );
    }
    Ok(())
}
