//! `portolan group`: shows and changes groups of clients.

use clap::Subcommand;
use portolan_cli::api::{ServerConnectionArgs, api_path};
use portolan_cli::{CommandGroup, PluginCommand};
use portolan_daemon::ServerOptions;

use super::{change, checked_duration, joined, list};
use crate::console::text::show_groups;

/// Show the groups of clients, change one, or take it offline
#[derive(Debug, clap::Parser)]
#[command(name = "group")]
#[command(
    mut_arg("at", |arg| arg.global(true)),
    mut_arg("json", |arg| arg.global(true))
)]
pub(crate) struct GroupArgs {
    #[command(subcommand)]
    action: Option<GroupCommand>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// The subcommands of `portolan group`.
#[derive(Debug, Subcommand)]
enum GroupCommand {
    /// Create a group, or change the given options of one
    Set(GroupSettingsArgs),
    /// Block all forwarded names for a group, except by its own allow rules
    Offline {
        /// Name of the group
        name: String,
        /// Length of time, such as `2h` [default: until `portolan group online`]
        #[arg(value_parser = checked_duration)]
        duration: Option<String>,
    },
    /// Bring a group online until its schedule next starts, or give it more time
    Online {
        /// Name of the group
        name: String,
        /// Time by which its present or next offline time starts later, such as `30m`
        #[arg(value_parser = checked_duration)]
        duration: Option<String>,
    },
    /// Remove a group with its rules (exit code 5 if there is none)
    #[command(aliases = ["delete", "forget", "rm"])]
    Remove {
        /// Name of the group
        name: String,
    },
}

#[derive(Debug, clap::Args)]
struct GroupSettingsArgs {
    /// Name of the group, such as `kids`
    name: String,
    /// Whether lists apply; the group's own rules always do
    #[arg(long, value_parser = ["on", "off"])]
    filtering: Option<String>,
    /// Whether the large search engines hide adult results
    #[arg(long, value_parser = ["on", "off"])]
    safe_search: Option<String>,
    /// Weekly offline time, such as `sun-thu 21:00-07:00`, or `none`; may be repeated
    #[arg(long, value_name = "SCHEDULE")]
    offline: Vec<String>,
    /// Time zone of the offline times, such as `Europe/Berlin`
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
}

impl PluginCommand for GroupArgs {
    const EXAMPLE: Option<(CommandGroup, &'static str)> =
        Some((CommandGroup::Change, "group offline kids 2h"));

    const PRINTS_LIST: bool = true;

    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8> {
        let path = match &self.action {
            None => return list(options, &self.server, "block/groups", show_groups),
            Some(GroupCommand::Set(group)) => api_path(
                "block/groups/set",
                &[
                    ("name", Some(&group.name)),
                    ("filtering", group.filtering.as_ref()),
                    ("safe_search", group.safe_search.as_ref()),
                    ("offline", joined(&group.offline, ";").as_ref()),
                    ("time_zone", group.time_zone.as_ref()),
                ],
            ),
            Some(GroupCommand::Offline { name, duration }) => api_path(
                "block/groups/offline",
                &[("name", Some(name)), ("duration", duration.as_ref())],
            ),
            Some(GroupCommand::Online { name, duration }) => api_path(
                "block/groups/online",
                &[("name", Some(name)), ("duration", duration.as_ref())],
            ),
            Some(GroupCommand::Remove { name }) => {
                api_path("block/groups/remove", &[("name", Some(name))])
            }
        };
        change(options, &self.server, &path)
    }
}
