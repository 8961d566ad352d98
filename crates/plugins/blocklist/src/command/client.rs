//! `portolan client`: names devices and puts them into groups.

use clap::Subcommand;
use portolan_cli::api::{ServerConnectionArgs, api_path};
use portolan_cli::{CommandGroup, PluginCommand};
use portolan_daemon::ServerOptions;

use super::{change, checked_duration, joined, list};
use crate::console::text::show_clients;

/// Show the named clients, name a device, move it to a group, or take it offline
#[derive(Debug, clap::Parser)]
#[command(name = "client")]
#[command(
    mut_arg("at", |arg| arg.global(true)),
    mut_arg("json", |arg| arg.global(true))
)]
pub(crate) struct ClientArgs {
    #[command(subcommand)]
    action: Option<ClientCommand>,
    #[command(flatten)]
    server: ServerConnectionArgs,
}

/// The subcommands of `portolan client`.
#[derive(Debug, Subcommand)]
enum ClientCommand {
    /// Name a device, or change a client
    Set {
        /// Name of the client, such as `kids-tablet` or `"Zoës iPad"`
        name: String,
        /// Address, range, MAC address, or name from the router [default: unchanged]
        #[arg(value_name = "ID")]
        ids: Vec<String>,
        /// Group of the client [default: unchanged, at first `default`]
        #[arg(long)]
        group: Option<String>,
        /// Keep the IDs that the client has, as for a device with a new MAC address
        #[arg(long, requires = "ids")]
        add: bool,
    },
    /// Block all forwarded names for one device, except those that are always allowed for it or its group
    Offline {
        /// Name, address or MAC address of the client
        name: String,
        /// Length of time, such as `2h` [default: until `portolan client online`]
        #[arg(value_parser = checked_duration)]
        duration: Option<String>,
    },
    /// End the offline time of one device, or give it more time
    Online {
        /// Name, address or MAC address of the client
        name: String,
        /// Time by which its present or next offline time starts later, such as `30m`
        #[arg(value_parser = checked_duration)]
        duration: Option<String>,
    },
    /// Remove a client with its rules (exit code 5 if there is none)
    #[command(aliases = ["delete", "forget", "rm"])]
    Remove {
        /// Name of the client
        name: String,
    },
}

impl PluginCommand for ClientArgs {
    const EXAMPLE: Option<(CommandGroup, &'static str)> = Some((
        CommandGroup::Change,
        "client set tablet 192.168.1.7 --group kids",
    ));

    const PRINTS_LIST: bool = true;

    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8> {
        let path = match &self.action {
            None => return list(options, &self.server, "block/clients", show_clients),
            Some(ClientCommand::Set {
                name,
                ids,
                group,
                add,
            }) => api_path(
                "block/clients/set",
                &[
                    ("name", Some(name)),
                    ("ids", joined(ids, ",").as_ref()),
                    ("group", group.as_ref()),
                    ("add", add.then(|| "on".to_owned()).as_ref()),
                ],
            ),
            Some(ClientCommand::Offline { name, duration }) => api_path(
                "block/clients/offline",
                &[("name", Some(name)), ("duration", duration.as_ref())],
            ),
            Some(ClientCommand::Online { name, duration }) => api_path(
                "block/clients/online",
                &[("name", Some(name)), ("duration", duration.as_ref())],
            ),
            Some(ClientCommand::Remove { name }) => {
                api_path("block/clients/remove", &[("name", Some(name))])
            }
        };
        change(options, &self.server, &path)
    }
}
