//! `portolan clients`: lists the clients of a running server.

use portolan_daemon::ServerOptions;
use portolan_inspection::{ClientItem, ListPage};

use crate::api::{ServerConnectionArgs, api_path, fetch, parse_response, search_text, show};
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
    let limit = "1000".to_owned();
    let text = search_text(options, &args.server, "clients", args.text.as_ref())?;
    let page = |after: Option<&String>| {
        let parameters = [
            ("q", text.as_ref()),
            ("limit", Some(&limit)),
            ("after", after),
        ];
        let body = fetch(options, &args.server, &api_path("clients", &parameters))?;
        anyhow::Ok((parse_response::<ListPage<ClientItem>>(&body)?, body))
    };
    let (mut list, body) = page(args.after.as_ref())?;
    // With `--json`, the caller handles pagination.
    while let Some(next) = list.next.take().filter(|_| !args.server.json) {
        let (more, _) = page(Some(&next))?;
        list.items.extend(more.items);
        list.next = more.next;
    }
    show(&args.server, &body, show_clients(&list.items));
    if list.items.is_empty() && !args.server.json {
        print_error(
            "No clients found. A client appears with its first query, if the configuration contains \
             clients, blocklist or querylog.",
        );
    }
    Ok(())
}
