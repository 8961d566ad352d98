//! `portolan clients`: lists the clients of a running server.

use portolan_daemon::ServerOptions;

use crate::api::{ServerConnectionArgs, fetch_items, show};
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
    let (list, body) = fetch_items(
        options,
        &args.server,
        "clients",
        args.text.as_ref(),
        args.after.as_ref(),
        &[],
    )?;
    show(&args.server, &body, show_clients(&list.items));
    if list.items.is_empty() && !args.server.json {
        print_error(
            "No clients found. A client appears with its first query, if the configuration contains \
             clients, blocklist or querylog.",
        );
    }
    Ok(())
}
