//! `portolan block`: shows and changes lists, rules and pauses.

use clap::Subcommand;
use clap::builder::NonEmptyStringValueParser;
use portolan_cli::admin_client::{AdminApiAddress, RequestRefusedError};
use portolan_cli::api::{ServerConnectionArgs, api_path, show};
use portolan_cli::exit::EXIT_DEGRADED;
use portolan_cli::{CommandGroup, PluginCommand};
use portolan_daemon::ServerOptions;
use portolan_household::catalog::CATALOG;

use super::{all_pages, change, checked_duration, joined};
use crate::console::items::BlockingOverview;
use crate::console::text::{show_blocking, show_catalog};

/// Show the block lists (exit code 4 if one is failing), or change lists, rules and pauses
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
    Allow(NewRuleArgs),
    /// Block a name and its subdomains
    Deny(NewRuleArgs),
    /// Remove a rule that `allow` or `deny` added (exit code 5 if there is none)
    Forget(RuleArgs),
    /// Stop blocking for a while
    Pause {
        /// Length of the pause, such as `30s`, `5m` or `1h`
        #[arg(value_parser = checked_duration)]
        duration: String,
        #[command(flatten)]
        audience: AudienceArgs,
    },
    /// End the pause of one client or group, or all pauses
    Resume(AudienceArgs),
    /// Start to download or read all lists again
    Refresh,
    /// Add, remove, enable or disable a list
    List {
        #[command(subcommand)]
        action: Option<ListCommand>,
    },
}

/// The subcommands of `portolan block list`.
#[derive(Debug, Subcommand)]
enum ListCommand {
    /// Add a list, or change the one with the same URL
    Add {
        /// URL, or a name from `portolan block list catalog`
        source: String,
        /// Name of the list [default: the end of its URL]
        #[arg(long)]
        name: Option<String>,
        /// Allow the names of the list instead of blocking them
        #[arg(long)]
        allow: bool,
        /// Group to which the list applies; may be repeated [default: all that filter]
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        group: Vec<String>,
        /// Group to which a list for all others does not apply; may be repeated
        #[arg(long, value_name = "GROUP", conflicts_with = "group", value_parser = NonEmptyStringValueParser::new())]
        except_group: Vec<String>,
    },
    /// Remove a list (exit code 5 if there is none)
    Remove(ListName),
    /// Use a disabled list again
    Enable(ListName),
    /// Stop using a list, but keep it
    Disable(ListName),
    /// Show the lists that can be added by name
    Catalog,
}

#[derive(Debug, clap::Args)]
struct ListName {
    /// Name of the list, as `portolan block` shows it
    name: String,
}

#[derive(Debug, clap::Args)]
struct NewRuleArgs {
    #[command(flatten)]
    rule: RuleArgs,
    /// Note on why the rule exists
    #[arg(long)]
    comment: Option<String>,
}

#[derive(Debug, clap::Args)]
struct RuleArgs {
    /// Domain name, URL, or regular expression between slashes
    name: String,
    /// Leave out the subdomains
    #[arg(long)]
    exact: bool,
    #[command(flatten)]
    audience: AudienceArgs,
}

#[derive(Debug, clap::Args)]
struct AudienceArgs {
    /// Address, range, MAC address, or client name with optional `*` [default: all clients]
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    client: Option<String>,
    /// Group of clients
    #[arg(long, conflicts_with = "client", value_parser = NonEmptyStringValueParser::new())]
    group: Option<String>,
}

impl PluginCommand for BlockArgs {
    const EXAMPLE: Option<(CommandGroup, &'static str)> =
        Some((CommandGroup::Change, "block allow shop.example.org"));

    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8> {
        let (server, on) = (&self.server, &"on".to_owned());
        let request = |endpoint, audience: &AudienceArgs, own: &[(&str, Option<&String>)]| {
            let audience = [
                ("client", audience.client.as_ref()),
                ("group", audience.group.as_ref()),
            ];
            change(
                options,
                server,
                &api_path(endpoint, &[own, &audience].concat()),
            )
        };
        let rule = |endpoint, rule: &RuleArgs, comment: Option<&String>| {
            let own = [
                ("name", Some(&rule.name)),
                ("exact", rule.exact.then_some(on)),
                ("comment", comment),
            ];
            request(endpoint, &rule.audience, &own)
        };
        match &self.action {
            None | Some(BlockCommand::List { action: None }) => overview(options, server),
            Some(BlockCommand::Allow(args)) => {
                rule("block/allow", &args.rule, args.comment.as_ref())
            }
            Some(BlockCommand::Deny(args)) => rule("block/deny", &args.rule, args.comment.as_ref()),
            Some(BlockCommand::Forget(args)) => rule("block/forget", args, None),
            Some(BlockCommand::Pause { duration, audience }) => {
                request("block/pause", audience, &[("duration", Some(duration))])
            }
            // These two reach their goal even if there is nothing to do.
            Some(BlockCommand::Resume(audience)) => {
                request("block/resume", audience, &[]).map(|_| 0)
            }
            Some(BlockCommand::Refresh) => {
                change(options, server, &api_path("block/refresh", &[])).map(|_| 0)
            }
            Some(BlockCommand::List {
                action: Some(action),
            }) => action.run(options, server),
        }
    }
}

impl ListCommand {
    fn run(&self, options: &ServerOptions, server: &ServerConnectionArgs) -> anyhow::Result<u8> {
        let named = |endpoint, list: &ListName| api_path(endpoint, &[("name", Some(&list.name))]);
        let path = match self {
            Self::Add {
                source,
                name,
                allow,
                group,
                except_group,
            } => api_path(
                "block/lists/add",
                &[
                    ("source", Some(source)),
                    ("name", name.as_ref()),
                    ("allow", Some(&allow.to_string())),
                    ("groups", joined(group, ",").as_ref()),
                    ("except_groups", joined(except_group, ",").as_ref()),
                ],
            ),
            Self::Remove(list) => named("block/lists/remove", list),
            Self::Enable(list) => named("block/lists/enable", list),
            Self::Disable(list) => named("block/lists/disable", list),
            Self::Catalog => {
                show(server, &serde_json::to_string(CATALOG)?, show_catalog());
                return Ok(0);
            }
        };
        change(options, server, &path)
    }
}

fn overview(options: &ServerOptions, args: &ServerConnectionArgs) -> anyhow::Result<u8> {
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

/// Converts the error for missing rights to `None`.
fn unless_refused<T>(result: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
    match result {
        Err(error) if error.is::<RequestRefusedError>() => Ok(None),
        result => result.map(Some),
    }
}
