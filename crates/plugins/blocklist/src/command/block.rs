//! `portolan block`: shows and changes lists, rules and pauses.

use std::mem;

use clap::Subcommand;
use clap::builder::NonEmptyStringValueParser;
use portolan_cli::admin_client::{AdminApiAddress, RequestRefusedError};
use portolan_cli::api::{ServerConnectionArgs, api_path, show, show_lines, show_with_heading};
use portolan_cli::exit::EXIT_DEGRADED;
use portolan_cli::terminal::print;
use portolan_cli::{CommandGroup, PluginCommand};
use portolan_daemon::ServerOptions;
use portolan_household::catalog::CATALOG;

use super::{all_pages, change, checked_duration, for_each_page, joined, list};
use crate::console::items::{BlockListItem, BlockPauseItem, BlockRuleItem, BlockingOverview};
use crate::console::text::{show_catalog, show_lists, show_rules, show_services};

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
    /// Allow a name and its subdomains, or a service, even if a list contains them
    Allow(NewRuleArgs),
    /// Block a name and its subdomains, or a service
    Deny(NewRuleArgs),
    /// Remove a rule that `allow` or `deny` added (exit code 5 if there is none)
    #[command(aliases = ["remove", "delete", "rm"])]
    Forget {
        #[command(flatten)]
        rule: RuleArgs,
        /// Keep the rules with other times for the same name and clients
        #[arg(long, value_parser = ["lasting", "weekly", "temporary"])]
        only: Option<String>,
    },
    /// Show the services that `allow` and `deny` can name
    Services,
    /// Pause the lists and rules that are not marked `--always`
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
    #[command(aliases = ["lists", "ls"])]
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
        #[arg(
            long,
            value_name = "GROUP",
            conflicts_with = "group",
            value_parser = NonEmptyStringValueParser::new()
        )]
        except_group: Vec<String>,
        /// Keep blocking during a pause [default for the catalog's lists that protect, and for others with `--group`]
        #[arg(long, conflicts_with = "allow")]
        always: bool,
        /// Let a pause lift the list
        #[arg(long, conflicts_with_all = ["allow", "always"])]
        no_always: bool,
    },
    /// Remove a list (exit code 5 if there is none)
    #[command(aliases = ["delete", "forget", "rm"])]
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
    /// Note on why the rule exists; "" removes the note
    #[arg(long)]
    comment: Option<String>,
    /// Time after which the rule ends, such as `15m`
    #[arg(long = "for", value_name = "DURATION", value_parser = checked_duration)]
    duration: Option<String>,
    /// Weekly time to which a group's rule is limited, such as `mon-fri 13:00-18:00`; may be repeated
    #[arg(
        long,
        value_name = "SCHEDULE",
        requires = "group",
        conflicts_with = "duration",
        value_parser = NonEmptyStringValueParser::new()
    )]
    during: Vec<String>,
    /// Time zone for a group that has none yet, such as `Europe/Berlin`
    #[arg(long, value_name = "ZONE", requires = "during")]
    time_zone: Option<String>,
    /// Deny also during a pause [default for services], or allow also during offline time [default for names]
    #[arg(long)]
    always: bool,
    /// The opposite of `--always`
    #[arg(long, conflicts_with = "always")]
    no_always: bool,
}

#[derive(Debug, clap::Args)]
struct RuleArgs {
    /// Domain name, URL, regular expression between slashes, or `service:ID`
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
        let server = &self.server;
        let on = &"on".to_owned();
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
        let rule = |endpoint, rule: &RuleArgs, options: &[(&str, Option<&String>)]| {
            let names = [
                ("name", Some(&rule.name)),
                ("exact", rule.exact.then_some(on)),
            ];
            request(endpoint, &rule.audience, &[&names, options].concat())
        };
        let new_rule = |endpoint, args: &NewRuleArgs| {
            let during = joined(&args.during, ";");
            let always = mark(args.always, args.no_always);
            let options = [
                ("comment", args.comment.as_ref()),
                ("for", args.duration.as_ref()),
                ("during", during.as_ref()),
                ("time_zone", args.time_zone.as_ref()),
                ("always", always.as_ref()),
            ];
            rule(endpoint, &args.rule, &options)
        };
        match &self.action {
            None | Some(BlockCommand::List { action: None }) => overview(options, server),
            Some(BlockCommand::Allow(args)) => new_rule("block/allow", args),
            Some(BlockCommand::Deny(args)) => new_rule("block/deny", args),
            Some(BlockCommand::Forget { rule: args, only }) => {
                rule("block/forget", args, &[("only", only.as_ref())])
            }
            Some(BlockCommand::Services) => list(options, server, "block/services", show_services),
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
                always,
                no_always,
            } => api_path(
                "block/lists/add",
                &[
                    ("source", Some(source)),
                    ("name", name.as_ref()),
                    ("allow", Some(&allow.to_string())),
                    ("groups", joined(group, ",").as_ref()),
                    ("except_groups", joined(except_group, ",").as_ref()),
                    ("always", mark(*always, *no_always).as_ref()),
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

/// Returns the value of the parameter `always`, if one of the two flags is given.
fn mark(always: bool, no_always: bool) -> Option<String> {
    (always || no_always).then(|| always.to_string())
}

fn overview(options: &ServerOptions, args: &ServerConnectionArgs) -> anyhow::Result<u8> {
    let server = AdminApiAddress::find(options, args.at.as_deref())?;
    let lists: Vec<BlockListItem> = all_pages(&server, "block/lists")?;
    let is_failing = lists.iter().any(|list| list.error.is_some());
    if args.json {
        let overview = BlockingOverview {
            lists,
            rules: unless_refused(all_pages(&server, "block/rules"))?,
            pauses: unless_refused(all_pages(&server, "block/pauses"))?,
        };
        print(&serde_json::to_string(&overview)?);
    } else {
        show_with_heading(&show_lists(&lists));
        if unless_refused(print_rules_and_pauses(&server))?.is_none() {
            let note = "To see rules and pauses, run this command as root on the server's host.";
            show_lines(&[String::new(), note.to_owned()]);
        }
    }
    Ok(if is_failing { EXIT_DEGRADED } else { 0 })
}

fn print_rules_and_pauses(server: &AdminApiAddress) -> anyhow::Result<()> {
    let mut is_first = true;
    for_each_page(server, "block/rules", |rules: Vec<BlockRuleItem>| {
        if rules.is_empty() {
            return;
        }
        let lines = show_rules(&rules);
        if mem::take(&mut is_first) {
            print("");
            show_lines(&lines);
        } else {
            show_lines(&lines[1..]);
        }
    })?;

    let pauses: Vec<BlockPauseItem> = all_pages(server, "block/pauses")?;
    if !pauses.is_empty() {
        let sentences: Vec<_> = pauses.iter().map(BlockPauseItem::sentence).collect();
        print("");
        show_lines(&sentences);
    }
    Ok(())
}

/// Converts the error for missing rights to `None`.
fn unless_refused<T>(result: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
    match result {
        Err(error) if error.is::<RequestRefusedError>() => Ok(None),
        result => result.map(Some),
    }
}
