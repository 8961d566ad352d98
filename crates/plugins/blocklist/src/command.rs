//! `portolan block`: shows the block lists, and changes rules and pauses.

use clap::Subcommand;
use portolan_cli::PluginCommand;
use portolan_cli::admin_client::{AdminApiAddress, RequestRefusedError};
use portolan_cli::api::{ServerConnectionArgs, api_path, parse_response, post, show};
use portolan_cli::exit::{EXIT_DEGRADED, EXIT_NO_RECORDS};
use portolan_cli::terminal::print_error;
use portolan_console::ListPage;
use portolan_daemon::ServerOptions;
use serde::de::DeserializeOwned;

use crate::console::items::{BlockChangeReport, BlockingOverview};
use crate::console::text::show_blocking;

/// Show the block lists (exit code 4 if one is failing), or change rules and pauses
#[derive(Debug, clap::Parser)]
#[command(name = "block")]
#[command(
    mut_arg("at", |arg| arg.global(true)),
    mut_arg("json", |arg| arg.global(true))
)]
pub(crate) struct BlockArgs {
    #[command(subcommand)]
    action: Option<BlockCommand>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// The subcommands of `portolan block`.
#[derive(Debug, Subcommand)]
enum BlockCommand {
    /// Allow a name and its subdomains, even if a list contains them
    Allow(BlockRuleArgs),
    /// Block a name and its subdomains
    Deny(BlockRuleArgs),
    /// Remove a rule that `allow` or `deny` added (exit code 5 if there is none)
    Forget(BlockRuleArgs),
    /// Stop blocking for a while
    Pause {
        /// Length of the pause, such as `30s`, `5m` or `1h`
        #[arg(value_parser = pause_duration)]
        duration: humantime::Duration,
        #[command(flatten)]
        client: BlockClientArgs,
    },
    /// End the pause of one client, or all pauses
    Resume(BlockClientArgs),
    /// Start to download or read all lists again
    Refresh,
}

#[derive(Debug, clap::Args)]
struct BlockRuleArgs {
    /// Domain name or URL
    name: String,
    #[command(flatten)]
    client: BlockClientArgs,
}

#[derive(Debug, clap::Args)]
struct BlockClientArgs {
    /// Address, range, MAC address, or client name with optional `*` [default: all clients]
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    client: Option<String>,
}

impl PluginCommand for BlockArgs {
    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8> {
        let Some(action) = &self.action else {
            return list(options, &self.server);
        };
        let body = post(options, &self.server, &action.path())?;
        let report: BlockChangeReport = parse_response(&body)?;
        show(&self.server, &body, vec![report.text]);
        if let Some(warning) = report.warning.filter(|_| !self.server.json) {
            print_error(&format!("warning: {warning}"));
        }
        // A mistyped name must not look like success, whereas `resume` has reached its goal.
        let is_missing = !report.changed && matches!(action, BlockCommand::Forget(_));
        Ok(if is_missing { EXIT_NO_RECORDS } else { 0 })
    }
}

impl BlockCommand {
    /// Returns the path and query string of the request.
    fn path(&self) -> String {
        let rule = |endpoint, rule: &BlockRuleArgs| {
            let client = rule.client.client.as_ref();
            api_path(endpoint, &[("name", Some(&rule.name)), ("client", client)])
        };
        match self {
            Self::Allow(args) => rule("block/allow", args),
            Self::Deny(args) => rule("block/deny", args),
            Self::Forget(args) => rule("block/forget", args),
            Self::Pause { duration, client } => api_path(
                "block/pause",
                &[
                    ("duration", Some(&duration.to_string())),
                    ("client", client.client.as_ref()),
                ],
            ),
            Self::Resume(args) => api_path("block/resume", &[("client", args.client.as_ref())]),
            Self::Refresh => api_path("block/refresh", &[]),
        }
    }
}

/// Parses the length of a pause. For a bare number, `humantime` would suggest milliseconds.
fn pause_duration(text: &str) -> Result<humantime::Duration, String> {
    text.parse::<humantime::Duration>()
        .map_err(|_| match text.parse::<u32>() {
            Ok(number) => format!("the unit is missing: write {number}m for minutes"),
            Err(_) => "write a duration such as 30s, 5m or 1h".to_owned(),
        })
}

fn list(options: &ServerOptions, args: &ServerConnectionArgs) -> anyhow::Result<u8> {
    let server = AdminApiAddress::find(options, args.at.as_deref())?;
    let overview = BlockingOverview {
        lists: all_pages(&server, "block/lists")?,
        rules: unless_refused(all_pages(&server, "block/rules"))?,
        pauses: unless_refused(all_pages(&server, "block/pauses"))?,
    };
    show(
        args,
        &serde_json::to_string(&overview)?,
        show_blocking(&overview),
    );
    let is_failing = overview.lists.iter().any(|list| list.error.is_some());
    Ok(if is_failing { EXIT_DEGRADED } else { 0 })
}

fn all_pages<T: DeserializeOwned>(
    server: &AdminApiAddress,
    endpoint: &str,
) -> anyhow::Result<Vec<T>> {
    let (mut items, mut after, limit) = (Vec::new(), None, "1000".to_owned());
    loop {
        let path = api_path(
            endpoint,
            &[("limit", Some(&limit)), ("after", after.as_ref())],
        );
        let page: ListPage<T> = parse_response(&server.get(&path)?)?;
        items.extend(page.items);
        after = page.next;
        if after.is_none() {
            return Ok(items);
        }
    }
}

/// Converts the error for missing rights to `None`.
fn unless_refused<T>(result: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
    match result {
        Err(error) if error.is::<RequestRefusedError>() => Ok(None),
        result => result.map(Some),
    }
}
