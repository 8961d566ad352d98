//! `portolan token`: adds, lists and removes the tokens of programs.

use std::io::{self, Write as _};
use std::iter::once;

use clap::Subcommand;
use portolan_admin::accounts::tokens::{TokenChange, TokenItem};
use portolan_daemon::ServerOptions;
use portolan_inspection::ListPage;

use crate::api::{ServerConnectionArgs, api_path, fetch, parse_response, post, show};
use crate::exit::EXIT_NO_RECORDS;
use crate::show::columns::table;

/// The arguments of `portolan token`.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("at", |arg| arg.global(true)),
    mut_arg("json", |arg| arg.global(true))
)]
pub(crate) struct TokenArgs {
    #[command(subcommand)]
    action: Option<TokenCommand>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// The subcommands of `portolan token`.
#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Make a token, and print it once
    Add {
        /// Name of the program that will use it
        name: String,
        /// Let it read only the counts and the state of blocking
        #[arg(long)]
        read_only: bool,
    },
    /// List the names of the tokens
    #[command(alias = "ls")]
    List,
    /// Remove a token on all members (exit code 5 if there is none)
    #[command(aliases = ["delete", "forget", "rm"])]
    Remove {
        /// Name of the token
        name: String,
    },
}

/// Runs `portolan token`, and returns its exit code.
pub(super) fn run(options: &ServerOptions, args: &TokenArgs) -> anyhow::Result<u8> {
    let path = match args.action.as_ref().unwrap_or(&TokenCommand::List) {
        TokenCommand::List => return list(options, &args.server).map(|()| 0),
        TokenCommand::Add { name, read_only } => {
            let read_only = read_only.to_string();
            let parameters = [("name", Some(name)), ("read_only", Some(&read_only))];
            api_path("tokens/add", &parameters)
        }
        TokenCommand::Remove { name } => api_path("tokens/remove", &[("name", Some(name))]),
    };
    let body = post(options, &args.server, &path)?;
    let TokenChange {
        changed,
        text,
        token,
    } = parse_response(&body)?;
    // Standard output has only the secret, so that a script can capture it.
    if token.is_some() && !args.server.json {
        writeln!(io::stderr(), "{text}")?;
    }
    show(&args.server, &body, vec![token.unwrap_or(text)]);
    Ok(if changed { 0 } else { EXIT_NO_RECORDS })
}

fn list(options: &ServerOptions, server: &ServerConnectionArgs) -> anyhow::Result<()> {
    let body = fetch(options, server, "/api/v1/tokens")?;
    let tokens: ListPage<TokenItem> = parse_response(&body)?;
    let rows = tokens.items.into_iter().map(|token| {
        let access = if token.read_only {
            "read-only"
        } else {
            "read and change"
        };
        [token.name, access.to_owned()]
    });
    let lines = match tokens.total {
        0 => vec!["There are no tokens. Make one with: portolan token add NAME".to_owned()],
        _ => {
            let with_head: Vec<_> = once(["NAME", "ACCESS"].map(str::to_owned))
                .chain(rows)
                .collect();
            table(&with_head)
        }
    };
    show(server, &body, lines);
    Ok(())
}
