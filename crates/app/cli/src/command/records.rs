//! `portolan records`: lists the local records of a running server.

use portolan_daemon::ServerOptions;

use crate::api::{ServerConnectionArgs, search_path, show_pages};
use crate::exit::EXIT_NO_RECORDS;
use crate::show::show_records;
use crate::terminal::print_error;

/// The arguments of `portolan records`.
#[derive(Debug, clap::Args)]
pub(super) struct RecordsArgs {
    /// Text to search for in the name, value or owner of a record
    text: Option<String>,
    /// List only records of this type
    #[arg(long = "type", value_name = "TYPE")]
    rtype: Option<String>,
    /// List only records from this host
    #[arg(long, value_name = "HOST")]
    host: Option<String>,
    /// List only records that are not served
    #[arg(long)]
    hidden: bool,
    /// Start listing after this name
    #[arg(long, value_name = "NAME")]
    after: Option<String>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// Runs `portolan records`.
pub(super) fn run(options: &ServerOptions, args: &RecordsArgs) -> anyhow::Result<u8> {
    let state = args.hidden.then(|| "hidden".to_owned());
    let filters = [
        ("type", args.rtype.as_ref()),
        ("host", args.host.as_ref()),
        ("state", state.as_ref()),
    ];
    let path = search_path(
        options,
        &args.server,
        "records",
        args.text.as_ref(),
        &filters,
    )?;
    let count = show_pages(
        options,
        &args.server,
        &path,
        args.after.clone(),
        show_records,
    )?;
    if count == 0 && !args.server.json {
        print_error("No records found. Run portolan explain NAME to see why a name has none.");
    }
    Ok(if count == 0 { EXIT_NO_RECORDS } else { 0 })
}
